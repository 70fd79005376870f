package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// Nodes with several databases. Keys with the tag 06S are in slot 0, which the first master serves at the start.

// fourDatabases are the arguments of such nodes.
var fourDatabases = []string{"--cluster-databases", "4", "--enable-debug-command", "yes", "--cluster-allow-replica-migration", "no"}

// converse sends requests on one connection. Each line has a request, "=>", and the beginning of the reply, with blanks
// for the ends of its lines. In requests "_" stands for a blank within a word, and "@" for the tag of slot 0.
func converse(t *testing.T, n *Node, lines string) {
	t.Helper()
	conn, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		request, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		words := strings.Fields(request)
		for i := range words {
			words[i] = strings.NewReplacer("_", " ", "@", "{06S}").Replace(words[i])
		}
		v, err := conn.Do(words...)
		if err != nil {
			t.Fatal(err)
		}
		if have := strings.ReplaceAll(string(v.AppendWire(nil)), "\r\n", " "); !strings.HasPrefix(have, want) {
			t.Errorf("%s: %s: have %s, want %s", n.Server, request, have, want)
		}
	}
}

// awaitSizes waits until nodes have so many keys in each database.
func awaitSizes(c *Cluster, want string, nodes ...*Node) {
	c.T.Helper()
	for _, n := range nodes {
		c.Until(fmt.Sprintf("that %s has the keys %q", n.ID, want), func() bool { return sizes(n) == want })
	}
}

// Commands treat the databases of a node as those of Valkey 9 do, also while a slot moves key by key.
func TestCommandsWithSeveralDatabases(t *testing.T) {
	t.Run("valkey", func(t *testing.T) {
		peer.UseValkey(t)
		useDatabases(t, Start(t, "rr", "", fourDatabases...))
	})
	t.Run("kvorum", func(t *testing.T) {
		t.Parallel()
		c := Start(t, "kk", "", fourDatabases...)
		useDatabases(t, c)
		// COMPAT: cluster-databases: the source still has the key a of database 0, so the target must not create another one.
		converse(t, c.Masters[1], `
			MOVE @n 1 => -MOVED 0
			SELECT 1 => +OK
			ASKING => +OK
			MULTI => +OK
			SET @a new => +QUEUED
			SELECT 0 => +QUEUED
			SET @a new => +QUEUED
			EXEC => -TRYAGAIN
			ASKING => +OK
			EVAL redis.call('select',0)_return_redis.call('set',KEYS[1],'new') 1 @a => -ERR Script attempted to access a non local key
			CONFIG GET databases => *2 $9 databases $1 4`)
		converse(t, c.Masters[0], `
			SELECT 1 => +OK
			COPY @b @b DB 1 DB 0 => -TRYAGAIN`)
		mustManage(t, true, "fix", c.Masters[0].address())
		mustManage(t, true, "check", c.Masters[0].address())
		c.Until("that all keys are left", func() bool { return totalKeys(c) == 5 })
	})
}

// useDatabases leaves slot 0 on its way from the first master to the second one.
func useDatabases(t *testing.T, c *Cluster) {
	from, to := c.Masters[0], c.Masters[1]
	converse(t, from, `
		CONFIG GET cluster-databases => *2 $17 cluster-databases $1 4
		CONFIG SET cluster-databases 5 => -ERR CONFIG SET failed (possibly related to argument 'cluster-databases') - can't set immutable config
		SELECT 4 => -ERR DB index is out of range
		SELECT -1 => -ERR DB index is out of range
		SWAPDB 0 1 => -ERR SWAPDB is not allowed in cluster mode
		SET @c 3 => +OK
		MOVE @c 4 => -ERR DB index is out of range
		COPY @c @d DB 4 => -ERR DB index is out of range
		MOVE @c 3 => :1
		CLUSTER COUNTKEYSINSLOT 0 => :0
		CLUSTER GETKEYSINSLOT 0 10 => *0
		CLUSTER RESET => -ERR CLUSTER RESET can't be called with master nodes containing keys
		CLUSTER FLUSHSLOTS => -ERR DB must be empty
		CLUSTER SETSLOT 0 NODE `+to.ID+` => -ERR Can't assign hashslot 0 to a different node while I still hold keys
		SET @a 0 => +OK
		COPY @a @b DB 1 => :1
		COPY @a @gone DB 2 => :1
		SELECT 2 => +OK
		FLUSHDB => +OK
		SELECT 3 => +OK
		CLUSTER COUNTKEYSINSLOT 0 => :1
		CLUSTER GETKEYSINSLOT 0 10 => *1 $6 {06S}c
		COPY @c @left => :1
		EVAL redis.call('select',1)_return_redis.call('get',KEYS[1]) 1 @b => $1 0
		GET @c => $1 3`)
	if have := sizes(from); have != "db0:1 db1:1 db3:2" {
		t.Errorf("INFO tells of %s", have)
	}
	to.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", from.ID)
	from.Must("CLUSTER", "SETSLOT", "0", "MIGRATING", to.ID)
	converse(t, from, `
		MOVE @a 1 => -TRYAGAIN
		MOVE @none 1 => -TRYAGAIN
		COPY @a @a DB 1 => -TRYAGAIN
		EVAL return_redis.call('move',KEYS[1],1) 1 @a => -ERR
		EVAL redis.call('select',1)_return_redis.call('get',KEYS[1]) 1 @a => -ERR
		GET @b => -ASK 0
		MULTI => +OK
		GET @a => +QUEUED
		SELECT 1 => +QUEUED
		GET @b => +QUEUED
		EXEC => *3 $1 0 +OK $1 0
		MULTI => +OK
		GET @b => +QUEUED
		SELECT 0 => +QUEUED
		GET @b => +QUEUED
		EXEC => -TRYAGAIN
		SELECT 0 => +OK
		MULTI => +OK
		SELECT 1 => +QUEUED
		GET @a => +QUEUED
		EXEC => -ASK 0
		MULTI => +OK
		SELECT 9 => +QUEUED
		GET @a => +QUEUED
		EXEC => *2 -ERR DB index is out of range $1 0
		MULTI => +OK
		MOVE @a 2 => -TRYAGAIN
		EXEC => -EXECABORT
		SELECT 3 => +OK
		MIGRATE `+to.Host+` `+strconv.Itoa(to.Port)+` @left 3 60000 => +OK
		GET @left => -ASK 0`)
	converse(t, to, `
		ASKING => +OK
		SET @n 1 => +OK
		ASKING => +OK
		MOVE @n 1 => -TRYAGAIN
		SELECT 3 => +OK
		ASKING => +OK
		GET @left => $1 3`)
}

// Slots move to and fro, whole and key by key, while clients write keys of the same names in all databases. The replicas
// get all of it, also one that starts again, and one takes over.
func TestAllDatabasesMoveUnderWrites(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "kk", append([]string{"--appendonly", "yes"}, fourDatabases...)...)
	const keys = 60
	w := StartWritersIn(t, c, []int{0, 1, 2, 3}, true, keys, func(s int) bool { return s < 40 })
	c.Until("that all keys are written", func() bool { return totalKeys(c) == 4*2*keys })
	from, to := c.Masters[0], c.Masters[1]
	for i := range 6 {
		args := []string{"reshard", from.address(), "--from", from.ID, "--to", to.ID, "--slots", "40", "--yes"}
		if i%3 == 2 {
			mustManage(t, true, append(args, "--key-by-key")...)
		} else {
			mustManage(t, true, args...)
		}
		settled(c, 4)
		awaitSizes(c, "", from)
		from, to = to, from
		done := changes(from)
		c.Until("that clients write to the new master", func() bool { return changes(from) >= done+50 })
	}
	checkMoved(t, c, w)
	master, replica := c.Masters[0], c.Replicas[0]
	digest := master.Ask("DEBUG", "DIGEST")
	if err := replica.Restart(); err != nil {
		t.Fatal(err)
	}
	c.AwaitHealthy()
	c.Promote(replica, master)
	replica.Must("DEBUG", "RELOAD") // through an RDB file
	if have := replica.Ask("DEBUG", "DIGEST"); have != digest {
		t.Errorf("the new master has other data: %s", sizes(replica))
	}
	awaitSizes(c, "", c.Replicas[1])
}

// What clients do between databases during a move arrives in the right databases, and stays hidden on the target until
// the end. Keys of a move that was cancelled are deleted in all databases. The manager brings all of them back.
func TestChangesBetweenDatabasesMove(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "", fourDatabases...)
	from, to := c.Masters[0], c.Masters[1]
	put(t, from, []int{0, 1, 3}, "06S", "", 200)
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
	moveSlots(t, from, to)
	awaitMove(t, c, from, "waiting-to-pause")
	from.Must("CLUSTER", "CANCELSLOTMIGRATIONS")
	c.Until("that the target has cleaned up", func() bool { state, _ := newestMove(t, to); return state == "failed" })

	moveSlots(t, from, to)
	awaitMove(t, c, from, "waiting-to-pause")
	converse(t, from, `
		MOVE @1 2 => :1
		COPY @2 @3 DB 1 REPLACE => :1
		MULTI => +OK
		SELECT 3 => +QUEUED
		DEL @4 => +QUEUED
		SELECT 1 => +QUEUED
		APPEND @4 more => +QUEUED
		EXEC => *4
		EVAL redis.call('del',KEYS[1])_redis.call('select',2)_return_redis.call('rpush',KEYS[1],'x') 1 @5 => :1
		PEXPIREAT @6 33177117420000 => :1`)
	converse(t, to, `
		SELECT 3 => +OK
		DBSIZE => :0
		CLUSTER COUNTKEYSINSLOT 0 => :0
		KEYS * => *0`)
	digest := from.Ask("DEBUG", "DIGEST")
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "0")
	awaitMove(t, c, from, "success")
	awaitSizes(c, "db0:199 db1:199 db2:2 db3:199", to)
	if to.Ask("DEBUG", "DIGEST") != digest {
		t.Error("the target has other values than the source had")
	}
	empty := strings.Repeat("0", len(digest))
	c.Until("that the source has deleted its hidden keys", func() bool { return from.Ask("DEBUG", "DIGEST") == empty })

	settled(c, 2)
	mustManage(t, true, "rebalance", from.address())
	settled(c, 2)
	mustManage(t, true, "drain", from.address(), to.ID)
	if from.Ask("DEBUG", "DIGEST") != digest {
		t.Errorf("after rebalance and drain the node has %s", sizes(from))
	}
}

// A node never gets a slot without the keys of a database that it lacks, and nobody deletes these keys.
func TestTargetWithTooFewDatabases(t *testing.T) {
	t.Parallel()
	c := start(t, "kk", "", func(_ bool, i int, _ bool) *Node {
		return StartNode(t, true, append(fourDatabases[:len(fourDatabases):len(fourDatabases)], "--cluster-databases", []string{"4", "2"}[i])...)
	})
	from, to := c.Masters[0], c.Masters[1]
	put(t, from, []int{0, 1}, "06S", "", 10)
	put(t, from, []int{3}, "bar", "", 10) // keys of a slot that stays
	mustFail := func() {
		t.Helper()
		awaitMove(t, c, from, "failed")
		if _, message := newestMove(t, from); !strings.Contains(message, "keys in database 2, and the target has no such database") {
			t.Errorf("the move has failed with %q", message)
		}
	}
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
	moveSlots(t, from, to)
	awaitMove(t, c, from, "waiting-to-pause")
	converse(t, from, "MOVE @1 2 => :1")
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "0")
	mustFail()
	moveSlots(t, from, to)
	mustFail()
	if jobs := len(to.Must("CLUSTER", "GETSLOTMIGRATIONS").Elems); jobs != 1 {
		t.Errorf("the target knows of %d moves: the second one must end before it begins there", jobs)
	}
	c.Until("that the target has cleaned up", func() bool { state, _ := newestMove(t, to); return state == "failed" })
	out, status := manage(t, true, "reshard", from.address(), "--from", from.ID, "--to", to.ID, "--slots", "1", "--yes")
	if status != 1 || !strings.Contains(out, "has no such database") {
		t.Errorf("reshard: status %d\n%s", status, out)
	}
	awaitSizes(c, "db0:9 db1:10 db2:1 db3:10", from)

	// The target claims the slot by hand, with some keys of database 1: the source deletes exactly these.
	to.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", from.ID)
	converse(t, from, `
		SELECT 1 => +OK
		MIGRATE `+to.Host+` `+strconv.Itoa(to.Port)+` @2 1 60000 COPY => +OK`)
	to.Must("CLUSTER", "SETSLOT", "0", "NODE", to.ID)
	c.Until("that the source has compared its keys", func() bool { return strings.Contains(from.Log(), "19 keys of slots 0-0 stay here") })
	awaitSizes(c, "db0:9 db1:9 db2:1 db3:10", from)
	if out, status := manage(t, true, "check", from.address()); status != 1 {
		t.Errorf("check misses the keys that clients do not see\n%s", out)
	}
}

// A node whose only keys are in another database than 0 is not empty.
func TestKeysOfAnyDatabaseKeepANodeFromReplicating(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "", fourDatabases...)
	n := c.Masters[0]
	put(t, n, []int{2}, "06S", "", 1)
	converse(t, n, `
		CLUSTER DELSLOTSRANGE 0 8191 => +OK
		CLUSTER REPLICATE `+c.Masters[1].ID+` => -ERR To set a master the node must be empty`)
}
