package verify

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/admin/compare"
)

// Options say what is compared, and how fast.
type Options struct {
	Match     string        // glob pattern of the keys; "" for all keys, and the function libraries
	Rate      int64         // keys scanned per second on all servers together; 0 for no limit
	RetryTime time.Duration // for how long a key must differ between servers that do not replicate each other
	Progress  *Progress     // must not be nil
}

// Progress counts scanned keys. Each key is scanned once on each side. Any goroutine may read it.
type Progress struct{ Done, Total atomic.Int64 }

// DifferencesMax is the number of differences at which a comparison stops.
const DifferencesMax = 10_000

// Some counts keys, and names the first ones.
type Some struct {
	Count int64
	Names []Name
}

// Add counts more keys.
func (s *Some) Add(more Some) {
	const namesMax = 3
	s.Count += more.Count
	s.Names = append(slices.Clip(s.Names), more.Names[:min(len(more.Names), namesMax-len(s.Names))]...)
}

func one(n Name) Some { return Some{1, []Name{n}} }

// TTLSlack is by how much times of expiry may differ. Whoever sends a TTL as a duration shifts it by the time on the way.
const TTLSlack = 2 * time.Second

// Libraries is the Name.DB of function libraries.
const Libraries = -1

// Name names a key, or a function library.
type Name struct {
	DB  int
	Key string
}

// Difference is a key that differs.
type Difference struct {
	Name
	Verdict       compare.Verdict
	First, Second compare.State
}

// Result is the outcome of the comparison of two copies.
type Result struct {
	First, Second string // addresses: of a master and its replica, or those that name two deployments
	Replicated    bool   // one is a replica of the other

	Tally
	Differences []Difference // sorted by name; at most DifferencesMax
	Busy        Some         // keys that were not compared, because they kept changing
	Undecided   Some         // keys that seemed to differ when Err ended the comparison
	Err         error        // why the comparison is incomplete

	LibrariesDenied error    // why the function libraries were not compared
	Touched         []string // servers that cannot be read without updating their LRU or LFU data
}

// Tally counts the keys that were found equal. SCAN may return a key twice.
type Tally struct {
	Scanned      int64 // on both sides, whether equal or not
	Equal        int64
	Partial      map[string]int64 // those of Equal whose values could not be read completely, by their types
	NearTTLs     int64            // those of Equal whose fields expire at slightly different times: see compare.NearlyEqual
	LaterTTLs    int64            // those of Equal that expire later on the replica of a Redis before 7.0
	OtherPending int64            // those of Equal that have other pending entries on a newer replica of such a Redis
}

func (t *Tally) addPartial(kind string, keys int64) {
	if t.Partial == nil {
		t.Partial = map[string]int64{}
	}
	t.Partial[kind] += keys
}

func (t *Tally) add(other Tally) {
	t.Scanned += other.Scanned
	t.Equal += other.Equal
	t.NearTTLs += other.NearTTLs
	t.LaterTTLs += other.LaterTTLs
	t.OtherPending += other.OtherPending
	for kind, keys := range other.Partial {
		t.addPartial(kind, keys)
	}
}

// findings collect a Result from several goroutines.
type findings struct {
	mu          sync.Mutex
	result      Result
	differences map[Name]Difference
}

func (f *findings) update(change func(*Result)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.result)
}

// differs notes a difference, and reports whether there is room for more.
func (f *findings) differs(d Difference) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.differences == nil {
		f.differences = map[Name]Difference{}
	}
	if len(f.differences) < DifferencesMax {
		f.differences[d.Name] = d
	}
	return len(f.differences) < DifferencesMax
}

// findingsSnapshot is a copy of findings.
type findingsSnapshot struct {
	result      Result
	differences map[Name]Difference
}

// snapshot returns a copy of the findings so far. No worker may run, nor for restore.
func (f *findings) snapshot() findingsSnapshot {
	s := findingsSnapshot{f.result, maps.Clone(f.differences)}
	s.result.Partial = maps.Clone(s.result.Partial)
	return s
}

// restore drops what was found after a snapshot.
func (f *findings) restore(s findingsSnapshot) { f.result, f.differences = s.result, s.differences }

// final returns the result when all goroutines have ended.
func (f *findings) final() Result {
	f.result.Differences = slices.SortedFunc(maps.Values(f.differences), func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.DB, b.DB), cmp.Compare(a.Key, b.Key))
	})
	slices.Sort(f.result.Touched)
	return f.result
}
