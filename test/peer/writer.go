package peer

import (
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/internal/acked"
	"kvorum/resp"
)

// Writer is a client that adds numbers to a set, one after the other, on the server that it takes for the master,
// and remembers which writes were confirmed.
type Writer struct {
	t          testing.TB
	key        string // name of the set that has the numbers
	connect    func() (*Server, net.Conn, error)
	until      func(what string, ok func() bool)
	replicated int // newest number that replicas certainly had before the fault; -1: none
	stop, over chan struct{}

	mu    sync.Mutex
	acked []Write
}

// Write is a write that a server has confirmed.
type Write struct {
	Number int
	At     time.Time // time of the confirmation
	Server *Server
}

const (
	// WriterDialTimeout is how long a Writer should try to connect, before it looks for another master.
	WriterDialTimeout  = 300 * time.Millisecond
	writerPause        = time.Millisecond // time between two writes
	writerReplyTimeout = time.Second      // longest wait for a reply; then the Writer connects again
)

// StartWriter starts a Writer, which ends with the test. connect returns a server that may be the master, and a
// connection to it; it is called again when this server refuses a write or does not answer. until waits for a
// condition, and ends the test if that never holds.
func StartWriter(t testing.TB, key string, connect func() (*Server, net.Conn, error), until func(what string, ok func() bool)) *Writer {
	w := &Writer{t: t, key: key, connect: connect, until: until, replicated: -1, stop: make(chan struct{}), over: make(chan struct{})}
	go w.run()
	t.Cleanup(w.End)
	return w
}

func (w *Writer) run() {
	defer close(w.over)
	for number := 0; ; {
		if s, conn, err := w.connect(); err == nil {
			number = w.writeTo(s, conn, number)
			_ = conn.Close() // nobody uses the connection any more
		}
		if w.ends() {
			return
		}
	}
}

// ends pauses, and reports whether the Writer has to end.
func (w *Writer) ends() bool {
	select {
	case <-w.stop:
		return true
	case <-time.After(writerPause):
		return false
	}
}

// writeTo writes to a server until this server turns out not to be the master, and returns the next number.
func (w *Writer) writeTo(s *Server, conn net.Conn, number int) int {
	replies := resp.NewReplyReader(conn)
	for ; ; number++ {
		_ = conn.SetDeadline(time.Now().Add(writerReplyTimeout)) // fails if the connection has ended, as does the write
		if _, err := conn.Write(resp.AppendCommandStrings(nil, "SADD", w.key, strconv.Itoa(number))); err != nil {
			return number + 1
		}
		v, err := replies.Read()
		switch {
		case err != nil:
			return number + 1
		case !v.IsError():
			w.mu.Lock()
			w.acked = append(w.acked, Write{number, time.Now(), s})
			w.mu.Unlock()
		case !strings.HasPrefix(string(v.Str), "NOREPLICAS"): // a master that waits for its replicas replies NOREPLICAS
			return number + 1
		}
		if w.ends() {
			return number + 1
		}
	}
}

// End stops the Writer after the write that is under way.
func (w *Writer) End() {
	select {
	case <-w.stop:
	default:
		close(w.stop)
	}
	<-w.over
}

// Acked returns the confirmed writes so far.
func (w *Writer) Acked() []Write {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.acked)
}

// AwaitMore waits until a server has confirmed further writes.
func (w *Writer) AwaitMore(s *Server) {
	w.t.Helper()
	from := time.Now()
	w.until("that a client writes to "+s.String(), func() bool {
		acked := w.Acked()
		return len(acked) > 0 && acked[len(acked)-1].Server == s && acked[len(acked)-1].At.After(from)
	})
}

// awaitReplicated waits until replicas have everything that was confirmed before the call, and remembers that
// these writes must not be lost.
func (w *Writer) awaitReplicated(replicas ...*Server) {
	w.t.Helper()
	acked := w.Acked()
	w.replicated = acked[len(acked)-1].Number
	w.until("that replicas have a write", func() bool {
		return !slices.ContainsFunc(replicas, func(s *Server) bool { return !w.numbers(s)[strconv.Itoa(w.replicated)] })
	})
}

// numbers returns the numbers that a server has; none if the server does not answer now.
func (w *Writer) numbers(s *Server) map[string]bool {
	have := map[string]bool{}
	c, err := s.Dial()
	if err != nil {
		return have
	}
	defer c.Close()
	if _, err := c.Do("READONLY"); err != nil { // replicas of a cluster reply MOVED without it; outside of one it is an error reply
		return have
	}
	v, err := c.Do("SMEMBERS", w.key)
	if err != nil {
		return have
	}
	for _, e := range v.Elems {
		have[string(e.Str)] = true
	}
	return have
}

// Lost returns the confirmed writes that a server does not have.
func (w *Writer) Lost(s *Server) (lost []Write) {
	var history acked.History[string]
	writes := w.Acked()
	for _, write := range writes {
		history.Record(strconv.Itoa(write.Number), acked.Acknowledged)
	}
	for _, f := range history.CheckSet(slices.Collect(maps.Keys(w.numbers(s)))).Only(acked.Lost) {
		lost = append(lost, writes[f.Index])
	}
	return lost
}

// checkLosses ends the Writer and looks for confirmed writes that the new master does not have. Only the old one
// may have taken them, after the last write that was certainly replicated.
func (w *Writer) checkLosses(old, now *Server) {
	w.t.Helper()
	w.End()
	lost := w.Lost(now)
	for _, l := range lost {
		if l.Server != old || l.Number <= w.replicated {
			w.t.Errorf("write %d to %s, confirmed by %s, is missing", l.Number, w.key, l.Server)
		}
	}
	window := time.Duration(0)
	if len(lost) > 0 {
		window = lost[len(lost)-1].At.Sub(lost[0].At)
	}
	w.t.Logf("%s: %d of %d writes are lost, all confirmed by the old master within %v", w.key, len(lost), len(w.Acked()), window.Round(time.Millisecond))
}

// CheckFailover replaces the master old while two clients write: near is cut off together with it, and far is not. begin
// causes the fault and returns the new master, end repairs the fault and returns when all is well. The only
// confirmed writes that may be missing then are those that the old master took alone.
func CheckFailover(near, far *Writer, old *Server, replicas []*Server, begin func() (now *Server), end func()) {
	near.t.Helper()
	for _, w := range []*Writer{near, far} {
		w.AwaitMore(old)
		w.awaitReplicated(replicas...)
	}
	now := begin()
	far.AwaitMore(now)
	end()
	near.AwaitMore(now)
	for _, w := range []*Writer{near, far} {
		w.checkLosses(old, now)
	}
}
