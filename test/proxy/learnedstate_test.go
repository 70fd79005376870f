//go:build linux && !portable

package proxy

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"kvorum/base/slot"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// ioredis sends a script once for each connection, and does not recover from NOSCRIPT in a transaction.
func TestScriptsOutlastAnUpgradeAndAFloodOfOthers(t *testing.T) {
	t.Parallel()
	server, sock := servers(t, 1)[0], shortDir(t)+"/s"
	r := startReplaceable(t, fmt.Sprintf("p:\n  listen: %s\n  redis: true\n  servers:\n   - %s:1\n", sock, server.Sock()))
	c, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, server.Sock()))
	const script = "return(7)"
	inTransaction := func() {
		t.Helper()
		direct.Want("SCRIPT FLUSH", "OK")
		c.Want("MULTI", "OK")
		c.Want(fmt.Sprintf("EVALSHA %x 1 k", sha1.Sum([]byte(script))), "QUEUED")
		c.Want("EXEC", "[7]")
	}
	c.Want("EVAL "+script+" 1 k", "7")
	r.replace(r.first)
	r.awaitRetired()
	inTransaction()
	for i := range 17 {
		_, err := c.Conn.DoChecked("EVAL", fmt.Sprint("return ", i, " --", strings.Repeat("x", 1<<20)), "1", "k")
		must(t, err)
	}
	inTransaction()
}

func TestScriptThatAMasterLacksKeepsItsPlaceInAPipeline(t *testing.T) {
	t.Parallel()
	c := behindCluster(t, cluster.Start(t, "kk", ""), longTimeout).client(t)
	const script = "return(redis.call('SET',KEYS[1],'old'))"
	first, last := slot.TagOf(0), slot.TagOf(slot.Count-1)
	for range 2 {
		c.Want("EVAL "+script+" 1 "+first, "OK")
		must(t, c.Conn.Send(append(request("EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(script))), "1", last), request("SET", last, "new")...)))
		for range 2 {
			reply, err := c.Conn.Reply()
			must(t, err)
			if string(reply) != "+OK\r\n" {
				t.Fatalf("the reply is %q", reply)
			}
		}
		c.Want("GET "+last, "new")
		c.Want("SCRIPT FLUSH", "OK")
	}
}

// A script that came with EVAL stays one that the server may evict, and a load that the server refuses is repeated.
func TestScriptIsLoadedOnlyWhereItMayBeMissing(t *testing.T) {
	t.Parallel()
	server := peer.StartKvorum(t)
	sock, _ := start(t, pool{lines: []string{"servers:", " - " + server.Sock() + ":1"}})
	c, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, server.Sock()))
	call := func(script string) string { return fmt.Sprintf("EVALSHA %x 1 k", sha1.Sum([]byte(script))) }
	c.Want("EVAL return(1) 1 k", "1")
	c.Want(call("return(1)"), "1")
	if stats := direct.Ask("INFO commandstats"); strings.Contains(stats, "script|load") {
		t.Errorf("the script was loaded:\n%s", stats)
	}

	c.Want("EVAL return(2) 2 k", "-ERR Number of keys") // refused before the server keeps the script
	must(t, c.Conn.Send(append(request(strings.Fields(call("return(2)"))...), request("SET", "k", "v")...)))
	reply, err := c.Conn.Reply()
	must(t, err)
	if string(reply) != ":2\r\n" {
		t.Errorf("the reply is %q", reply)
	}
}

func TestReloadAndUpgradeKeepAClusterWhoseSeedIsGone(t *testing.T) {
	t.Parallel()
	nodes, seed, sock := cluster.Start(t, "k", ""), cluster.StartNode(t, true), shortDir(t)+"/s"
	seed.Join(nodes.Masters[0].Node)
	deploy.AwaitSettled(t, nodes.Masters[0], seed)
	r := startReplaceable(t, fmt.Sprintf("p:\n  listen: %s\n  redis: true\n  %s\n  cluster: true\n  servers:\n   - %s:%d\n", sock, longTimeout, seed.Host, seed.Port))
	c := clientOn(t, connect(t, sock))
	c.Want("SET k 1", "OK")
	must(t, seed.Kill())
	r.signal(r.first, syscall.SIGUSR1)
	r.awaitLog("has been read again", 1)
	r.replace(r.first)
	r.awaitRetired()
	c.Want("GET k", "1")
}

func TestCursorsOfAKeyStayAtTheMaster(t *testing.T) {
	t.Parallel()
	nodes := cluster.Start(t, "k", "k")
	c := behindCluster(t, nodes, longTimeout, "read_from: replicas", "replica_lag_max: 60000").client(t)
	calls := func(command string) bool {
		return strings.Contains(nodes.Replicas[0].Ask("INFO", "commandstats"), "cmdstat_"+command+":")
	}
	nodes.Until("the replica answers reads", func() bool { return c.Ask("HLEN h") == "0" && calls("hlen") })
	for _, command := range []string{"hscan", "sscan", "zscan"} {
		c.Want(command+" h 0", "[0 []]")
		if calls(command) {
			t.Errorf("the replica has got %s", command)
		}
	}
}

// A master that has not seen a client's EVAL gets the text with the call, so that it may evict the script.
func TestGeneratedScriptsAreNeverLoaded(t *testing.T) {
	t.Parallel()
	nodes := cluster.Start(t, "kk", "")
	c := behindCluster(t, nodes, longTimeout).client(t)
	first, last := slot.TagOf(0), slot.TagOf(slot.Count-1)
	call := func(script string) string { return fmt.Sprintf("EVALSHA %x 1 %s", sha1.Sum([]byte(script)), last) }
	c.Want("EVAL return(1) 1 "+first, "1")
	c.Want(call("return(1)"), "1")
	c.Want("EVAL return(2) 1 "+first, "2")
	c.Want("MULTI", "OK")
	c.Want(call("return(2)"), "QUEUED")
	c.Want("EXEC", "[2]")
	if stats := nodes.Masters[1].Ask("INFO", "commandstats"); strings.Contains(stats, "script|load") {
		t.Errorf("a script was loaded:\n%s", stats)
	}
}

// A bulk of BullMQ's jobs calls one long script thousands of times, and the server holds the whole transaction in memory.
func TestTransactionSendsAScriptOnce(t *testing.T) {
	t.Parallel()
	server := peer.StartKvorum(t)
	sock, _ := start(t, pool{lines: []string{"servers:", " - " + server.Sock() + ":1"}})
	c, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, server.Sock()))
	c.Want("EVAL return(1) 1 k", "1")
	c.Want("SCRIPT LOAD return(2)", fmt.Sprintf("%x", sha1.Sum([]byte("return(2)"))))
	direct.Want("SCRIPT FLUSH", "OK")
	direct.Want("CONFIG RESETSTAT", "OK")
	c.Want("MULTI", "OK")
	for _, script := range []string{"return(1)", "return(2)", "return(1)", "return(2)"} {
		c.Want(fmt.Sprintf("EVALSHA %x 1 k", sha1.Sum([]byte(script))), "QUEUED")
	}
	c.Want("EXEC", "[1 2 1 2]")
	stats := direct.Ask("INFO commandstats")
	if !strings.Contains(stats, "cmdstat_eval:calls=1,") || !strings.Contains(stats, "cmdstat_script|load:calls=1,") {
		t.Errorf("a text was not sent exactly once:\n%s", stats)
	}
}
