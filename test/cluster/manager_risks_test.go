package cluster

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/base/nodeinfo"
)

func TestDrainWarnsBeforeAndAfterEvictions(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	target, gone := c.Masters[0], c.Masters[1]
	for i := range 400 {
		gone.Must("SET", "{a}"+strconv.Itoa(i), strings.Repeat("x", 20000))
	}
	limit := nodeinfo.Parse(target.Ask("INFO")).Memory.Used + 3<<20
	target.Must("CONFIG", "SET", "maxmemory", strconv.FormatInt(limit, 10), "maxmemory-policy", "allkeys-lru")

	drain, warning := []string{"drain", target.address(), gone.ID}, "[WARNING] "+target.address()+" uses "
	if out := mustManage(t, true, append(drain, "--dry-run")...); !strings.Contains(out, warning) {
		t.Errorf("the dry run does not warn:\n%s", out)
	}
	out := mustManage(t, true, drain...)
	if !strings.Contains(out, warning) || !strings.Contains(out, target.address()+" has evicted ") || strings.Contains(out, "[OK] Node") {
		t.Error(out)
	}
}

func TestManagerWarnsOfAWeakReplicaAndOfTheLastOne(t *testing.T) {
	t.Parallel()
	c := Start(t, "k", "")
	master, added := c.Masters[0], StartNode(t, true)
	master.Must("CONFIG", "SET", "save", "3600 1")
	added.Must("CONFIG", "SET", "save", "")
	if out := mustManage(t, true, "add-node", added.address(), master.address(), "--replica"); !strings.Contains(out, "has weaker persistence") {
		t.Error(out)
	}
	if out := mustManage(t, true, "del-node", master.address(), added.ID); !strings.Contains(out, "is left without a replica") {
		t.Error(out)
	}
}
