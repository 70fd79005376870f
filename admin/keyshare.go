package admin

import (
	"kvorum/base/slot"
	"kvorum/client"
)

// slotCounts caches how many keys nodes have in each slot of database 0; nil for a node that does not tell.
type slotCounts map[*node]*[slot.Count]int64

// share returns which part of a node's keys is in some slots. Hash tags can put most keys into one slot.
func (c slotCounts) share(n *node, slots *slot.Set) (share float64, counted bool) {
	if _, asked := c[n]; !asked {
		c[n] = n.tryCounts()
	}
	if c[n] == nil {
		return 0, false
	}
	var part, all int64
	for number, keys := range c[n] {
		all += keys
		if slots.Has(number) {
			part += keys
		}
	}
	return float64(part) / float64(max(all, 1)), true
}

// tryCounts returns the numbers of keys by slot, nil after an error.
func (n *node) tryCounts() *[slot.Count]int64 {
	keys := new([slot.Count]int64)
	_, err := n.do("CLUSTER", "COUNTKEYSINSLOT", "0")
	if client.IsReply(err) { // a missing permission must not cost the connection
		return nil
	}
	if err != nil || n.addCounts(keys) != nil {
		n.close() // a late reply must not be taken for that to the next question
		return nil
	}
	return keys
}
