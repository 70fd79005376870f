package server

import (
	"sync"
	"time"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/load"
	"kvorum/process"
)

// loadWatch implements command.LoadHost. Any goroutine may use it.
type loadWatch struct {
	s *Server

	mu       sync.Mutex       // guards the fields below; handlers take mu, so its holder must not wait for the engine
	counting *load.HotKeys    // nil unless keys are being counted
	began    loadMark         // the server's totals when the counting began
	timer    *time.Timer      // ends the counting; nil if only HOTKEYS STOP does
	result   *command.HotKeys // result of the counting that has ended; nil if there is none
}

// loadMark is what the whole server has done up to a moment.
type loadMark struct {
	unixMs, monoNs int64
	user, system   time.Duration
	netBytes       uint64
}

func (l *loadWatch) mark() loadMark {
	counts, traffic := l.s.eng.Counts(), l.s.repl.Traffic()
	m := loadMark{unixMs: l.s.clock.NowMs(), monoNs: l.s.clock.MonoNs(), netBytes: counts.NetIn + counts.NetOut + traffic.Received + traffic.Sent}
	m.user, m.system = process.ProcessorTimes()
	return m
}

// StartHotKeys implements command.LoadHost.
func (l *loadWatch) StartHotKeys(o load.Options, seconds int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counting != nil {
		return false
	}
	h := load.NewHotKeys(o)
	l.counting, l.began, l.result = h, l.mark(), nil
	l.s.eng.CountHotKeys(h)
	if seconds > 0 {
		l.timer = time.AfterFunc(time.Duration(seconds)*time.Second, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.counting == h { // a later counting goes on
				l.stopLocked()
			}
		})
	}
	return true
}

// StopHotKeys implements command.LoadHost.
func (l *loadWatch) StopHotKeys() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counting == nil {
		return false
	}
	l.stopLocked()
	return true
}

func (l *loadWatch) stopLocked() {
	l.s.eng.CountHotKeys(nil)
	if l.timer != nil {
		l.timer.Stop()
	}
	l.result = l.soFarLocked()
	l.result.Counting, l.counting, l.timer = false, nil, nil
}

// ResetHotKeys implements command.LoadHost.
func (l *loadWatch) ResetHotKeys() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.result = nil
	return l.counting == nil
}

// HotKeys implements command.LoadHost.
func (l *loadWatch) HotKeys() *command.HotKeys {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counting != nil {
		return l.soFarLocked()
	}
	return l.result
}

func (l *loadWatch) soFarLocked() *command.HotKeys {
	now := l.mark()
	if now.netBytes < l.began.netBytes { // CONFIG RESETSTAT has reset the totals
		l.began.netBytes = 0
	}
	return &command.HotKeys{
		Options: l.counting.Options, Result: l.counting.Result(), Counting: true,
		StartMs: l.began.unixMs, DurationMs: (now.monoNs - l.began.monoNs) / clock.NsPerMs,
		UserMs: (now.user - l.began.user).Milliseconds(), SystemMs: (now.system - l.began.system).Milliseconds(), NetBytes: now.netBytes - l.began.netBytes,
	}
}

// Slots implements command.LoadHost.
func (l *loadWatch) Slots() *load.Slots { return l.s.eng.Settings().SlotLoad }
