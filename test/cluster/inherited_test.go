package cluster

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// The copies that a promoted replica has of a slot that has stayed with its master may be the newest ones.
func TestPromotedReplicaSavesCopiesBeforeItDeletesThem(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "k")
	target, source, replica := c.Masters[0], c.Masters[2], c.Replicas[0]
	const key = "foo" // of the last master
	at := source.Ask("CLUSTER", "KEYSLOT", key)
	source.Must("SET", key, "copied", "EX", "100000")
	target.Must("CLUSTER", "SETSLOT", at, "IMPORTING", source.ID)
	source.Must("MIGRATE", "127.0.0.1", strconv.Itoa(target.Port), key, "0", "60000")
	target.Must("CLUSTER", "SETSLOT", at, "STABLE") // a replica keeps the keys of a slot that is importing
	c.Until("that the replica has the key", func() bool {
		return replica.Ask("DBSIZE") == "1" && !strings.Contains(replica.Ask("CLUSTER", "NODES"), "-<-")
	})

	replica.Must("CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
	target.Must("CLIENT", "KILL", "TYPE", "replica")
	c.Until("that the link is down", func() bool { return strings.Contains(replica.Ask("INFO", "replication"), "master_link_status:down") })
	target.Must("SET", "{06S}later", "1") // slot 0
	target.Must("CLUSTER", "SETSLOT", at, "IMPORTING", source.ID)
	for _, n := range []*Node{target, source, c.Masters[1]} {
		n.Must("CLUSTER", "SETSLOT", at, "NODE", target.ID)
	}
	c.Until("that the replica knows the slot's owner", func() bool {
		return strings.HasSuffix(replica.Ask("GET", key), ":"+strconv.Itoa(target.Port))
	})
	target.Must("SAVE")
	c.MissSoon()
	if err := target.Kill(); err != nil {
		t.Fatal(err)
	}
	replica.Must("CONFIG", "SET", "masteruser", "", "masterauth", "", "cluster-replica-validity-factor", "0")
	c.Until("that the replica takes over", replica.IsMaster)
	if err := target.StartAgain(); err != nil {
		t.Fatal(err)
	}
	c.Until("that the copy is deleted", func() bool { return replica.Ask("DBSIZE") == "0" })

	files, _ := filepath.Glob(string(replica.Must("CONFIG", "GET", "dir").Elems[1].Str) + "/diverged-*.aof")
	if len(files) != 1 {
		t.Fatalf("files: %v\n%s", files, replica.Log())
	}
	commands, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	conn, err := peer.StartKvorum(t).Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.Send(append(commands, "GET foo\r\nPERSIST foo\r\n"...)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"+OK\r\n", "$6\r\ncopied\r\n", ":1\r\n"} {
		if reply, err := conn.Reply(); err != nil || string(reply) != want {
			t.Fatalf("%q, %v, want %q", reply, err, want)
		}
	}
}
