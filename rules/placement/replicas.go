package placement

import (
	"iter"
	"slices"
)

// Move gives a replica another master, which costs a full resync. All three are node IDs.
type Move struct{ Replica, From, To string }

// NextMoves returns one move, or the two moves of a swap, that lessen the risks of a Balanced cluster; nil if there are none. A swap
// begins with the badly placed replica. It is a local search, so it may miss a cure that needs several swaps at once.
func (c Cluster) NextMoves(level Level) []Move {
	shards := c.shards()
	exposed := func(s shard) bool { return s.exposure(level) > 0 }
	for e := range exchanges(shards, exposed) {
		if e.gain(level) > 0 {
			return e.moves()
		}
	}
	masters := countMasters(shards, level)
	if masters.excess() == 0 || !Feasible(masters.all, len(c.Domains(level))) {
		return nil
	}
	crowded := func(s shard) bool { return masters.in[s.master().Domain(level)] == masters.greatest }
	before := c.surplus(level)
	for e := range exchanges(shards, crowded) {
		if e.gain(level) == 0 && c.AfterMoves(e.moves()).Balanced(level).surplus(level) < before {
			return e.moves()
		}
	}
	return nil
}

// surplus returns the number of masters that must leave their domains for the majority to be safe.
func (c Cluster) surplus(level Level) (sum int) {
	masters := countMasters(c.shards(), level)
	for _, domain := range c.Domains(level) {
		sum += max(masters.in[domain]-masters.spare(), 0)
	}
	return sum
}

// exposure measures how far a shard is from surviving the loss of each domain: by the nodes that would be missing.
func (s shard) exposure(level Level) (sum int) {
	for _, r := range s.risks(level) {
		sum += max(s.master().Group.quorum()-r.Left, 1)
	}
	return sum
}

// exchange gives a needy shard the replica in of a donor, and the donor the replica out, which may be nil.
type exchange struct {
	needy, donor shard
	in, out      *Node
}

// exchanges yields the single moves from larger shards, and then the swaps.
func exchanges(shards []shard, isNeedy func(shard) bool) iter.Seq[exchange] {
	offers := func(yield func(exchange) bool) {
		for _, needy := range shards {
			if needy.master().Down || !isNeedy(needy) {
				continue
			}
			for _, donor := range shards {
				for _, in := range donor.successors() {
					if donor.master() != needy.master() && !yield(exchange{needy: needy, donor: donor, in: in}) {
						return
					}
				}
			}
		}
	}
	return func(yield func(exchange) bool) {
		for e := range offers {
			if len(e.donor.successors()) > max(len(e.needy.successors()), 1) && !yield(e) {
				return
			}
		}
		for e := range offers {
			for _, e.out = range e.needy.successors() {
				if !yield(e) {
					return
				}
			}
		}
	}
}

func (e exchange) moves() (moves []Move) {
	needy, donor := e.needy.master().ID, e.donor.master().ID
	if e.out != nil {
		moves = append(moves, Move{Replica: e.out.ID, From: needy, To: donor})
	}
	return append(moves, Move{Replica: e.in.ID, From: donor, To: needy})
}

// gain returns by how much the exchange lowers the exposure of its two shards. It is negative if the donor's rises.
func (e exchange) gain(level Level) int {
	var both Cluster
	for _, n := range slices.Concat(e.needy, e.donor) {
		both = append(both, *n)
	}
	gain := e.needy.exposure(level) + e.donor.exposure(level)
	for _, s := range both.AfterMoves(e.moves()).shards() {
		if s.master().ID == e.donor.master().ID && s.exposure(level) > e.donor.exposure(level) {
			return -1
		}
		gain -= s.exposure(level)
	}
	return gain
}

// AfterMoves returns the cluster when the replicas have their new masters' data.
func (c Cluster) AfterMoves(moves []Move) Cluster {
	c = slices.Clone(c)
	for _, m := range moves {
		replica, from, to := c.ByID(m.Replica), c.ByID(m.From), c.ByID(m.To)
		if replica.Member {
			from.Group.Size--
		}
		replica.MasterID = m.To
		replica.Member = replica.Member && to.Group.Needed > 0
		if replica.Member {
			to.Group.Size++
		}
	}
	return c
}
