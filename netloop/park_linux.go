//go:build !portable

package netloop

import (
	"os"
	"syscall"
	"time"

	"kvorum/internal/invariants"
)

// parker lets a loop sleep in the runtime's poller until its epoll set has events.
//
//	runtime's epoll set ──always, edge──► gate ──while parked──► loop's epoll set ──► sockets
//
// The runtime must not watch the loop's set directly: every event of a busy loop would wake it
// too (measured: +0.03 us per request, a quarter more context switches). So the runtime watches
// another epoll set, the gate, which reports events of the loop's set only during a sleep. No event
// can be missed: after the gate was told to report events, sleep polls the loop's set once itself.
//
// When an epoll set is added to another one, the kernel looks at all its sockets (measured: 50 us
// for 6000). So the loop's set stays in the gate between sleeps, with no events to report, and
// leaves it only when the loop has been busy for awayNs.
type parker struct {
	loop  *Loop
	gate  int
	file  *os.File // owns gate
	conn  syscall.RawConn
	try   func(fd uintptr) bool // polls the loop's set; passed to conn.Read, which waits until it returns true
	count int                   // number of events that try found
	added bool                  // the loop's set is in the gate
	slept int64                 // Loop.Now at the last sleep
}

// awayNs is how long a loop must have been busy before its set leaves the gate.
const awayNs = 50_000_000

// newParker makes a parker for the loop, whose epoll set must exist.
func newParker(l *Loop) (*parker, error) {
	gate, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	if err = syscall.SetNonblock(gate, true); err != nil { // package os polls only non-blocking files
		closeFd(gate)
		return nil, err
	}
	p := &parker{loop: l, gate: gate, file: os.NewFile(uintptr(gate), "epoll")}
	if err = p.file.SetReadDeadline(time.Time{}); err == nil {
		p.conn, err = p.file.SyscallConn()
	}
	if err != nil {
		p.close()
		return nil, err
	}
	p.try = func(uintptr) bool {
		p.count = epollPoll(l.epfd, l.events)
		return p.count > 0
	}
	return p, nil
}

// sleep does what epollSleep does: it returns the number of events in loop.events.
func (p *parker) sleep(timeoutMs int) int {
	until := time.Time{}
	if timeoutMs >= 0 {
		until = time.Now().Add(time.Duration(timeoutMs) * time.Millisecond)
	}
	err := p.file.SetReadDeadline(until)
	if err == nil {
		err = p.report(evIn)
	}
	if err != nil { // out of memory, or of the user's epoll watches: sleep without the gate
		return epollSleep(p.loop.epfd, p.loop.events, timeoutMs)
	}
	p.count = 0
	// The only possible error is that the deadline has passed, and then there are no events.
	_ = p.conn.Read(p.try)
	p.slept = p.loop.Now
	if err := p.report(0); err != nil {
		invariants.Fail("netloop: the epoll set left its gate meanwhile: %v", err)
	}
	return p.count
}

// report tells the gate which events of the loop's set it reports: evIn or none.
func (p *parker) report(events uint32) error {
	op := syscall.EPOLL_CTL_MOD
	if !p.added {
		op = syscall.EPOLL_CTL_ADD
	}
	err := syscall.EpollCtl(p.gate, op, p.loop.epfd, &syscall.EpollEvent{Events: events})
	p.added = p.added || err == nil
	return err
}

// busy is called from time to time while the loop has work.
func (p *parker) busy() {
	if !p.added || p.loop.Now-p.slept < awayNs {
		return
	}
	if err := syscall.EpollCtl(p.gate, syscall.EPOLL_CTL_DEL, p.loop.epfd, &syscall.EpollEvent{}); err != nil {
		invariants.Fail("netloop: the epoll set left its gate meanwhile: %v", err)
	}
	p.added = false
}

// close releases the gate; an error would leave nothing to do.
func (p *parker) close() { _ = p.file.Close() }
