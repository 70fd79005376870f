package cluster

import "kvorum/rules/cluster/bus"

// CLUSTER FORGET bans a node for a while: others still know it, and would introduce it again. Nodes tell each other of bans,
// so one command is enough. CLUSTER MEET with a banned node says that the operator wants it back. This pardon is newer than
// the ban, and ends the ban on all nodes of kvorum; nodes of other servers do not get it.
//
// A removed node still knows the cluster, and some versions of Redis and Valkey then send a Meet although no operator wants
// them back. Nodes of kvorum never do. A Meet of another server counts as wanted if its sender knows no other node, as after
// CLUSTER RESET. Otherwise only the receiver takes the sender back at once, and the others do so after the ban, as in Redis.
//
// COMPAT: cluster-pardon: in Redis a node that was removed can come back only after a minute.

// banMs is how long a node that CLUSTER FORGET removed cannot come back.
const banMs = 60_000

// bans are the removed nodes that must not come back yet, and those that were taken back.
type bans struct {
	until    map[bus.ID]int64 // time until which others cannot introduce the node again
	pardoned map[bus.ID]pardon
}

// pardon says that a node was taken back although it was banned.
type pardon struct {
	at     int64 // time at which the node was taken back
	wanted bool  // an operator wants the node back, so all others are told
}

func newBans() bans { return bans{until: make(map[bus.ID]int64), pardoned: make(map[bus.ID]pardon)} }

// add keeps a node from coming back through what others say about it.
func (b *bans) add(id bus.ID, until int64) {
	b.until[id] = until
	delete(b.pardoned, id)
}

// has reports whether a forgotten node must not come back yet.
func (b *bans) has(id bus.ID, now int64) bool {
	until, ok := b.until[id]
	if ok && until <= now {
		delete(b.until, id)
		return false
	}
	return ok
}

// pardon ends a ban that began before a pardon, on this node and, if an operator wants it, on all that it tells.
func (b *bans) pardon(id bus.ID, p pardon, now int64) {
	until, ok := b.until[id]
	if ok && until-banMs > p.at || p.at <= b.pardoned[id].at || now-p.at >= banMs {
		return
	}
	delete(b.until, id)
	b.pardoned[id] = p
}

// isPardoned reports whether a node was taken back after a ban had begun that ends at the given time.
func (b *bans) isPardoned(id bus.ID, until int64) bool {
	p, ok := b.pardoned[id]
	return ok && until-banMs <= p.at
}

// tell adds to a packet which nodes are banned, and for nodes that understand it, which ones are so no longer.
func (b *bans) tell(e *bus.Extension, now int64, pardons bool) {
	for id, until := range b.until {
		if until > now {
			e.Forgotten = append(e.Forgotten, bus.Forgotten{ID: id, Sec: uint64((until - now + 999) / 1000)})
		}
	}
	for id, p := range b.pardoned {
		if now-p.at >= banMs {
			delete(b.pardoned, id)
		} else if pardons && p.wanted {
			e.Pardoned = append(e.Pardoned, bus.Pardoned{ID: id, Ms: uint64(now - p.at)})
		}
	}
}

func (b *bans) clear() {
	clear(b.until)
	clear(b.pardoned)
}

// readBans takes over the bans of the sender, and before them its pardons.
func (m *Machine) readBans(sender *Node) {
	p := &m.packet
	for _, x := range p.Pardoned {
		if x.Ms < uint64(banMs) {
			m.bans.pardon(x.ID, pardon{m.now - int64(x.Ms), true}, m.now)
		}
	}
	for _, f := range p.Forgotten {
		// The seconds are rounded up. A ban must not become longer each time that somebody passes it on.
		left := min(int64(min(f.Sec, 1<<32))*1000-1000, banMs)
		gone := m.nodes[f.ID]
		if left <= 0 || gone == nil || gone == m.self || gone == m.self.master || gone == sender || m.bans.isPardoned(f.ID, m.now+left) {
			continue
		}
		m.banish(gone, left)
	}
}

// banish removes a node from the cluster and from this node's group, and keeps it from coming back for some milliseconds.
func (m *Machine) banish(n *Node, ms int64) {
	if m.sight.Group.On {
		m.act(DataAction{Kind: DismissNode, Node: n.ID})
	}
	m.bans.add(n.ID, m.now+ms)
	m.remove(n)
}
