package server_test

import (
	"fmt"
	"strconv"
	"testing"

	"kvorum/server/servertest"
)

func TestTemporaryCopyOfALongWriteEvictsNothing(t *testing.T) {
	t.Parallel()
	// The copy of the first filter fits the bound of working memory, and that of the second does not.
	for capacity, peakMax := range map[string]int{"18000000": 64 << 20, "20000000": 40 << 20} {
		c := servertest.Start(t, "maxmemory 40mb", "maxmemory-policy allkeys-random").Dial()
		c.Want("+OK", "BF.RESERVE", "f", "0.01", capacity)
		add := []string{"BF.MADD", "f"}
		for i := range 150_000 {
			add = append(add, fmt.Sprint(i))
		}
		c.Do(add...)
		c.Want("+OK", "SET", "k", "v")
		if peak, _ := strconv.Atoi(c.Info("used_memory_peak")); peak > peakMax || c.Info("evicted_keys") != "0" {
			t.Errorf("peak %d, %s keys evicted", peak, c.Info("evicted_keys"))
		}
	}
}
