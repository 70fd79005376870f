package quorum

import (
	"cmp"
	"fmt"

	"kvorum/base/clock"
	"kvorum/base/serving"
	rules "kvorum/rules/quorum"
)

// Durability says whether synchronous replication protects writes at this moment.
type Durability struct {
	Trouble      string           // why the server confirms nothing, or does not count; "": writes are protected
	CommittedEnd int64            // on a master: offset up to which the stream is committed, -1 if none is
	WaitingMs    int64            // on a master: for how long the oldest bytes that are not committed have waited
	Confirmed    map[string]int64 // on a master: how much of the stream each member has confirmed, by its ID
}

// Durability returns whether synchronous replication protects writes at this moment, together with the Status. Any goroutine.
func (g *Group) Durability() (Durability, *rules.Status) {
	status, state := g.Status(), g.Serving()
	p := Durability{Trouble: status.Trouble, CommittedEnd: -1}
	g.lock()
	defer g.trackerMu.Unlock()
	tally := g.tracker.Tally()
	if tally == nil {
		if status.Standing == rules.Off || status.Standing == rules.Leads {
			p.Trouble = "this server is about to change its role"
		}
		return p, status
	}
	p.CommittedEnd, p.Confirmed = tally.CommittedEnd, make(map[string]int64)
	if !g.tracker.Commits() {
		p.Trouble = g.tracker.Trouble(status)
	}
	advice := ". If this persists, promote a replica"
	if status.Witness.Behind != "" { // clearing the mark needs the disk, too
		advice = ". If this persists, repair its AOF or its disk: its replica is marked as behind, and cannot be promoted"
	}
	if reason := cmp.Or(g.Files.Undurable(), g.Files.Refusal()); reason != "" {
		p.Trouble = "this master acknowledges nothing: " + reason + advice
	}
	if state.Reason == serving.DiskStalled {
		p.Trouble = "this master acknowledges nothing: its disk is stalled" + advice
	}
	if p.Trouble == "" && g.Engine.LacksGoodReplicas() {
		p.Trouble = "this master has fewer replicas than min-replicas-to-write requires. Start them, or run CONFIG SET min-replicas-to-write 0 here"
	}
	if p.Trouble == "" {
		p.Trouble = g.Trouble()
	}
	if oldest, waits := tally.Oldest(); waits {
		p.WaitingMs = (g.Clock.MonoNs() - oldest) / clock.NsPerMs
	}
	for _, mb := range status.Group.Members {
		p.Confirmed[mb.ID] = tally.Had(mb.ID)
	}
	return p, status
}

// durabilityLog writes to the log when that protection begins and ends.
type durabilityLog struct {
	holds, warned bool
	since         int64 // when the trouble began; 0: there is none

	noFailoverSince  int64 // since when no election could succeed without this master; 0: one could
	noFailoverLogged bool
}

// checkFailover logs when a master that serves clients could not be replaced for longer than min-sync-timeout.
func (l *durabilityLog) checkFailover(g *Group, status *rules.Status, now int64) {
	switch {
	case status.Standing != rules.Leads || !status.FailoverReadiness.NoFailover:
		if l.noFailoverLogged && status.Standing == rules.Leads {
			g.Log.Noticef("A failover is possible again.")
		}
		l.noFailoverSince, l.noFailoverLogged = 0, false
	case l.noFailoverSince == 0:
		l.noFailoverSince = now
	case !l.noFailoverLogged && l.holds && now-l.noFailoverSince > int64(g.settings.Load().timeout):
		l.noFailoverLogged = true
		g.Log.Warningf("No failover is possible: %s.", status.FailoverReadiness.Warning)
	}
}

// check logs a change. A trouble that is over within min-sync-timeout has refused nobody, and is not logged.
func (l *durabilityLog) check(g *Group) {
	p, status := g.Durability()
	now := g.Clock.MonoNs()
	l.checkFailover(g, status, now)
	switch {
	case !g.On():
		*l = durabilityLog{}
	case p.Trouble == "":
		if !l.holds {
			g.Log.Noticef("Synchronous replication (min-sync-replicas) is in effect: %s.", describe(status))
		}
		l.holds, l.warned, l.since = true, false, 0
	case l.since == 0:
		l.since = now
	case !l.warned && now-l.since > int64(g.settings.Load().timeout):
		l.holds, l.warned = false, true
		g.Log.Warningf("The durability guarantee of min-sync-replicas does not hold here: %s.", p.Trouble)
	}
}

// describe says what a working group survives.
func describe(s *rules.Status) string {
	l := s.Group.Lists[len(s.Group.Lists)-1]
	if l.Witness != "" {
		return "the group has two data members and a witness, and each acknowledged write is on both, unless one is marked as behind"
	}
	text := fmt.Sprintf("the group has %d members, and each acknowledged write is on %d of them", len(l.IDs), l.K+1)
	if len(l.IDs) == l.K+1 && s.Witness.At == (rules.Address{}) {
		text += ". If one of them fails, no write is acknowledged until it is back: add a replica"
	}
	return text
}
