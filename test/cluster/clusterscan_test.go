package cluster

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"testing"

	"kvorum/internal/datadriven"
)

// TestScript runs testdata/*.txt on a node and compares the replies with those of a real one. With -oracle
// the scripts run on a real node instead, which must be new.
func TestScript(t *testing.T) {
	t.Parallel()
	datadriven.DirServer(t, "testdata", func(t *testing.T) string { return StartNode(t, true).Sock() })
}

// A client that sends each cursor to the node of its slot gets all keys of the cluster.
func TestClusterscanLeadsToAllKeys(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "")
	r := client(t, c)
	ctx := context.Background()
	want := map[string]int{}
	for i := range 2000 {
		key := "key:" + strconv.Itoa(i)
		if err := r.Set(ctx, key, "v", 0).Err(); err != nil {
			t.Fatal(err)
		}
		want[key] = 1
	}
	have := map[string]int{}
	cursor, calls := "0", 0
	for first := true; first || cursor != "0"; first = false {
		reply, err := r.Do(ctx, "CLUSTERSCAN", cursor, "COUNT", 100).Slice()
		if err != nil {
			t.Fatalf("cursor %s: %v", cursor, err)
		}
		cursor = reply[0].(string)
		for _, key := range reply[1].([]any) {
			have[key.(string)]++
		}
		calls++
		if calls > 1000 {
			t.Fatalf("no end after %d calls; the cursor is %s", calls, cursor)
		}
	}
	if !maps.Equal(have, want) {
		t.Errorf("%d keys, some more than once; want %d", len(have), len(want))
	}
	t.Logf("%d calls", calls)

	// A cursor of another node begins its slot anew.
	slot := slices.Sorted(maps.Keys(want))[0]
	first, err := r.Do(ctx, "CLUSTERSCAN", "other1-{"+slot+"}-123456", "SLOT", r.ClusterKeySlot(ctx, slot).Val()).Slice()
	if err != nil || !slices.Contains(first[1].([]any), any(slot)) {
		t.Errorf("the slot of %s: %v %v", slot, first, err)
	}
}
