package plan

import (
	"math"
	"slices"

	"kvorum/base/slot"
)

// Layout says which nodes of a new cluster become masters, and whom the others follow. Nodes are numbers:
// their places in the list of hosts that New was given.
type Layout struct {
	Masters []Share
	Follow  []Follow // in the order in which they were found
	Extra   int      // Follow[Extra:] are replicas beyond the number that was asked for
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

// LeastMasters is the smallest number of masters of a new cluster.
const LeastMasters = 3

// New divides nodes among masters and replicas. hosts has the host of each node; at least LeastMasters
// nodes must become masters. Masters are spread over hosts, and a replica goes to another host than that of
// its master if there is one left.
func New(hosts []string, replicas int) *Layout {
	order := interleave(hosts)
	count := len(hosts) / (replicas + 1)
	l := &Layout{Masters: make([]Share, count)}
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
	l.follow(hosts, order[count:], replicas)
	return l
}

// interleave returns the nodes by turns: one of each host, then the next one of each.
func interleave(hosts []string) []int {
	var names []string
	byHost := map[string][]int{}
	for i, h := range hosts {
		if byHost[h] == nil {
			names = append(names, h)
		}
		byHost[h] = append(byHost[h], i)
	}
	order := make([]int, 0, len(hosts))
	for turn := 0; len(order) < len(hosts); turn++ {
		for _, h := range names {
			if turn < len(byHost[h]) {
				order = append(order, byHost[h][turn])
			}
		}
	}
	return order
}

// follow gives each master its replicas, and then the nodes that are left.
func (l *Layout) follow(hosts []string, free []int, replicas int) {
	if len(free) == 0 {
		return
	}
	// The first free node often is on the host of the first master.
	free = append(append([]int(nil), free[1:]...), free[0])
	take := func(master int) {
		at := 0
		for i, n := range free {
			if hosts[n] != hosts[master] {
				at = i
				break
			}
		}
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

// Crowding returns how badly nodes that replace each other share hosts: 0 if they never do, sameAsMaster
// or more if a replica is on the host of its master.
func (l *Layout) Crowding(hosts []string) int {
	type place struct {
		master int
		host   string
	}
	replicas := map[place]int{}
	for _, f := range l.Follow {
		replicas[place{f.Master, hosts[f.Replica]}]++
	}
	score := 0
	for at, n := range replicas {
		if hosts[at.master] == at.host {
			score += sameAsMaster * n
		} else if n > 1 {
			score += n
		}
	}
	return score
}

// SharesMaster reports whether a score of Crowding means that a replica is on the host of its master.
func SharesMaster(score int) bool { return score >= sameAsMaster }

// Spread exchanges the masters of replicas as long as this gets nodes that replace each other onto
// different hosts. It returns the score of Crowding.
func (l *Layout) Spread(hosts []string) int {
	score := l.Crowding(hosts)
	for better := true; better && score > 0; {
		better = false
		for i := range l.Follow {
			for j := range i {
				a, b := &l.Follow[i], &l.Follow[j]
				if a.Master == b.Master || hosts[a.Replica] == hosts[b.Replica] {
					continue
				}
				a.Master, b.Master = b.Master, a.Master
				if now := l.Crowding(hosts); now < score {
					score, better = now, true
				} else {
					a.Master, b.Master = b.Master, a.Master
				}
			}
		}
	}
	return score
}

// Copies has the failure domain of each node of a shard, the master first; "" where it is unknown.
type Copies []string

// ShardFor returns the index of the shard that a new replica in a domain should join, -1 if there are none. Among the shards with the
// fewest copies it is one with the fewest in this domain.
func ShardFor(shards []Copies, domain string) int {
	nodes := map[string]int{}
	for _, d := range slices.Concat(shards...) {
		nodes[d]++
	}
	best, lowest := -1, []int(nil)
	for i, copies := range shards {
		// The next replicas will be in the emptiest domains, and of no use to the shards there: these go first.
		here, neighbors := 0, 0
		for _, d := range copies {
			neighbors += nodes[d]
			if d == domain {
				here++
			}
		}
		if cost := []int{len(copies), here, neighbors}; best < 0 || slices.Compare(cost, lowest) < 0 {
			best, lowest = i, cost
		}
	}
	return best
}
