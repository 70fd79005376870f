package cluster

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// halfImported is a cluster in which a replica has lost its link to its master while this one imports a slot key by key.
type halfImported struct {
	*Cluster
	target, replica *Node
	slot            string
}

const inheritedKey = "foo" // of the last master

func startHalfImported(t *testing.T, args ...string) *halfImported {
	c := Start(t, "kkk", "k", args...)
	target, source, replica := c.Masters[0], c.Masters[2], c.Replicas[0]
	at := source.Ask("CLUSTER", "KEYSLOT", inheritedKey)
	source.Must("SET", inheritedKey, "copied", "EX", "100000")
	source.Must("SETRANGE", "{foo}large", "100000", "x")
	target.Must("CLUSTER", "SETSLOT", at, "IMPORTING", source.ID)
	source.Must("MIGRATE", "127.0.0.1", strconv.Itoa(target.Port), "", "0", "60000", "KEYS", inheritedKey, "{foo}large")
	c.Until("that the replica has the keys", func() bool { return replica.Ask("DBSIZE") == "2" })

	replica.Must("CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
	target.Must("CLIENT", "KILL", "TYPE", "replica")
	c.Until("that the link is down", func() bool { return strings.Contains(replica.Ask("INFO", "replication"), "master_link_status:down") })
	target.Must("SET", "{06S}later", "1") // slot 0
	return &halfImported{c, target, replica, at}
}

// finishAndFail ends the migration, and has the replica replace its master, which stays down.
func (c *halfImported) finishAndFail(t *testing.T) {
	for _, n := range []*Node{c.target, c.Masters[2], c.Masters[1]} {
		n.Must("CLUSTER", "SETSLOT", c.slot, "NODE", c.target.ID)
	}
	c.Until("that the replica knows the slot's owner", func() bool {
		return strings.HasSuffix(c.replica.Ask("GET", inheritedKey), ":"+strconv.Itoa(c.target.Port))
	})
	c.target.Must("SAVE")
	c.MissSoon()
	if err := c.target.Kill(); err != nil {
		t.Fatal(err)
	}
	c.replica.Must("CONFIG", "SET", "masteruser", "", "masterauth", "", "cluster-replica-validity-factor", "0")
	c.Until("that the replica takes over", c.replica.IsMaster)
}

// The copies that a promoted replica has of a slot that has stayed with its master may be the newest ones. Left as an import,
// they would bring back deleted keys in a repair.
func TestPromotedReplicaSavesCopiesBeforeItDeletesThem(t *testing.T) {
	t.Parallel()
	c := startHalfImported(t, "--rename-command", "DUMP", "", "--rename-command", "PEXPIRETIME", "XT", "--replica-diverged-size", "1")
	c.finishAndFail(t)
	if nodes := c.replica.Ask("CLUSTER", "NODES"); strings.Contains(nodes, "-<-") {
		t.Fatalf("the slot is still importing:\n%s", nodes)
	}
	if err := c.target.StartAgain(); err != nil {
		t.Fatal(err)
	}
	c.checkSavedAndDeleted(t)
}

func (c *halfImported) checkSavedAndDeleted(t *testing.T) {
	t.Helper()
	replica := c.replica
	c.Until("that the copies are deleted", func() bool { return replica.Ask("DBSIZE") == "0" })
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
	for _, want := range []string{"+OK\r\n", "+OK\r\n", "$6\r\ncopied\r\n", ":1\r\n"} {
		if reply, err := conn.Reply(); err != nil || string(reply) != want {
			t.Fatalf("%q, %v, want %q", reply, err, want)
		}
	}
}
