package engine

import "testing"

func TestKeyPositionsStayUpperBoundsWhenFull(t *testing.T) {
	var p KeyPositions
	const keys = 3 * positionSets * positionWays
	for key := uint64(2); key < keys; key++ {
		p.BeginPiece(key-1, key)
		p.recordKey(key)
	}
	for key := uint64(2); key < keys; key++ {
		if have := p.Newest([]uint64{key}); have < key {
			t.Fatalf("the key changed at %d has the bound %d", key, have)
		}
	}
}
