package sock

import (
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A goroutine that reads short messages leaves its process idle between them, so the runtime's monitor thread (sysmon) falls asleep.
// Each ordinary system call wakes it again, and it then polls every 20 µs. That costs more than handling the message. Raw calls do not.
//
// But if a message takes long, a sleeping monitor neither preempts its goroutine nor polls the network for others. It sleeps until the next
// timer of the process. So RawWhileBusy makes raw calls only in a period at whose end a timer is due, and after one ordinary call.

const (
	rawBytesMax = 256 << 10             // bounds one raw system call, during which the garbage collector cannot stop the thread
	rawPeriod   = 10 * time.Millisecond // the monitor's own interval in a busy process
	rawReadsMin = 8                     // reads in a period, after which the next period is worth its timer
)

// Conn is a TCP connection of a goroutine that uses raw system calls, which is safe because they never block.
type Conn struct {
	*net.TCPConn
	socket  syscall.RawConn
	in, out transfer
	isRaw   atomic.Bool
	period  *period // nil if all calls are raw; in.mu guards it
}

// transfer is a running read or write. Its function is made once, since a closure for each call would allocate.
type transfer struct {
	mu   sync.Mutex
	b    []byte
	n    int // bytes, or -errno
	step func(fd uintptr) (done bool)
}

// Raw returns a TCP connection as a *Conn, and any other as it is. It is for messages that are all handled quickly.
func Raw(conn net.Conn) net.Conn { return wrap(conn, nil) }

// RawWhileBusy is Raw for messages of which some may take long. Its calls are raw only while messages arrive in quick succession.
func RawWhileBusy(conn net.Conn) net.Conn { return wrap(conn, new(period)) }

func wrap(conn net.Conn, p *period) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	socket, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	c := &Conn{TCPConn: tcp, socket: socket, period: p}
	c.in.step, c.out.step = c.receive, c.send
	c.isRaw.Store(p == nil)
	return c
}

// period decides which reads of RawWhileBusy are raw.
type period struct {
	end   time.Time
	reads int
	busy  bool        // the period before had many reads, so timer is due at end
	timer *time.Timer // does nothing
}

// countRead counts a read, and reports whether it may be raw.
func (p *period) countRead(now time.Time) (raw bool) {
	if now.Before(p.end) {
		p.reads++
		return p.busy
	}
	p.busy = p.reads >= rawReadsMin && now.Sub(p.end) < rawPeriod
	p.end, p.reads = now.Add(rawPeriod), 0
	switch {
	case !p.busy:
		// Ordinary calls wake the monitor.
	case p.timer == nil:
		p.timer = time.AfterFunc(rawPeriod, func() {})
	default:
		p.timer.Reset(rawPeriod)
	}
	return false
}

func (c *Conn) receive(fd uintptr) (done bool) {
	if c.period != nil {
		c.isRaw.Store(c.period.countRead(time.Now()))
	}
	if c.isRaw.Load() {
		c.in.n = Recv(int32(fd), c.in.b[:min(len(c.in.b), rawBytesMax)])
	} else {
		c.in.n = result(syscall.Read(int(fd), c.in.b))
	}
	return c.in.n != -int(syscall.EAGAIN)
}

func (c *Conn) send(fd uintptr) (done bool) {
	c.out.n = Send(int32(fd), c.out.b[:min(len(c.out.b), rawBytesMax)])
	return true
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	c.in.b = b
	err := c.socket.Read(c.in.step)
	c.in.b = nil
	switch n := c.in.n; {
	case err != nil || n == -int(syscall.EINTR): // after a deadline or Close, an ordinary call returns the usual error
		return c.TCPConn.Read(b)
	case n < 0:
		return 0, &net.OpError{Op: "read", Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError("read", syscall.Errno(-n))}
	case n == 0:
		return 0, io.EOF
	}
	return c.in.n, nil
}

// Write implements net.Conn. It leaves what one raw call has not written to an ordinary call, which waits or fails.
func (c *Conn) Write(b []byte) (int, error) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	sent := 0
	if len(b) > 0 && c.isRaw.Load() {
		c.out.b = b
		if c.socket.Write(c.out.step) == nil {
			sent = max(c.out.n, 0)
		}
		c.out.b = nil
		if sent == len(b) {
			return sent, nil
		}
	}
	n, err := c.TCPConn.Write(b[sent:])
	return sent + n, err
}

// TryWrite writes what the kernel accepts at once, whatever the deadline is, and returns the number of bytes. No Write may be running.
// After an error it returns 0, and the next Write fails too.
func (c *Conn) TryWrite(b []byte) (n int) {
	_ = c.socket.Control(func(fd uintptr) { n = Send(int32(fd), b[:min(len(b), rawBytesMax)]) })
	return max(n, 0)
}

// result returns n, or -errno if a system call has failed.
func result(n int, err error) int {
	if e, failed := err.(syscall.Errno); failed {
		return -int(e)
	}
	return n
}
