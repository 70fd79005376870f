package engine

import (
	"slices"
	"testing"

	"kvorum/data/keyspace"
)

func TestASliceLocksEachShardByOneKey(t *testing.T) {
	want := []keyspace.Key{keyspace.KeyIn(7), keyspace.KeyIn(0), keyspace.KeyIn(keyspace.ShardCount - 1)}
	have := onePerShard(append(slices.Repeat(want[:2], keyspace.ShardCount), want[2]))
	if !slices.EqualFunc(have, want, func(a, b keyspace.Key) bool { return a.Hash == b.Hash }) {
		t.Errorf("%d keys: %v", len(have), have)
	}
}
