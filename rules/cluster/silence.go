package cluster

import (
	"slices"

	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/crash"
)

// With repl-fast-failover, a master also flags a synchronous master PFAIL whose host seems lost (package rules/crash). Only masters watch,
// since only their reports count, and they use the Pings that renew their leases.
//
// Until the node timeout has passed, such a flag is provisional: it does not cost this node its majority, and it is withdrawn, with
// the report, as soon as the evidence is gone.

// noteAsked is called while a node owes a Pong.
func (m *Machine) noteAsked(n *Node) {
	if !m.settings.FastFailover || !m.self.votes() || !n.votes() || !n.member {
		return
	}
	n.crash.Asked(m.now)
	if !n.awaited {
		n.awaited = true
		m.detection.awaited = append(m.detection.awaited, n)
	}
}

// watchSilence asks TCP about the Pings whose answers are late. Tick calls it before it sends any, so a prompt answer costs no wakeup.
func (m *Machine) watchSilence() {
	m.detection.awaited = slices.DeleteFunc(m.detection.awaited, func(n *Node) bool {
		undecided := m.nodes[n.ID] == n && (n.provisional || !n.unreachable())
		n.awaited = undecided && n.crash.NextCheck(m.settings.Timeout) != 0
		if !n.awaited {
			n.crash.StopWaiting()
		}
		return !n.awaited
	})
	for _, n := range m.detection.awaited {
		if m.now >= n.crash.NextCheck(m.settings.Timeout) {
			n.crash.Checking(m.now)
			check := CheckDelivery{Node: n.ID}
			if n.out != nil {
				check.Link = n.out.id
			}
			m.out.links = append(m.out.links, Output{Do: check})
		}
		m.wakeForCheck(n)
	}
}

func (m *Machine) wakeForCheck(n *Node) {
	if at := n.crash.NextCheck(m.settings.Timeout); at != 0 {
		m.wakeAt = min(m.wakeAt, at)
	}
}

// deliveryChecked acts on the answer of TCP.
func (m *Machine) deliveryChecked(e DeliveryChecked) {
	n := m.nodes[e.Node]
	if n == nil || !n.awaited {
		return
	}
	if !m.self.votes() || !m.isReplaceableByGroup(n) || !m.allFailOverFast() {
		n.crash.StopWaiting()
	}
	if n.crash.Checked(m.now, e.Delivery, m.majorityHeardSince()) == crash.NeedsProbe {
		m.out.links = append(m.out.links, Output{Do: Probe{Node: n.ID, IP: n.IP, Port: n.BusPort}})
		if n.crash.NeedsMajority() {
			m.askMajority()
		}
	}
	m.wakeForCheck(n)
	m.reviewSilence(n)
}

func (m *Machine) probed(e Probed) {
	n := m.nodes[e.Node]
	if n == nil {
		return
	}

	// If the probe has overtaken a dial, that has lost its SYN. The lease may not last until TCP repeats it.
	overtaken := e.Result == crash.Accepted && n.crash.IsProbing() && n.out != nil && !n.out.open
	n.crash.Probed(e.Result)
	m.reviewSilence(n)
	if overtaken {
		m.hangUp(n.out)
		m.connect(n)
	}
}

// majorityHeardSince returns the time since which this master has heard a majority of the masters, counting itself.
func (m *Machine) majorityHeardSince() int64 {
	heardAt := []int64{m.now}
	for _, n := range m.list {
		if n != m.self && n.votes() {
			heardAt = append(heardAt, n.heardAt)
		}
	}
	return crash.HeardSince(heardAt, m.majority())
}

// askMajority pings as many masters as are needed to hear a majority again.
func (m *Machine) askMajority() {
	isFresh := func(n *Node) bool { return n == m.self || m.now-n.heardAt < crash.FreshMs }
	missing := m.majority()
	for _, n := range m.list {
		if n.votes() && isFresh(n) {
			missing--
		}
	}
	m.pingMasters(missing, isFresh)
}

// reviewSilence sets or withdraws the provisional flag, as the evidence says.
func (m *Machine) reviewSilence(n *Node) {
	switch silent := n.crash.IsSilent(); {
	case silent && !n.is(bus.MaybeDown|bus.Down):
		m.log(logx.LevelNotice, "The host of master %s acknowledges nothing and accepts no connection.", n.describe())
		n.provisional = true
		m.flagMaybeDown(n)
	case !silent && n.provisional:
		m.log(logx.LevelNotice, "The host of master %s is no longer suspected.", n.describe())
		n.provisional = false
		n.Flags &^= bus.MaybeDown
		m.detection.unreported = append(m.detection.unreported, n)
		m.detection.withdrawn = append(m.detection.withdrawn, n)
		m.changed(doState | doAlarm)
	}
}
