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
	p.stop()
	refusedStart(t, "the shared settings stay as they were", append(args, "--", "--maxmemory-policy", "noeviction", "--hz", "often")...)
	started(t, append(args, "--", "--maxmemory", "0")...)
	for _, node := range []int{port, port + 1} {
		if info := client.ParseInfo(ask(t, node, "INFO", "memory")); info["maxmemory"] != "0" || info["maxmemory_policy"] != "allkeys-lru" {
			t.Errorf("%d has maxmemory %s and %s", node, info["maxmemory"], info["maxmemory_policy"])
		}
	}
}
