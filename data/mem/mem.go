// Package mem keeps the data of the store outside Go's heap: blocks of bytes
// in one reserved address range, named by handles that the garbage collector
// never looks at.
//
//	base                                                     base + range
//	| 64 KiB | span | span | free run | large block | ... not yet used  |
//	 unused    8 KiB pages, owned by a span or lying in a free run
//
//	Arena (one mutex each) ── size classes ── spans ── blocks
//	         pageHeap (one mutex)  ── free runs, coalesced
//
// A handle counts units of 8 bytes from the base of the range; 40 bits are
// enough for 8 TiB. An [Arena] cuts spans (runs of pages) into blocks of one
// size class, or gives a whole run to a block above 64 KiB. Spans come from
// one process-wide page heap. [Housekeep] returns pages that stayed free to
// the system and, with huge pages, faults memory in ahead of fast growth.
//
// Any goroutine may allocate and free in any arena: each arena has its own
// mutex. Lock order: arena before page heap; no other lock is taken while one
// of these is held. The bytes of a block belong to the owner of its handle, and
// the owner has to order the accesses to them (here: by the lock of a shard).
//
// Invariants:
//
//	I1  Every page is in exactly one of: a span, a free run, a run being
//	    worked on by Housekeep, the unused top of the range, or its unused start.
//	I2  Two neighbouring free runs do not exist: they are one run.
//	I3  Whenever the arena's mutex is free, the used bytes of a kind are the
//	    sum of BlockSize over the live blocks of this kind.
//	I4  Every address between the base and Limit stays readable for the life
//	    of the process, so reads through a stale handle give wrong bytes but
//	    never a fault. The prefetches of callers rely on this.
//	I5  A block starts at a multiple of 8 bytes; a block whose size is a
//	    multiple of 64 starts at a multiple of 64.
//	I6  Only system pages that no span overlaps are returned by Housekeep and
//	    Purge, whatever their size. A new block is never assumed to be zero.
//
// The build tags race and memdebug select checked builds. In them the range is
// made of Go memory (the
// race detector does not see mapped memory), freed blocks are filled and kept
// in quarantine, a red zone follows each block, and every Load, Store and View
// must lie within a live block. Sizes and accounting are the same in all builds.
//
// The package must not know what the bytes mean, must not start goroutines
// and must not read a clock.
package mem

// Handle names a block, or 8 bytes inside one: it is their distance from the
// base of the address range, in units of 8 bytes. It has 40 bits; 0 means no block.
type Handle uint64

// HandleBits is the number of low bits a Handle can use.
const HandleBits = 40

// Kind says what a block is used for. Memory is counted by kind; nothing else
// depends on it. A block must be freed with the kind it was allocated with.
type Kind uint8

// The purposes memory is accounted under.
const (
	KindRecord Kind = iota // key records with inline values
	KindBlob               // large values and packed collections
	KindTable              // hash tables: buckets and directories
	KindTimer              // timers of package wheel: which key expires when; INFO calls them tickets
	KindNode               // tree nodes
	KindOther              // all else
	KindCount              // number of kinds
)

// kindNames are the names of the kinds in reports.
var kindNames = [KindCount]string{"record", "blob", "table", "ticket", "node", "other"}

// String returns the name of the kind in reports.
func (k Kind) String() string {
	if k < KindCount {
		return kindNames[k]
	}
	return "unknown"
}

const (
	unitShift     = 3                     // a unit has 1<<unitShift bytes
	pageShift     = 13                    // a page has 1<<pageShift bytes
	pageSize      = 1 << pageShift        // bytes of a page
	pageUnitShift = pageShift - unitShift // a page has 1<<pageUnitShift units

	// MaxBlock is the largest size Alloc takes, in bytes.
	MaxBlock = 1 << 38
)

// page returns the number of the page that the block starts in.
func (h Handle) page() uint32 { return uint32(h >> pageUnitShift) }

// handleOfPage returns the handle of the first byte of a page.
func handleOfPage(page uint32) Handle { return Handle(page) << pageUnitShift }
