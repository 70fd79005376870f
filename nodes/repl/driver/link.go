package driver

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"kvorum/client"
	"kvorum/resp"
	"kvorum/rules/repl"
)

const (
	dialTimeout  = 5 * time.Second
	writeTimeout = 5 * time.Second
	readSize     = 1 << 20 // bytes of one read, and usual size of the buffers
	// heardEvery is the least time between two reports to the machine that bytes have come.
	heardEvery = 200 * time.Millisecond
	// blankEvery is the least time between two empty lines to the master.
	blankEvery = time.Second
	// While the stream is held up (Node.Hold), at most heldMax bytes of it are read ahead, and the
	// link's goroutine checks every heldPollInterval whether it may continue.
	heldMax          = 64 << 20
	heldPollInterval = 20 * time.Millisecond
)

// Dialer connects to a master. It returns as soon as ctx ends.
type Dialer func(ctx context.Context, host string, port int, timeout time.Duration) (net.Conn, error)

// masterConn is one connection to the master, or an attempt to connect. Its goroutine reads, and run
// writes.
type masterConn struct {
	d       *Driver
	address string          // of the master; "" if the other side has connected
	ctx     context.Context // ends when the link is closed; the link's goroutine then stops waiting
	cancel  context.CancelFunc
	mu      sync.Mutex // guards conn and master
	conn    net.Conn
	master  *client.Conn     // speaks over conn
	orders  chan repl.Action // Receive, Apply and ServeMaster, from run to the link's goroutine
	ended   chan struct{}    // closed when the goroutine has ended
	loaded  *repl.Loaded     // result of the last Node.Load, until the machine has handled this event
	heardAt atomic.Int64     // monotonic milliseconds of the last LinkActive
	in      *bufio.Reader    // what follows the handshake
	blankAt int64            // monotonic milliseconds of the last empty line to the master; only the link's goroutine uses it
}

// doLink carries out the actions that concern the link to the master, and returns their result as do does.
func (d *Driver) doLink(a repl.Action) (result repl.Event) {
	switch a := a.(type) {
	case repl.Dial:
		d.hangup()
		d.link = newLink(d, client.Address(a.Host, a.Port), func(ctx context.Context) (net.Conn, error) { return d.dial(ctx, a.Host, a.Port, dialTimeout) })
	case repl.Reverse:
		d.hangup()
		conn := d.node.Reverse(a.Peer)
		d.link = newLink(d, "", func(context.Context) (net.Conn, error) { return conn, nil })
	case repl.Hangup:
		d.hangup()
	case repl.EndLink:
		return d.endLink()
	case repl.Send:
		if d.link != nil {
			d.link.send(a.Args)
		}
	case repl.Receive, repl.Apply, repl.ServeMaster:
		if d.link != nil {
			select {
			case d.link.orders <- a:
			case <-d.link.ended:
			}
		}
	case repl.Adopt:
		d.node.Adopt(a.Offset, a.ID)
		return repl.Adopted{}
	case repl.Discard:
		d.node.Discard()
	default:
		panic(fmt.Sprintf("driver: unknown action %T", a))
	}
	return nil
}

// hangup closes the link. When it returns, the link's goroutine has ended, and a loaded payload
// that the machine has not heard of is discarded.
func (d *Driver) hangup() {
	if d.link == nil {
		return
	}
	d.link.end()
	if d.link.loaded != nil && d.link.loaded.OK {
		d.node.Discard()
	}
	d.link = nil
}

// endLink closes the link and returns the event that says what it has left behind.
func (d *Driver) endLink() (e repl.LinkEnded) {
	if d.link == nil {
		return e
	}
	d.link.end()
	if d.link.loaded != nil {
		e.Payload = *d.link.loaded
	}
	d.link = nil
	return e
}

// connector makes the connection of a link.
type connector func(context.Context) (net.Conn, error)

func newLink(d *Driver, address string, connect connector) *masterConn {
	l := &masterConn{d: d, address: address, orders: make(chan repl.Action, 2), ended: make(chan struct{}), blankAt: -blankEvery.Milliseconds()}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	go func() {
		defer close(l.ended)
		if err := l.run(connect); err != nil {
			var corrupt corruptError
			l.post(repl.LinkDown{
				Reason: reason(err), Corrupt: errors.As(err, &corrupt),
				Unable: errors.Is(err, ErrUnable), Here: errors.Is(err, ErrHere), Failed: errors.Is(err, ErrFailed),
			})
		}
		l.close()
	}()
	return l
}

// reason returns the text of an error in the words of the operating system.
func reason(err error) string {
	var number syscall.Errno
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "connection lost"
	case errors.As(err, &number):
		// errors.As has set number.
	case errors.Is(err, os.ErrDeadlineExceeded):
		number = syscall.ETIMEDOUT
	default:
		return err.Error()
	}
	text := number.Error()
	return strings.ToUpper(text[:1]) + text[1:]
}

func (l *masterConn) post(e repl.Event) { l.d.post(posted{event: e, link: l}) }

// close closes the connection, or ends the attempt to connect. Any goroutine may call it, and more
// than once.
func (l *masterConn) close() {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		l.conn.Close()
	}
}

// end closes the link and waits until its goroutine has ended. The network cannot delay this.
func (l *masterConn) end() {
	l.close()
	<-l.ended
}

// send writes a request to the master. If that fails, the next read fails too.
func (l *masterConn) send(args []string) {
	b := resp.AppendCommandStrings(nil, args...)
	if len(args) == 1 && args[0] == "SYNC" {
		b = []byte("SYNC\r\n")
	}
	l.write(b)
}

func (l *masterConn) write(b []byte) {
	l.mu.Lock()
	master := l.master
	l.mu.Unlock()
	if master != nil {
		_ = master.Send(b) // the next read fails, too
	}
}

// heard tells the machine that the master has sent something, but not more often than every
// heardEvery.
func (l *masterConn) heard() {
	now := l.d.node.NowMs()
	if last := l.heardAt.Load(); now-last >= heardEvery.Milliseconds() {
		l.heardAt.Store(now)
		l.post(repl.LinkActive{})
	}
}

// run is the goroutine of a link. It reads the lines of the handshake, then a payload if the master
// sends one, then the stream.
func (l *masterConn) run(connect connector) error {
	conn, err := connect(l.ctx)
	if err != nil {
		return err
	}
	master := client.New(conn, writeTimeout)
	master.WaitForReplies() // the machine decides when the master has been silent for too long
	l.mu.Lock()
	l.conn, l.master = conn, master
	l.mu.Unlock()
	if l.ctx.Err() != nil { // close may have been called before l.conn was set
		conn.Close()
		return nil
	}
	l.post(repl.LinkUp{})
	for {
		b, err := master.Line()
		if err != nil {
			return err
		}
		line := string(b)
		if strings.HasPrefix(line, "-ERR max number of clients") {
			l.d.node.TurnedAway(l.address)
		}
		l.post(repl.LinkLine{Line: line})
		// After these lines a payload or the stream follows. Nothing of it may be read before the
		// machine has decided what it is.
		if strings.HasPrefix(line, "+CONTINUE") || strings.HasPrefix(line, "$") || line == repl.ReverseLine {
			break
		}
	}
	l.in = bufio.NewReaderSize(master.Rest(), readSize)
	for {
		select {
		case <-l.ctx.Done():
			return nil
		case a := <-l.orders:
			switch a := a.(type) {
			case repl.Receive:
				l.receive(a)
			case repl.ServeMaster:
				return l.serveMaster()
			case repl.Apply:
				return l.apply(a)
			}
		}
	}
}

// receive loads a payload and posts the result as an event.
func (l *masterConn) receive(a repl.Receive) {
	body := io.Reader(io.LimitReader(l.in, a.Size))
	size := a.Size
	if a.Mark != "" {
		body, size = client.UntilMark(l.in, []byte(a.Mark)), 0
	}
	in := &payloadReader{in: body, l: l, left: size}
	loaded, err := l.d.node.Load(l.ctx, in, size, l.alive)
	if err != nil {
		loaded = repl.Loaded{Reason: err.Error(), Here: errors.Is(err, ErrHere), Unable: !in.broken.Load(), Dropped: loaded.Dropped}
	}
	loaded.OK = err == nil
	l.loaded = &loaded
	l.post(loaded)
}

// alive prevents the machine and the master from treating the link as dead during a long load.
func (l *masterConn) alive() {
	l.heard()
	if now := l.d.node.NowMs(); now-l.blankAt >= blankEvery.Milliseconds() {
		l.blankAt = now
		l.write([]byte("\n"))
	}
}

// payloadReader reads a payload, and tells the machine when bytes come.
type payloadReader struct {
	in     io.Reader
	l      *masterConn
	left   int64       // bytes that are still to come; not positive if the payload ends with a mark
	broken atomic.Bool // the connection has ended before the payload
}

func (r *payloadReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	if n > 0 {
		r.l.heard()
	}
	r.left -= int64(n)
	if err != nil && (!errors.Is(err, io.EOF) || r.left > 0) {
		r.broken.Store(true)
	}
	return n, err
}

// ErrUnable is wrapped in the error of Node.Apply when the stream has a command that this server
// cannot execute.
var ErrUnable = errors.New("a command of the master cannot be executed")

// ErrHere is wrapped in the error of Node.Apply or Node.Load, in place of ErrUnable, when the settings of
// this server are the reason. The data are still the state of the stream up to there.
var ErrHere = errors.New("the configuration of this replica does not allow it to replicate its master")

// ErrFailed is the error of Node.Apply when a write of the stream has failed on this server.
var ErrFailed = errors.New("a write of the master has failed on this replica")

// corruptError means that the master sent something that is not a valid stream.
type corruptError struct{ error }

// apply executes the master's stream as it comes.
func (l *masterConn) apply(a repl.Apply) error {
	l.d.node.Fit(l.ctx, l.alive)
	l.d.node.BeginApply(l.conn, a.FromValkey)
	defer l.d.node.EndApply()
	var in inflow
	need, held := 0, false
	for {
		var free []byte
		enough := held && len(in.waiting()) >= heldMax
		if !enough {
			free = in.freeSpace(need)
		}
		n, err := l.read(free, held, enough)
		if err != nil {
			return err
		}
		in.took(n)
		if held = l.d.node.Hold(len(in.waiting())); held {
			continue
		}
		used, wants, asked, err := l.d.node.Apply(in.waiting())
		if errors.Is(err, ErrUnable) || errors.Is(err, ErrHere) || errors.Is(err, ErrFailed) {
			return err
		}
		if err != nil {
			return corruptError{err}
		}
		in.executed(used)
		need = wants
		if asked {
			l.post(repl.AckAsked{})
		}
		// If the stream is held up now, Apply did not execute these bytes.
		held = len(in.waiting()) > 0 && l.d.node.Hold(len(in.waiting()))
	}
}

// read reads some of the stream. While the stream is held up it waits only for a short time. If
// enough bytes are waiting it reads nothing, so that the rest stays with the master.
func (l *masterConn) read(buf []byte, held, enough bool) (int, error) {
	if !held {
		n, err := l.in.Read(buf)
		if err == nil {
			l.heard()
		}
		return n, err
	}
	if enough {
		select {
		case <-l.ctx.Done():
			return 0, net.ErrClosed
		case <-time.After(heldPollInterval):
		}
		l.heard()
		return 0, nil
	}
	if err := l.conn.SetReadDeadline(time.Now().Add(heldPollInterval)); err != nil {
		return 0, err
	}
	n, err := l.in.Read(buf)
	if err == nil {
		l.heard()
	} else if errors.Is(err, os.ErrDeadlineExceeded) {
		err = nil
	}
	if err == nil {
		err = l.conn.SetReadDeadline(time.Time{})
	}
	return n, err
}
