package nodetable

// A site that is promoted takes the slots under epochs of a new generation, and forgets the old site. That one may go on answering, fenced
// or not, with a table that still lists the promoted nodes as replicas.

// Generation returns how often a site of the cluster has been promoted: the upper 32 bits of the highest epoch of a master with slots.
func (t Table) Generation() (generation uint32) {
	for i := range t {
		if own := uint32(t[i].Epoch >> 32); own > generation && t[i].Slots.Len() > 0 {
			generation = own
		}
	}
	return generation
}

// Supersedes reports whether a table shows the cluster of an older one after a promotion. Most of its slots must be at nodes of the older
// table, because a single node may have been reset and added to another cluster.
func (t Table) Supersedes(older Table) bool {
	if t.Generation() <= older.Generation() {
		return false
	}
	known, all := 0, 0
	for i := range t {
		all += t[i].Slots.Len()
		if older.ByID(t[i].ID) != nil {
			known += t[i].Slots.Len()
		}
	}
	return 2*known > all
}
