package topology

// How far a replica is behind is measured with the offsets of the replication stream. Once a second the master is
// asked for its offset, and right afterwards each replica for its own.
//
//	samples of the master   100 ─── 180 ─── 260 ─── 300    now
//	offset of the replica               200  └───── lag ────┘
//
// The lag is the age of the oldest sample that the replica has not reached. A replica that has reached no sample at all
// may be behind by any time, and is left out. The field lag= of INFO is of no use here: it tells when the replica last
// sent something, not what it has.

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
	"kvorum/client"
)

const (
	samplesMax = 3600                   // samples that are kept of each master: those of an hour
	measureMax = 250 * time.Millisecond // how long a measurement waits for servers that do not answer
)

// meter measures the replicas of all masters.
type meter struct {
	f        *Follower
	masters  map[string]*gauge // by address
	running  *measurement      // nil between two measurements
	measured bool              // a measurement has ended since the newest view
}

// measurement is one round of questions to masters and replicas.
type measurement struct {
	began time.Time
	open  int // questions without an answer
}

// gauge is a master whose replicas are measured.
type gauge struct {
	*source
	zone      string
	position  lineage.Position    // offsets of different streams cannot be compared
	samples   []sample            // oldest first, with growing offsets
	sampledAt time.Time           // when the master was last asked with success
	listed    []string            // addresses of the replicas in the master's INFO
	replicas  map[string]*replica // by address
	usable    []Node              // result of the newest measurement; never changed, only replaced
	standbys  []string            // Shard.Standbys by the newest measurement; never changed, only replaced
}

// sample is an offset of a master, and when the master was first seen to have it.
type sample struct {
	offset int64
	at     time.Time
}

// replica is a server that may be a replica of a gauge.
type replica struct {
	*source
	status nodeinfo.Status
}

// complete adds zones and replicas to a view of groups, and begins to measure servers that are new. It reports whether
// a measurement has ended since the previous call.
func (m *meter) complete(v *View, groups []group) (measured bool) {
	wanted, isNew := map[string]bool{}, false
	for i, g := range groups {
		if g.master == "" {
			continue
		}
		master := m.masters[g.master]
		if master == nil {
			master = &gauge{source: m.f.newSource("master", g.master, m.f.options.DialServer), replicas: map[string]*replica{}}
			m.masters[g.master], isNew = master, true
			m.recall(master)
		}
		if g.askOwn {
			g.replicas = master.listed
		}
		if !wanted[g.master] { // two names may stand for one master
			isNew = master.setReplicas(g.replicas) || isNew
		}
		wanted[g.master] = true
		v.Shards[i].Master.Zone, v.Shards[i].Replicas, v.Shards[i].Standbys = master.zone, master.usable, master.standbys
	}
	for address, master := range m.masters {
		if !wanted[address] {
			master.setReplicas(nil)
			master.close()
			delete(m.masters, address)
		}
	}
	if isNew {
		m.round()
	}
	measured, m.measured = m.measured, false
	return measured
}

// known returns Memory.Replicas.
func (m *meter) known() (all []KnownReplicas) {
	if len(m.masters) == 0 {
		return m.f.options.Memory.Replicas
	}
	for address, g := range m.masters {
		all = append(all, KnownReplicas{address, g.position.ID, g.listed, g.standbys})
	}
	return all
}

// recall gives a master of the first view what an earlier Follower knew of it.
func (m *meter) recall(g *gauge) {
	for _, k := range m.f.options.Memory.Replicas {
		if k.Master == g.address && m.f.published == nil {
			g.position.ID, g.listed, g.standbys = k.ReplID, k.Listed, k.Standbys
		}
	}
}

// setReplicas sets the servers that may be replicas, and reports whether one of them is new.
func (g *gauge) setReplicas(addresses []string) (isNew bool) {
	for _, address := range addresses {
		if g.replicas[address] == nil {
			g.replicas[address], isNew = &replica{source: g.f.newSource("replica", address, g.dial)}, true
		}
	}
	for address, r := range g.replicas {
		if !slices.Contains(addresses, address) {
			r.close()
			delete(g.replicas, address)
			g.usable = slices.DeleteFunc(slices.Clone(g.usable), func(n Node) bool { return n.Address == address })
			g.standbys = slices.DeleteFunc(slices.Clone(g.standbys), func(a string) bool { return a == address })
		}
	}
	return isNew
}

// round asks the servers that have no question open. If a measurement is running, the questions become a part of it.
func (m *meter) round() {
	if m.running == nil {
		m.running = &measurement{began: time.Now()}
		started := m.running
		m.f.after(measureMax, func() { m.end(started) })
	}
	now := m.running
	for _, g := range m.masters {
		if g.busy {
			m.askReplicas(now, g)
			continue
		}
		m.ask(now, g.source, func(s nodeinfo.Status, ok bool) {
			if ok {
				g.record(s)
			}
			m.askReplicas(now, g)
		})
	}
}

func (m *meter) askReplicas(now *measurement, g *gauge) {
	for _, r := range g.replicas {
		if !r.busy {
			m.ask(now, r.source, func(s nodeinfo.Status, _ bool) { r.status = s })
		}
	}
}

// ask asks a server for its state. The last answer ends the measurement.
func (m *meter) ask(now *measurement, s *source, answered func(s nodeinfo.Status, ok bool)) {
	now.open++
	ask(s, askStatus, func(answer nodeinfo.Status, err error) {
		answered(answer, s.note(err))
		now.open--
		if now.open == 0 {
			m.end(now)
		}
	})
}

// end computes the lags, unless the measurement has ended before.
func (m *meter) end(ended *measurement) {
	if m.running != ended {
		return
	}
	m.running, m.measured = nil, true
	for _, g := range m.masters {
		g.usable, g.standbys = nil, nil
		for _, address := range slices.Sorted(maps.Keys(g.replicas)) {
			r := g.replicas[address]
			if role := r.status.Site.Role; role != "" && role != nodeinfo.SiteActive {
				continue // reads stay at the active site
			}
			if r.fresh() && r.status.IsReplica() && r.status.Position.SameStream(g.position) {
				g.standbys = append(g.standbys, address)
			}
			if lag, ok := g.lag(r, ended.began); ok {
				g.usable = append(g.usable, Node{Address: address, Zone: r.status.Zone, Lag: lag})
			}
		}
	}
}

// record keeps the answer of the master.
func (g *gauge) record(s nodeinfo.Status) {
	last := len(g.samples) - 1
	offset := s.Position.Offset
	if s.IsReplica() {
		offset = s.Link.Offset
	}
	if s.Position.OtherStream(g.position) || (last >= 0 && offset < g.samples[last].offset) {
		g.samples, last = nil, -1
	}
	if last < 0 || offset > g.samples[last].offset {
		g.samples = append(g.samples[max(0, len(g.samples)-samplesMax+1):], sample{offset, g.askedAt})
	}
	g.zone, g.position, g.listed, g.sampledAt = s.Zone, s.Position, s.OnlineReplicas(), g.askedAt
}

// lag returns how old the data of a replica may be, at the end of a measurement. ok is false if the replica must not be
// read from.
func (g *gauge) lag(r *replica, began time.Time) (lag time.Duration, ok bool) {
	follows := r.status.IsReplica() && r.status.Link.Up && !r.status.Link.Syncing
	if !r.fresh() || !follows || r.status.Position.OtherStream(g.position) {
		return 0, false
	}
	reached, _ := slices.BinarySearchFunc(g.samples, r.status.Link.Offset+1, func(s sample, offset int64) int { return cmp.Compare(s.offset, offset) })
	switch {
	case reached == 0:
		return 0, false
	case reached < len(g.samples):
		return time.Since(g.samples[reached].at), true
	case g.sampledAt.Before(began): // the master has not said what it has written since
		return time.Since(g.sampledAt), true
	}
	return 0, true
}

// askStatus asks a master or a replica for its replication state, its zone and its site. Before Redis 7.0, INFO takes one section.
func askStatus(c *client.Conn) (nodeinfo.Status, error) {
	replies, err := Exchange(c, []string{"INFO", "replication"}, []string{"INFO", "server"})
	if err != nil {
		return nodeinfo.Status{}, err
	}
	if err := client.ErrorOf(replies[0]); err != nil {
		return nodeinfo.Status{}, err
	}
	s := nodeinfo.Parse(string(replies[0].Str))
	server := nodeinfo.Parse(string(replies[1].Str))
	s.Zone = server.Zone
	if s.IsReplica() && server.Product == nodeinfo.Kvorum && server.Mode == nodeinfo.Cluster {
		server, err = client.AskStatus(c.Do, "cluster")
		s.Site = server.Site
	}
	return s, err
}
