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

// bans are the removed nodes that must not come back yet, and those that were taken back.
type bans struct {
	banned   map[bus.ID]ban
	pardoned map[bus.ID]pardon
}

// ban is the time in which others cannot introduce a node again. Packets tell only its end, so the beginning of another node's
// ban is right only if both have the same cluster-blacklist-ttl.
type ban struct{ from, until int64 }

// pardon says that a node was taken back although it was banned.
type pardon struct {
	at     int64 // time at which the node was taken back
	wanted bool  // an operator wants the node back, so all others are told
	needed bool  // some node is known to have had the ban
}

func newBans() bans { return bans{banned: make(map[bus.ID]ban), pardoned: make(map[bus.ID]pardon)} }

// add keeps a node from coming back through what others say about it.
func (b *bans) add(id bus.ID, span ban) {
	b.banned[id] = span
	delete(b.pardoned, id)
}

// has reports whether a forgotten node must not come back yet.
func (b *bans) has(id bus.ID, now int64) bool {
	span, ok := b.banned[id]
	if ok && span.until <= now {
		delete(b.banned, id)
		return false
	}
	return ok
}

// pardon ends a ban that began before a pardon, on this node and, if an operator wants it, on all that it tells.
func (b *bans) pardon(id bus.ID, p pardon, now, banMs int64) {
	span, ok := b.banned[id]
	if ok && span.from > p.at || p.at <= b.pardoned[id].at || now-p.at >= banMs {
		return
	}
	delete(b.banned, id)
	p.needed = ok || b.pardoned[id].needed
	b.pardoned[id] = p
}

// needPardon notes that another node still bans a node.
func (b *bans) needPardon(id bus.ID) {
	if p, ok := b.pardoned[id]; ok {
		p.needed = true
		b.pardoned[id] = p
	}
}

// isPardoned reports whether a node was taken back after a ban had begun.
func (b *bans) isPardoned(id bus.ID, span ban) bool {
	p, ok := b.pardoned[id]
	return ok && span.from <= p.at
}

// addBans adds to a packet which nodes are banned, and for nodes that understand it, which ones are so no longer.
//
// Each CLUSTER MEET makes a pardon, so every packet of a new cluster would have one for every node. A crowded cluster spreads only those
// that end a ban. A node that has a ban tells it in each packet, and so gets the pardon.
func (m *Machine) addBans(e *bus.Extension, to *Node) {
	b, now, banMs := &m.bans, m.now, m.settings.BanMs
	addsAll := !m.crowded()
	for id, span := range b.banned {
		if span.until > now {
			e.Forgotten = append(e.Forgotten, bus.Forgotten{ID: id, Sec: uint64((span.until - now + 999) / 1000)})
		} else {
			delete(b.banned, id)
		}
	}
	for id, p := range b.pardoned {
		spreads := p.wanted && (p.needed || addsAll)
		if now-p.at >= banMs {
			delete(b.pardoned, id)
		} else if to.pardons && spreads {
			e.Pardoned = append(e.Pardoned, bus.Pardoned{ID: id, Ms: uint64(now - p.at)})
		}
	}
}

func (b *bans) clear() {
	clear(b.banned)
	clear(b.pardoned)
}

// readBans takes over the bans of the sender, and before them its pardons.
func (m *Machine) readBans(sender *Node) {
	p, banMs := &m.packet, m.settings.BanMs
	for _, x := range p.Pardoned {
		if x.Ms < uint64(banMs) {
			m.bans.pardon(x.ID, pardon{at: m.now - int64(x.Ms), wanted: true}, m.now, banMs)
		}
	}
	for _, f := range p.Forgotten {
		m.bans.needPardon(f.ID)
		// The seconds are rounded up. A ban must not become longer each time that somebody passes it on.
		left := min(int64(min(f.Sec, 1<<32))*1000-1000, banMs)
		gone, span := m.nodes[f.ID], ban{m.now + left - banMs, m.now + left}
		if left <= 0 || gone == nil || gone == m.self || gone == m.self.master || gone == sender || m.bans.isPardoned(f.ID, span) {
			continue
		}
		m.banish(gone, span)
	}
}

// banish removes a node from the cluster and from this node's group, and keeps it from coming back for a while.
func (m *Machine) banish(n *Node, span ban) {
	if m.server.Group.InGroup {
		m.act(DataAction{Kind: DismissNode, Node: n.ID})
	}
	m.bans.add(n.ID, span)
	m.remove(n)
}
