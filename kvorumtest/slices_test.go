package kvorumtest_test

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/kvorumtest"
	"kvorum/resp"
)

// The scripts take many slices together, and the replica acknowledges none of them.
func TestSlicedPipelineWaitsForOneCommit(t *testing.T) {
	t.Parallel()
	const count = 100
	d := kvorumtest.Sentinel(t, 1, "min-sync-replicas 1", "appendonly yes", "min-sync-timeout 60000")
	admin, writer, replica := dial(t, d.MasterOf("n")), dial(t, d.MasterOf("n")), dial(t, d.ReplicasOf("n")[0])
	admin.Want("+OK", "SET", "n", "0")
	replica.Want("+OK", "CLIENT", "PAUSE", "60000", "WRITE")
	request := resp.AppendCommandStrings(nil, "EVAL", "local x = 0 for i = 1, 50000 do x = x + i end return redis.call('INCR', KEYS[1])", "1", "n")
	writer.Write(bytes.Repeat(request, count))
	wait.For(t, "all scripts have run", func() bool {
		return strings.HasPrefix(admin.Info("cmdstat_eval"), "calls="+strconv.Itoa(count)+",")
	})

	replica.Want("+OK", "CLIENT", "UNPAUSE")
	for i := 1; i <= count; i++ {
		if reply := writer.Read(); reply.Int != int64(i) {
			t.Fatalf("script %d returns %s", i, reply.Text())
		}
	}
}
