package drive

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/netloop/sock"
	"kvorum/programs/cmdline/link"
)

// conn is one connection of a worker. The worker reads and writes its socket without Go's runtime.
type conn struct {
	fd      int
	blocks  bool   // the socket blocks: see worker.alone
	node    int    // index of its server
	tag     string // hash tag of its requests
	rest    []byte // bytes that the socket has not taken yet; they belong to buf or to the connection
	replies ReplyCounter
	batch   batch
	due     queue // times at which requests were due, in a run with a fixed rate
}

// batch is what a connection of a run without a fixed rate has sent last.
type batch struct {
	buf     []byte
	waiting int           // replies that have not arrived yet
	sent    time.Duration // when it was written, since the beginning of the run
}

// open connects to a server and logs in.
func open(t *link.Target, hello [][]string) (fd int, err error) {
	c, err := t.Raw(hello)
	if err != nil {
		return -1, err
	}
	if t.TLS != nil {
		return bridge(c)
	}
	defer c.Close() // the copy of the socket stays open
	return steal(c)
}

// steal returns a copy of the socket of a connection that Go's runtime does not watch.
func steal(c net.Conn) (fd int, err error) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return -1, errors.New("drive: a connection without a socket")
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return -1, err
	}
	var dupErr error
	err = raw.Control(func(old uintptr) { fd, dupErr = unix.Dup(int(old)) })
	if err = errors.Join(err, dupErr); err != nil {
		return -1, err
	}
	unix.CloseOnExec(fd)
	return fd, unix.SetNonblock(fd, true)
}

// bridge returns a socket that leads to an encrypted connection by way of two goroutines, because the
// worker knows bare sockets only. The load costs more then.
func bridge(c net.Conn) (fd int, err error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return -1, err
	}
	for _, end := range pair {
		unix.CloseOnExec(end)
	}
	file := os.NewFile(uintptr(pair[1]), "")
	inner, err := net.FileConn(file)
	if err = errors.Join(err, file.Close()); err != nil {
		return -1, errors.Join(err, unix.Close(pair[0]))
	}
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // the worker sees the end of its socket
		_, _ = to.Close(), from.Close()
	}
	go forward(c, inner)
	go forward(inner, c)
	return pair[0], unix.SetNonblock(pair[0], true)
}

// read reads from the socket once.
func (c *conn) read(b []byte) (int, error) {
	if c.blocks {
		return unix.Read(c.fd, b)
	}
	return countOrError(sock.Recv(int32(c.fd), b))
}

// write writes to the socket once.
func (c *conn) write(b []byte) (int, error) {
	if c.blocks {
		return unix.Write(c.fd, b)
	}
	return countOrError(sock.Send(int32(c.fd), b))
}

// countOrError returns a result of package sock in the form of package unix.
func countOrError(n int) (int, error) {
	if n < 0 {
		return 0, unix.Errno(-n)
	}
	return n, nil
}

// flush writes until the socket is full or nothing is left.
func (c *conn) flush() error {
	for len(c.rest) > 0 {
		n, err := c.write(c.rest)
		switch err {
		case nil:
			c.rest = c.rest[n:]
		case unix.EINTR:
		case unix.EAGAIN:
			return nil
		default:
			return fmt.Errorf("Error: %s", link.Reason(err))
		}
	}
	return nil
}

// receive reads once and returns how many replies have become complete.
func (c *conn) receive(buf []byte) (done int, err error) {
	n, err := c.read(buf)
	switch {
	case err == unix.EAGAIN || err == unix.EINTR:
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("Error: %s", link.Reason(err))
	case n == 0:
		return 0, errors.New("Error: Server closed the connection")
	}
	return c.replies.Feed(buf[:n])
}

// queue has the times at which unanswered requests were due, oldest first.
type queue struct {
	times []time.Duration
	head  int
}

func (q *queue) push(t time.Duration) {
	if q.head == len(q.times) {
		q.times, q.head = q.times[:0], 0
	}
	q.times = append(q.times, t)
}

func (q *queue) pop() time.Duration {
	q.head++
	return q.times[q.head-1]
}
