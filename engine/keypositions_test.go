package engine

import (
	"math"
	"testing"

	"kvorum/feed"
)

func startedKeyPositions() *KeyPositions {
	p := &KeyPositions{feed: feed.New(0, 0)}
	p.Start()
	return p
}

func TestKeyPositionsStayUpperBoundsWhenFull(t *testing.T) {
	p := startedKeyPositions()
	const keys = 3 * positionSets * positionWays
	position := func(key uint64) uint64 { return key ^ 0xfff } // writers record in another order than that of their positions
	for key := range uint64(keys) {
		p.recordKey(key, position(key))
	}
	for key := range uint64(keys) {
		if have := p.Newest([]uint64{key}); have < position(key) {
			t.Fatalf("the key changed at %d has the bound %d", position(key), have)
		}
	}
}

func TestFewKeysWaitNeedlessly(t *testing.T) {
	p := startedKeyPositions()
	const uncommitted, others = 10_000, 100_000
	for position := range uint64(10 * uncommitted) {
		p.recordKey(position%uncommitted, position+1)
	}
	waiting := 0
	for key := range uint64(others) {
		if p.Newest([]uint64{uncommitted + key}) > 0 {
			waiting++
		}
	}
	if waiting > others/1000 {
		t.Errorf("%d of %d unchanged keys wait", waiting, others)
	}
}

func TestAllKeysWaitForWhatWasNotRecorded(t *testing.T) {
	p, key := startedKeyPositions(), []uint64{1}
	p.Stop()
	if have := p.Newest(key); have != math.MaxUint64 {
		t.Errorf("the bound is %d while nothing is recorded", have)
	}
	p.Advance()
	p.Start()
	if have := p.Newest(key); have != p.Position() {
		t.Errorf("the bound is %d after a start at %d", have, p.Position())
	}
}
