package up_test

import (
	"strconv"
	"testing"

	"kvorum/client"
)

func TestDirectiveOverridesASharedSetting(t *testing.T) {
	t.Parallel()
	port := reserve(t, 2)
	args := []string{"replication", "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", t.TempDir()}
	p := started(t, args...)
	change := ask(t, port, "SHARED", "PREPARE", "CONFIG", "maxmemory", "7000000000", "maxmemory-policy", "allkeys-lru")
	for _, node := range []int{port, port + 1} {
		wantReply(t, ask(t, node, "SHARED", "MERGE", change), "OK")
	}
	shutDown(t, port+1) // it misses a change, and its older value must not win later
	wantReply(t, ask(t, port, "SHARED", "MERGE", ask(t, port, "SHARED", "PREPARE", "CONFIG", "maxmemory-policy", "volatile-lru")), "OK")
	p.stop()
	refusedStart(t, "the shared settings stay as they were", append(args, "--", "--maxmemory-policy", "noeviction", "--hz", "often")...)
	p = started(t, append(args, "--", "--maxmemory", "0")...)
	for _, node := range []int{port, port + 1} {
		until(t, "for the directive and the newest policy", p, func() bool {
			info := client.ParseInfo(ask(t, node, "INFO", "memory"))
			return info["maxmemory"] == "0" && info["maxmemory_policy"] == "volatile-lru"
		})
	}
}
