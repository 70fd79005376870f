package remote

import (
	"bytes"
	"errors"
	"iter"
	"os"
	"time"

	"kvorum/netloop"
)

// lineMax is the longest line of a reply that an event loop accepts, in bytes. Other servers reply a status or an
// error to RESTORE.
const lineMax = 64 << 10

var (
	errEnded = errors.New("remote: the connection has ended")
	errLine  = errors.New("remote: the line is too long")
)

// near is a connection that an event loop has. It implements command.Near and frontend.Outgoing.
type near struct {
	of   *Pool
	at   place
	conn *netloop.Conn

	db      int64
	timeout time.Duration
	lastUse time.Time
	err     error  // why the connection cannot be used any more
	in      []byte // replies that are not read yet; borrowed from the caller of Heard

	run   func()                  // what Carry was given
	next  func() (struct{}, bool) // lets the coroutine run until it waits, or has nothing to do
	end   func()                  // ends the coroutine
	yield func(struct{}) bool     // called by the coroutine to return from next
	waits bool                    // the coroutine waits for replies

	deadline time.Time   // end of the present wait
	alarm    *time.Timer // calls ring at alarmAt; nil before the first wait
	alarmAt  time.Time   // zero: alarm is off
}

// Opened implements frontend.Outgoing.
func (n *near) Opened(c *netloop.Conn) {
	n.conn = c
	n.of.note(n)
	n.Keep(n.db)
}

// Heard implements frontend.Outgoing.
func (n *near) Heard(in []byte) int {
	if !n.waits {
		n.conn.Close() // nobody has asked for anything
		return len(in)
	}
	n.in = in
	n.next()
	done := len(in) - len(n.in)
	n.in = nil
	return done
}

// Ended implements frontend.Outgoing.
func (n *near) Ended() {
	n.of.forget(n)
	if n.err == nil {
		n.err = errEnded
	}
	if n.waits {
		n.next()
	}
	if n.next != nil {
		n.end()
	}
	if n.alarm != nil {
		n.alarm.Stop()
	}
}

// forget takes an unused connection from the Pool, if it is there.
func (p *Pool) forget(n *near) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.nears, n)
	if p.idle[n.at] == kept(n) {
		delete(p.idle, n.at)
	}
}

// Carry implements command.Near.
func (n *near) Carry(run func()) {
	n.run = run
	if n.next == nil {
		n.next, n.end = iter.Pull(n.serve)
	}
	n.next()
}

// serve is the coroutine.
func (n *near) serve(yield func(struct{}) bool) {
	n.yield = yield
	n.of.o.Guard(n.at.loop, func() {
		for more := true; more; more = yield(struct{}{}) {
			n.run()
		}
	})
}

// Send implements command.Target. If the connection is broken, the next Line returns the error.
func (n *near) Send(requests []byte) error {
	n.conn.SendNow(requests)
	return nil
}

// Line implements command.Target.
func (n *near) Line() ([]byte, error) {
	for {
		if line, rest, found := bytes.Cut(n.in, []byte{'\n'}); found {
			n.in = rest
			return bytes.TrimRight(line, "\r"), nil
		}
		if n.err == nil && len(n.in) > lineMax {
			n.err = errLine
		}
		if n.err != nil {
			return nil, n.err
		}
		n.await()
	}
}

// await lets the loop serve others until more replies have come, or the time is over.
func (n *near) await() {
	n.deadline = time.Now().Add(n.timeout)
	n.setAlarm()
	n.waits = true
	n.yield(struct{}{})
	n.waits = false
}

// setAlarm has ring called at the deadline, or before. An alarm stays on when the wait is over, because most waits are
// much shorter than their timeout.
func (n *near) setAlarm() {
	if !n.alarmAt.IsZero() && !n.alarmAt.After(n.deadline) {
		return
	}
	n.alarmAt = n.deadline
	if left := time.Until(n.deadline); n.alarm == nil {
		n.alarm = time.AfterFunc(left, func() { n.at.loop.Post(n.ring) })
	} else {
		n.alarm.Reset(left)
	}
}

// ring ends a wait whose time is over. On the loop.
func (n *near) ring() {
	n.alarmAt = time.Time{}
	switch {
	case !n.waits:
	case time.Now().Before(n.deadline):
		n.setAlarm()
	default:
		n.err = os.ErrDeadlineExceeded
		n.next()
	}
}

// Keep implements command.Target.
func (n *near) Keep(db int64) {
	if len(n.in) > 0 || n.err != nil {
		n.Close() // there are more replies than requests
		return
	}
	n.db, n.lastUse = db, time.Now()
	n.of.keep(n.at, n)
}

// Close implements command.Target.
func (n *near) Close() { n.conn.Close() }

// DB implements command.Target.
func (n *near) DB() int64 { return n.db }

func (n *near) lastUsed() time.Time { return n.lastUse }
