package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// newestMove returns the state of the newest move on a node and its message.
func newestMove(t testing.TB, n *Node) (state, message string) {
	t.Helper()
	v, err := n.Do("CLUSTER", "GETSLOTMIGRATIONS")
	if err != nil || len(v.Elems) == 0 {
		return "", ""
	}
	fields := v.Elems[0].Elems
	for i := 0; i+1 < len(fields); i += 2 {
		switch string(fields[i].Str) {
		case "state":
			state = string(fields[i+1].Str)
		case "message":
			message = string(fields[i+1].Str)
		}
	}
	return state, message
}

// awaitMove waits until the newest move on a node has a certain state.
func awaitMove(t testing.TB, c *Cluster, n *Node, want string) {
	t.Helper()
	c.Until("that the move is "+want, func() bool {
		state, message := newestMove(t, n)
		if state != want && (state == "failed" || state == "success" || state == "cancelled") {
			for _, n := range c.Nodes() {
				t.Logf("%s\n%s", n.ID, n.Log())
			}
			t.Fatalf("the move is %s, not %s: %s", state, want, message)
		}
		return state == want
	})
}

// totalKeys returns the number of keys that the masters show.
func totalKeys(c *Cluster) (sum int) {
	for _, n := range c.Nodes() {
		if n.Alive() && n.IsMaster() {
			for _, db := range strings.Fields(sizes(n)) {
				_, count, _ := strings.Cut(db, ":")
				size, _ := strconv.Atoi(count)
				sum += size
			}
		}
	}
	return sum
}

// movedSlots are the slots that the tests move: the first master serves them at the start.
const movedSlots = 1000

func moveSlots(t testing.TB, from, to *Node) {
	t.Helper()
	from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", strconv.Itoa(movedSlots-1), "NODE", to.ID)
}

// checkMoved checks at the end of a test that nothing is lost, that each key is on one side, and that nothing is
// left over.
func checkMoved(t *testing.T, c *Cluster, w *Writers) {
	t.Helper()
	w.End()
	c.AwaitHealthy()
	for _, fault := range w.Check() {
		t.Error(fault)
	}
	want := 0
	for _, one := range w.writers {
		for i := range one.counts {
			if one.counts[i].Value() > 0 {
				want += 2
			}
		}
	}
	c.Until(fmt.Sprintf("that there are %d keys, each on one side", want), func() bool { return totalKeys(c) == want })
	changes, worst := w.Count()
	t.Logf("%d changes, the slowest took %d ms", changes, worst.Milliseconds())
	if t.Failed() {
		for _, n := range c.Nodes() {
			t.Logf("%s\n%s", n.ID, n.Log())
		}
	}
}

// changes returns how many keys writers have changed on a node.
func changes(n *Node) int {
	_, rest, _ := strings.Cut(n.Ask("INFO", "commandstats"), "cmdstat_incr:calls=")
	calls, _, _ := strings.Cut(rest, ",")
	count, _ := strconv.Atoi(calls) // 0 before the first one
	return count
}

// Slots move to and fro while clients change their keys: no client sees anything of it but MOVED, even if the other
// nodes hear of the new owner before the old one knows that the move has succeeded.
func TestSlotsMoveUnderWrites(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "", "--enable-debug-command", "yes")
	w := StartWriters(t, c, 4, 200, func(s int) bool { return s < 2*movedSlots })
	from, to := c.Masters[0], c.Masters[1]
	for i := range 12 {
		if i == 6 {
			for _, n := range c.Masters {
				n.Must("DEBUG", "SLOTMIGRATION", "DELAY-FAILOVER", "1")
				n.Must("DEBUG", "SLOTMIGRATION", "DELAY-VIEW", "1")
			}
		}
		moveSlots(t, from, to)
		awaitMove(t, c, from, "success")
		from, to = to, from
		done := changes(from)
		c.Until("that clients write to the new master", func() bool { return changes(from) >= done+50 })
	}
	checkMoved(t, c, w)
}

// A move goes on or is undone when one of its nodes is killed, whatever the move was doing.
func TestMovesSurviveKills(t *testing.T) {
	t.Parallel()
	for _, at := range []string{"waiting-to-pause", "failover-granted"} {
		for victim := range 2 {
			t.Run(fmt.Sprintf("%s %d", at, victim), func(t *testing.T) {
				t.Parallel()
				c := Start(t, "kkk", "", "--appendonly", "yes", "--appendfsync", "always", "--enable-debug-command", "yes")
				w := StartWriters(t, c, 4, 200, func(s int) bool { return s < 2*movedSlots })
				from, to := c.Masters[0], c.Masters[1]
				what := "PREVENT-PAUSE"
				if at == "failover-granted" {
					what = "PREVENT-FAILOVER"
				}
				from.Must("DEBUG", "SLOTMIGRATION", what, "1")
				to.Must("DEBUG", "SLOTMIGRATION", what, "1")
				moveSlots(t, from, to)
				awaitMove(t, c, from, at)
				dead := c.Masters[victim]
				if err := dead.Kill(); err != nil {
					t.Fatal(err)
				}
				if err := dead.StartAgain(); err != nil {
					t.Fatal(err)
				}
				c.AwaitHealthy()
				from.Must("DEBUG", "SLOTMIGRATION", what, "0")
				to.Must("DEBUG", "SLOTMIGRATION", what, "0")
				other := c.Masters[1-victim]
				c.Until("that the other node gives the move up", func() bool {
					state, _ := newestMove(t, other)
					return state == "failed"
				})
				moveSlots(t, from, to) // the next attempt succeeds
				awaitMove(t, c, from, "success")
				checkMoved(t, c, w)
			})
		}
	}
}

// A target whose disk is full serves the slots as soon as there is free space again.
func TestMovesWaitForTheDisk(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "")
	w := StartWriters(t, c, 2, 100, func(s int) bool { return s < movedSlots })
	from, to := c.Masters[0], c.Masters[1]
	file := filepath.Join(filepath.Dir(to.Sock()), "nodes.conf")
	if err := errors.Join(os.Rename(file, file+".old"), os.Mkdir(file, 0o755)); err != nil { // no file can take the name of a directory
		t.Fatal(err)
	}
	moveSlots(t, from, to)
	awaitMove(t, c, to, "failover-granted")
	c.Until("that nodes.conf cannot be saved", func() bool { return strings.Contains(to.Log(), "Can't update the cluster config file") })
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	awaitMove(t, c, from, "success")
	checkMoved(t, c, w)
}

// While a move waits, the keys that have come are invisible, and whatever ends it leaves everything as it was:
// cancelling, an emptied database on either side, a target that is no node of kvorum.
func TestMovesAreUndone(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkr", "", "--enable-debug-command", "yes")
	w := StartWriters(t, c, 2, 100, func(s int) bool { return s < movedSlots })
	from, to, real := c.Masters[0], c.Masters[1], c.Masters[2]
	c.Until("that there are keys", func() bool { return from.Ask("DBSIZE") == "400" })
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
	key := w.writers[0].keys[0]
	for _, end := range []struct {
		what string
		do   func()
	}{
		{"cancelled", func() { from.Must("CLUSTER", "CANCELSLOTMIGRATIONS") }},
		{"failed", func() { to.Must("FLUSHALL") }},
	} {
		moveSlots(t, from, to)
		awaitMove(t, c, from, "waiting-to-pause")
		for _, words := range []string{"DBSIZE", "CLUSTER COUNTKEYSINSLOT " + from.Ask("CLUSTER", "KEYSLOT", key)} {
			if n := to.Ask(strings.Fields(words)...); n != "0" {
				t.Errorf("%s on the target during a move: %s", words, n)
			}
		}
		if v := to.Must("KEYS", "*"); len(v.Elems) != 0 {
			t.Errorf("KEYS on the target during a move: %d keys", len(v.Elems))
		}
		if v := to.Must("SCAN", "0", "COUNT", "1000"); len(v.Elems[1].Elems) != 0 {
			t.Errorf("SCAN on the target during a move: %d keys", len(v.Elems[1].Elems))
		}
		if v := to.Must("RANDOMKEY"); !v.Null {
			t.Errorf("RANDOMKEY on the target during a move: %s", v.Str)
		}
		if v, err := to.Do("GET", key); err != nil || !strings.HasPrefix(string(v.Str), "MOVED ") {
			t.Errorf("GET on the target during a move: %s (%v)", v.Str, err)
		}
		end.do()
		awaitMove(t, c, from, end.what)
		awaitMove(t, c, to, "failed")
	}
	from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "10", "NODE", real.ID)
	awaitMove(t, c, from, "failed")
	if _, message := newestMove(t, from); !strings.Contains(message, "handshake") {
		t.Errorf("a real node as the target: %q", message)
	}
	if v, _ := from.Do("CLUSTER", "CANCELSLOTMIGRATIONS"); string(v.Str) != "ERR No migrations ongoing" {
		t.Errorf("CANCELSLOTMIGRATIONS without a move: %s", v.Str)
	}
	checkMoved(t, c, w)
	checkClaimed(t, c, from, to)
}

// checkClaimed has a node claim a slot of which it has one key of two: the old owner deletes this key only.
func checkClaimed(t *testing.T, c *Cluster, from, to *Node) {
	t.Helper()
	const there, here, at = "{bar}there", "{bar}here", "5061"
	from.Must("MSET", there, "1", here, "1")
	to.Must("CLUSTER", "SETSLOT", at, "IMPORTING", from.ID)
	from.Must("MIGRATE", "127.0.0.1", strconv.Itoa(to.Port), there, "0", "10000", "COPY")
	to.Must("CLUSTER", "SETSLOT", at, "NODE", to.ID)
	c.Until("that the key is deleted which the new owner has", func() bool { return from.Ask("CLUSTER", "COUNTKEYSINSLOT", at) == "1" })
	c.Until("that the old owner has compared all keys", func() bool { return strings.Contains(from.Log(), "1 keys of slots 5061-5061 stay here") })
	if v := from.Must("CLUSTER", "GETKEYSINSLOT", at, "10"); len(v.Elems) != 1 || string(v.Elems[0].Str) != here {
		t.Errorf("the old owner has kept %s, want %s", v.AppendWire(nil), here)
	}
}

// When the source or the target fails during a move, its replica takes over, and no key is lost or left over.
func TestReplicasTakeOverDuringMoves(t *testing.T) {
	t.Parallel()
	for victim := range 2 {
		t.Run([]string{"source", "target"}[victim], func(t *testing.T) {
			t.Parallel()
			c := Start(t, "kkk", "kkk", "--enable-debug-command", "yes")
			w := StartWriters(t, c, 2, 100, func(s int) bool { return s < movedSlots })
			c.Until("that there are keys", func() bool { return c.Masters[0].Ask("DBSIZE") == "400" })
			w.End() // replication is not synchronous: the last changes before a kill may be lost
			from, to := c.Masters[0], c.Masters[1]
			from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
			moveSlots(t, from, to)
			awaitMove(t, c, from, "waiting-to-pause")
			from.Must("WAIT", "1", "10000")
			dead, successor := c.Masters[victim], c.Replicas[victim]
			if size := c.Replicas[1].Ask("DBSIZE"); size != "0" {
				t.Errorf("the target's replica shows %s keys during the move", size)
			}
			c.MissSoon()
			if err := dead.Kill(); err != nil {
				t.Fatal(err)
			}
			c.Until("that the replica takes over", successor.IsMaster)
			if victim == 0 {
				from = successor
			} else {
				to = successor
				from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "0")
			}
			c.AwaitHealthy()
			moveSlots(t, from, to)
			awaitMove(t, c, from, "success")
			checkMoved(t, c, w)
		})
	}
}

// A target that has got all keys is killed while its replica is behind. The source still has the keys, because it deletes
// them only when the replicas of the target have them, too.
func TestMovedKeysAreOnReplicasFirst(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "kkk")
	w := StartWriters(t, c, 2, 100, func(s int) bool { return s < movedSlots })
	from, to, successor := c.Masters[0], c.Masters[1], c.Replicas[1]
	c.Until("that there are keys", func() bool { return from.Ask("DBSIZE") == "400" })
	w.End()
	c.MissSoon()
	if err := successor.Pause(); err != nil {
		t.Fatal(err)
	}
	moveSlots(t, from, to)
	awaitMove(t, c, from, "replicating")
	for range 300 {
		if state, _ := newestMove(t, to); state != "receiving-snapshot" {
			t.Fatalf("the target is %s while its replica has no keys", state)
		}
	}
	if err := errors.Join(to.Kill(), successor.Resume()); err != nil {
		t.Fatal(err)
	}
	c.Until("that the replica takes over", successor.IsMaster)
	c.AwaitHealthy()
	awaitMove(t, c, from, "failed")
	moveSlots(t, from, successor)
	awaitMove(t, c, from, "success")
	checkMoved(t, c, w)
}

// A move to a node ends when the node becomes a replica, and the node can take the slots later.
func TestMoveEndsWhenTheTargetBecomesReplica(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "kkk", "--enable-debug-command", "yes")
	w := StartWriters(t, c, 2, 100, func(s int) bool { return s < movedSlots })
	from, to, successor := c.Masters[0], c.Masters[1], c.Replicas[1]
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
	moveSlots(t, from, to)
	awaitMove(t, c, from, "waiting-to-pause")
	successor.Must("CLUSTER", "FAILOVER", "TAKEOVER")
	awaitMove(t, c, to, "failed")
	awaitMove(t, c, from, "failed")
	c.Until("that the node follows the new master", to.IsReplica)
	c.AwaitHealthy()
	c.Until("that the replica has no keys of the move", func() bool { return to.Ask("DBSIZE") == "0" })
	c.Promote(to, successor)
	c.AwaitHealthy()
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "0")
	moveSlots(t, from, to)
	awaitMove(t, c, from, "success")
	checkMoved(t, c, w)
}

// The source does not buffer writes without limit for a target that lags.
func TestMoveFailsAtTheOutputLimitOfReplicas(t *testing.T) {
	t.Parallel()
	c := Start(t, "k", "")
	from, to := c.Masters[0], StartNode(t, true)
	c.Masters = append(c.Masters, to)
	mustManage(t, true, "add-node", to.address(), from.address())
	settled(c, 2)
	from.Must("CONFIG", "SET", "client-output-buffer-limit", "replica 64mb 0 0")
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
	from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", to.ID)
	awaitMove(t, c, from, "waiting-to-pause")
	from.Must("SET", "{06S}k", strings.Repeat("x", 66<<20)) // one write, so that the target's speed does not matter
	awaitMove(t, c, from, "failed")
	if _, message := newestMove(t, from); !strings.Contains(message, "client-output-buffer-limit") {
		t.Errorf("the message is %q", message)
	}
	if have := from.Ask("STRLEN", "{06S}k"); have != strconv.Itoa(66<<20) {
		t.Errorf("STRLEN: %s", have)
	}
}

// A hash of 300 000 fields moves whole, while it changes.
func TestLargeHashMoves(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "")
	from, to := c.Masters[0], c.Masters[1]
	const fields, key = 300_000, "{06S}hash" // slot 0
	for i := 1; i <= fields; i += 10_000 {
		from.Must("EVAL", "for i = ARGV[1], ARGV[1] + 9999 do redis.call('HSET', KEYS[1], 'field' .. i, i) end", "1", key, strconv.Itoa(i))
	}
	from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", to.ID)
	changes := 0
	for {
		v, err := from.Do("HINCRBY", key, "field"+strconv.Itoa(1+changes*7919%fields), "1")
		if err != nil {
			t.Fatal(err)
		}
		if v.IsError() {
			if !strings.HasPrefix(string(v.Str), "MOVED ") {
				t.Fatalf("HINCRBY: %s", v.Str)
			}
			break
		}
		changes++
	}
	sum := int64(0)
	for _, v := range to.Must("HVALS", key).Elems {
		n, _ := strconv.ParseInt(string(v.Str), 10, 64)
		sum += n
	}
	if want := int64(fields)*(fields+1)/2 + int64(changes); sum != want || to.Ask("HLEN", key) != strconv.Itoa(fields) {
		t.Errorf("the sum is %d in %s fields, want %d; %d changes", sum, to.Ask("HLEN", key), want, changes)
	}
	t.Logf("%d changes during the move", changes)
}
