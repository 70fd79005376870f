package restore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/base/slot"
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
	var slots slot.Set
	slots.Add(99)  // of the node's master
	slots.Add(200) // of nobody
	if err := refuseForeignSlots(dir, "nodes.conf", &slots); err != nil {
		t.Error(err)
	}
	slots.Add(100)
	if err := refuseForeignSlots(dir, "nodes.conf", &slots); err == nil || !strings.Contains(err.Error(), "slot 100, which the shard of 127.0.0.1:7001") {
		t.Errorf("a key of another shard: %v", err)
	}
}
