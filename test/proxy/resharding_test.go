package proxy

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
)

// openSlot begins to migrate the slot of a key, and moves the key if it exists.
func openSlot(from, to *cluster.Node, key string) {
	number := strconv.Itoa(slot.Of([]byte(key)))
	to.Must("CLUSTER", "SETSLOT", number, "IMPORTING", from.ID)
	from.Must("CLUSTER", "SETSLOT", number, "MIGRATING", to.ID)
	from.Must("MIGRATE", to.Host, strconv.Itoa(to.Port), key, "0", "60000")
}

// closeSlot ends what openSlot has begun.
func closeSlot(from, to *cluster.Node, key string) {
	for _, n := range []*cluster.Node{to, from} {
		n.Must("CLUSTER", "SETSLOT", strconv.Itoa(slot.Of([]byte(key))), "NODE", to.ID)
	}
}

// withNewMaster returns a master with all slots, one without any, and a client of a proxy for them.
func withNewMaster(t *testing.T) (old, added *cluster.Node, c client) {
	nodes := cluster.Start(t, "k", "")
	old, added = nodes.Masters[0], cluster.StartNode(t, true)
	c = behindCluster(t, nodes, longTimeout).client(t)
	added.Join(old.Node)
	deploy.AwaitSettled(t, old, added)
	return old, added, c
}

func TestCommandsForAllKeysReachAMasterThatImportsItsFirstSlot(t *testing.T) {
	t.Parallel()
	old, added, c := withNewMaster(t)
	for _, flush := range []string{"FLUSHALL", "FLUSHDB"} {
		key := "k" + flush
		c.Want("SET "+key+" 1", "OK")
		openSlot(old, added, key)
		c.Want("KEYS *", "["+key+"]")
		c.Want(flush, "OK")
		c.Want("GET "+key, "nil")
	}
}

// No redirection tells the proxy of the new master, so its layout is out of date for up to a second.
func TestCommandsForAllKeysFollowASlotThatHasJustMoved(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{"FLUSHALL": "OK", "KEYS *": "[k]", "SCAN 0 COUNT 1000": "[0 [k]]"} {
		old, added, c := withNewMaster(t)
		c.Want("SET k 1", "OK")
		openSlot(old, added, "k")
		closeSlot(old, added, "k")
		c.Want(command, want)
		if command == "FLUSHALL" {
			c.Want("GET k", "nil")
		}
	}
}

// The source has forgotten the migration. cluster fix would bring the keys back.
func TestFlushReachesAMasterWithKeysButNoSlot(t *testing.T) {
	t.Parallel()
	old, added, c := withNewMaster(t)
	c.Want("SET k 1", "OK")
	openSlot(old, added, "k")
	old.Must("CLUSTER", "SETSLOT", strconv.Itoa(slot.Of([]byte("k"))), "STABLE")
	c.Want("FLUSHALL", "OK")
	if keys := added.Must("DBSIZE").Int; keys != 0 {
		t.Errorf("the new master has %d keys", keys)
	}
}

func TestServerAtTheAddressOfADeadTargetIsLeftAlone(t *testing.T) {
	t.Parallel()
	old, added, c := withNewMaster(t)
	c.Want("MSET k 1 stays 2", "OK")
	openSlot(old, added, "k")
	must(t, added.Kill())
	must(t, added.StartAgainWith("--cluster-enabled", "no"))
	added.Must("SET", "foreign", "1")
	c.Want("KEYS *", "-TRYAGAIN keys have been migrated to the node")
	c.Want("SCAN 0 COUNT 1000", "-TRYAGAIN keys have been migrated to the node")
	c.Want("FLUSHALL", "-TRYAGAIN keys have been migrated to the node")
	if added.Must("EXISTS", "foreign").Int != 1 {
		t.Error("the other server was flushed")
	}
}

func TestServerAtTheAddressOfADeadMasterIsLeftAlone(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"standalone": "cluster support disabled", "cluster": "is no longer the master"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := cluster.Start(t, "kk", "")
			c, dead := behindCluster(t, nodes, "timeout: 1000").client(t), nodes.Masters[1]
			key := slot.TagOf(slot.Count - 1)
			c.Await("SET "+key+" ours", "OK")
			dead.Must("DEL", key) // fails unless this master has the slot
			must(t, dead.Kill())
			if name == "standalone" {
				must(t, dead.StartAgainWith("--cluster-enabled", "no"))
			} else {
				must(t, dead.StartAgainWith("--cluster-config-file", "other.conf"))
				dead.Must("CLUSTER", "ADDSLOTSRANGE", "0", strconv.Itoa(slot.Count-1))
			}
			nodes.Until("the other server accepts writes", func() bool {
				_, err := dead.Do("SET", key, "foreign")
				v, _ := dead.Do("GET", key)
				return err == nil && string(v.Str) == "foreign"
			})
			c.Await("SET "+key+" ours", want)
			c.Await("GET "+key, want)
			c.Await("FLUSHALL", "is no longer the master")
			c.Await("KEYS *", "is no longer the master")
			if got := dead.Must("GET", key); string(got.Str) != "foreign" {
				t.Errorf("the key of the other server is %q", got.Str)
			}
		})
	}
}

func TestTransactionFailsIfAWatchedKeyOfAnotherSlotHasMoved(t *testing.T) {
	t.Parallel()
	old, added, c := withNewMaster(t)
	transfer := func(meanwhile func(), want string) {
		c.Want("WATCH account", "OK")
		c.Want("WATCH lock", "OK")
		meanwhile()
		c.Want("MULTI", "OK")
		c.Want("SET account 1", "QUEUED")
		c.Want("EXEC", want)
	}
	transfer(func() {}, "[OK]")
	transfer(func() { openSlot(old, added, "lock") }, "nil")
}

func TestErrorOfAScriptThatResemblesARedirectionIsNotRetried(t *testing.T) {
	t.Parallel()
	c := behindCluster(t, cluster.Start(t, "k", ""), longTimeout).client(t)
	for i, text := range []string{"ASK price is below the bid", "MOVED 3 items to 10:30 today"} {
		v, err := c.Do("EVAL", "redis.call('incr', KEYS[1]) return redis.error_reply(ARGV[1])", "1", "runs", text)
		must(t, err)
		if !strings.HasPrefix(string(v.Str), text) {
			t.Errorf("%s: the reply is %s", text, v.Str)
		}
		c.Want("GET runs", fmt.Sprint(i+1))
	}
}
