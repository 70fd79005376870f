package netloop

import (
	"errors"
	"math"
	"net"
	"sync/atomic"
	"syscall"
	"time"
)

// A program needs file descriptors for more than its clients: for a snapshot, an AOF rewrite, its log file, a connection
// to a backend. So accepted connections leave it a reserve.
//
// The system always gives out the lowest free descriptor. A connection whose descriptor is one of the highest that the limit
// allows has therefore found all lower ones in use, and is closed at once. This needs no count of what the program has open.
//
//	0                                            limit - reserve        limit
//	| clients, and everything else               | no clients           |

// fileLimit is the limit of open files, as it was last read.
type fileLimit struct{ last atomic.Int64 }

func (f *fileLimit) read() int {
	limit := math.MaxInt32
	var have syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &have) == nil {
		limit = int(min(have.Cur, math.MaxInt32))
	}
	f.last.Store(int64(limit))
	return limit
}

// reserved reports whether a descriptor belongs to the reserve, which is half of the limit at most. Only in the upper half
// does it ask the system, because somebody may have raised the limit.
func (f *fileLimit) reserved(fd int, reserve func(limit int) int) bool {
	if int64(fd) < f.last.Load()/2 {
		return false
	}
	limit := f.read()
	return fd >= limit-min(reserve(limit), limit/2)
}

// refuseForReserve reports whether an accepted connection has to be closed to keep Config.FileReserve. If so it has sent the refusal.
func (s *Server) refuseForReserve(fd int, refusal []byte) bool {
	if s.cfg.FileReserve == nil || !s.files.reserved(fd, s.cfg.FileReserve) {
		return false
	}
	if s.cfg.Refused != nil {
		s.cfg.Refused()
	}
	if len(refusal) > 0 {
		_, _ = syscall.Write(fd, refusal) // a new socket has room, and a client that has left needs no reply
	}
	return true
}

// refusal returns what a connection gets that is closed to keep the reserve. There is no handshake for it.
func (o *ListenOptions) refusal() []byte {
	if o.TLS != nil {
		return nil
	}
	return []byte(o.Refusal)
}

// descriptorOf returns the file descriptor of a connection or a listener; -1 if it has none.
func descriptorOf(socket any) int {
	fd := -1
	if c, ok := socket.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(n uintptr) { fd = int(n) }) // fails for a closed connection
		}
	}
	return fd
}

// KeepReserve returns a listener for a port that no event loop serves. It closes the connections that would take one of the last
// reserve descriptors, and while there is no descriptor at all its Accept waits instead of failing.
func KeepReserve(ln net.Listener, reserve int) net.Listener {
	r := &reservingListener{Listener: ln, reserve: func(int) int { return reserve }}
	r.files.read()
	return r
}

type reservingListener struct {
	net.Listener
	files   fileLimit
	reserve func(limit int) int
}

// Accept implements net.Listener.
func (r *reservingListener) Accept() (net.Conn, error) {
	for {
		conn, err := r.Listener.Accept()
		switch {
		case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
			time.Sleep(acceptRetryMs * time.Millisecond)
		case err == nil && r.files.reserved(descriptorOf(conn), r.reserve):
			_ = conn.Close() // nothing was sent
		default:
			return conn, err
		}
	}
}
