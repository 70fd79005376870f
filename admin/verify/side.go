package verify

import (
	"fmt"
	"slices"

	"kvorum/admin/survey"
	"kvorum/base/slot"
	"kvorum/client"
)

// side is one of two copies: the masters of a cluster, or one or more members, each of which can have any key.
type side struct {
	name   string
	login  client.Dialer
	survey *survey.Survey

	members []member // none for the masters of a cluster
}

// member is a certain server, or whichever server Sentinels name as a master.
type member struct {
	address string
	group   string // the Sentinels' name of the master, if there is no address
}

// server returns the address of a side that is one certain server, or "".
func (s *side) server() string {
	if len(s.members) == 1 {
		return s.members[0].address
	}
	return ""
}

// layout says which server of a side has which keys.
type layout struct {
	overview *survey.Overview // from which it follows
	servers  []string         // without a cluster, by the index of the member
	slots    []slot.Set       // by the index of the server
	owners   []int16          // by slot: the index of the server; nil without a cluster
}

// isSingle reports whether one server outside of a cluster, or a certain node, has all keys.
func (l *layout) isSingle() bool { return l.owners == nil && len(l.servers) == 1 }

// addressOf returns the address of a cluster node, or "" if it is not known yet.
func (l *layout) addressOf(id string) string {
	if n := nodeWithID(l.overview, id); n != nil {
		return n.Address
	}
	return ""
}

func nodeWithID(p *survey.Overview, id string) *survey.Node {
	if at := slices.IndexFunc(p.Nodes, func(n *survey.Node) bool { return n.ID == id }); at >= 0 {
		return p.Nodes[at]
	}
	return nil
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
	if known != nil && (known.overview == p || s.server() != "") {
		return known, nil
	}
	l := &layout{overview: p}
	for _, m := range s.members {
		address := m.address
		if address == "" {
			g := p.Group(m.group)
			if g == nil {
				return nil, transient{fmt.Errorf("the Sentinels of %s do not name the master %s", s.name, m.group)}
			}
			address = g.Master
		}
		l.servers, l.slots = append(l.servers, address), append(l.slots, allSlots())
	}
	if len(s.members) > 0 {
		return l, nil
	}

	l.owners = slices.Repeat([]int16{-1}, slot.Count)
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

// nodes returns the servers that have the side's keys now.
func (s *side) nodes() (nodes []*survey.Node) {
	if l, err := s.locate(nil); err == nil {
		for _, address := range l.servers {
			if n := l.overview.Resolve(address); n != nil {
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}

// keys returns about how many keys the side has.
func (s *side) keys() (sum int64) {
	for _, n := range s.nodes() {
		sum += n.Keys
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
