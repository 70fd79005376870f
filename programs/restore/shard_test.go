package restore

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/config"
	"kvorum/data/rdb"
	"kvorum/nodes/cluster"
)

func TestBackupOfAnotherShardIsRefused(t *testing.T) {
	dir, master, other := t.TempDir(), strings.Repeat("a", 40), strings.Repeat("b", 40)
	nodes := master + " 127.0.0.1:7000@17000 master - 0 0 1 connected 0-99\n" +
		other + " 127.0.0.1:7001@17001 master - 0 0 2 disconnected 100-199\n" +
		strings.Repeat("c", 40) + " 127.0.0.1:7002@17002 myself,slave " + master + " 0 0 1 connected\n" +
		"vars currentEpoch 2 lastVoteEpoch 0\n"
	if err := os.WriteFile(filepath.Join(dir, "nodes.conf"), []byte(nodes), 0o600); err != nil {
		t.Fatal(err)
	}
	server := Server{ReadNodes: cluster.ReadFile}
	var slots slot.Set
	slots.Add(99)  // of the node's master
	slots.Add(200) // of nobody
	if err := refuseMisfit(server, &data{dir: dir}, "nodes.conf", &slots, false); err != nil {
		t.Error(err)
	}
	slots.Add(100)
	if err := refuseMisfit(server, &data{dir: dir}, "nodes.conf", &slots, false); err == nil || !strings.Contains(err.Error(), "slot 100, which the shard of 127.0.0.1:7001") {
		t.Errorf("a key of another shard: %v", err)
	}

	// The shard gets slot 100. A text of more than a page is only in nodes.conf.newest until the node syncs it.
	f, _, err := cluster.OpenFile(filepath.Join(dir, "nodes.conf"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Write([]byte(strings.NewReplacer("0-99", "0-100", "100-199", "101-199").Replace(nodes) + strings.Repeat("\n", 5000))); err != nil {
		t.Fatal(err)
	}
	if err := refuseMisfit(server, &data{dir: dir}, "nodes.conf", &slots, false); err != nil {
		t.Errorf("a slot that the shard has just got: %v", err)
	}
}

// A file from just after a slot migration still has the keys that the shard has given away. They do not make it another shard's file.
func TestHiddenKeysDoNotCountForTheShard(t *testing.T) {
	var fin rdb.Finisher
	b := fin.AppendAux(rdb.AppendHead(nil, rdb.VersionDefault), "kvorum-hidden-slots", "3300-3300") // the slot of {b}
	b = append(rdb.AppendDB(b, 0, 2, 0), "\x00\x04{b}1\x01v\x00\x04{a}1\x01v"...)
	r := &request{backup: filepath.Join(t.TempDir(), "dump.rdb")}
	if err := os.WriteFile(r.backup, rdb.AppendSum(rdb.AppendEnd(b), 0), 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	var seen []string
	err := r.checkBackup(&service{cfg: config.New(config.Options{}), out: &out}, func(key []byte, _ func(int64) bool) { seen = append(seen, string(key)) })
	if err != nil || !slices.Equal(seen, []string{"{a}1"}) || !strings.Contains(out.String(), "1 of them are copies") {
		t.Errorf("the keys %q count (%v)\n%s", seen, err, &out)
	}
}
