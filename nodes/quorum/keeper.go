package quorum

import (
	"cmp"
	"strconv"
	"time"

	"kvorum/base/clock"
	"kvorum/engine"
	"kvorum/resp"
	rules "kvorum/rules/quorum"
)

const (
	lookEvery  = 100 * time.Millisecond // time between two looks at what waits
	probeEvery = time.Second            // longest time in which an idle master sends its members nothing
	askAgain   = 50 * time.Millisecond  // pause of a replica after its master has not said what is safe
)

// probe is what a master adds to its stream to have the members confirm something. Replicas of Redis know it, too.
var probe = resp.AppendCommandStrings(nil, "REPLCONF", "GETACK", "*")

// keep is the keeper's goroutine.
func (t *gate) keep() {
	timer := time.NewTimer(lookEvery)
	defer timer.Stop()
	var told promiseLog
	for ticking := true; ; {
		wanted := false
		select {
		case <-t.g.Stop:
			return
		case <-t.safety.Wanted():
			wanted = true
		case <-timer.C:
			ticking = false
			t.safety.GiveUp(t.g.Clock.MonoNs() - int64(t.g.settings.Load().timeout))
			told.look(t.g)
		}
		t.place()
		t.look(wanted)
		if !ticking && t.g.On() {
			ticking = true
			timer.Reset(lookEvery)
		}
	}
}

// place finds the position of the tickets that were drawn.
func (t *gate) place() {
	ticket := t.safety.Tickets()
	t.gateMu.Lock()
	known := t.ticketSafe == ticket || len(t.placed) > 0 && t.placed[len(t.placed)-1].ticket == ticket
	t.gateMu.Unlock()
	if known {
		return
	}
	t.g.Engine.Exclusive(func() {}) // the commands that have caused the tickets have their positions afterwards
	p := placed{ticket, t.safety.Position()}
	t.gateMu.Lock()
	defer t.gateMu.Unlock()
	if n := len(t.placed); n > 0 && t.placed[n-1].position == p.position {
		t.placed = t.placed[:n-1]
	}
	t.placed = append(t.placed, p)
	t.publish()
}

// look has the members confirm something if that is needed, and finds out whether they do. wanted says that somebody waits.
func (t *gate) look(wanted bool) {
	t.gateMu.Lock()
	defer t.gateMu.Unlock()
	set, now := t.g.settings.Load(), t.g.Clock.MonoNs()
	if t.tally == nil {
		if t.rule.Mode == rules.Replica && t.safety.Position() > t.safe {
			select {
			case t.asks <- struct{}{}:
			default:
			}
		}
		t.standBy()
		return
	}
	t.g.Engine.Feed.Merge()
	t.mark()
	t.tally.SetOwn(t.g.Repl.OnDisk()) // the settings may have changed
	oldest, waits := t.tally.Oldest()
	age := now - t.markedAt
	broken := waits && now-oldest > int64(set.timeout) || t.rule.Lonely && t.tally.SafeEnd < 0
	if renews := age >= set.LeaseMs*clock.NsPerMs/2 || !waits && t.tally.LeaseFrom == rules.NoLease; !broken && (wanted && renews || !waits && age > int64(probeEvery)) {
		t.g.Engine.Feed.AppendControl(probe)
		t.mark()
	}
	t.publish()
	was := t.broken
	t.broken = broken
	if refusal := t.standBy(); broken && !was {
		t.safety.EndWaits(refusal)
	}
}

// standBy tells the engine whether commands with data may run, and returns their error if they are refused. The mutex is held.
func (t *gate) standBy() (refusal string) {
	set, status := t.g.settings.Load(), t.g.Status()
	var s engine.Standby
	switch t.rule.Mode {
	case rules.Master:
		s.Waits, s.Deserted = t.isClosed(), t.broken && status.Deserted
	case rules.Closed:
		s.Waits = true
	case rules.Replica:
		s.Waits = t.rule.Awaited || set.Cluster
	}
	if t.broken || s.Waits && t.g.Clock.MonoNs()-t.ruleSince > int64(set.timeout) {
		s.Refusal = "-NOREPLICAS Not enough good replicas: " + t.trouble(status) + "."
	}
	if s != t.standby {
		waited := t.standby.Waits
		t.standby = s
		if t.g.Engine.SetStandby(s); waited {
			t.g.Frontend.ResumeAll()
		}
	}
	return s.Refusal
}

// trouble says why a server that clients take for the master does not serve them.
func (t *gate) trouble(status *rules.Status) string {
	if t.rule.Mode == rules.Master {
		return cmp.Or(status.Trouble, t.closedFor, "the members, or the disk with appendfsync always, confirm nothing of the stream")
	}
	return cmp.Or(status.Trouble, "this server is not the master of its group")
}

// askMaster is the goroutine by which a replica asks its master whether its data are safe. It asks only when a client waits, and
// from time to time, so that the data can be read while the master is away.
func (t *gate) askMaster() {
	for {
		select {
		case <-t.g.Stop:
			return
		case <-t.asks:
		}
		t.applying.Lock()
		era, position, history, end := t.safety.Era(), t.safety.Position(), t.g.Repl.History(), t.g.Engine.Feed.Offset()
		t.applying.Unlock()
		from := t.source.Load()
		if from == nil || history == "" || position <= t.safety.Safe() {
			continue
		}
		reply, err := t.g.peers.request(*from, "REPLCONF", "SAFE", strconv.FormatInt(end, 10), "HISTORY", history)
		if err == nil && reply.Int == 1 {
			t.confirm(position, era)
			continue
		}
		select {
		case <-t.g.Stop:
		case <-time.After(askAgain):
		}
	}
}
