package uring

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"kvorum/internal/invariants"
)

// Size is how many calls one Perform can do.
const Size = 64

// Numbers of io_uring(7).
const (
	sysSetup      = 425
	sysEnter      = 426
	getEvents     = 1       // IORING_ENTER_GETEVENTS
	singleMapping = 1       // IORING_FEAT_SINGLE_MMAP
	entriesAt     = 1 << 28 // IORING_OFF_SQES
	opSend        = 26      // IORING_OP_SEND
	opReceive     = 27      // IORING_OP_RECV
)

// Ring performs several sends and receives with one system call.
type Ring struct {
	// Results has the results of the last Perform: bytes that were sent or received, -errno, or 0 for
	// a call that was not performed, and at the end of a stream.
	Results [Size]int32

	fd               int
	taken, submitted *uint32      // entries that the kernel has taken, and entries that it was told of
	read, done       *uint32      // completions that collect has read, and completions that the kernel has written
	entries          []entry      // queue of calls, with room for Size
	completions      []completion // a power of two, at least Size
	count            int          // calls that wait for Perform
	memory           [][]byte     // mapped memory that the ring shares with the kernel
}

// entry is struct io_uring_sqe: a call that the kernel is to perform.
type entry struct {
	op     uint8
	_      [3]uint8
	fd     int32
	_      uint64
	addr   uint64
	size   uint32
	flags  uint32
	number uint64
	_      [3]uint64
}

// completion is struct io_uring_cqe: the result of a call.
type completion struct {
	number uint64
	result int32
	_      uint32
}

// params is struct io_uring_params. The offsets say where things lie in the mapped memory.
type params struct {
	entries, completions uint32
	_                    [3]uint32
	features             uint32
	_                    [4]uint32
	sq                   struct{ head, tail, _, _, _, _, order, _, _, _ uint32 }
	cq                   struct{ head, tail, _, _, _, completions, _, _, _, _ uint32 }
}

// New makes a ring. It fails where the kernel, a container or a limit does not let the process use
// io_uring, and where io_uring is too old to keep U1.
func New() (*Ring, error) {
	var p params
	fd, _, e := syscall.RawSyscall(sysSetup, Size, uintptr(unsafe.Pointer(&p)), 0)
	if e != 0 {
		return nil, os.NewSyscallError("io_uring_setup", e)
	}
	r := &Ring{fd: int(fd)}
	err := r.share(&p)
	if err == nil {
		err = r.try()
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// share maps the memory that the ring shares with the kernel.
func (r *Ring) share(p *params) error {
	if p.features&singleMapping == 0 || p.entries != Size {
		return errors.New("io_uring is too old")
	}
	const entryBytes, completionBytes = int(unsafe.Sizeof(entry{})), int(unsafe.Sizeof(completion{}))
	size := max(int(p.sq.order)+4*Size, int(p.cq.completions)+int(p.completions)*completionBytes)
	for _, part := range []struct{ offset, size int }{{0, size}, {entriesAt, Size * entryBytes}} {
		memory, err := syscall.Mmap(r.fd, int64(part.offset), part.size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED|syscall.MAP_POPULATE)
		if err != nil {
			return os.NewSyscallError("mmap", err)
		}
		r.memory = append(r.memory, memory)
	}
	at := func(offset uint32) unsafe.Pointer { return unsafe.Pointer(&r.memory[0][offset]) }
	r.taken, r.submitted = (*uint32)(at(p.sq.head)), (*uint32)(at(p.sq.tail))
	r.read, r.done = (*uint32)(at(p.cq.head)), (*uint32)(at(p.cq.tail))
	r.completions = unsafe.Slice((*completion)(at(p.cq.completions)), p.completions)
	r.entries = unsafe.Slice((*entry)(unsafe.Pointer(&r.memory[1][0])), Size)
	order := unsafe.Slice((*uint32)(at(p.sq.order)), Size)
	for i := range order {
		order[i] = uint32(i) // the kernel takes the entries in the order in which they lie in memory
	}
	return nil
}

// Close gives back what the ring has from the system. Some time later the kernel interrupts the
// threads that have used the ring: a sleep in epoll may end early.
func (r *Ring) Close() {
	for _, memory := range r.memory {
		_ = syscall.Munmap(memory) // fails for memory that is not mapped, and this memory is
	}
	_ = syscall.Close(r.fd) // an error would leave nothing to do
}

// Begin drops calls that wait for Perform, and all results.
func (r *Ring) Begin() {
	r.count = 0
	clear(r.Results[:])
}

// Count returns how many calls wait for Perform.
func (r *Ring) Count() int { return r.count }

// Send adds a call that sends b, whose result will be Results[i]. b must not be empty, must not lie on
// a stack, and must be held by the caller until Perform returns. At most Size calls may wait.
func (r *Ring) Send(i int, fd int32, b []byte) { r.add(i, opSend, fd, b) }

// Receive adds a call that receives into b; all else is as with Send.
func (r *Ring) Receive(i int, fd int32, b []byte) { r.add(i, opReceive, fd, b) }

func (r *Ring) add(i int, op uint8, fd int32, b []byte) {
	e := &r.entries[(*r.submitted+uint32(r.count))%Size]
	*e = entry{op: op, fd: fd, addr: uint64(uintptr(unsafe.Pointer(&b[0]))), size: uint32(len(b)),
		flags: syscall.MSG_DONTWAIT | syscall.MSG_NOSIGNAL, number: uint64(i)}
	r.count++
}

// Perform performs the calls that were added since Begin. After an error some of them were not
// performed, and never will be; the results of the others are valid.
func (r *Ring) Perform() error {
	submitted, count := *r.submitted, uint32(r.count)
	r.count = 0
	atomic.StoreUint32(r.submitted, submitted+count)
	_, _, e := syscall.RawSyscall6(sysEnter, uintptr(r.fd), uintptr(count), 0, 0, 0, 0)
	taken := atomic.LoadUint32(r.taken) - submitted
	r.collect(taken)
	if taken == count {
		return nil
	}
	atomic.StoreUint32(r.submitted, submitted+taken)
	if e == 0 {
		e = syscall.EAGAIN
	}
	return os.NewSyscallError("io_uring_enter", e)
}

// collect reads the results of calls that the kernel has taken.
func (r *Ring) collect(calls uint32) {
	for read := *r.read; calls > 0; {
		done := atomic.LoadUint32(r.done)
		if read == done {
			r.await()
			continue
		}
		for ; read != done; read++ {
			c := &r.completions[read%uint32(len(r.completions))]
			r.Results[c.number] = c.result
			calls--
		}
		atomic.StoreUint32(r.read, read)
	}
}

// await waits for a completion. By U1 there is never one to wait for. Should a kernel break it, the
// caller must not go on before all calls are done, as they may still write to its memory.
func (r *Ring) await() {
	_, _, e := syscall.Syscall6(sysEnter, uintptr(r.fd), 0, 1, getEvents, 0, 0)
	if e != 0 && e != syscall.EINTR {
		invariants.Fail("uring: calls that were begun do not end: %v", e)
	}
}

// pair returns two connected sockets.
func pair() (fds [2]int, err error) {
	fds, err = syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	return fds, os.NewSyscallError("socketpair", err)
}

func closePair(fds [2]int) {
	_, _ = syscall.Close(fds[0]), syscall.Close(fds[1]) // errors would leave nothing to do
}

// try checks that the kernel sends and receives, and that a receive without input does not wait (U2).
func (r *Ring) try() error {
	fds, err := pair()
	if err != nil {
		return err
	}
	defer closePair(fds)
	b := make([]byte, 4)
	r.Begin()
	r.Receive(0, int32(fds[0]), b[:1])
	r.Send(1, int32(fds[1]), b[1:3]) // two bytes: a receive that waits would get one of them
	r.Receive(2, int32(fds[0]), b[3:])
	if err := r.Perform(); err != nil {
		return err
	}
	if got, want := [3]int32(r.Results[:3]), [3]int32{-int32(syscall.EAGAIN), 2, 1}; got != want {
		return fmt.Errorf("io_uring cannot send and receive without waiting: results %d", got)
	}
	return nil
}
