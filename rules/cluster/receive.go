package cluster

import (
	"bytes"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// receive handles a packet.
func (m *Machine) receive(e *Received) {
	l := m.links[e.Link]
	if l == nil {
		return
	}
	p := &m.packet
	m.packetVia = l
	ok, err := p.Parse(e.Packet)
	if p.Type < bus.TypeCount {
		m.counts.Received[p.Type]++
	}
	if err != nil {
		m.log(logx.LevelWarning, "%s", err)
	}
	if !ok || m.drops(l) || !m.passesFence(l) {
		return
	}
	sender := m.senderOf(l)
	if sender != nil {
		m.hear(sender)
	}
	switch p.Type {
	case bus.Ping, bus.Pong, bus.Meet:
		m.receiveGossip(l, sender)
	case bus.Fail:
		m.receiveFail(sender)
	case bus.Publish, bus.PublishShard:
		if sender != nil {
			m.out.messages = append(m.out.messages, Message{p.Type == bus.PublishShard, p.Channel, p.Message})
		}
	case bus.VoteRequest:
		if sender != nil {
			m.receiveVoteRequest(sender)
		}
	case bus.Vote:
		if sender != nil {
			m.countVote(sender)
		}
	case bus.PauseRequest:
		if sender != nil && sender.master == m.self {
			m.beginPause(sender)
		}
	case bus.Update:
		if sender != nil {
			m.receiveUpdate()
		}
	case bus.Module:
		// kvorum has no modules that could receive the message.
	default:
		m.log(logx.LevelWarning, "Received unknown packet type: %d", p.Type)
	}
}

// senderOf returns the node that the present packet comes from, or nil if it is not known: another node may have got the
// address to which a connection was made. A node that is seen for the first time on a connection of its own gets this connection.
func (m *Machine) senderOf(l *busLink) *Node {
	if l.node != nil && l.node.ID == m.packet.Sender && !l.node.is(bus.Handshake) {
		return l.node
	}
	sender := m.nodes[m.packet.Sender]
	if sender != nil && l.node == nil {
		m.hangUp(sender.in) // the older one is probably broken
		sender.in, l.node = l, sender
	}
	return sender
}

// hear notes what every packet says about its sender.
func (m *Machine) hear(n *Node) {
	p := &m.packet
	if m.restoresMajority(n) {
		m.discardSuspicions()
	}
	n.heardAt, n.rosterSum, n.pardons, n.member = m.now, p.Roster, p.Pardons, p.Member
	n.notRedis = p.Pardons || p.Flags&bus.LightHeaders != 0
	n.fast = p.Fast
	n.crash.Answered()
	m.reviewSilence(n)
	if n.pingSent != 0 {
		m.noteAsked(n)
	}
	m.noteStartup(n)
	m.learnTimeout(n)
	m.compareClocks(n)
	n.resigned = n.resigned && p.Failing
	if p.Marks&bus.Extensions != 0 {
		n.Flags |= bus.Extensible
	}
	if n.is(bus.Handshake) {
		return
	}
	m.epoch = max(m.epoch, p.Epoch)
	if p.ConfigEpoch > n.ConfigEpoch && !m.mutual(n) {
		n.ConfigEpoch = p.ConfigEpoch
		m.changed(0)
	}
	if (n.Offset == 0) != (p.Offset == 0) {
		m.dirty = true // CLUSTER SLOTS shows replicas that have data
	}
	n.Offset = p.Offset
	n.lagging = n.master == m.self && m.server.Offset-p.Offset > successorLagBytesMax
	n.serving = p.Flags&bus.Master != 0 && !p.Failing && p.Marks&bus.Paused == 0
	if m.self.master == n {
		m.noteMasterEnd()
		m.noteTenure()
	}
	if m.self.master == n && m.manual.offset >= 0 && p.Waives {
		m.log(logx.LevelWarning, "Manual failover aborted: the master has restarted and no longer pauses writes.")
		m.endManual()
		m.election = election{}
	}
	if m.manual.until != 0 && m.self.master == n && p.Marks&bus.Paused != 0 && m.manual.offset < 0 {
		m.manual.offset, m.manual.position = p.Offset, p.Position
		m.todo |= doElection
		m.log(logx.LevelNotice, "Received replication offset for paused master manual failover: %d", p.Offset)
	}
}

// receiveGossip handles a Ping, Pong or Meet.
func (m *Machine) receiveGossip(l *busLink, sender *Node) {
	p := &m.packet
	if p.Type != bus.Pong {
		if m.loss.unmet && p.Type == bus.Ping {
			return // the sender means another node, which has had this address
		}
		m.learnOwnAddress(l, sender)
		if sender == nil && p.Type == bus.Meet {
			m.welcome(l)
			m.readGossip(nil)
		}
		m.answer(l)
		if sender == m.self {
			return // a node that calls an address which is now its own gets its own packet, and learns nothing from that
		}
	}
	if sender != nil && sender.is(bus.MeetAgain) {
		sender.Flags &^= bus.MeetAgain
		m.log(logx.LevelNotice, "Successfully completed handshake with %s", sender.describe())
	}
	if !l.inbound() && !m.identify(l, sender) {
		return
	}
	if !l.inbound() && p.Type == bus.Pong {
		m.noteCheckpoint(l)
		m.confirm(l)
	}
	if !l.inbound() && l.node.is(bus.Handshake) {
		return
	}
	if sender == nil {
		if l.inbound() {
			return
		}
		sender = l.node
	}
	sender.Flags = sender.Flags&^bus.NoFailover | p.Flags&bus.NoFailover
	if p.Type == bus.Ping && !sender.is(bus.Handshake) {
		m.updateAddress(sender, l)
	}
	if !l.inbound() && p.Type == bus.Pong {
		m.answered(l.node)
	}
	if m.awaitsSuccessor(sender) {
		return
	}
	if m.mutual(sender) {
		m.endMutual(sender) // until then its slots are known here
	} else if !m.predatesPromotion(sender) {
		if sender == m.self.master {
			m.mutualAt = 0
		}
		m.learnRole(sender)
		m.compareSlots(sender)
		m.leaveReplica()
		if sender.is(bus.Master) && sender.slotCount == 0 { // it makes no claim
			m.redirectMoves(sender)
		}
	}
	if sender.is(bus.Master) && m.self.is(bus.Master) && p.ConfigEpoch == m.self.ConfigEpoch {
		m.resolveCollision(sender)
	}
	m.readBans(sender)
	m.readGossip(sender)
	m.readExtensions(sender)
	m.resolveShardCollision(sender)
}

// welcome begins a handshake with a node that has sent a Meet.
func (m *Machine) welcome(l *busLink) {
	p := &m.packet
	n := m.newNode(m.newID(), bus.Handshake)
	n.IP, n.BusPort, n.wanted = l.remote, p.BusPort, p.Pardons || len(p.Gossip) == 0 // nodes of kvorum send no Meet by themselves
	if len(p.From) > 0 {
		n.IP = string(p.From)
	}
	m.setPorts(n, p.Port, p.OtherPort)
	m.changed(0)
}

// identify compares the sender of a packet with the node that the connection was made to. It returns
// false if the connection is gone.
func (m *Machine) identify(l *busLink, sender *Node) bool {
	p, n := &m.packet, l.node
	switch {
	case n.is(bus.Handshake) && sender != nil:
		m.log(logx.LevelVerbose, "Handshake: we already know node %s, updating the address if needed.", sender.describe())
		m.updateAddress(sender, l)
		m.remove(n)
		return false
	case n.is(bus.Handshake):
		m.log(logx.LevelDebug, "Handshake with node %s completed.", p.Sender)
		m.newcomers = append(m.newcomers, n)
		m.rename(n, p.Sender)
		m.bans.pardon(n.ID, pardon{at: m.now, wanted: n.wanted}, m.now, m.settings.BanMs)
		n.Flags = n.Flags&^bus.Handshake | p.Flags&(bus.Master|bus.Replica)
		n.heardAt = m.now
		if p.Marks&bus.Extensions != 0 {
			n.Flags |= bus.Extensible
		}
		m.changed(doState)
	case n.ID != p.Sender:
		m.log(logx.LevelDebug, "PONG contains mismatching sender ID. About node %s", n.describe())
		m.hangUp(l)
		if !l.named {
			n.Flags |= bus.NoAddress
			n.taken = Address{n.IP, n.BusPort}
			n.IP, n.Port, n.TLSPort, n.BusPort = "", 0, 0, 0
			m.changed(0)
		}
		return false
	case l.named:
		m.found(l)
	}
	return true
}

// updateAddress notes where a node can be reached, from a packet that came on a connection of this
// node, or during a handshake.
func (m *Machine) updateAddress(n *Node, l *busLink) {
	p := &m.packet
	if l == n.out {
		return
	}
	ip := l.remote
	if len(p.From) > 0 {
		ip = string(p.From)
	}
	m.moveTo(n, ip, p.Port, p.OtherPort, p.BusPort)
}

// moveTo notes a new address of a node, and connects to it.
func (m *Machine) moveTo(n *Node, ip string, first, other, busPort int) {
	was := *n
	m.setPorts(n, first, other)
	if ip == "" || n.IP == ip && n.Port == was.Port && n.TLSPort == was.TLSPort && n.BusPort == busPort {
		n.Port, n.TLSPort = was.Port, was.TLSPort
		return
	}
	n.IP, n.BusPort = ip, busPort
	n.Flags &^= bus.NoAddress
	m.gaps, n.dialedAt = true, 0
	m.hangUp(n.out)
	m.log(logx.LevelNotice, "Address updated for node %s, now %s:%d", n.describe(), n.IP, m.clientPort(n))
	if m.self.master == n {
		m.copyFrom(n)
	}
	m.changed(doState)
}

// answered notes a Pong.
func (m *Machine) answered(n *Node) {
	n.pongAt, n.pingSent, n.dials = m.now, 0, 0
	n.crash.StopWaiting()
	n.heardUnixMs = 0 // what others and nodes.conf have said is older, or comes from a wrong clock
	switch {
	case n.is(bus.MaybeDown) && m.now < m.crashLoopDeadline(n):
		n.Flags &^= bus.MaybeDown
		m.changed(doState)
	case n.is(bus.Down):
		m.detection.cancelFail(n)
		m.reachable(n)
	}
}

// predatesPromotion reports whether the sender of the present packet has been promoted since it sent it. Two nodes have two connections, so
// packets overtake each other. A node that goes on telling the older epoch has restarted with an old nodes.conf, and is believed.
func (m *Machine) predatesPromotion(n *Node) bool {
	p := &m.packet
	justPromoted := n.votes() && n.promotedAt != 0 && m.now-n.promotedAt < propagationDelay
	return justPromoted && p.Master != (bus.ID{}) && p.ConfigEpoch < n.ConfigEpoch
}

// awaitsSuccessor reports whether the present packet is ignored, because this replica has to learn first who has its master's slots.
// The sender is that master, and has moved to another shard without them, so this replica has missed a failover. It would follow the
// sender out of its shard, and leave the successor without a replica. Any node corrects the old claims of this replica with an Update.
// If none does within a node timeout, the slots were deleted.
func (m *Machine) awaitsSuccessor(sender *Node) bool {
	if sender != m.self.master {
		return false
	}
	p := &m.packet
	next := m.nodes[p.Master]
	if next == nil || next.Shard == sender.Shard || !m.hasSlotsBeside(sender, (*slot.Set)(p.Claims)) {
		m.masterMovedAt = 0
		return false
	}
	if m.masterMovedAt == 0 {
		m.masterMovedAt = m.now
	}
	m.data.foreign = true // the data may already come from that shard
	return m.now-m.masterMovedAt < m.settings.Timeout
}

// hasSlotsBeside reports whether a node serves slots, as far as this one knows, and none of them is among the given ones.
func (m *Machine) hasSlotsBeside(n *Node, others *slot.Set) (serves bool) {
	for i, owned := range n.slots {
		if owned&others[i] != 0 {
			return false
		}
		serves = serves || owned&^m.slots.released[i] != 0
	}
	return serves
}

// learnRole notes whether the sender is a master or a replica, and whose.
func (m *Machine) learnRole(n *Node) {
	p := &m.packet
	if p.Master == (bus.ID{}) {
		if n.is(bus.Replica) {
			n.ConfigEpoch = p.ConfigEpoch // until now it was that of the master of n
		}
		m.setMaster(n)
		return
	}
	if n.is(bus.Master) {
		former := *n.slots
		m.releaseAll(n)
		n.Flags = n.Flags&^(bus.Master|bus.MigrateTo) | bus.Replica
		m.changed(doState)
		m.learnSuccessor(n, &former)
	}
	if master := m.nodes[p.Master]; master != nil && n.master != master {
		m.join(n, master)
		if n == m.self.master && n.Shard != master.Shard {
			m.data.foreign = true // what this replica has of n belongs to the former shard of both
		}
		m.setShard(n, master.Shard)
		m.changed(0)
	}
}

// learnSuccessor passes the slots of a former master on to the replica that has replaced it. The packet of the old master may come before
// the claim of the new one, and the cluster would be down in between. It has the new master's epoch and slots, as an Update does.
func (m *Machine) learnSuccessor(old *Node, slots *slot.Set) {
	p := &m.packet
	successor := m.nodes[p.Master]
	wasItsReplica := successor != nil && successor != m.self && successor.master == old
	if !wasItsReplica || p.ConfigEpoch <= successor.ConfigEpoch {
		return
	}
	for i := range slots {
		slots[i] &= p.Claims[i]
	}
	if *slots != noSlots {
		m.setMaster(successor)
		successor.ConfigEpoch = p.ConfigEpoch
		m.claim(successor, p.ConfigEpoch, slots)
	}
}

// compareSlots checks whether the sender claims other slots than this node believes.
func (m *Machine) compareSlots(n *Node) {
	p, leader := &m.packet, n
	if n.is(bus.Replica) {
		leader = n.master
	}
	if leader == nil || bytes.Equal(leader.slots[:], p.Claims) {
		return
	}
	claims := (*slot.Set)(p.Claims)
	if n.is(bus.Master) {
		m.claim(n, p.ConfigEpoch, claims)
		if n == m.self.master { // no further packet may come
			m.noteMasterEnd()
			m.noteTenure()
		}
	}
	m.correct(n, p.ConfigEpoch, claims)
}

// leaveReplica makes a replica of a replica follow the master of both: a master becomes a replica when it
// has lost its last slot. If the two others follow each other, an old packet has come late, through the other one of the two
// connections to its sender: the next packets tell who is the master. Such a packet may also name a dead master that the sender has
// replaced. That one has no slots any more, and would never send its replicas on.
func (m *Machine) leaveReplica() {
	master := m.self.master
	if master == nil || master.master == nil || master.master == m.self || !master.master.is(bus.Master) {
		return
	}
	top := master.master
	if top.slotCount == 0 && (top.IsDown() || top.out == nil || !top.out.open) {
		return
	}
	m.log(logx.LevelNotice, "I'm a sub-replica! Reconfiguring myself as a replica of grandmaster %s", top.describe())
	m.follow(top)
}

// readExtensions takes over what the sender says about itself beyond the header.
func (m *Machine) readExtensions(n *Node) {
	p := &m.packet
	for _, kind := range p.Unknown {
		m.log(logx.LevelDebug, "Received unknown extension type %d", kind)
	}
	if client := p.Client.Checked(); n.Hostname != p.Hostname || n.Name != p.Name || n.Client != client {
		n.Hostname, n.Name, n.Client = p.Hostname, p.Name, client
		m.changed(0)
	}
	m.learnPlacement(n, p.Placement)
	m.learnSite(n)
	m.learnFreshness(n)
	n.position = p.Position
	m.learnServing(n)
	shard := p.Shard
	if shard == (bus.ID{}) {
		shard = n.leader().Shard // older versions do not know shards
	}
	m.setShard(n, shard)
}
