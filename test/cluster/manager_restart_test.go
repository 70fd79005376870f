package cluster

import (
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/child"
)

// resharding is a cluster of three shards in which the manager moves the first slots from the first shard to the second one.
type resharding struct {
	*Cluster
	t        *testing.T
	from, to *Node
	slots    int // how many; by default more than MIGRATE opens at once
	manager  *exec.Cmd
	out      *output
}

const reshardedKeys = 200

func startResharding(t *testing.T, replicas string, args ...string) *resharding {
	c := Start(t, "kkk", replicas, append(args, "--enable-debug-command", "yes", "--appendonly", "yes", "--cluster-allow-replica-migration", "no")...)
	r := &resharding{Cluster: c, t: t, from: c.Masters[0], to: c.Masters[1], slots: 40}
	for _, n := range c.Nodes() {
		c.Until("that the groups are complete", func() bool {
			info := n.Ask("INFO", "replication")
			return !strings.Contains(info, "sync_promise:") ||
				strings.Contains(info, "sync_promise:holds") && strings.Contains(info, "sync_members:3") && strings.Contains(info, "sync_members_changing:0")
		})
	}
	for i := range reshardedKeys {
		r.from.Must("SET", "{06S}"+strconv.Itoa(i), "value") // slot 0
	}
	for i, n := range c.Replicas {
		c.Until("that the replicas have the keys", func() bool {
			return i%3 != 0 || n.Ask("CLUSTER", "COUNTKEYSINSLOT", "0") == strconv.Itoa(reshardedKeys)
		})
	}
	return r
}

// begin starts the manager, and returns when its move is held up halfway. The hold ends with release, or with the node that has it.
func (r *resharding) begin(keyByKey bool) (release func()) {
	args := []string{"reshard", r.from.address(), "--from", r.from.ID, "--to", r.to.ID, "--slots", strconv.Itoa(r.slots), "--yes"}
	if keyByKey {
		r.to.Must("CLIENT", "PAUSE", "600000", "WRITE")
		r.manager, r.out = talk(r.t, "", append(args, "--key-by-key")...)
		r.Until("that MIGRATE waits for the target", func() bool { return strings.Contains(r.to.Ask("INFO", "clients"), "blocked_clients:1") })
		release = func() { r.to.Ask("CLIENT", "UNPAUSE") }
	} else {
		r.from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
		r.manager, r.out = talk(r.t, "", args...)
		awaitMove(r.t, r.Cluster, r.from, "waiting-to-pause")
		release = func() { r.from.Ask("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "0") }
	}
	r.t.Cleanup(func() { _ = r.manager.Process.Kill() }) // it has ended, unless the test has failed
	return release
}

func (r *resharding) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *resharding) restart(n *Node) {
	r.must(n.Kill())
	r.must(n.StartAgain())
}

// wantMoved waits for the manager's success, and checks that the master of the target's shard has the slots and the keys.
func (r *resharding) wantMoved() {
	r.t.Helper()
	if err := r.manager.Wait(); err != nil {
		r.t.Fatalf("%v\n%s", err, r.out)
	}
	shard := []*Node{r.to}
	for i := 1; i < len(r.Replicas); i += len(r.Masters) {
		shard = append(shard, r.Replicas[i])
	}
	for _, n := range shard {
		if !n.Alive() || !n.IsMaster() {
			continue
		}
		for _, line := range n.Lines() {
			if strings.Contains(line, "myself") && (!strings.Contains(line, " 0-"+strconv.Itoa(r.slots-1)+" ") || strings.Contains(line, "[")) {
				r.t.Errorf("the target says %s\n%s", line, r.out)
			}
		}
		if keys := n.Ask("CLUSTER", "COUNTKEYSINSLOT", "0"); keys != strconv.Itoa(reshardedKeys) {
			r.t.Errorf("the target has %s keys\n%s", keys, r.out)
		}
		return
	}
	r.t.Errorf("the target's shard has no master\n%s", r.out)
}

func TestReshardOutlastsARestart(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"whole", "key by key"} {
		for i, who := range []string{"source", "target"} {
			t.Run(way+", "+who, func(t *testing.T) {
				t.Parallel()
				r := startResharding(t, "")
				release := r.begin(way != "whole")
				r.restart(r.Masters[i])
				release()
				r.wantMoved()
			})
		}
	}
}

// The slots have moved when the target restarts, and the manager has yet to see that all nodes agree.
func TestReshardOutlastsARestartAfterTheMove(t *testing.T) {
	t.Parallel()
	r := startResharding(t, "")
	release := r.begin(false)
	r.must(child.Pause(r.manager.Process.Pid))
	release()
	awaitMove(t, r.Cluster, r.from, "success")
	r.restart(r.to)
	r.must(r.manager.Process.Signal(syscall.SIGCONT))
	r.wantMoved()
}

// A source that hangs keeps its connection open. Its successor must be able to move the same slots.
func TestImportEndsWhenItsHungSourceIsReplaced(t *testing.T) {
	t.Parallel()
	r := startResharding(t, "k")
	successor := r.Replicas[0]
	move := []string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", r.to.ID}
	r.from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
	r.from.Must(move...)
	awaitMove(t, r.Cluster, r.from, "waiting-to-pause")
	r.must(r.from.Pause())
	t.Cleanup(func() { _ = r.from.Kill() }) // the test is over
	awaitMove(t, r.Cluster, r.to, "failed")
	for _, n := range []*Node{successor, r.to} {
		r.Until("that the cluster is up again", func() bool { return strings.Contains(n.Ask("CLUSTER", "INFO"), "cluster_state:ok") })
	}
	r.Until("that the successor starts the move", func() bool { return successor.Ask(move...) == "OK" })
	awaitMove(t, r.Cluster, successor, "success")
	if have := r.to.Must("CLUSTER", "COUNTKEYSINSLOT", "0").Int; have != reshardedKeys {
		t.Errorf("the target has %d keys", have)
	}
}

// A master ends for good, and its replica takes its part in the move. The manager was given the address of the source.
func TestReshardOutlastsAFailover(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name           string
		master         int
		keyByKey, sync bool
	}{
		{"source", 0, false, false},
		{"target, key by key", 1, true, false},
		{"source, key by key, min-sync-replicas", 0, true, true},
		{"target, min-sync-replicas", 1, false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			replicas, args := "kkk", []string(nil)
			if c.sync {
				replicas, args = "kkkkkk", []string{"--min-sync-replicas", "1", "--min-sync-timeout", "60000"}
			}
			r := startResharding(t, replicas, args...)
			if c.sync {
				r.slots = 3 // each SETSLOT waits for the disks of the group
			}
			release := r.begin(c.keyByKey)
			successor := r.Replicas[c.master]
			r.must(r.Masters[c.master].Kill())
			release()
			successor.Must("CLUSTER", "FAILOVER", "TAKEOVER")
			r.wantMoved()
		})
	}
}
