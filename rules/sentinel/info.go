package sentinel

import (
	"cmp"
	"strconv"

	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/resp"
)

const (
	urgentInfoMs = 1000  // period of INFO while something changes that only INFO shows
	joiningMs    = 20000 // after one replica of a master has joined, others may follow for so long
)

// infoPeriod returns the time between two INFO requests to a server.
func (n *Node) infoPeriod() int64 {
	w := n.watch
	m, f := w.machine, &w.failover
	period := m.timing.InfoPeriod
	if n.syncEnabled { // CKQUORUM and EXPLAIN repeat what a member says about its group
		period = min(period, urgentInfoMs)
	}
	since := int64(0)
	switch {
	case n.unrelated != "", n.undecided && n != w.master && n.loading:
		return min(period, urgentInfoMs)
	case n.isBeingRetired(), n.promoted && f.state == failoverSendPromotion:
		since = f.since
	case n.undecided, n.recovering:
		return tickMs
	case w.failover.state == failoverNone && n.awaitsYield():
		return min(period, yieldInfoMs)
	case n == w.master && n.lostReplID != "": // the replicas come back as soon as the master has loaded its data
		return tickMs
	case n == w.master && (len(w.replicas) == 0 || m.now-w.joinedAt < joiningMs): // more may be connecting
		return min(period, urgentInfoMs)
	case n == w.master:
		return period
	case n.promoted && f.state == failoverWaitPromotion:
		since = f.since
	case n.reconf == reconfSent || n.reconf == reconfInProgress:
		since = n.reconfAt
	case n.serving.Reason.Impaired(), !n.saysReplica, n.masterDownFor != 0, w.master.health.downSince != 0, f.state != failoverNone:
		return min(period, urgentInfoMs)
	default:
		return period
	}
	return min(period, urgentInfoMs, max(redialMin, (m.now-since)/4))
}

// reportOf returns what a Sentinel keeps of a status.
func reportOf(s *nodeinfo.Status) report {
	g, l := &s.Group, &s.Link
	r := report{
		group: g.Name, syncEnabled: g.On, promiseTrouble: g.Reason, syncWarning: g.Warning,
		hasWitness: g.HasWitness(),
		members:    g.Size, needed: g.Needed, noElection: g.NoFailover, rejoining: g.Rejoining, failsOverFast: g.FastFailover,

		saysReplica: s.Role == nodeinfo.Replica && !s.Recovering, recovering: s.Recovering,
		swapping:   s.FailoverState != "" && s.FailoverState != "no-failover",
		masterHost: l.Host, masterPort: l.Port, masterUp: l.Up, masterDownFor: l.DownSec * 1000,
		diverged: l.Diverged != "", priority: l.Priority, unannounced: l.Unannounced,

		hasIdentity: s.Identity.Dataset != "", loading: s.Persistence.Loading, hasKeys: s.Keys() > 0,
		offset: s.Position.Offset, position: s.Position, serving: s.Serving, aclChanges: s.ACLChanges, memory: s.Memory,
	}
	if r.saysReplica {
		r.offset = l.Offset
	}
	if g.On && g.Size == 0 {
		r.group = cmp.Or(g.Name, "none")
	}
	return r
}

// replicasOf returns the addresses of the replicas that a master names.
func replicasOf(s *nodeinfo.Status) (list []Address) {
	for _, p := range s.Replicas {
		if s.Role != nodeinfo.Replica && p.Host != "" && p.Port > 0 {
			list = append(list, Address{Host: p.Host, Port: p.Port})
		}
	}
	return list
}

// readInfo takes over what a data server says about itself.
func (n *Node) readInfo(info string) {
	w := n.watch
	m := w.machine
	s := nodeinfo.Parse(info)
	if !n.admit(&s) {
		return
	}

	before, r, replicas := n.report, reportOf(&s), replicasOf(&s)
	if before.masterHost != r.masterHost || before.masterPort != r.masterPort {
		n.masterChanged = m.now
	}
	n.report, n.info, n.infoAt = r, info, m.now
	if s.RunID == n.RunID && before.aclChanges != r.aclChanges {
		n.recheckPermissions()
	}
	if s.RunID != "" && s.RunID != n.RunID {
		n.identify(s.RunID, &before)
	}
	n.noteReplicated()
	n.noteLoopbackLink()
	n.noteRecovery()
	n.noteServing(before.serving.Reason)
	n.noteStartup()
	n.maybeUnpause()
	n.dismissIfLoading()
	if n == w.master {
		w.sawMaster = w.sawMaster || (!r.saysReplica && !r.loading)
		if w.beganAtReplica() && !n.namesItselfByLoopback() { // successor checks the server that it follows
			w.addReplica(Address{Host: r.masterHost, Port: r.masterPort})
		}
		for _, a := range replicas {
			w.addReplica(a)
		}
	}
	if before.saysReplica != r.saysReplica {
		n.roleChanged()
	}
	if r.saysReplica {
		n.stray = false
	}
	if m.tiltedAt != 0 {
		return
	}
	n.act()
	if n == w.master && !n.saysReplica {
		w.forgetOne(replicas)
		w.wakeRivals()
	}
	w.detectDataLoss()
	m.wake(&w.timer)
}

// identify takes over the run ID of a server, which changes when the server restarts.
func (n *Node) identify(runID string, before *report) {
	w := n.watch
	m := w.machine
	if n.RunID != "" {
		m.noticeOf(w, logx.LevelNotice, "+reboot", m.describe(n), "")
		if n == w.master && w.RebootDownAfter > 0 {
			n.rebooting, n.rebootedAt = true, m.now
			m.wake(&n.timer)
		}
		if n == w.master && !before.saysReplica {
			n.lostReplID = before.position.ID
			w.askReplicas()
		}
		n.stray = n != w.master && !n.saysReplica
	}
	if n != w.master && !n.saysReplica { // see mayBeMaster
		w.master.infoSent = longAgo
		m.wake(&w.master.timer)
	}
	n.RunID, n.foundAt, n.replicated, n.recoveringAt = runID, m.now, false, 0
}

// wakeRivals has the replicas looked at that say they are masters. Their correction may have waited for the master's run ID.
func (w *Watch) wakeRivals() {
	for _, n := range w.replicas {
		if !n.saysReplica {
			w.machine.wake(&n.timer)
		}
	}
}

// askReplicas has the INFO of all replicas read at once.
func (w *Watch) askReplicas() {
	for _, n := range w.replicas {
		n.infoSent = longAgo
		w.machine.wake(&n.timer)
	}
}

// readRole handles the reply to ROLE, by which a Sentinel notices soon that a master has handed over its role, or that
// a replica has joined.
//
// COMPAT: sentinel-role: Redis sends no ROLE, and notices both with the next INFO.
func (n *Node) readRole(v *resp.Value) {
	if !n.isTrusted() {
		return
	}
	if len(v.Elems) == 0 {
		n.noRole = v.IsError()
		return
	}
	isReplica := string(v.Elems[0].Str) == "slave"
	if isReplica != n.saysReplica && !n.infoWaits {
		n.askForInfo()
	}
	if isReplica || n != n.watch.master || len(v.Elems) < 3 {
		return
	}
	n.noteOffset(v.Elems[1].Int)
	for _, replica := range v.Elems[2].Elems { // address, port, offset
		if len(replica.Elems) < 2 {
			return
		}
		port, _ := strconv.Atoi(string(replica.Elems[1].Str))
		if a := (Address{Host: string(replica.Elems[0].Str), Port: port}); a.Host != "" && port > 0 {
			n.watch.addReplica(a)
		}
	}
}

// successor returns the replica to which the master has handed over its role without a Sentinel, or nil: the master
// follows the replica, which is master and has all data.
func (w *Watch) successor() *Node {
	m, old := w.machine, w.master
	if !old.saysReplica || old.masterHost == "" || old.infoAt < old.saysSince {
		return nil
	}
	for _, n := range w.replicas {
		if !m.isAt(n.Addr, old.masterHost, old.masterPort) {
			continue
		}
		if n.infoAt < old.saysSince {
			if !n.infoWaits && n.commands.open {
				n.askForInfo()
			}
			return nil
		}
		follows := !old.position.Known() || n.position.Continues(old.position.ID)
		if !n.saysReplica && n.health.downSince == 0 && follows {
			return n
		}
	}
	return nil
}

// beganAtReplica reports whether the configuration, which knows of no failover, names a replica as the master. Servers with an identity
// remember their roles, so that is what a Sentinel finds whose configuration was reset.
//
// COMPAT: sentinel-fresh: Redis flags such a master as down, and knows no replica to promote.
func (w *Watch) beganAtReplica() bool {
	n := w.master
	fresh := !w.sawMaster && w.ConfigEpoch == 0
	following := n.saysReplica && n.masterPort != 0
	return fresh && following && n.hasIdentity
}

// addReplica adds a replica that the master names, unless it is known.
func (w *Watch) addReplica(a Address) {
	m := w.machine
	a = m.address(a.Host, a.Port)
	if w.replicaAt(m, a) != nil || m.isAt(w.master.Addr, a.Host, a.Port) || m.isAsked(a.Host) {
		return
	}
	n := m.addNode(w, a)
	w.joinedAt = m.now
	m.noticeOf(w, logx.LevelNotice, "+slave", m.describe(n), "")
	m.version++
}

// roleChanged tells that a server reports another role than before.
func (n *Node) roleChanged() {
	m := n.watch.machine
	n.saysSince = m.now
	event, role := "-role-change", "master"
	if n.saysReplica {
		role = "slave"
		n.masterChanged = m.now
	}
	if n.saysReplica == (n != n.watch.master) {
		event = "+role-change"
	}
	m.noticeOf(n.watch, logx.LevelVerbose, event, m.describe(n), "new reported role is "+role)
	m.wake(&n.timer)
}

// act does what follows from the INFO reply of a server.
func (n *Node) act() {
	w := n.watch
	switch f := &w.failover; {
	case n == w.master:
		f.fence.measured = f.fence.holds
		gaveUp := f.agreed && !n.swapping && !n.saysReplica
		swapPending := f.handover && f.state == failoverWaitPromotion
		if gaveUp && swapPending && !n.syncEnabled {
			w.endSwap()
		}
	case n.promoted && f.state == failoverWaitPromotion && !n.saysReplica:
		n.promotionSeen()
	case n.reconf == reconfSent || n.reconf == reconfInProgress:
		n.followReconfiguration()
	}
}
