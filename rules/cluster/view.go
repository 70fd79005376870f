package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/outage"
)

// View is what commands need to know of the cluster. Nobody changes a View.
type View struct {
	Number  uint64 // larger than that of older views of the same node
	Holds   uint64 // larger than that of older views with the same Number: changes with Held and Successor
	OK      bool   // the cluster works, as this node sees it
	Replica bool   // whether the node that made the View is a replica
	Fenced  bool   // see fence.go
	Copied  string // why a copy of another node serves nothing (copy.go); else ""
	Shares  bool   // whether replicas may copy the data of the node that made the View
	Shard   bus.ID // shard of the node that made the View
	Self    *Place // the node that made the View
	Master  *Place // master of Self; nil if Self is a master or does not know its master
	// Own has the slots whose requests this node serves without another check: it is their master,
	// none of their keys are moving, and the cluster works.
	Own       slot.Set
	Migrating map[int]*Place // own slots whose keys are moving to another node
	Importing map[int]*Place // slots whose keys are coming from another node
	Held      *slot.Set      // own slots whose requests wait; nil: none
	Successor *Place         // has replaced Self, which still loads (replaced.go); else nil
	Aliased   []*Place       // nodes that have another address for clients
	Fallen    []*Place       // other masters of Shard that are down: Self has replaced them, but perhaps not for all slots (missingslots.go)

	Standbys outage.Standbys // see outage.go

	parts    *parts   // the node that serves each slot
	known    []*Place // all nodes
	hasSlots bool     // parts names Self
}

// parts has the ranges of slots that somebody serves, for partSlots slots at a time. Views share the parts that stay as
// they were: operators may move or cover thousands of slots one by one, with a View for each.
type parts [slot.Count / partSlots][]Served

const partSlots = 128

// Place is a node and where other nodes find it. For says where clients do.
type Place struct {
	ID       bus.ID
	IP       string
	Hostname string
	Port     int // 0: none
	TLSPort  int // 0: none
	Client   bus.ClientAddress
}

// Viewer says how a client is connected, which decides about the addresses that it is told.
type Viewer struct{ TLS, IPv6 bool }

// For returns the Place with the address and the ports that a client is told.
func (p Place) For(v Viewer) Place {
	ip := p.Client.IPv4
	if v.IPv6 {
		ip = p.Client.IPv6
	}
	p.IP, p.Port, p.TLSPort = cmp.Or(ip, p.IP), cmp.Or(p.Client.Port, p.Port), cmp.Or(p.Client.TLSPort, p.TLSPort)
	return p
}

// PortFor returns the port for clients with or without TLS.
func (p *Place) PortFor(tls bool) int {
	if tls {
		return p.TLSPort
	}
	return p.Port
}

func (n *Node) place() Place {
	return Place{ID: n.ID, IP: n.IP, Hostname: n.Hostname, Port: n.Port, TLSPort: n.TLSPort, Client: n.Client}
}

// Served is a range of slots with the nodes that have its keys.
type Served struct {
	slot.Range
	Master   *Place
	Replicas []*Place // replicas of Master that work and have data
}

// Owner returns who serves a slot, nil for nobody.
func (v *View) Owner(s int) *Place {
	part := v.parts[s/partSlots]
	for i := 0; i < len(part) && part[i].First <= s; i++ {
		if s <= part[i].Last {
			return part[i].Master
		}
	}
	return nil
}

// HasSlots reports whether the node that made the View is the master of any slot, even while the cluster is down.
func (v *View) HasSlots() bool { return v.hasSlots }

// Known returns all nodes. Nobody may change the result.
func (v *View) Known() []*Place { return v.known }

// Served returns all slots that somebody serves, as the fewest ranges, in ascending order.
func (v *View) Served() (list []Served) {
	for _, part := range v.parts {
		for _, r := range part {
			if last := len(list) - 1; last >= 0 && list[last].Last == r.First-1 && list[last].Master == r.Master {
				list[last].Last = r.Last
			} else {
				list = append(list, r)
			}
		}
	}
	return list
}

// Stop returns a View in which the cluster is down.
func (v *View) Stop() *View {
	stopped := *v
	stopped.OK, stopped.Own = false, slot.Set{}
	return &stopped
}

// View returns the present state for commands.
func (m *Machine) View() *View {
	m.showNodes()
	m.showSlots()
	m.views++
	v := &View{
		Number: m.views, OK: m.health.ok, Replica: m.self.is(bus.Replica), Shares: m.shares(), Shard: m.self.Shard, Self: m.self.shown,
		Migrating: make(map[int]*Place, len(m.slots.migrating)), Importing: make(map[int]*Place, len(m.slots.importing)),
		Fenced: m.isFenced(), Copied: m.isolation.reason, Standbys: m.outageStandbys(), parts: m.parts, hasSlots: m.HasSlots(),
	}
	if m.self.master != nil {
		v.Master = m.self.master.shown
	}
	v.known = make([]*Place, len(m.list))
	for i, n := range m.list {
		v.known[i] = n.shown
		if n.Client != (bus.ClientAddress{Zone: n.Client.Zone}) {
			v.Aliased = append(v.Aliased, n.shown)
		}
		if n != m.self && n.Shard == m.self.Shard && n.is(bus.Master) && n.IsDown() {
			v.Fallen = append(v.Fallen, n.shown)
		}
	}
	for s, n := range m.slots.migrating {
		v.Migrating[s] = n.shown
	}
	for s, n := range m.slots.importing {
		v.Importing[s] = n.shown
	}
	if v.OK && !v.Replica {
		v.Own = *m.self.slots
		for s := range m.slots.migrating {
			v.Own.Remove(s)
		}
	}
	return v
}

// Knows reports whether the cluster has a node with an ID.
func (v *View) Knows(id string) bool {
	return slices.ContainsFunc(v.known, func(p *Place) bool { return string(p.ID[:]) == id })
}

// showNodes finds the Places of all nodes. If one has changed, the parts with its slots have to be made anew.
func (m *Machine) showNodes() {
	for _, n := range m.list {
		if p := n.place(); n.shown == nil || *n.shown != p {
			shown := p
			n.shown = &shown
			m.slots.reshow(n)
		}
	}
	var backups []*Place
	for _, n := range m.list {
		backups = backups[:0]
		for _, r := range n.replicas {
			if !r.is(bus.Down) && m.offsetOf(r) != 0 && !m.hides(r) {
				backups = append(backups, r.shown)
			}
		}
		if !slices.Equal(backups, n.backups) {
			n.backups = append([]*Place(nil), backups...)
			m.slots.reshow(n)
		}
	}
}

// hides reports whether clients are not told of a node, so that their reads do not cross sites.
func (m *Machine) hides(n *Node) bool { return n.isStandby() && m.self.isActive() }

// showSlots makes the parts whose slots have got other owners.
func (m *Machine) showSlots() {
	next := new(parts)
	if m.parts == nil {
		for i := range next {
			next[i] = m.part(i)
		}
	} else if s := m.slots.moved.Next(0); s < slot.Count {
		*next = *m.parts
		for ; s < slot.Count; s = m.slots.moved.Next((s/partSlots + 1) * partSlots) {
			next[s/partSlots] = m.part(s / partSlots)
		}
	} else {
		return
	}
	m.parts, m.slots.moved = next, slot.Set{}
}

// part returns the ranges of one part.
func (m *Machine) part(i int) (list []Served) {
	end := (i + 1) * partSlots
	for s := i * partSlots; s < end; {
		first, n := s, m.slots.owner[s]
		for s < end && m.slots.owner[s] == n {
			s++
		}
		if n != nil {
			list = append(list, Served{Range: slot.Range{First: first, Last: s - 1}, Master: n.shown, Replicas: n.backups})
		}
	}
	return list
}

// offsetOf returns the replication offset of a node.
func (m *Machine) offsetOf(n *Node) int64 {
	if n == m.self {
		return m.server.Offset
	}
	return n.Offset
}

// Successors returns the replicas that could take the place of this master: first the best placed one that fits, then those that have more
// data, then those that do not answer just now, and last those that may only do so when they are told to. The
// offset of a replica that has been synchronized a moment ago may still be 0 here.
func (m *Machine) Successors() []*Node {
	list := slices.DeleteFunc(slices.Clone(m.self.replicas), func(n *Node) bool { return n.is(bus.Down|bus.NoAddress) || n.isStandby() })
	slices.SortStableFunc(list, func(a, b *Node) int {
		return cmp.Or(
			cmp.Compare(a.Flags&bus.NoFailover, b.Flags&bus.NoFailover),
			cmp.Compare(a.Flags&bus.MaybeDown, b.Flags&bus.MaybeDown),
			cmp.Compare(b.Offset, a.Offset))
	})
	list = putFirst(list, m.bestPlacedReplica())
	return putFirst(list, m.largerSuccessor(list))
}

// AwaitsReplica reports whether a node of the shard seems to work, serves no slots, and has not said yet that it follows
// this master. The old master and its other replicas are such nodes for a moment after a failover.
func (m *Machine) AwaitsReplica() bool {
	return slices.ContainsFunc(m.list, func(n *Node) bool {
		eligible := !n.is(bus.Myself) && !n.unreachable() && !n.isStandby()
		unattached := n.master != m.self && n.slotCount == 0
		return n.Shard == m.self.Shard && eligible && unattached
	})
}

// HasSlots reports whether this node is the master of any slot.
func (m *Machine) HasSlots() bool { return m.self.slotCount > 0 }

// Self returns this node.
func (m *Machine) Self() *Node { return m.self }

// Shard is a master with its replicas.
type Shard struct {
	Slots []slot.Range
	Nodes []Member
}

// Member is a node of a shard.
type Member struct {
	Place
	IsReplica bool
	Offset    int64  // replication offset
	Health    string // online, loading or fail
}

// Shards returns all shards with their nodes, in the order of their IDs.
func (m *Machine) Shards(now int64, s ServerView) []Shard {
	m.observe(now, s)
	byID := make(map[bus.ID][]*Node)
	var ids []bus.ID
	for _, n := range m.list {
		if m.hides(n) {
			continue
		}
		if byID[n.Shard] == nil {
			ids = append(ids, n.Shard)
		}
		byID[n.Shard] = append(byID[n.Shard], n)
	}
	slices.SortFunc(ids, func(a, b bus.ID) int { return slices.Compare(a[:], b[:]) })
	out := make([]Shard, 0, len(ids))
	for _, id := range ids {
		var shard Shard
		for _, n := range byID[id] {
			if n.slotCount > 0 {
				shard.Slots = n.slots.Ranges()
			}
			member := Member{Place: n.place(), IsReplica: n.is(bus.Replica), Offset: m.offsetOf(n), Health: "online"}
			if n.is(bus.Down) {
				member.Health = "fail"
			} else if n.is(bus.Replica) && member.Offset == 0 {
				member.Health = "loading"
			}
			shard.Nodes = append(shard.Nodes, member)
		}
		out = append(out, shard)
	}
	return out
}

// ReplicaLines returns the lines of CLUSTER NODES for the replicas of a master, without line ends.
func (m *Machine) ReplicaLines(now int64, s ServerView, id []byte, to Viewer) ([][]byte, error) {
	m.observe(now, s)
	n, err := m.find(id)
	if err != nil {
		return nil, err
	}
	if n.is(bus.Replica) {
		return nil, fmt.Errorf("The specified node is not a master")
	}
	lines := make([][]byte, 0, len(n.replicas))
	for _, r := range n.replicas {
		line := m.appendNode(nil, r, &to)
		lines = append(lines, line[:len(line)-1])
	}
	return lines, nil
}

// Reports returns how many masters say that they cannot reach a node.
func (m *Machine) Reports(now int64, id []byte) (int, error) {
	m.now = now
	n, err := m.find(id)
	if err != nil {
		return 0, err
	}
	return m.reporters(n), nil
}

// Connection is a connection between this node and another one.
type Connection struct {
	Link    LinkID
	Node    bus.ID
	Inbound bool
	SinceMs int64 // Unix time
}

// Connections returns the connections to and from known nodes.
func (m *Machine) Connections(now int64, s ServerView) []Connection {
	m.observe(now, s)
	var out []Connection
	for _, n := range m.list {
		for _, l := range []*busLink{n.out, n.in} {
			if l != nil {
				out = append(out, Connection{Link: l.id, Node: n.ID, Inbound: l.inbound(), SinceMs: l.madeAt})
			}
		}
	}
	return out
}

// Info returns the reply of CLUSTER INFO. inUse is the View that commands are routed by. It follows the machine a moment
// later, and a client that has read cluster_state:ok must not get CLUSTERDOWN in between. The bytes are valid until the next call.
func (m *Machine) Info(inUse *View) []byte {
	served, maybeDown, down := 0, 0, 0
	for _, n := range m.list {
		served += n.slotCount
		if n.is(bus.Down) {
			down += n.slotCount
		} else if n.is(bus.MaybeDown) {
			maybeDown += n.slotCount
		}
	}
	state := "fail"
	if m.health.ok && inUse.OK {
		state = "ok"
	}
	b := append(m.infoText[:0], "cluster_state:"+state+"\r\n"...)
	b = appendField(b, served, "cluster_slots_assigned")
	b = appendField(b, served-down-maybeDown, "cluster_slots_ok")
	b = appendField(b, maybeDown, "cluster_slots_pfail")
	b = appendField(b, down, "cluster_slots_fail")
	b = appendField(b, len(m.list), "cluster_known_nodes")
	b = appendField(b, m.health.size, "cluster_size")
	b = appendField(b, m.epoch, "cluster_current_epoch")
	b = appendField(b, m.self.leader().ConfigEpoch, "cluster_my_epoch")
	b = m.appendVerdicts(b)
	b = appendCounts(b, &m.counts.Sent, "sent")
	b = appendCounts(b, &m.counts.Received, "received")
	m.infoText = appendField(b, m.counts.Overflows, "total_cluster_links_buffer_limit_exceeded")
	return m.infoText
}

func appendCounts(b []byte, counts *[bus.TypeCount]int64, direction string) []byte {
	total := int64(0)
	for t, n := range counts {
		if n != 0 {
			total += n
			b = appendField(b, n, "cluster_stats_messages_", bus.Type(t).String(), "_", direction)
		}
	}
	return appendField(b, total, "cluster_stats_messages_", direction)
}

// appendField adds a row of CLUSTER INFO, whose name is given in parts. The value is not negative.
func appendField[N int | int64 | uint64](b []byte, value N, name ...string) []byte {
	for _, part := range name {
		b = append(b, part...)
	}
	b = strconv.AppendUint(append(b, ':'), uint64(value), 10)
	return append(b, "\r\n"...)
}
