package drive

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"kvorum/client"
	"kvorum/netloop/sock"
	"kvorum/programs/cmdline/link"
)

// conn is one connection of a worker. The worker reads and writes its socket without Go's runtime.
type conn struct {
	fd        int
	tls       *encryption // nil without TLS
	blocks    bool        // the socket blocks: see worker.alone
	node      int         // index of its server
	tag       string      // hash tag of its requests
	rest      []byte      // bytes that the socket has not taken yet; they belong to buf or to the connection
	replies   ReplyCounter
	batch     batch
	scheduled queue // times at which requests were scheduled, in a run with a fixed rate
}

// batch is what a connection of a run without a fixed rate has sent last.
type batch struct {
	buf     []byte
	waiting int           // replies that have not arrived yet
	sent    time.Duration // when it was written, since the beginning of the run
}

// open connects to a server and logs in.
func (c *conn) open(t *link.Target, hello [][]string) error {
	c.fd, c.tls = -1, nil
	socket, err := t.Raw(hello)
	if err != nil {
		return err
	}
	if t.TLS != nil {
		c.tls = &encryption{session: socket}
		socket = client.SwapSocket(socket, &c.tls.records)
		c.tls.records.Conn = socket
	}
	defer socket.Close() // the copy of the socket stays open
	c.fd, err = steal(socket)
	return err
}

// close ends the connection.
func (c *conn) close() {
	if c.tls != nil {
		c.endEncryption()
	}
	_ = unix.Close(c.fd) // all replies have been read, or an error is being reported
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
	write := c.write
	if c.tls != nil {
		write = c.writeEncrypted
	}
	for len(c.rest) > 0 {
		n, err := write(c.rest)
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

// receive reads once and returns how many replies have become complete. scratch is for decrypted input.
func (c *conn) receive(buf, scratch []byte) (done int, err error) {
	n, err := c.read(buf)
	switch {
	case err == unix.EAGAIN || err == unix.EINTR:
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("Error: %s", link.Reason(err))
	case n == 0:
		return 0, errors.New("Error: Server closed the connection")
	case c.tls != nil:
		return c.decrypt(buf[:n], scratch)
	}
	return c.replies.Feed(buf[:n])
}

// queue has the times at which unanswered requests were scheduled, oldest first.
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
