package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// The samples group and shard have the directories of three members with min-sync-replicas 1 and appendfsync always, as kill -9 has left
// them. b is the master, of the second epoch; a lacks the last write. The members of shard are a cluster, and have shared entries.
var (
	memberNames = []string{"a", "b", "c"}
	memberPorts = []string{"47001", "47002", "47003", "57001", "57002", "57003"} // for clients, then for the cluster bus
)

// The members keep their IDs and all acknowledged writes. After a power loss their AOFs do not know their offsets.
func TestGroupStartsFromReleasedFiles(t *testing.T) {
	t.Parallel()
	eachSample(t, "group", func(t *testing.T, path string) {
		t.Parallel()
		for name, powerLoss := range map[string]bool{"kill": false, "power loss": true} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				wantGroup(t, path, startMembers(t, path, powerLoss))
			})
		}
	})
}

func TestShardStartsFromReleasedFiles(t *testing.T) {
	t.Parallel()
	eachSample(t, "shard", func(t *testing.T, path string) {
		t.Parallel()
		members := startMembers(t, path, true)
		for _, c := range members {
			c.Must("READONLY")
			c.talk().Await("CLUSTER INFO", "cluster_state:ok")
		}
		wantGroup(t, path, members)
		for i, c := range members {
			wantParts(t, readText(t, path, memberNames[i], "nodes.conf"), fmt.Sprintf("%s 127.0.0.1:%s@", c.Must("CLUSTER", "MYID").Str, memberPorts[i]))
			c.wantSharedEntries(readText(t, path, memberNames[i], "shared-"+memberPorts[i]+".state"))
		}
	})
}

// wantGroup waits for the election, and checks the ID and the keys of each member.
func wantGroup(t *testing.T, path string, members []*client) {
	for i, c := range members {
		wait.For(t, "the member counts", func() bool { return c.info("sync_promise") == "holds" })
		if have, want := c.info("sync_id"), memberID(t, path, memberNames[i]); have != want {
			t.Errorf("%s has the ID %s, and had %s", memberNames[i], have, want)
		}
	}
	for _, c := range members {
		for key, value := range map[string]string{"first": "epoch-1", "second": "epoch-2", "third": "without-a"} {
			c.talk().AwaitIs("GET "+key, value) // a replica in a cluster redirects until it knows the new master's slots
		}
	}
}

// memberID returns the ID in the group file of a member of a sample.
func memberID(t *testing.T, path, name string) string {
	var file struct{ ID string }
	must(t, json.Unmarshal([]byte(readText(t, path, name, "syncgroup.json")), &file))
	if file.ID == "" {
		t.Fatalf("the group file of %s has no ID", name)
	}
	return file.ID
}

// startMembers starts a server on a copy of each member's directory.
func startMembers(t *testing.T, path string, powerLoss bool) (members []*client) {
	ports, replacer := reservePorts(t, memberPorts...)
	for i, name := range memberNames {
		dir := copyMember(t, filepath.Join(path, name), replacer)
		if powerLoss {
			must(t, os.Remove(filepath.Join(dir, "appendonlydir", "appendonly.aof.history")))
		}
		args := []string{"--port", ports[i], "--bind", "127.0.0.1", "--dir", dir, "--min-sync-replicas", "1", "--min-sync-timeout", "600000",
			"--min-sync-file", "syncgroup.json", "--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"}
		if filepath.Base(path) == "shard" {
			args = append(args, "--cluster-enabled", "yes", "--cluster-port", ports[len(memberNames)+i], "--cluster-node-timeout", "2000")
		} else if i > 0 {
			args = append(args, "--replicaof", "127.0.0.1", ports[0])
		}
		members = append(members, dial(t, peer.StartKvorum(t, args...)))
	}
	return members
}

// copyMember returns a copy of a member's directory, with other ports in the names and texts of its files.
func copyMember(t *testing.T, from string, ports *strings.Replacer) string {
	entries, err := os.ReadDir(from)
	must(t, err)
	dir := t.TempDir()
	for _, entry := range entries {
		source, target := filepath.Join(from, entry.Name()), filepath.Join(dir, ports.Replace(entry.Name()))
		if entry.IsDir() || filepath.Ext(source) == ".rdb" {
			copyOut(t, source, target)
			continue
		}
		must(t, os.WriteFile(target, []byte(ports.Replace(readText(t, source))), 0o644))
	}
	return dir
}
