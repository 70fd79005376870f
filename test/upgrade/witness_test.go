package upgrade

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// The sample witness has the directories of the data members a and b and of their witness c, as kill -9 has left them. b is the master, of the
// second epoch. It has marked a as behind, and taken the last write alone.

// The witness knows the mark before any member can tell it. The lone master continues without its replica, which then catches up.
func TestWitnessStartsFromReleasedFiles(t *testing.T) {
	t.Parallel()
	eachSample(t, "witness", startWithWitness)
}

func startWithWitness(t *testing.T, path string) {
	ports, replacer := reservePorts(t, memberPorts[:3]...)
	start := func(i int, args ...string) *client {
		dir := copyMember(t, filepath.Join(path, memberNames[i]), replacer)
		return dial(t, peer.StartKvorum(t, append(args, "--port", ports[i], "--bind", "127.0.0.1", "--dir", dir, "--min-sync-file", "syncgroup.json")...))
	}
	data := []string{"--min-sync-replicas", "1", "--min-sync-witness", "127.0.0.1:" + ports[2], "--min-sync-timeout", "600000",
		"--appendonly", "yes", "--repl-diskless-sync-delay", "0"}

	witness := start(2, "--witness", "yes")
	witnessID, behindID := memberID(t, path, "c"), memberID(t, path, "a")
	awaitReplication(witness, "witness_groups:1\r", "sync_epoch:2\r", "sync_id:"+witnessID, "sync_behind:"+behindID)

	master := start(1, append(data, "--replicaof", "127.0.0.1", ports[0])...)
	master.talk().AwaitIs("SET fourth upgraded", "OK")
	awaitReplication(master, "sync_alone:1", "sync_behind:"+behindID, fmt.Sprintf("sync_witness:id=%s,", witnessID))

	replica := start(0, append(data, "--replicaof", "127.0.0.1", ports[1])...)
	wantGroup(t, path, []*client{replica, master})
	replica.talk().AwaitIs("GET fourth", "upgraded")
	wait.For(t, "the witness has cleared the mark", func() bool {
		return !strings.Contains(string(witness.Must("INFO", "replication").Str), "sync_behind")
	})
}

// awaitReplication waits for parts of INFO replication. A server accepts connections before its group has published a status.
func awaitReplication(c *client, parts ...string) {
	for _, part := range parts {
		c.talk().Await("INFO replication", part)
	}
}
