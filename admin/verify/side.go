package verify

import (
	"fmt"
	"slices"

	"kvorum/admin/survey"
	"kvorum/base/slot"
	"kvorum/client"
)

// side is one of two copies: a certain server, or whichever servers are the masters of a deployment.
type side struct {
	name   string
	login  client.Dialer
	survey *survey.Survey

	server string // the address of the certain server, or ""
	group  string // otherwise, outside of a cluster: the Sentinels' name of the master
}

// layout says which server of a side has which keys. Without a cluster, one server has all slots.
type layout struct {
	overview *survey.Overview // from which it follows
	servers  []string
	slots    []slot.Set // by the index of the server
	owners   []int16    // by slot: the index of the server; nil if there is only one
}

func allSlots() (all slot.Set) {
	for i := range all {
		all[i] = 0xff
	}
	return all
}

func slotsOf(master *survey.Node) (set slot.Set) {
	for _, r := range master.Slots {
		for s := r[0]; s <= r[1]; s++ {
			set.Add(s)
		}
	}
	return set
}

func intersect(a, b slot.Set) slot.Set {
	for i := range a {
		a[i] &= b[i]
	}
	return a
}

func subtract(a, b slot.Set) slot.Set {
	for i := range a {
		a[i] &^= b[i]
	}
	return a
}

// locate returns the present layout, which may be the known one.
func (s *side) locate(known *layout) (*layout, error) {
	p, _ := s.survey.Overview()
	if known != nil && (known.overview == p || s.server != "") {
		return known, nil
	}
	l := &layout{overview: p, servers: []string{s.server}, slots: []slot.Set{allSlots()}}
	if s.server != "" {
		return l, nil
	}
	if !p.Cluster {
		g := p.Group(s.group)
		if g == nil {
			return nil, transient{fmt.Errorf("the Sentinels of %s do not name the master %s", s.name, s.group)}
		}
		l.servers[0] = g.Master
		return l, nil
	}

	l.servers, l.slots, l.owners = nil, nil, slices.Repeat([]int16{-1}, slot.Count)
	for i, g := range p.Holders() {
		slots := slotsOf(p.Node(g.Master))
		l.servers, l.slots = append(l.servers, g.Master), append(l.slots, slots)
		for n := slots.Next(0); n < slot.Count; n = slots.Next(n + 1) {
			l.owners[n] = int16(i)
		}
	}
	if n := slices.Index(l.owners, -1); n >= 0 {
		return nil, transient{fmt.Errorf("no master of %s serves slot %d", s.name, n)}
	}
	return l, nil
}

// keys returns about how many keys the side has.
func (s *side) keys() (sum int64) {
	if l, err := s.locate(nil); err == nil {
		for _, address := range l.servers {
			if n := l.overview.Resolve(address); n != nil {
				sum += n.Keys
			}
		}
	}
	return sum
}

// isOld reports whether a server of the side's deployment is older than Redis 7.0.
func (s *side) isOld() bool {
	p, _ := s.survey.Overview()
	return slices.ContainsFunc(p.Nodes, func(n *survey.Node) bool {
		return n.HasData() && n.Status.RedisVersion != "" && !n.Status.RedisVersion.AtLeast(7, 0)
	})
}
