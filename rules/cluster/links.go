package cluster

import (
	"slices"

	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/machine"
)

const (
	handshakeMin = 1000 // ms that a handshake may take at least
	randomPings  = 5    // nodes among which the one that has been silent for longest is pinged every second
	sparesMax    = 64   // packet buffers that are kept for reuse
	gossipMin    = 3    // nodes that a packet tells something about, if there are so many
	gossipShare  = 10   // a packet tells something about at least a tenth of the nodes
)

// connectAll makes the connections that are missing, and forgets nodes whose handshake has failed.
func (m *Machine) connectAll() {
	if !m.gaps && m.detection.suspects == 0 {
		return // a scan of all nodes of a large cluster takes long
	}
	m.detection.suspects, m.gaps = 0, false
	limit := max(m.settings.Timeout, handshakeMin)
	for i := 0; i < len(m.list); i++ {
		n := m.list[i]
		if n.is(bus.MaybeDown) {
			m.detection.suspects++
		}
		if n.is(bus.Myself) || n.is(bus.NoAddress) && n.Hostname == "" {
			continue
		}
		if n.is(bus.Handshake) && m.now-n.addedAt > limit {
			m.remove(n)
			i--
			continue
		}
		m.gaps = m.gaps || n.is(bus.Handshake)
		if n.out == nil {
			m.connect(n)
		}
	}
}

// connect makes a connection to a node.
func (m *Machine) connect(n *Node) {
	if m.delaysRedial(n) {
		m.gaps = true
		return
	}
	host, named := m.hostOf(n)
	if host == "" {
		m.gaps = true // another Tick tries again
		return
	}
	m.lastLink++
	n.dialedAt = m.now
	n.out = &busLink{id: m.lastLink, node: n, since: m.now, madeAt: m.server.UnixMs, named: named}
	if !n.is(bus.NoAddress) {
		n.lastPort = n.BusPort
	}
	m.links[n.out.id] = n.out
	if n.pingSent == 0 {
		n.pingSent = m.now // the node owes an answer from the moment of the dial
	}
	m.out.links = append(m.out.links, Output{Link: n.out.id, Do: Dial{Link: n.out.id, IP: host, Port: n.lastPort}})
}

// linkUp sends the first packet through a new connection: the other node must answer soon if it is
// not to count as down.
func (m *Machine) linkUp(e LinkUp) {
	l := m.links[e.Link]
	if l == nil {
		return
	}
	if l.named && isLoopback(e.Remote) && m.spansHosts() {
		// Debian resolves a host's own name to 127.0.1.1. Both ends would note loopback addresses, and pass them on to other hosts.
		m.hangUp(l)
		return
	}
	l.open, l.local, l.remote, l.since = true, e.Local, e.Remote, m.now
	l.madeAt = m.server.UnixMs
	if l.node.heardAt != 0 || l.node.unreachable() { // else it is a new node
		m.noteOutage()
	}
	waiting := l.node.pingSent
	if l.node.is(bus.MeetAgain) {
		m.ping(l, bus.Meet)
	} else {
		m.ping(l, bus.Ping)
	}
	if waiting != 0 {
		l.node.pingSent = waiting // the node has been silent since then
	}
}

// linkDown forgets a connection.
func (m *Machine) linkDown(id LinkID) {
	l := m.links[id]
	if l == nil {
		return
	}
	m.forgetLink(l)
	if n := l.node; n != nil && !l.inbound() && n.pingSent == 0 {
		n.pingSent = m.now // the next connection begins only with the next Tick
	}
}

// forgetLink removes a connection from the machine.
func (m *Machine) forgetLink(l *busLink) {
	delete(m.links, l.id)
	if n := l.node; n != nil {
		if n.out == l {
			n.out, m.gaps = nil, true
		}
		if n.in == l {
			n.in = nil
		}
	}
}

// hangUp closes a connection.
func (m *Machine) hangUp(l *busLink) {
	if l == nil || m.links[l.id] != l {
		return
	}
	m.forgetLink(l)
	m.out.links = append(m.out.links, Output{Link: l.id, Ends: true, Do: HangUp{l.id}})
}

// Overflowed closes a connection whose other side reads too slowly.
func (m *Machine) Overflowed(now int64, id LinkID, queued int64) {
	m.now = now
	l := m.links[id]
	if l == nil {
		return
	}
	direction, name := "to", ""
	if l.inbound() {
		direction = "from"
	}
	if l.node != nil {
		name = l.node.ID.String()
	}
	m.log(logx.LevelWarning, "Freeing cluster link(%s node %s, used memory: %d) due to exceeding send buffer memory limit.", direction, name, queued)
	m.counts.Overflows++
	m.hangUp(l)
}

// send sends a finished packet through a connection, when the present state is as safe as after says.
func (m *Machine) send(l *busLink, packet []byte, after machine.Level) {
	if l == nil || !l.open {
		return
	}
	m.counts.Sent[typeOf(packet)]++
	m.out.links = append(m.out.links, Output{Link: l.id, Do: Send{l.id, packet}, After: after})
}

// broadcast sends a packet to all nodes that belong to the cluster.
func (m *Machine) broadcast(packet []byte, after machine.Level) {
	for _, n := range m.list {
		if !n.is(bus.Myself | bus.Handshake) {
			m.send(n.out, packet, after)
		}
	}
}

// Publish sends a message to the nodes that may have subscribers of its channel.
func (m *Machine) Publish(msg Message) {
	t := bus.Publish
	if msg.Sharded {
		t = bus.PublishShard
	}
	packet := bus.Finish(bus.AppendMessage(m.header(t, 0), msg.Channel, msg.Text))
	for _, n := range m.list {
		if !n.is(bus.Myself|bus.Handshake) && (!msg.Sharded || n.Shard == m.self.Shard) {
			m.send(n.out, packet, machine.Unsaved)
		}
	}
}

// header begins a packet, which will tell of so many nodes.
func (m *Machine) header(t bus.Type, nodes int) []byte {
	self, leader, s := m.self, m.self.leader(), &m.settings
	h := bus.Header{
		Type: t, Epoch: m.epoch, ConfigEpoch: leader.ConfigEpoch, Offset: m.server.Offset, Sender: self.ID, Slots: leader.slots,
		IP: s.AnnounceIP, Port: self.port(s.TLS), OtherPort: self.port(!s.TLS), BusPort: self.BusPort,
		Flags: self.Flags, Failing: !m.health.ok, Pardons: true, Timeout: s.timeout(), Waives: m.now < m.lease.since,
		UnixMs: m.server.UnixMs, Member: m.server.Group.InGroup, SiteRole: self.siteRole, Fence: m.site.fence, Freshness: m.freshness(),
		Fast: s.FastFailover,
	}
	_, h.Roster = m.order()
	if self.master != nil {
		h.Master = self.master.ID
	}
	if self.is(bus.Master) && m.manual.paused {
		h.Marks |= bus.Paused
	}
	return bus.AppendHeader(m.buffer(bus.HeaderLen+nodes*bus.GossipLen+512), &h)
}

// buffer returns an empty buffer with capacity for size bytes.
func (m *Machine) buffer(size int) []byte {
	var b []byte
	if last := len(m.spare) - 1; last >= 0 {
		b = m.spare[last]
		m.spare = slices.Delete(m.spare, last, last+1)
	}
	if cap(b) < size {
		return make([]byte, 0, size)
	}
	return b[:0]
}

// Recycle takes back the packet of a Send that has been written. Only packets with gossip are reused: the others may be shared by
// several links.
func (m *Machine) Recycle(packet []byte) {
	if t := typeOf(packet); (t == bus.Ping || t == bus.Pong) && len(m.spare) < sparesMax {
		m.spare = append(m.spare, packet)
	}
}

func typeOf(packet []byte) bus.Type { return bus.Type(packet[12])<<8 | bus.Type(packet[13]) }

// ping sends a packet with gossip: a Ping, Pong or Meet.
func (m *Machine) ping(l *busLink, t bus.Type) {
	if l == nil || !l.open {
		return
	}
	if t == bus.Ping && !l.inbound() {
		l.node.pingSent = m.now
		m.noteAsked(l.node)
	}
	if t != bus.Pong {
		if l.asks == 0 {
			l.askedAt, l.askedFor = m.now, m.settings.timeout()
		}
		l.asks++
	}
	m.sendHeartbeat(l, m.gossip(t, l.node), false)
}

// sendHeartbeat sends a Ping, Pong or Meet whose gossip is complete. extensible says that the receiver reads extensions, even if it is not known yet:
// a new node that is made a replica at once would otherwise have a wrong shard ID for seconds.
func (m *Machine) sendHeartbeat(l *busLink, b []byte, extensible bool) {
	bus.SetMark(b, bus.Extensions)
	if extensible || l.node != nil && l.node.is(bus.Extensible) {
		e := bus.Extension{Hostname: m.self.Hostname, Name: m.self.Name, Shard: m.self.Shard}
		if l.node != nil {
			m.addBans(&e, l.node)
		}
		if l.node != nil && l.node.notRedis { // COMPAT: cluster-client-address: Valkey tells every node
			e.Client = m.self.Client
		}
		if l.node != nil && l.node.pardons {
			e.Placement = m.ownPlacement()
		}
		if l.node != nil && l.node.pardons && l.node.Shard == m.self.Shard {
			e.Position = m.server.Position
			e.Serving = bus.Serving{Reason: m.server.Serving.Reason, Successor: m.yield.successor}
		}
		b = bus.AppendExtensions(b, &e)
	}
	m.send(l, bus.Finish(b), machine.Unsaved)
}

// pong tells all nodes, or only those of this node's shard, what has changed here.
func (m *Machine) pong(shardOnly bool, after machine.Level) {
	for _, n := range m.list {
		if n.is(bus.Myself|bus.Handshake) || n.out == nil {
			continue
		}
		if shardOnly && (!n.is(bus.Replica) || n.master == nil || n.master != m.self && n.master != m.self.master) {
			continue
		}
		before := len(m.out.links)
		m.ping(n.out, bus.Pong)
		for i := before; i < len(m.out.links); i++ {
			m.out.links[i].After = after
		}
	}
}

// pingSome sends a Ping every second to nodes that have been silent for long, and tells all others of
// nodes that have joined.
func (m *Machine) pingSome() {
	if m.now-m.pingedAt < 1000 {
		return
	}
	m.pingedAt = m.now
	if len(m.newcomers) > 0 && !m.hasJoinedCrowd() {
		m.pong(false, machine.Unsaved) // so that operators can use a new node on all others at once
	}
	m.newcomers = nil
	for range max(len(m.list)/pingShare, 1) {
		m.pingQuiet()
	}
}

// pingQuiet pings the one of some random nodes that has been silent for longest. In a large cluster it is the one that
// this node itself has not heard for longest, so that no two nodes know old slots of each other for long.
func (m *Machine) pingQuiet() {
	var oldest *Node
	for range randomPings {
		n := m.list[m.random.Intn(len(m.list))]
		if n.out == nil || !n.out.open || n.pingSent != 0 || n.is(bus.Myself|bus.Handshake) {
			continue
		}
		if oldest == nil || !m.large() && n.pongAt < oldest.pongAt || m.large() && n.heardAt < oldest.heardAt {
			oldest = n
		}
	}
	if oldest != nil {
		m.ping(oldest.out, bus.Ping)
	}
}
