package restore_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/programs/restore"
)

func TestRestoreOfANodeWarnsOfTheMigrationRecord(t *testing.T) {
	for key, want := range map[string]string{"user": "the restore removes it", "__kvorum_move__:shop": "sets the migration record __kvorum_move__:shop back"} {
		t.Run(key, func(t *testing.T) {
			b := newBox(t, fmt.Sprintf("cluster-enabled yes\ncluster-port %d\n", reservePort(t)))
			backup := filepath.Join(t.TempDir(), "backup.rdb")
			text := fmt.Sprintf("REDIS0009\xfe\x00\x00%c%s\x011\xff\x00\x00\x00\x00\x00\x00\x00\x00", len(key), key)
			if err := os.WriteFile(backup, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			b.want(backup, 0, want+".*If the cluster loses the record")
			b.end()
		})
	}
}

func TestRestoreOnAClusterReplicaReportsNoSuccess(t *testing.T) {
	b := newBox(t, fmt.Sprintf("cluster-enabled yes\ncluster-port %d\n", reservePort(t)))
	own, master := strings.Repeat("a", 40), strings.Repeat("b", 40)
	nodes := fmt.Sprintf("%s :0@0 myself,slave %s 0 0 1 connected\n%[2]s 127.0.0.1:%d@%d master - 0 0 1 connected 0-16383\nvars currentEpoch 1 lastVoteEpoch 0\n",
		own, master, reservePort(t), reservePort(t))
	backup := filepath.Join(t.TempDir(), "backup.rdb")
	for path, text := range map[string]string{b.dir + "/nodes.conf": nodes, backup: "REDIS0009\xff\x00\x00\x00\x00\x00\x00\x00\x00"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	b.want(backup, 1, "this node is a replica of 127.0.0.1")
	b.end()
}

func TestRestoreOnAClusterMasterRefusesKeysOfAnotherShard(t *testing.T) {
	b := newBox(t, fmt.Sprintf("cluster-enabled yes\ncluster-port %d\n", reservePort(t)))
	nodes := fmt.Sprintf("%s :0@0 myself,master - 0 0 1 connected 0-99\n%s 127.0.0.1:%d@%d master - 0 0 2 connected 100-16383\nvars currentEpoch 2 lastVoteEpoch 0\n",
		strings.Repeat("a", 40), strings.Repeat("b", 40), reservePort(t), reservePort(t))
	b.write("nodes.conf", nodes)
	b.write("backup.rdb", "REDIS0009\xfe\x00\x00\x01a\x011\xff\x00\x00\x00\x00\x00\x00\x00\x00")
	b.want("backup.rdb", 1, "keys of slot 15495, which the shard of 127.0.0.1")
}

func TestRestoreOnAClusterMasterThatMayBeReplaced(t *testing.T) {
	b := newBox(t, fmt.Sprintf("cluster-enabled yes\ncluster-port %d\n", reservePort(t)))
	own := strings.Repeat("a", 40)
	b.write("nodes.conf", fmt.Sprintf("%s :0@0 myself,master - 0 0 1 connected 0-16383\n%s 127.0.0.1:%d@%d slave %[1]s 0 0 1 connected\n"+
		"vars currentEpoch 1 lastVoteEpoch 0\n", own, strings.Repeat("b", 40), reservePort(t), reservePort(t)))
	b.write("empty.rdb", "REDIS0009\xff\x00\x00\x00\x00\x00\x00\x00\x00")
	b.want("empty.rdb", 1, "Send it FLUSHALL instead")

	b = newBox(t, fmt.Sprintf("cluster-enabled yes\ncluster-port %d\nuser default on nopass +@all -info\n", reservePort(t)))
	b.write("empty.rdb", "REDIS0009\xff\x00\x00\x00\x00\x00\x00\x00\x00")
	b.want("empty.rdb", 0, "cannot tell whether this node is still a master")
	b.end()
}

func TestStopForARestoreIsNoFailover(t *testing.T) {
	b := newBox(t, "shutdown-on-sigterm nosave safe failover\n")
	b.write("empty.rdb", "REDIS0009\xff\x00\x00\x00\x00\x00\x00\x00\x00")
	b.want("empty.rdb", 0, "The server runs")
	cfg, err := parts.ReadConfig([]string{b.conf})
	if err == nil {
		err = restore.PrepareStop(cfg)
	}
	if err != nil {
		t.Error(err)
	}
	b.dial().Want("*2\n  \"shutdown-on-sigterm\"\n  \"nosave\"", "CONFIG", "GET", "shutdown-on-sigterm")
	b.end()
}
