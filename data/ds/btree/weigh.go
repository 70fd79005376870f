package btree

import "kvorum/data/mem"

// Weigh estimates the bytes of the tree's nodes and items. It calls item, which returns the bytes of an entry's item, for at most
// samples (at least 1) entries that are spread over the tree. The result is exact if samples is at least Len.
func (t *Tree) Weigh(samples int, item func(Entry) int) (bytes int) {
	if t.weight > uint64(samples) {
		return weighSubtree(node(t.root), t.weight, samples, item)
	}
	t.Blocks(func(h mem.Handle) { bytes += mem.BlockSize(h) }, func(e Entry) { bytes += item(e) })
	return bytes
}

// weighSubtree is stratified sampling: it divides the samples among evenly spaced entries of n, whose subtree has this weight.
func weighSubtree(n node, weight uint64, samples int, item func(Entry) int) int {
	chosen := min(samples, n.len())
	bytes, sampledWeight := 0, uint64(0)
	for k := range chosen {
		i := (2*k + 1) * n.len() / (2 * chosen)
		if n.leaf() {
			bytes += item(n.entry(i))
		} else {
			bytes += weighSubtree(n.child(i), n.childWeight(i), (samples+k)/chosen, item)
			sampledWeight += n.childWeight(i)
		}
	}
	own := mem.BlockSize(mem.Handle(n))
	if n.leaf() {
		return own + bytes*n.len()/chosen
	}
	return own + int(float64(bytes)*(float64(weight)/float64(sampledWeight)))
}
