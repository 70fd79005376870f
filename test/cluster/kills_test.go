package cluster

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Half of all masters are killed at once, and the replica of each one takes over with all its data.
func TestHalfOfAllMastersAreKilled(t *testing.T) {
	t.Parallel()
	for _, kinds := range [][2]string{{"kkkkk", "kkkkk"}, {"krkrk", "rkrkr"}} {
		t.Run(kinds[0]+" "+kinds[1], func(t *testing.T) {
			t.Parallel()
			c := Start(t, kinds[0], kinds[1])
			r := client(t, c)
			fill(t, r, 0, 300)
			lost := c.Masters[:len(c.Masters)/2]
			for i, n := range lost {
				c.Until("that the replica has all data", func() bool { return n.Ask("DBSIZE") == c.Replicas[i].Ask("DBSIZE") })
			}
			c.MissSoon()
			for _, n := range lost {
				if err := n.Kill(); err != nil {
					t.Fatal(err)
				}
			}
			began := time.Now()
			for i := range lost {
				c.Until("that the replica of a dead master takes over", c.Replicas[i].IsMaster)
				t.Logf("replica %d is master %d ms after the kill, node timeout %d ms", i, time.Since(began).Milliseconds(), soon)
			}
			c.AwaitHealthy()
			check(t, r, 300)
			for _, n := range lost {
				if err := n.StartAgain(); err != nil {
					t.Fatal(err)
				}
				c.Until("that the old master follows the new one", n.IsReplica)
			}
			c.AwaitHealthy()
			fill(t, r, 300, 400)
			check(t, r, 400)
		})
	}
}

const (
	bulkKeys = 100_000 // each with a value of 1000 bytes
	bulkStep = 10_000
)

// fillBulk fills slot 0 with more than the buffers of a connection hold.
func fillBulk(n *Node) {
	const script = "local v = '' for i = 1, 25 do v = v .. redis.sha1hex(i) end for i = 1, ARGV[2] do redis.call('SET', KEYS[1] .. ARGV[1] + i, v) end"
	for i := 0; i < bulkKeys; i += bulkStep {
		n.Must("EVAL", script, "1", "{06S}", strconv.Itoa(i), strconv.Itoa(bulkStep))
	}
}

// removeBulk removes what fillBulk has made.
func removeBulk(n *Node) {
	for i := 0; i < bulkKeys; i += bulkStep {
		n.Must("EVAL", "for i = 1, ARGV[2] do redis.call('UNLINK', KEYS[1] .. ARGV[1] + i) end", "1", "{06S}", strconv.Itoa(i), strconv.Itoa(bulkStep))
	}
}

// usedMemory returns used_memory of a node, in bytes.
func usedMemory(t *testing.T, n *Node) int {
	t.Helper()
	_, rest, _ := strings.Cut(string(n.Must("INFO", "memory").Str), "used_memory:")
	number, _, _ := strings.Cut(rest, "\r")
	used, err := strconv.Atoi(number)
	if err != nil {
		t.Fatal(err)
	}
	return used
}

// stopInSnapshot begins a move and has the target stand still while the source copies its keys.
func stopInSnapshot(t *testing.T, c *Cluster, from, to *Node) {
	t.Helper()
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1") // if the copy is over too soon, the move can be given up
	for {
		moveSlots(t, from, to)
		// The state is "snapshotting" a moment before the snapshot is made. The snapshot exists when keys arrive at the target.
		state, arrives := "", false
		for least := usedMemory(t, to); (state != "snapshotting" || !arrives) && state != "waiting-to-pause"; {
			if state, _ = newestMove(t, from); state == "failed" {
				t.Fatal("the move has failed")
			}
			used := usedMemory(t, to)
			least = min(least, used) // the target may still delete the keys of an earlier move
			arrives = used > least+1<<20
		}
		if err := to.Pause(); err != nil {
			t.Fatal(err)
		}
		if state, _ = newestMove(t, from); state == "snapshotting" {
			return
		}
		if err := to.Resume(); err != nil {
			t.Fatal(err)
		}
		from.Must("CLUSTER", "CANCELSLOTMIGRATIONS")
		awaitMove(t, c, to, "failed")
	}
}

// A node is killed while the source copies keys: nothing is lost or left over, and the next attempt succeeds.
func TestMovesSurviveKillsDuringTheSnapshot(t *testing.T) {
	t.Parallel()
	for victim, name := range []string{"source", "target"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := Start(t, "kkk", "", "--appendonly", "yes", "--appendfsync", "always", "--enable-debug-command", "yes")
			from, to := c.Masters[0], c.Masters[1]
			fillBulk(from)
			w := StartWriters(t, c, 4, 200, func(s int) bool { return s > 0 && s < 2*movedSlots })
			stopInSnapshot(t, c, from, to)
			dead := c.Masters[victim]
			if err := dead.Kill(); err != nil {
				t.Fatal(err)
			}
			if dead == from {
				if err := to.Resume(); err != nil {
					t.Fatal(err)
				}
			}
			if err := dead.StartAgain(); err != nil {
				t.Fatal(err)
			}
			c.AwaitHealthy()
			awaitMove(t, c, c.Masters[1-victim], "failed")
			c.Until("that the target has no keys of the slots", func() bool { return to.Ask("CLUSTER", "COUNTKEYSINSLOT", "0") == "0" })
			from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "0")
			moveSlots(t, from, to)
			awaitMove(t, c, from, "success")
			if n := to.Ask("CLUSTER", "COUNTKEYSINSLOT", "0"); n != strconv.Itoa(bulkKeys) {
				t.Errorf("%s keys of slot 0 have moved", n)
			}
			removeBulk(to)
			checkMoved(t, c, w)
		})
	}
}

// FLUSHALL on the source ends a move, whatever it was doing: no key comes back, and the next move succeeds.
func TestFlushedSourceEndsTheMove(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "", "--enable-debug-command", "yes")
	from, to := c.Masters[0], c.Masters[1]
	for _, at := range []string{"snapshotting", "waiting-to-pause"} {
		fillBulk(from)
		if at == "snapshotting" {
			stopInSnapshot(t, c, from, to)
		} else {
			moveSlots(t, from, to)
			awaitMove(t, c, from, at)
		}
		from.Must("FLUSHALL")
		if err := to.Resume(); err != nil {
			t.Fatal(err)
		}
		awaitMove(t, c, from, "failed")
		awaitMove(t, c, to, "failed")
		if n := totalKeys(c); n != 0 {
			t.Errorf("%d keys are there after FLUSHALL during %s", n, at)
		}
	}
	from.Must("SET", "{06S}", "v")
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "0")
	moveSlots(t, from, to)
	awaitMove(t, c, from, "success")
	c.Until("that the source has deleted its copy", func() bool { return totalKeys(c) == 1 })
	if v := to.Ask("GET", "{06S}"); v != "v" {
		t.Errorf("the key is %q after the move", v)
	}
}

// A node whose nodes.conf is long is killed right after it has confirmed a change of its slots, and knows the change when it
// starts again. redis-server, which reads nothing but nodes.conf, knows at least what CLUSTER SAVECONFIG has saved.
func TestKilledNodesKnowTheirSlots(t *testing.T) {
	t.Parallel()
	n := StartNode(t, true)
	var slots []string // every second one, so that each has a place of its own in nodes.conf
	for s := range 1200 {
		slots = append(slots, strconv.Itoa(2*s))
	}
	n.Must(append([]string{"CLUSTER", "ADDSLOTS"}, slots...)...)
	served := func() []string { return strings.Fields(n.Lines()[0])[8:] }
	for range 5 {
		conn, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		for range 7 {
			next := strconv.Itoa(2 * len(slots))
			slots = append(slots, next)
			for _, words := range []string{"MULTI", "CLUSTER ADDSLOTS " + next, "CLUSTER BUMPEPOCH", "EXEC"} {
				if _, err := conn.DoChecked(strings.Fields(words)...); err != nil {
					t.Fatal(err)
				}
			}
		}
		conn.Close()
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := n.StartAgain(); err != nil {
			t.Fatal(err)
		}
		if have := served(); !slices.Equal(have, slots) {
			t.Fatalf("the node was killed when it had %d slots, and has %d", len(slots), len(have))
		}
	}
	n.Must("CLUSTER", "SAVECONFIG")
	n.Must("CLUSTER", "ADDSLOTS", "16383")
	if err := n.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := n.Exchange(t); err != nil {
		t.Fatal(err)
	}
	if have := served(); len(have) < len(slots) {
		t.Errorf("redis-server has %d slots of %d", len(have), len(slots))
	}
}
