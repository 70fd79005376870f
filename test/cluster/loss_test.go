package cluster

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// A master that starts again without its data is replaced by its replica, which keeps them: real replicas
// with a kvorum master, and the other way round, and also if nodes.conf is gone, too.
func TestReplicasSaveLostData(t *testing.T) {
	t.Parallel()
	for _, c := range []struct { // the processes save no data
		masters, replicas string
		anew              bool // the master has lost nodes.conf as well
	}{{"krr", "rkr", false}, {"kkr", "krk", false}, {"rkk", "krk", false}, {"krk", "rkk", true}, {"rkk", "krk", true}} {
		name := c.masters + " " + c.replicas
		if c.anew {
			name += " without nodes.conf"
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ring := Start(t, c.masters, c.replicas)
			old, now, key := ring.Masters[0], ring.Replicas[0], ring.keyOf(0)
			old.Must("SET", key, "v")
			ring.Until("that the replica has the key", func() bool { return now.Ask("DBSIZE") == "1" })
			ring.MissSoon()
			if err := old.Kill(); err != nil {
				t.Fatal(err)
			}
			if c.anew {
				if err := os.Remove(filepath.Join(filepath.Dir(old.Sock()), "nodes.conf")); err != nil {
					t.Fatal(err)
				}
			}
			if err := old.StartAgain(); err != nil {
				t.Fatal(err)
			}
			if c.anew && strings.Contains(old.Ask("INFO", "replication"), "master_recovering:1") {
				t.Error("the new node waits for replicas that will never follow it")
			}
			ring.Until("that the replica takes over", now.IsMaster)
			if v := now.Ask("READONLY"); v != "OK" {
				t.Error(v)
			}
			ring.Until("that the new master serves the key", func() bool { return now.Ask("GET", key) == "v" })
			if !c.anew {
				ring.Until("that the old master has the data again", func() bool { return old.IsReplica() && old.Ask("DBSIZE") == "1" })
			}
		})
	}
}

// The machine of a master fails, and its AOF lacks the last writes, which WAIT had confirmed on a real replica, or on one
// of kvorum. Whoever is the master afterwards has them.
func TestConfirmedWritesSurviveAPowerFailure(t *testing.T) {
	t.Parallel()
	for _, replicas := range []string{"rkk", "krk"} {
		t.Run(replicas, func(t *testing.T) {
			t.Parallel()
			const count, lost = 100, 500 // elements, and bytes of the AOF
			c := Start(t, "kkk", replicas, "--appendonly", "yes")
			m, key := c.Masters[0], c.keyOf(0)
			conn, err := m.Dial()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			for range count {
				if v, err := conn.Do("RPUSH", key, "v"); err != nil || v.IsError() {
					t.Fatal(v, err)
				}
			}
			if v, err := conn.Do("WAIT", "1", "0"); err != nil || v.Int != 1 {
				t.Fatal(v, err)
			}
			if err := m.Kill(); err != nil {
				t.Fatal(err)
			}
			files, err := filepath.Glob(filepath.Join(filepath.Dir(m.Sock()), "appendonlydir", "*.incr.aof"))
			if err != nil || len(files) != 1 {
				t.Fatal(files, err)
			}
			info, err := os.Stat(files[0])
			if err == nil {
				err = os.Truncate(files[0], info.Size()-lost)
			}
			if err != nil {
				t.Fatal(err)
			}
			if err := m.StartAgain(); err != nil {
				t.Fatal(err)
			}
			want := strconv.Itoa(count + 1)
			c.Until("that a master has all elements and one more", func() bool {
				have := ""
				for _, n := range []*Node{m, c.Replicas[0]} {
					if n.IsMaster() && have == "" {
						have = n.Ask("RPUSH", key, "after")
					}
				}
				if n, err := strconv.Atoi(have); err == nil && have != want {
					t.Fatalf("the list has %d elements, not %s\n%s", n, want, m.Log())
				}
				return have == want
			})
		})
	}
}
