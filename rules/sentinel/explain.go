package sentinel

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Explain says in plain words how a master is, who can replace it, what is wrong, and what will
// happen next: one fact a line. ok is false if the name is unknown.
func (m *Machine) Explain(nowMs int64, name string) (lines []string, ok bool) {
	w := m.watch(name)
	if w == nil {
		return nil, false
	}
	e := &explanation{m: m, w: w, now: max(nowMs, m.now)}
	e.master()
	e.unrelated()
	e.promise()
	e.failover()
	e.sentinels()
	e.replicas()
	e.refusals()
	e.next()
	return e.lines, true
}

// explanation collects the lines of one Explain.
type explanation struct {
	m     *Machine
	w     *Watch
	now   int64
	lines []string
}

func (e *explanation) say(format string, args ...any) {
	e.lines = append(e.lines, fmt.Sprintf(format, args...))
}

// ago returns the time since t as people say it.
func (e *explanation) ago(t int64) string { return span(e.now - t) }

// span returns a length of time in one unit.
func span(ms int64) string {
	const second, minute, hour = 1000, 60 * 1000, 60 * 60 * 1000
	switch {
	case ms < 0:
		return "0 ms"
	case ms < second:
		return fmt.Sprintf("%d ms", ms)
	case ms < 2*minute:
		return strconv.FormatFloat(float64(ms/100)/10, 'f', -1, 64) + " s"
	case ms < 2*hour:
		return fmt.Sprintf("%d minutes", ms/minute)
	}
	return fmt.Sprintf("%d hours", ms/hour)
}

func (e *explanation) at(a Address) string { return hostPort(e.m.shown(a), a.Port) }

// because returns the reason of the last failure of a connection, in brackets.
func because(l *instanceLink) string {
	if l == nil || l.open || l.lastError == "" {
		return ""
	}
	return " (" + l.lastError + ")"
}

func (e *explanation) master() {
	n, w := e.w.master, e.w
	switch h := &n.health; {
	case n.Addr.IP == "":
		e.say("The hostname %s of the master %s does not resolve to an IP address now.", n.Addr.Host, w.Name)
	case n.unrelated != "":
		e.say("The master %s is considered down: an unrelated server has its address %s.", w.Name, e.at(n.Addr))
	case n.recoveringAt != 0 && n.commands.open:
		e.say("The master %s at %s has restarted, and has been recovering writes from its replicas for %s. After %s it is considered down.",
			w.Name, e.at(n.Addr), e.ago(n.recoveringAt), span(recoveryMs))
	case n.commands.open && n.isReplaceableWhileLoading() && w.FastFailover:
		e.say("The master %s at %s is considered down: it has restarted, and is loading its data.", w.Name, e.at(n.Addr))
	case n.commands.open && n.isReplaceableWhileLoading():
		e.say("The master %s at %s has restarted, and has been loading its data for %s. After %s it is considered down.",
			w.Name, e.at(n.Addr), e.ago(n.foundAt), span(w.DownAfter))
	case n.awaitsYield():
		e.yield()
	case n.commands.open && n.loading && h.downSince == 0:
		e.say("The master %s at %s is loading its data. It is not replaced, because its files may have writes that the replicas lack; "+
			"SENTINEL FAILOVER promotes a replica all the same.", w.Name, e.at(n.Addr))
	case h.downSince != 0 && n.isLeftByGroup():
		e.say("The master %s at %s is considered down: its min-sync-replicas group continues without it.", w.Name, e.at(n.Addr))
	case h.downSince != 0 && n.lostData:
		e.say("The master %s at %s has restarted without its data. It has been considered down for %s.", w.Name, e.at(n.Addr), e.ago(h.downSince))
	case h.downSince != 0 && n.saysReplica:
		e.say("The master %s at %s reports that it is a replica. It has been considered down for %s.", w.Name, e.at(n.Addr), e.ago(h.downSince))
	case h.downSince != 0:
		e.say("The master %s at %s is down: its last valid reply came %s ago%s.", w.Name, e.at(n.Addr), e.ago(h.lastValid), because(n.commands))
	case h.silentSince != 0 && e.now-h.silentSince > 2*e.m.timing.PingPeriod:
		e.say("The master %s at %s has not answered for %s%s. After %s it is considered down.", w.Name, e.at(n.Addr), e.ago(h.silentSince), because(n.commands), span(w.DownAfter))
	case !n.commands.open:
		e.say("There is no connection to the master %s at %s yet%s.", w.Name, e.at(n.Addr), because(n.commands))
	default:
		e.say("The master %s at %s is healthy.", w.Name, e.at(n.Addr))
	}
	if n.isHiddenByLoopback() {
		e.say("The master has replicas on other hosts, where its loopback address does not work. Monitor it at an address that all hosts reach.")
	}
	if e.m.tiltedAt != 0 {
		e.say("This Sentinel is in TILT mode: it was stalled and does not trust its state. It only monitors for another %s.",
			span(e.m.timing.TiltPeriod-(e.now-e.m.tiltedAt)))
	}
}

func (e *explanation) unrelated() {
	for _, n := range e.w.nodes() {
		if n.unrelated != "" {
			e.say("The server at %s is unrelated, and is left alone: %s. %s.", e.at(n.Addr), n.unrelated, n.howToAccept())
		}
	}
}

// promise says whether confirmed writes are safe, as far as the last INFO of each server has told.
func (e *explanation) promise() {
	master := e.w.master
	if !master.syncEnabled {
		return
	}
	switch {
	case master.health.downSince != 0:
		e.say("The servers have min-sync-replicas. No write is acknowledged until one of them has won their election.")
	case master.promiseTrouble != "":
		e.say("The durability guarantee of min-sync-replicas does not hold (as of %s ago): %s.", e.ago(master.infoAt), master.promiseTrouble)
	default:
		e.say("The durability guarantee of min-sync-replicas holds (as of %s ago): a failover loses no acknowledged write.", e.ago(master.infoAt))
	}
	for _, n := range e.w.replicas {
		if n.promiseTrouble != "" && n.health.downSince == 0 {
			e.say("The replica %s does not count for min-sync-replicas: %s.", e.at(n.Addr), n.promiseTrouble)
		}
	}
	switch warning, noElection := e.w.groupWarning(); {
	case noElection:
		e.say("Failover is NOT possible now in the min-sync-replicas group: %s.", warning)
	case warning != "":
		e.say("Warning about min-sync-replicas: %s.", warning)
	}
}

// steps say what a failover does, by its state.
var steps = [...]string{
	failoverWaitStart:      "this Sentinel asks the others for their votes",
	failoverSelectReplica:  "a replica is being chosen",
	failoverSendPromotion:  "waiting for a connection to the chosen replica, or for it to catch up with the master",
	failoverWaitPromotion:  "the chosen replica was told to become master and has not reported it yet",
	failoverReconfReplicas: "the new master is up, and the other replicas are being reconfigured to replicate it",
	failoverUpdateConfig:   "the new master takes the place of the old one",
}

func (e *explanation) failover() {
	f := &e.w.failover
	if f.state == failoverNone {
		return
	}
	e.say("A failover began %s ago (epoch %d): %s.", e.ago(f.startedAt), f.epoch, steps[f.state])
	switch {
	case f.promoted == nil:
		// No replica has been chosen yet.
	case f.state >= failoverReconfReplicas:
		e.say("The new master is %s. Clients are sent there.", e.at(f.promoted.Addr))
	default:
		e.say("The chosen replica is %s.", e.at(f.promoted.Addr))
	}
}

func (e *explanation) sentinels() {
	w := e.w
	if len(w.peers) == 0 {
		e.say("No other Sentinel is known for this master. %d must agree that it is down.", w.Quorum)
	} else {
		e.say("%d Sentinels know this master. %d must agree that it is down, and %d must vote for the one that leads the failover.",
			len(w.peers)+1, w.Quorum, w.needed())
	}
	for _, p := range w.peers {
		who := fmt.Sprintf("The Sentinel %s (%s)", e.at(p.Addr), p.RunID)
		switch {
		case p.downSince != 0 && p.problem() == "":
			e.say("%s has been unreachable for %s%s.", who, e.ago(p.downSince), because(p.link))
		case p.problem() != "":
			e.say("%s %s.", who, p.problem())
		case !p.link.open:
			e.say("There is no connection to the Sentinel %s (%s)%s.", e.at(p.Addr), p.RunID, because(p.link))
		case w.master.health.downSince != 0 && p.saidAt != 0 && p.saysDown:
			e.say("%s agrees that the master is down.", who)
		case w.master.health.downSince != 0 && p.saidAt != 0:
			e.say("%s says that the master is up.", who)
		}
	}
	for _, address := range w.copyAddresses() {
		e.say("%s.", describeCopy(address))
	}
	if w.VotedEpoch > w.ConfigEpoch {
		e.votes()
	}
	e.majority()
}

// majority tells whether enough Sentinels can be reached.
func (e *explanation) majority() {
	w, usable := e.w, 1
	for _, p := range w.peers {
		if p.isUsable() {
			usable++
		}
	}
	switch {
	case usable < w.needed() && usable <= len(w.peers):
		e.say("Failover is NOT possible now: %d Sentinels are needed, and %d can be reached. Start the missing ones, or fix the problems "+
			"listed above; remove those that no longer exist with SENTINEL RESET %s.", w.needed(), usable, w.Name)
	case usable < w.needed():
		e.say("Failover is NOT possible now: %d Sentinels are needed, and there are %d. Start more.", w.needed(), usable)
	case len(w.peers) == 0:
		e.say("This is the only Sentinel: there is no failover if this machine fails.")
	}
}

// votes tells how the last election went that has not led to a new master.
func (e *explanation) votes() {
	w := e.w
	say := func(who, leader string) {
		if leader == e.m.id {
			leader = "this one"
		}
		e.say("In the election of epoch %d %s voted for %s.", w.VotedEpoch, who, leader)
	}
	if w.VotedFor != "" {
		say("this Sentinel", w.VotedFor)
	}
	for _, p := range w.peers {
		if p.epoch == w.VotedEpoch && p.leader != "" {
			say("the Sentinel "+e.at(p.Addr), p.leader)
		}
	}
}

func (e *explanation) replicas() {
	if e.w.failover.state > failoverSelectReplica {
		return // the choice is made
	}
	all := e.m.candidates(e.w)
	if len(all) == 0 {
		e.say("The master has NO replica: failover is not possible.")
		return
	}
	for i, c := range all {
		n := c.node
		switch {
		case c.excluded != "":
			e.say("The replica %s cannot become master: %s%s.", e.at(n.Addr), c.excluded, because(n.commands))
		case i == 0:
			e.say("The replica %s would become master (priority %d, data up to offset %d).", e.at(n.Addr), n.priority, n.offset)
		default:
			e.say("The replica %s could become master, too (priority %d, data up to offset %d).", e.at(n.Addr), n.priority, n.offset)
		}
	}
	if all[0].excluded != "" {
		e.say("NO replica can become master now.")
		if down := e.w.master.health.downSince; down != 0 && slices.ContainsFunc(all, func(c candidate) bool { return c.excluded == excludedEmpty }) {
			e.say("A replica without data is promoted in %s, unless a server with data comes back.",
				span(down+emptyAfterTimeouts*e.w.FailoverTimeout-e.now))
		}
		if at, ok := e.w.restartWaitEnd(all); ok {
			e.say("A replica that has restarted is promoted in %s, unless the master comes back.", span(at-e.now))
		}
		if n := e.w.choose(true); n != nil {
			e.say("SENTINEL FAILOVER %s promotes %s anyway, with the data that it has.", e.w.Name, e.at(n.Addr))
		}
	}
}

// refusals tells which permissions the Sentinel lacks on the data servers.
func (e *explanation) refusals() {
	for _, n := range e.w.nodes() {
		login := n.loginRefusal()
		if login != "" {
			e.say("Authentication of this Sentinel failed at the server %s: %s. Check sentinel auth-user and auth-pass.",
				e.at(n.Addr), strings.TrimSuffix(login, "."))
			continue
		}
		for _, word := range slices.Sorted(maps.Keys(n.refused)) {
			effect := "which a failover needs"
			switch word {
			case configRewrite:
				effect = "so a failover does not save its new role in its configuration file"
			case clientKill:
				effect = "so a failover does not disconnect its clients"
			}
			remedy := "Grant the permission to the user of sentinel auth-user"
			if strings.HasPrefix(n.refused[word], unknownCommand) {
				remedy = "Enable the command, or give its new name with sentinel rename-command"
			}
			e.say("The server %s refuses %s, %s: %s. %s.", e.at(n.Addr), word, effect, strings.TrimRight(n.refused[word], ". "), remedy)
		}
	}
}

// next tells what will happen if nothing else does.
func (e *explanation) next() {
	w, h := e.w, &e.w.master.health
	agree := 1
	for _, p := range w.peers {
		if p.saysDown {
			agree++
		}
	}
	switch {
	case w.failover.state != failoverNone:
		e.say("Next: the failover continues. Each of its steps may take %s.", span(w.FailoverTimeout))
	case e.m.tiltedAt != 0:
		e.say("Next: nothing, until this Sentinel trusts its clock again.")
	case h.downSince == 0 && h.silentSince != 0 && e.now-h.silentSince > 2*e.m.timing.PingPeriod:
		e.say("Next: the master is considered down in %s, unless it answers.", span(w.DownAfter-(e.now-h.silentSince)))
	case h.downSince == 0:
		e.say("Next: nothing. If the master does not answer for %s, it is considered down.", span(w.DownAfter))
	case w.master.votedDownSince == 0:
		e.say("Next: nothing, until %d Sentinels agree that the master is down. So far it is %d.", w.Quorum, agree)
	case w.election.noReplica && w.choose(false) == nil:
		e.say("Next: nothing, until a replica can become master.")
	case w.election.notBefore > e.now:
		e.say("Next: this Sentinel attempts a failover in %s, unless another one does.", span(w.election.notBefore-e.now))
	case w.election.asks:
		e.say("Next: the Sentinel %s, which this one has voted for, leads the failover. If it does not, this one tries.", w.VotedFor)
	default:
		e.say("Next: this Sentinel attempts a failover as soon as enough Sentinels and a good replica are reachable.")
	}
}
