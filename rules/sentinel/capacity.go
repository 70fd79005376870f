package sentinel

// capacityLagBytesMax is how much more a replica may lag to be preferred for its capacity. It should catch up well within handoverMs, because
// SENTINEL FAILOVER promotes it in any case.
const capacityLagBytesMax = 16 << 20

// preferCapacity returns the replica that a failover promotes instead of the first candidate, or else that one. A master that hands over
// loses no write, so memory for its data matters more than the offset. The operator's priorities come before both.
//
// COMPAT: sentinel-room: Redis ignores maxmemory.
func (w *Watch) preferCapacity(first *Node) *Node {
	f, limit := &w.failover, w.master.memory.Max
	planned := f.coordinated || (f.forced && w.canHandOver() && !w.master.isSilent())
	if !planned || !first.memory.TooSmall(limit) {
		return first
	}
	for _, c := range w.machine.candidates(w) {
		n := c.node
		catchesUp := n.masterUp && (f.coordinated || first.offset-n.offset <= capacityLagBytesMax)
		if c.excluded == "" && n.priority == first.priority && catchesUp && !n.memory.TooSmall(limit) {
			return n
		}
	}
	return first
}
