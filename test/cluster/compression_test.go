package cluster

import (
	"strconv"
	"testing"

	"kvorum/internal/samples"
)

// A slot that fits the source only with value-compression also fits a target with the same limit.
func TestCompressedSlotMovesWithinMaxmemory(t *testing.T) {
	t.Parallel()
	const limit, keys, batch, seed = 12 << 20, 50_000, 500, 1 // the plain values take one and a half times the limit
	c := Start(t, "kkk", "", "--value-compression", "yes", "--maxmemory", strconv.Itoa(limit), "--repl-backlog-size", "16kb")
	from, to := c.Masters[0], c.Masters[1]
	key := func(n int) string { return "{06S}" + strconv.Itoa(n) } // slot 0
	for first := 0; first < keys; first += batch {
		words := []string{"MSET"}
		for n := first; n < first+batch; n++ {
			words = append(words, key(n), samples.Session(seed, n))
		}
		from.Must(words...)
	}
	from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", to.ID)
	awaitMove(t, c, from, "success")
	if have := to.Ask("DBSIZE"); have != strconv.Itoa(keys) {
		t.Fatalf("the target has %s keys", have)
	}
	for n := 0; n < keys; n += 97 {
		if have := to.Ask("GET", key(n)); have != samples.Session(seed, n) {
			t.Fatalf("key %d has %q", n, have)
		}
	}
}
