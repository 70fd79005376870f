package plan

import (
	"cmp"
	"math"
	"slices"

	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// Move is a slot that goes from one master to another one.
type Move struct {
	Slot     int
	From, To *nodetable.Node
}

// Take chooses count slots of the sources for the target: from each source as many as it has its part of
// all slots, the lowest ones first.
func Take(sources []*nodetable.Node, to *nodetable.Node, count int) []Move {
	sorted := slices.Clone(sources)
	slices.SortStableFunc(sorted, func(a, b *nodetable.Node) int { return cmp.Compare(b.Slots.Len(), a.Slots.Len()) })
	total := 0
	for _, n := range sorted {
		total += n.Slots.Len()
	}
	var moves []Move
	if total == 0 {
		return nil
	}
	for i, n := range sorted {
		// Rounded as redis-cli does it, so that both move the same slots.
		part := float64(float32(count) / float32(total) * float32(n.Slots.Len()))
		if i == 0 {
			part = math.Ceil(part)
		}
		taken := 0
		for s := n.Slots.Next(0); s < slot.Count && taken < int(part) && len(moves) < count; s = n.Slots.Next(s + 1) {
			moves = append(moves, Move{s, n, to})
			taken++
		}
	}
	return moves
}

// Weighted is a master with what it should hold, relative to the others.
type Weighted struct {
	*nodetable.Node
	Weight  float32
	Balance int // slots that the master has too many; negative if it has too few
}

// Transfer is a number of slots that one master gives to another one.
type Transfer struct {
	From, To *nodetable.Node
	Slots    int
}

// Balance computes how many slots each master has too many, and sorts the masters by that. It reports
// whether one of them is off by more than threshold percent of its slots.
func Balance(masters []*Weighted, threshold float32) (needed bool) {
	totalWeight := float32(0)
	for _, m := range masters {
		totalWeight += m.Weight
	}
	total := 0
	for _, m := range masters {
		have := m.Slots.Len()
		expected := 0
		if totalWeight > 0 {
			expected = int(float32(slot.Count) / totalWeight * m.Weight)
		}
		m.Balance = have - expected
		total += m.Balance
		if threshold <= 0 {
			continue
		}
		if have == 0 {
			needed = needed || expected > 1
		} else if off := float32(math.Abs(100 - 100*float64(expected)/float64(have))); off > threshold {
			needed = true
		}
	}
	// What rounding has left over goes to masters that receive slots anyway.
	// COMPAT: rebalance-weight-zero: redis-cli also gives it to empty masters with the weight 0.
	receives := func(m *Weighted) bool { return m.Balance <= 0 && m.Weight > 0 }
	for total > 0 && slices.ContainsFunc(masters, receives) {
		for _, m := range masters {
			if receives(m) && total > 0 {
				m.Balance--
				total--
			}
		}
	}
	slices.SortStableFunc(masters, func(a, b *Weighted) int { return cmp.Compare(a.Balance, b.Balance) })
	return needed
}

// Transfers matches masters that have too many slots with those that have too few. masters are sorted by
// Balance. The greatest need and the greatest surplus come first.
func Transfers(masters []*Weighted) []Transfer {
	var list []Transfer
	left := make([]int, len(masters))
	for i, m := range masters {
		left[i] = m.Balance
	}
	for to, from := 0, len(masters)-1; to < from; {
		if left[to] >= 0 {
			to++
			continue
		}
		if left[from] <= 0 {
			from--
			continue
		}
		n := min(-left[to], left[from])
		list = append(list, Transfer{masters[from].Node, masters[to].Node, n})
		left[to] += n
		left[from] -= n
	}
	return list
}

// Drain divides the slots of a master among others, so that these have about the same number then.
func Drain(from *nodetable.Node, to []*nodetable.Node) []Transfer {
	if len(to) == 0 {
		return nil
	}
	have, get := make([]int, len(to)), make([]int, len(to))
	for i, n := range to {
		have[i] = n.Slots.Len()
	}
	for range from.Slots.Len() {
		least := 0
		for i := range to {
			if have[i]+get[i] < have[least]+get[least] {
				least = i
			}
		}
		get[least]++
	}
	var list []Transfer
	for i, n := range to {
		if get[i] > 0 {
			list = append(list, Transfer{from, n, get[i]})
		}
	}
	return list
}

// Even chooses slots so that no master has more than threshold percent above its part of the load. load has
// what each slot costs, in any unit. weights are those of the masters, in their order.
func Even(masters []*nodetable.Node, weights []float32, load *[slot.Count]float64, threshold float64) []Move {
	total, totalWeight := 0.0, 0.0
	has, part := make([]float64, len(masters)), make([]float64, len(masters))
	for i, m := range masters {
		for s := m.Slots.Next(0); s < slot.Count; s = m.Slots.Next(s + 1) {
			has[i] += load[s]
		}
		total += has[i]
		totalWeight += float64(weights[i])
	}
	for i := range masters {
		part[i] = total * float64(weights[i]) / totalWeight
	}
	var moves []Move
	for i, from := range masters {
		if has[i] <= part[i]*(1+threshold/100) {
			continue
		}
		for s := from.Slots.Next(0); s < slot.Count && has[i] > part[i]; s = from.Slots.Next(s + 1) {
			to := 0
			for j := range masters {
				if part[j]-has[j] > part[to]-has[to] {
					to = j
				}
			}
			// A slot moves only if the receiver is better off afterwards than the giver was before.
			if load[s] == 0 || to == i || has[to]+load[s]-part[to] >= has[i]-part[i] {
				continue
			}
			moves = append(moves, Move{s, from, masters[to]})
			has[i] -= load[s]
			has[to] += load[s]
		}
	}
	return moves
}
