package plan

import (
	"math"
	"slices"

	"kvorum/base/slot"
	"kvorum/rules/placement"
)

// Layout says which nodes of a new cluster become masters, and whom the others follow. Nodes are numbers:
// their places in the list that New was given.
type Layout struct {
	Masters []Share
	Follow  []Follow // in the order in which they were found
	Extra   int      // Follow[Extra:] are replicas beyond the number that was asked for

	nodes placement.Cluster
	level placement.Level
}

// Share is the range of slots of a master.
type Share struct {
	Node  int
	First int
	Last  int
}

// Slots returns the range as a set.
func (s Share) Slots() (slots slot.Set) {
	for number := s.First; number <= s.Last; number++ {
		slots.Add(number)
	}
	return slots
}

// Follow says that a node is the replica of a master.
type Follow struct{ Replica, Master int }

// MastersMin is the smallest number of masters of a new cluster.
const MastersMin = 3

// New divides empty nodes among masters and replicas; at least MastersMin must become masters. Masters are spread over the failure
// domains, and a replica goes to another domain than that of its master if there is one left. Without zones it is redis-cli's layout.
func New(nodes placement.Cluster, replicas int) *Layout {
	count := len(nodes) / (replicas + 1)
	l := &Layout{Masters: make([]Share, count), nodes: nodes, level: nodes.Level()}
	order := make([]int, len(nodes))
	for i := range order {
		order[i] = i
	}
	order = l.interleave(l.interleave(order, placement.Host), l.level)
	perNode, first := float32(slot.Count)/float32(count), 0
	cursor := float32(0)
	for i := range l.Masters {
		last := int(math.Round(float64(cursor + perNode - 1)))
		if i == count-1 {
			last = slot.Count - 1
		}
		l.Masters[i] = Share{order[i], first, last}
		first = last + 1
		cursor += perNode
	}
	l.follow(order[count:], replicas)
	return l
}

func (l *Layout) domain(node int) string { return l.nodes[node].Domain(l.level) }

// interleave returns some nodes by turns: one of each domain, then the next one of each.
func (l *Layout) interleave(nodes []int, level placement.Level) (order []int) {
	var names []string
	byDomain := map[string][]int{}
	for _, n := range nodes {
		name := l.nodes[n].Domain(level)
		if byDomain[name] == nil {
			names = append(names, name)
		}
		byDomain[name] = append(byDomain[name], n)
	}
	for turn := 0; len(order) < len(nodes); turn++ {
		for _, name := range names {
			if turn < len(byDomain[name]) {
				order = append(order, byDomain[name][turn])
			}
		}
	}
	return order
}

// follow gives each master its replicas, and then the nodes that are left.
func (l *Layout) follow(free []int, replicas int) {
	if len(free) == 0 {
		return
	}
	// The first free node often is on the host of the first master.
	free = append(append([]int(nil), free[1:]...), free[0])
	take := func(master int) {
		at := max(0, slices.IndexFunc(free, func(n int) bool { return l.domain(n) != l.domain(master) }))
		l.Follow = append(l.Follow, Follow{free[at], master})
		free = append(free[:at], free[at+1:]...)
	}
	for _, m := range l.Masters {
		for range replicas {
			if len(free) > 0 {
				take(m.Node)
			}
		}
	}
	l.Extra = len(l.Follow)
	for i := 0; len(free) > 0; i++ {
		take(l.Masters[i%len(l.Masters)].Node)
	}
}

// sameAsMaster is how much worse a replica on the host of its master is than two replicas of a master that
// share a host.
const sameAsMaster = 10000

// Crowding returns how badly nodes that replace each other share failure domains: 0 if they never do, sameAsMaster
// or more if a replica is in the domain of its master.
func (l *Layout) Crowding() int {
	if l.level == placement.Zone {
		return l.crowding(placement.Zone) + l.crowding(placement.Host)
	}
	return l.crowding(placement.Host)
}

func (l *Layout) crowding(level placement.Level) int {
	type place struct {
		master int
		domain string
	}
	replicas := map[place]int{}
	for _, f := range l.Follow {
		replicas[place{f.Master, l.nodes[f.Replica].Domain(level)}]++
	}
	score := 0
	for at, n := range replicas {
		if l.nodes[at.master].Domain(level) == at.domain {
			score += sameAsMaster * n
		} else if n > 1 {
			score += n
		}
	}
	return score
}

// SharesMaster reports whether a score of Crowding means that a replica is in the domain of its master.
func SharesMaster(score int) bool { return score >= sameAsMaster }

// Spread exchanges the masters of replicas as long as this gets nodes that replace each other into
// different domains. It returns the score of Crowding.
func (l *Layout) Spread() int { return l.exchange(l.Follow) }

// exchange is Spread for a part of l.Follow.
func (l *Layout) exchange(movable []Follow) int {
	score := l.Crowding()
	for better := true; better && score > 0; {
		better = false
		for i := range movable {
			for j := range i {
				a, b := &movable[i], &movable[j]
				together := l.domain(a.Replica) == l.domain(b.Replica) && l.nodes[a.Replica].Host == l.nodes[b.Replica].Host
				if a.Master == b.Master || together {
					continue
				}
				a.Master, b.Master = b.Master, a.Master
				if now := l.Crowding(); now < score {
					score, better = now, true
				} else {
					a.Master, b.Master = b.Master, a.Master
				}
			}
		}
	}
	return score
}

// Planned returns the cluster that the layout makes.
func (l *Layout) Planned() placement.Cluster {
	c := slices.Clone(l.nodes)
	for _, m := range l.Masters {
		c[m.Node].HasSlots, c[m.Node].Group.Size = true, 1
	}
	for _, f := range l.Follow {
		c[f.Replica].MasterID = c[f.Master].ID
		c[f.Master].Group.Size++
	}
	return c
}
