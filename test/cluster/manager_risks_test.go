package cluster

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/test/deploy"
)

func TestDrainEvictsKeysOnlyByForce(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	target, gone := c.Masters[0], c.Masters[1]
	for i := range 400 {
		gone.Must("SET", "{a}"+strconv.Itoa(i), strings.Repeat("x", 20000))
	}
	limit := nodeinfo.Parse(target.Ask("INFO")).Memory.Used + 3<<20
	target.Must("CONFIG", "SET", "maxmemory", strconv.FormatInt(limit, 10), "maxmemory-policy", "allkeys-lru")

	drain, warning := []string{"drain", target.address(), gone.ID}, "[WARNING] "+target.address()+" uses "
	for _, option := range []string{"--dry-run", "--yes"} {
		wantManager(t, 1, "more memory (maxmemory)", append(drain, option)...)
	}
	says(t, gone, "400", "DBSIZE")
	says(t, target, "0", "DBSIZE")

	// The slot of the keys is not among these, so only the worst case exceeds the limit.
	wantManager(t, 0, warning, "reshard", target.address(), "--from", gone.ID, "--to", target.ID, "--slots", "5000", "--yes")
	settled(c, 2)
	out := mustManage(t, true, append(drain, "--force")...)
	if !strings.Contains(out, warning) || !strings.Contains(out, target.address()+" has evicted ") || strings.Contains(out, "[OK] Node") {
		t.Error(out)
	}
}

func TestSlotsMoveToALessSafeTargetOnlyByForce(t *testing.T) {
	t.Parallel()
	for setting, remedy := range map[string]string{"appendonly yes": "appendfsync and save", "min-sync-replicas 1": "min-sync-replicas setting"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			c := Start(t, "kk", "k")
			source, target := c.Masters[0], c.Masters[1]
			for _, n := range []*Node{c.Replicas[0], source} {
				n.Must(append([]string{"CONFIG", "SET"}, strings.Fields(setting)...)...)
			}
			key := "{" + slot.TagOf(7) + "}"
			c.Until("that the source takes writes", func() bool { return source.Ask("SET", key, "kept") == "OK" })
			deploy.AwaitSettled(t, c.Nodes()...)

			reshard := []string{"reshard", source.address(), "--from", source.ID, "--to", target.ID, "--slots", "1", "--yes"}
			for _, command := range [][]string{
				reshard,
				{"--cluster", "rebalance", source.address(), "--cluster-weight", target.ID + "=2", "--cluster-yes"},
				{"rebalance", source.address(), "--by", "keys", "--weight", source.ID + "=0"},
				{"drain", source.address(), source.ID},
			} {
				if out, status := manage(t, true, command...); status != 1 || !strings.Contains(out, remedy) || !strings.Contains(out, "add --force") {
					t.Fatalf("%s: status %d\n%s", command, status, out)
				}
			}
			if have := source.Table().Myself().Slots.Len(); have != slot.Count/2 {
				t.Fatalf("the source has %d slots left", have)
			}
			wantManager(t, 0, "[WARNING] "+target.address(), append(reshard, "--force")...)
		})
	}
}

// The target lacks the AOF of the source, and a third master has misplaced keys. Neither keeps a migration open.
func TestOpenSlotIsFinishedWhateverIsRefused(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "")
	source, target, stale := c.Masters[0], c.Masters[1], c.Masters[2]
	source.Must("CONFIG", "SET", "appendonly", "yes")
	deleted := "{" + slot.TagOf(7) + "}"
	plant(t, stale, source, deleted)
	for number, command := range [][]string{{"fix", source.address(), "--yes"}, {"rebalance", source.address(), "--resume", "--yes"}} {
		key := "{" + slot.TagOf(number) + "}"
		source.Must("SET", key, "moved")
		target.Must("CLUSTER", "SETSLOT", strconv.Itoa(number), "IMPORTING", source.ID)
		source.Must("CLUSTER", "SETSLOT", strconv.Itoa(number), "MIGRATING", target.ID)
		wantManager(t, 1, "--misplaced delete", command...)
		says(t, target, "moved", "GET", key)
		says(t, source, "0", "EXISTS", deleted)
		settled(c, 3)
	}
	mustManage(t, true, "fix", source.address(), "--force")
	says(t, source, "planted", "GET", deleted)
}

func TestFixMovesNoMisplacedKeysThatDoNotFit(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	owner, other := c.Masters[0], c.Masters[1]
	plant(t, other, owner, "{"+slot.TagOf(7)+"}")
	owner.Must("CONFIG", "SET", "maxmemory", "1kb")
	wantManager(t, 1, "more memory (maxmemory)", "fix", owner.address(), "--misplaced", "move")
	says(t, other, "1", "DBSIZE")
}

// The first of two drained masters could give its slots away, but the second could not.
func TestDrainOfSeveralMastersIsRefusedAsAWhole(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "")
	second, target, first := c.Masters[0], c.Masters[1], c.Masters[2]
	key := "{" + slot.TagOf(7) + "}"
	second.Must("SET", key, "newer")
	plant(t, target, second, key)
	target.Must("CLUSTER", "SETSLOT", "7", "STABLE")
	before := first.Table().Myself().Slots
	wantManager(t, 1, "that it is to get", "drain", target.address(), first.ID, second.ID, "--yes")
	if first.Table().Myself().Slots != before {
		t.Error("slots have moved before the refusal")
	}
	mustManage(t, true, "reshard", target.address(), "--from", second.ID, "--to", target.ID, "--slots", "8", "--key-by-key", "--yes", "--force")
	says(t, target, "newer", "GET", key)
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

func TestSlotsMoveOnlyToATargetThatFsyncsAsOften(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "", "--appendonly", "yes")
	source, target := c.Masters[0], c.Masters[1]
	reshard := []string{"reshard", source.address(), "--from", source.ID, "--to", target.ID, "--slots", "1", "--dry-run"}
	policies := []string{"no", "everysec", "always"}
	for i, own := range policies {
		source.Must("CONFIG", "SET", "appendfsync", own)
		for j, other := range policies {
			target.Must("CONFIG", "SET", "appendfsync", other)
			out, status := manage(t, true, reshard...)
			if weaker := j < i; (status != 0) != weaker || strings.Contains(out, "has weaker persistence") != weaker {
				t.Errorf("from %s to %s, the status is %d:\n%s", own, other, status, out)
			}
		}
	}
}

func TestSynchronousTargetWithoutReplicasIsRefusedDespiteForce(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	source, target := c.Masters[0], c.Masters[1]
	target.Must("CONFIG", "SET", "min-sync-replicas", "1")
	c.Until("that the target commits nothing", func() bool { return nodeinfo.Parse(target.Ask("INFO")).Group.Broken() })

	reshard := []string{"reshard", source.address(), "--from", source.ID, "--to", target.ID, "--slots", "1", "--yes"}
	for _, option := range []string{"--dry-run", "--force"} {
		out, status := manage(t, true, append(reshard, option)...)
		if status != 1 || !strings.Contains(out, "Add replicas to the target") || strings.Contains(out, "add --force") {
			t.Errorf("with %s, the status is %d:\n%s", option, status, out)
		}
	}
	if !source.Table().Myself().Slots.Has(0) {
		t.Error("the slot has moved")
	}
}
