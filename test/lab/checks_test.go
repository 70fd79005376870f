//go:build portable

package lab

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/internal/acked"
)

func (t *trial) checkAll() {
	t.checkFailovers()
	t.checkHealth()
	t.Await(t.Settled)
	t.checkFullSyncs()
	master := t.ownShard().master
	for _, w := range t.writers {
		list := elements(master.Must("LRANGE", w.key(), "0", "-1"))
		findings := checkList(w.history(), list)
		t.checkLoss(w, findings)
		t.checkPauses(w)
		t.checkExactlyOnce(w, findings, list)
	}
	t.checkCopies()
}

// wasReplaced reports whether the fault has cost the clients' master its role.
func (t *trial) wasReplaced() bool {
	return slices.ContainsFunc(t.failovers, func(f failover) bool { return f.from == t.master })
}

// Check 1: no acknowledged write is lost. With --async, those of a master that is replaced after it has died or fallen silent may be.
// The list is also in order, and has nothing that was refused or never sent.
func (t *trial) checkLoss(w *writer, findings acked.Findings[string]) {
	mayLose := !t.deployment.isSynchronous() && t.wasReplaced() && t.fault.is(kills|cutsOff|freezes)
	findings = findings.Except(func(f acked.Finding[string]) bool {
		if f.Kind == acked.Lost || f.Kind == acked.OutOfOrder { // an earlier attempt at a lost write may arrive late
			return mayLose && t.meetsTheFault(w.attempts[f.Index])
		}
		return f.Kind == acked.Doubled // left to check 4
	})
	if len(findings) == 0 {
		return
	}
	first, when := findings[0], ""
	if first.Kind != acked.NeverSent {
		when = "; it was answered at " + t.timeline.stamp(w.attempts[first.Index].at)
	}
	t.Errorf("check 1: %s: %v%s", w.name, first.Err(), when)
}

// meetsTheFault reports whether an attempt may have gone to a server that the fault had hit.
func (t *trial) meetsTheFault(a attempt) bool {
	atVictim := slices.Contains(t.hit, a.to) || a.to == nil || a.to.Kind == Proxy
	return atVictim && a.at.After(t.began.Add(-writeEvery)) && a.from.Before(t.heardAgain())
}

// heardAgain returns when the nodes have heard each other again at the latest: they reconnect, or TCP retransmits.
func (t *trial) heardAgain() time.Time {
	if t.fault.is(cutsOff) {
		return t.ended.Add(time.Second + min(t.duration, t.deployment.timeout/2))
	}
	return t.ended.Add(time.Second)
}

// pauseMax returns the row's limit for check 2.
func (t *trial) pauseMax() time.Duration {
	limit := t.deployment.pauses[t.fault.pause] + t.fsyncDelay
	needsBoth := t.deployment.hasWitness() && t.deployment.isSynchronous() // data servers for a write
	switch {
	case t.fault.is(allHosts):
		return t.duration + limit
	case needsBoth && t.place == atMaster && t.fault.is(cutsOff): // also if only the replica is silent for it
		return t.deployment.pauses[silent]
	case needsBoth && t.place == atReplica:
		return limit
	case len(t.hitMasters) == 0:
		return t.deployment.pauses[harmless]
	}
	return limit
}

// Check 2: each client writes again in time. Its time begins anew while its own connection is silent, or maxclients turns it away.
// While a master flaps, no outage reaches the failure timeout, and TCP may miss each of its returns. So the time begins with the last outage.
func (t *trial) checkPauses(w *writer) {
	var longest, longestInFault time.Duration
	since := w.attempts[0].from
	worst := since
	for _, a := range w.attempts {
		if t.keepsOut(w, a) {
			since = a.at
		}
		if len(t.hitMasters) > 0 && since.Before(t.flappedUntil) && a.at.After(t.began) {
			since = t.flappedUntil
		}
		if a.at.Sub(since) > longest {
			longest, worst = a.at.Sub(since), since
		}
		if since.Before(t.ended) {
			longestInFault = max(longestInFault, a.at.Sub(since))
		}
		if a.outcome == acknowledged {
			since = a.at
		}
	}
	t.timeline.note(w.name, "longest pause: %v", longest.Round(ms))
	limit := t.pauseMax()
	if t.deployment.isLoaded() {
		limit += loadDelayMax
	}
	if longest > limit {
		t.Errorf("check 2: %s could not write for %v from %s on; the limit is %v", w.name, longest.Round(ms), t.timeline.stamp(worst), limit)
	}

	// A client that has stayed with the lost host may wait longer after its return, until the former master sends it away.
	limit = t.deployment.pauses[crashed] + pollInterval // a client may ask the lost host for the master
	if t.fault.is(losesHost) && t.deployment.isSynchronous() && longestInFault > limit {
		t.Errorf("check 2: %s could not write for %v after the host was lost; the limit is %v", w.name, longestInFault.Round(ms), limit)
	}
}

// keepsOut reports whether the fault itself, and not a server's decision, has held up an attempt.
func (t *trial) keepsOut(w *writer, a attempt) bool {
	switch {
	case !slices.Contains(t.hit, a.to) || a.from.After(t.ended):
		return false
	case a.outcome == unsent:
		return t.fault.is(crowds)
	}
	return t.fault.is(mutes) && !w.follows && !a.at.Before(t.ended)
}

// electionTime is how long a failover may take from its beginning to the promotion.
const electionTime = 1500 * ms

// silenceTimeout stands for the failure timeout when the host of a synchronous master falls silent.
const silenceTimeout = 600 * ms

// Check 3: no failover is needless.
func (t *trial) checkFailovers() {
	timeout := t.deployment.timeout
	switch t.fault.pause {
	case planned, crashed:
		timeout = 0
	case silent:
		if t.deployment.isSynchronous() {
			timeout = silenceTimeout
		}
	case diskFailed:
		timeout = min(timeout, 3*time.Second)
	case busy:
		if !t.deployment.isCluster() {
			timeout = 5 * time.Second
		}
	}
	for _, f := range t.failovers {
		why := ""
		switch {
		case f.spreads:
		case !slices.Contains(t.hit, f.from):
			why = "nothing was wrong with it"
		case t.fault.is(needsNoFailover):
			why = "that does not help"
		case timeout > 0 && t.duration <= timeout/2:
			why = "the fault was short"
		case f.at.After(t.heardAgain().Add(electionTime)):
			why = "the fault was over"
		}
		if why != "" {
			t.Errorf("check 3: %s was replaced at %s, although %s", f.from, t.timeline.stamp(f.at), why)
		}
	}
}

// proxyTimeout is the shortest time after which a proxy of kvorum init stops waiting for a reply.
const proxyTimeout = 12 * time.Second

// Check 4: without a good reason, no write is executed twice, and none is left without both a reply and an effect.
func (t *trial) checkExactlyOnce(w *writer, findings acked.Findings[string], list []string) {
	serverFailed := t.fault.is(kills|cutsOff|fills) || t.fault.is(freezes) && t.wasReplaced()
	for i, a := range w.attempts {
		proxyGaveUp := w.proxy != nil && a.at.Sub(a.from) >= proxyTimeout
		if serverFailed && t.meetsTheFault(a) || proxyGaveUp {
			continue
		}
		harm, value := "", strconv.Itoa(a.value)
		isLast := i+1 == len(w.attempts) || w.attempts[i+1].value != a.value
		switch {
		case findings.Has(acked.Doubled, value) && (a.outcome == unanswered || i == 0 || w.attempts[i-1].value != a.value && isLast):
			harm = "was executed twice"
		case a.outcome == unanswered && !w.resends && slices.Contains(list, value):
			harm = "was executed but not answered, so a retry would double it"
		case a.outcome == unanswered && !w.resends && !t.isDemoted(a.to, a.at):
			harm = "was dropped"
		}
		if harm != "" {
			t.Errorf("check 4: write %d of %s, sent at %s, %s", a.value, w.name, t.timeline.stamp(a.from), harm)
			return
		}
	}
}

// isDemoted reports whether a server has lost its role by about a time. It then sends its clients away by closing their connections.
func (t *trial) isDemoted(s *Service, at time.Time) (demoted bool) {
	for _, f := range t.failovers {
		demoted = demoted && (f.to != s || f.at.After(at)) || f.from == s && f.at.Before(at.Add(electionTime+t.fsyncDelay))
	}
	return demoted
}

// Check 5: the deployment is healthy again, and survives the loss of any host.
func (t *trial) checkHealth() {
	const spreadDelay = 300 * time.Second // for which a host that keeps crashing gets no masters
	err := t.health()
	if err != nil && t.fault.is(repeats) {
		time.Sleep(spreadDelay)
		err = t.health()
	}
	// An idle replica learns only in its election that its disk is full, or that its host is silent again. After that attempt it waits
	// twice as long.
	backsOff := func(s *Service) bool { return s.logged("The failover to spread the masters has failed") > 0 }
	if err != nil && t.fault.is(fills|flaps) && slices.ContainsFunc(t.hit, backsOff) {
		time.Sleep(2 * spreadDelay)
		err = t.health()
	}
	if err != nil {
		t.Errorf("check 5: %v", err)
	}
}

// Check 6: a planned failover causes no full resync, and neither does an orderly reboot.
func (t *trial) checkFullSyncs() {
	if t.fault.pause != planned {
		return
	}
	after := t.countFullSyncs()
	for _, s := range t.Services(Server) {
		if count := after[s.running()] - t.fullSyncs[s.running()]; count > 0 {
			t.Errorf("check 6: %s has served %d full resyncs", s, count)
		}
	}
}

func (t *trial) countFullSyncs() map[*instance]int64 {
	counts := map[*instance]int64{}
	for _, s := range t.Services(Server) {
		counts[s.running()] = s.Info().Backlog.FullSyncs
	}
	return counts
}

// comparedPair matches the line of kvorum verify for a replica of which no key was left out.
var comparedPair = regexp.MustCompile(`(?m)^Master \S+ and replica (\S+): (\d+) equal, 0 different, 0 not compared$`)

// Check 9: each replica has the data of its master. All hosts are back and the clients have stopped, so nothing may be left out.
func (t *trial) checkCopies() {
	report, err := t.Tool("verify")
	if err != nil {
		t.Errorf("check 9: %v", err)
		return
	}
	equal := map[*Service]int64{}
	for _, match := range comparedPair.FindAllStringSubmatch(report, -1) {
		equal[t.ServiceAt(match[1])], _ = strconv.ParseInt(match[2], 10, 64)
	}
	var total int64
	for _, shard := range t.shards() {
		keys := shard.master.Must("DBSIZE").Int
		total += keys
		for _, s := range shard.members {
			if count, compared := equal[s]; s != shard.master && (!compared || count < keys) {
				t.Errorf("check 9: kvorum verify has not compared all %d keys of %s:\n%s", keys, s, report)
			}
		}
	}
	if total == 0 {
		t.Errorf("check 9: there were no keys to compare")
	}
}

func (l *Lab) health() error {
	report, err := l.Tool("status")
	if err == nil && !strings.Contains(report, "any host: yes") {
		return fmt.Errorf("it would not survive the loss of a host:\n%s", report)
	}
	return err
}
