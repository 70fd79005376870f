package upgrade

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// The files of 58192e9a beside the keys. Its servers had the ports 231xx, and 331xx for the cluster bus.
//
//	nodes.conf      a master with a replica, a second master, and a slot that is being migrated; later releases have one, too
//	sentinel.conf   after one failover, without the line for dir
//	users.acl       the user app with the password secret, key patterns, a channel and a selector
//	functions.rdb   the library shop with the function twice

// releasedState returns the text of such a file, with reserved ports in place of the given ones.
func releasedState(t *testing.T, name string, ports ...string) string {
	_, replacer := reservePorts(t, ports...)
	return replacer.Replace(readText(t, "testdata", "58192e9a", name))
}

// dirWith returns a new directory with files, which are given as name and text.
func dirWith(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func wantParts(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func TestNodeStartsFromReleasedNodesConf(t *testing.T) {
	t.Parallel()
	eachSample(t, "nodes.conf", func(t *testing.T, path string) {
		ports, replacer := reservePorts(t, "23101", "33101", "23102", "33102", "23103", "33103")
		text := replacer.Replace(readText(t, path))
		c := dial(t, peer.StartKvorum(t, "--dir", dirWith(t, map[string]string{"nodes.conf": text}), "--cluster-enabled", "yes",
			"--bind", "127.0.0.1", "--port", ports[0], "--cluster-port", ports[1], "--cluster-node-timeout", "600000"))
		wantParts(t, text, "shard-id="+string(c.Must("CLUSTER", "MYSHARDID").Str)+" myself,")
		wantParts(t, string(c.Must("CLUSTER", "INFO").Str), "cluster_known_nodes:3\r", "cluster_current_epoch:2\r", "cluster_my_epoch:1\r")
		compare(t, nodeLines(string(c.Must("CLUSTER", "NODES").Str)), nodeLines(text))
	})
}

// nodeLines returns the ID, address, flags, master, epoch and slots of each node in nodes.conf or CLUSTER NODES.
func nodeLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); f[0] != "vars" {
			address, _, _ := strings.Cut(f[1], ",")
			lines = append(lines, strings.Join(append([]string{f[0], address, f[2], f[3], f[6]}, f[8:]...), " "))
		}
	}
	return lines
}

func TestSentinelStartsFromReleasedFile(t *testing.T) {
	t.Parallel()
	text := releasedState(t, "sentinel.conf", "23111", "23112", "23113")
	c := dial(t, peer.StartSentinel(t, nil, true, strings.Split(text, "\n")...))
	field := func(name string, words ...string) string {
		reply := c.Must(words...).Elems
		if len(reply) == 1 {
			reply = reply[0].Elems
		}
		for i := 0; i+1 < len(reply); i += 2 {
			if string(reply[i].Str) == name {
				return string(reply[i+1].Str)
			}
		}
		return ""
	}
	master := func(name string) string { return field(name, "SENTINEL", "MASTER", "shop") }
	wantParts(t, text, "sentinel myid "+string(c.Must("SENTINEL", "MYID").Str)+"\n",
		"sentinel monitor shop 127.0.0.1 "+master("port")+" "+master("quorum")+"\n",
		"sentinel down-after-milliseconds shop "+master("down-after-milliseconds")+"\n",
		"sentinel config-epoch shop "+master("config-epoch")+"\n",
		"sentinel known-replica shop 127.0.0.1 "+field("port", "SENTINEL", "REPLICAS", "shop")+"\n")
}

func TestReleasedUsersAndFunctionsLoad(t *testing.T) {
	t.Parallel()
	users := releasedState(t, "users.acl")
	dir := dirWith(t, map[string]string{"users.acl": users, "dump.rdb": releasedState(t, "functions.rdb")})
	c := dial(t, peer.StartKvorum(t, "--dir", dir, "--aclfile", filepath.Join(dir, "users.acl")))
	c.awaitLoad()
	wantParts(t, string(c.Must("FCALL", "twice", "0", "ab").Str), "abab")
	listed := ""
	for _, user := range c.Must("ACL", "LIST").Elems {
		listed += string(user.Str) + "\n"
	}
	if listed != users {
		t.Errorf("the users are\n%sand not\n%s", listed, users)
	}
	c.Must("AUTH", "app", "secret")
}
