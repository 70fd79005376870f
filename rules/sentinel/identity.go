package sentinel

import (
	"slices"

	"kvorum/base/lineage"
	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
)

// Another server may get the address of a monitored one. So INFO comes first on each connection, and admit decides whether the process
// belongs to the deployment. Until then it gets no order and no hello message, and nothing that it says is used. An unrelated server
// counts as down, and its Node keeps the report of the server that had the address before.
//
// The configuration file must load in Redis, so it has no identities. A Sentinel that starts learns them from the replicas that are
// configured for the master's address, and else from the master.
//
// COMPAT: sentinel-unrelated: Redis takes any server at a known address for the one that it monitors.

const (
	datasetsMax = 32   // dataset IDs that a Watch remembers; each new, empty server brings one
	firstInfoMs = 500  // longest wait, after the start, for the first INFO of other servers
	switchMs    = 1000 // longest time that clients wait for a failover, or for a hello message that is late
)

// deployment is what identifies the servers of a Watch.
type deployment struct {
	datasets   []string // the most recently seen one last
	group      string   // name of the group of min-sync-replicas; "": none
	standalone bool     // the servers are known not to be cluster nodes
	confirmed  bool     // a server has been admitted at the master's address
}

// admission is what is known about the process at the address of a Node.
type admission struct {
	greeted   bool   // INFO has had a reply, or an error, on the present connection
	undecided bool   // a later INFO must tell
	admitted  bool   // the process with the Node's RunID belongs to the deployment, whatever it is told to replicate later
	unrelated string // why the process belongs to another deployment
}

// isTrusted reports whether the server at the other end of the connection may be given orders, and be believed.
func (n *Node) isTrusted() bool { return n.greeted && !n.undecided && n.unrelated == "" }

// answers is isTrusted, but also holds for a server that cannot be identified before the end of its load.
func (n *Node) answers() bool { return n.greeted && n.unrelated == "" }

// admit reports whether an INFO reply is to be taken as that of the Node.
func (n *Node) admit(s *nodeinfo.Status) bool {
	w := n.watch
	n.greeted, n.undecided = true, false
	known := n.admitted && s.RunID == n.RunID
	witness := !w.own.confirmed && n.followsMaster(s)
	related := known || witness || n.isRelated(s)
	if !related {
		if n.awaitsWitnesses(s) {
			n.undecided = true
			return false
		}
		if why := n.foreignness(s); why != "" {
			n.setUnrelated(why)
			return false
		}
	}
	n.setUnrelated("")

	n.undecided = !known && s.Product == nodeinfo.Kvorum && s.Persistence.Loading
	verifiable := related || n == w.master || w.own.confirmed
	n.admitted = verifiable && !n.undecided
	switch {
	case n.undecided:
		// The server still loads, so only a later INFO can identify it.
	case n == w.master || witness:
		w.own.learn(s, n == w.master)
	case !s.Identity.Established: // a new server, which may restart before its first sync
		if n.admitted && len(w.own.datasets) > 0 {
			w.own.addDataset(s.Identity.Dataset)
		}
	}

	// If a master with a witness has lost its files, only one server can name the group, and after a salvage that one is no replica.
	if w.own.group == "" && n.admitted && s.Group.HasWitness() {
		w.own.group = s.Group.Name
	}
	return true
}

// infoRefused admits a server that cannot be identified, as without the permission for INFO.
func (n *Node) infoRefused() {
	if !n.greeted {
		n.greeted, n.undecided = true, false
		n.setUnrelated("")
	}
}

// followsMaster reports whether a replica is configured for the master's address, and no unrelated server is there.
func (n *Node) followsMaster(s *nodeinfo.Status) bool {
	w := n.watch
	if n == w.master || w.master.unrelated != "" {
		return false
	}
	return s.Role == nodeinfo.Replica && w.machine.isAt(w.master.Addr, s.Link.Host, s.Link.Port)
}

// isRelated reports whether something shows that a process belongs to the deployment.
func (n *Node) isRelated(s *nodeinfo.Status) bool {
	w := n.watch
	linked := s.Link.Up || s.Link.Syncing
	if slices.Contains(w.own.datasets, s.Identity.Dataset) || (linked && n.followsMaster(s) && w.master.isTrusted()) {
		return true
	}
	return slices.ContainsFunc(w.nodes(), func(other *Node) bool {
		return other.admitted && lineage.Compare(s.Position, other.position).Related()
	})
}

// awaitsWitnesses reports whether a Sentinel that has just started must hear other servers before it decides about this one.
func (n *Node) awaitsWitnesses(s *nodeinfo.Status) bool {
	w := n.watch
	identifiable := s.Identity.Established || s.Group.Size > 1 || s.Clustered
	if w.own.confirmed || !identifiable || w.machine.now >= w.begunAt+firstInfoMs {
		return false
	}
	return n != w.master || slices.ContainsFunc(w.replicas, (*Node).isAwaited)
}

// isAwaited reports whether a server has neither answered INFO nor turned out to be unreachable.
func (n *Node) isAwaited() bool { return !n.greeted && n.commands.lastError == "" }

// foreignness returns what shows that a process belongs to another deployment, "" if nothing does.
func (n *Node) foreignness(s *nodeinfo.Status) string {
	w := n.watch
	switch {
	case s.Clustered && w.own.standalone:
		return "it is a cluster node"
	case s.Keys() == 0 && !s.Persistence.Loading:
		return ""
	case s.Identity.ForeignTo(w.own.datasets...):
		return "it has the data of another deployment"
	case s.Persistence.Loading || !w.hasGroup():
		return ""
	case s.Group.Size > 1 && s.Group.Name != "" && s.Group.Name != w.own.group:
		return "it belongs to another min-sync-replicas group"
	}

	// A group may have ordinary replicas, and a server with an identity that is not foreign may become one.
	mustBeMember := n == w.master || (n.group == w.own.group && s.Identity.Dataset == "")
	if mustBeMember && s.Role == nodeinfo.Master && !s.Group.On {
		return "it has data of its own, and is not in the min-sync-replicas group"
	}
	return ""
}

// reconsiderIdentity forgets an identity that only the former master has shown, if the elected one contradicts it. A Sentinel that starts
// after a failover finds no replica of the master in its file, and so believes whichever server has got that address. It would take the
// whole deployment for unrelated for good.
func (w *Watch) reconsiderIdentity(former *Node) {
	vouches := func(n *Node) bool { return n != former && n.admitted }
	if w.master.unrelated == "" || slices.ContainsFunc(w.nodes(), vouches) {
		return
	}
	w.own = deployment{}
	for _, n := range w.nodes() {
		n.admitted, n.undecided = false, true
		n.setUnrelated("")
	}
}

// hasGroup reports whether a replica confirms the name of the deployment's group.
func (w *Watch) hasGroup() bool {
	return w.own.group != "" && slices.ContainsFunc(w.replicas, func(n *Node) bool { return n.group == w.own.group })
}

// learn takes the identity of the deployment from the server at the master's address, or from a replica of it.
func (d *deployment) learn(s *nodeinfo.Status, isMaster bool) {
	if isMaster || s.Identity.Established {
		d.addDataset(s.Identity.Dataset)
	}
	d.standalone = !s.Clustered
	d.confirmed = d.confirmed || isMaster
	if s.Group.Size > 1 && isMaster == (s.Role != nodeinfo.Replica) { // a sole master may have lost its files
		d.group = s.Group.Name
	}
}

func (d *deployment) addDataset(id string) {
	if id == "" {
		return
	}
	d.datasets = append(slices.DeleteFunc(d.datasets, func(old string) bool { return old == id }), id)
	d.datasets = d.datasets[max(0, len(d.datasets)-datasetsMax):]
}

func (n *Node) setUnrelated(why string) {
	w, m := n.watch, n.watch.machine
	switch {
	case why == n.unrelated:
		// Only a change is an event.
	case why == "":
		m.noticeOf(w, logx.LevelWarning, "-unrelated", m.describe(n), "")
	default:
		m.noticeOf(w, logx.LevelWarning, "+unrelated", m.describe(n), "#"+why+". "+n.howToAccept())
	}
	n.unrelated = why
}

// howToAccept tells an operator how an unrelated server becomes part of the deployment.
func (n *Node) howToAccept() string {
	w := n.watch
	if n == w.master {
		return "To accept it as the master, run SENTINEL REMOVE and SENTINEL MONITOR on every Sentinel"
	}
	return "To replace its data, send it REPLICAOF " + n.hostOf(w.master) + " " + itoa(w.master.Addr.Port) +
		"; to forget the address, run SENTINEL RESET " + w.Name
}

// InDoubt reports whether clients should wait a moment before they are told the address of a master; of any master if name is "".
// After Begin no doubt lasts for more than a few seconds.
//
// COMPAT: sentinel-doubt: Redis answers at once, after a restart with the master in its file.
func (m *Machine) InDoubt(nowMs int64, name string) bool {
	return slices.ContainsFunc(m.watches, func(w *Watch) bool { return (name == "" || w.Name == name) && w.inDoubt(nowMs) })
}

func (w *Watch) inDoubt(now int64) bool {
	m, master := w.machine, w.current()
	switch {
	case len(w.replicas) == 0:
		return false
	case m.lastTick == 0:
		return true
	case master.unrelated != "": // a failover is about to name another one
		return now < master.health.downSince+switchMs
	case now >= w.begunAt+m.timing.PublishPeriod+switchMs:
		return false
	case now < w.begunAt+firstInfoMs && slices.ContainsFunc(w.nodes(), func(n *Node) bool { return n.isAwaited() || n.undecided }):
		return true
	}

	// A replica that has left the master may show a failover that this Sentinel has missed. The next hello messages tell.
	hasLeft := func(n *Node) bool { return n.infoAt != 0 && !m.isAt(master.Addr, n.masterHost, n.masterPort) }
	mayReport := func(p *Peer) bool { return p.link != nil && p.link.lastError == "" && p.helloAt == 0 }
	return slices.ContainsFunc(w.replicas, hasLeft) && slices.ContainsFunc(w.peers, mayReport) && !w.hearsMajority(0)
}
