package proxy

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
)

// awaitScript waits until a server has a script, or does not have it.
func awaitScript(t *testing.T, s *peer.Server, name string, has int) {
	t.Helper()
	clientOn(t, connect(t, s.Sock())).AwaitIs("SCRIPT EXISTS "+name, fmt.Sprintf("[%d]", has))
}

// A script that was loaded through one proxy reaches the replicas, also one that comes later, so another proxy runs it after a failover.
func TestLoadedScriptsReachAllNodesOfACluster(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "rr", "r", "--cluster-node-timeout", "600000")
	loader, runner := behindCluster(t, c, longTimeout).client(t), behindCluster(t, c, longTimeout).client(t)
	flushed := loader.Ask("SCRIPT LOAD return(1)")
	awaitScript(t, c.Replicas[0].Server, flushed, 1)
	loader.Want("SCRIPT FLUSH", "OK")
	awaitScript(t, c.Replicas[0].Server, flushed, 0)

	name := loader.Ask("SCRIPT LOAD return(7)")
	awaitScript(t, c.Replicas[0].Server, name, 1)
	late := cluster.StartNode(t, false)
	late.Join(c.Masters[1].Node)
	c.Until("that the new node is a replica", func() bool { return late.Ask("CLUSTER", "REPLICATE", c.Masters[1].ID) == "OK" })
	awaitScript(t, late.Server, name, 1)

	if err := c.Masters[0].Kill(); err != nil {
		t.Fatal(err)
	}
	c.Replicas[0].Must("CLUSTER", "FAILOVER", "TAKEOVER")
	runner.Want("EVALSHA "+name+" 1 {b}k", "7")
}

// With Sentinels, too, the replicas get a loaded script.
func TestLoadedScriptsReachTheReplicasOfSentinels(t *testing.T) {
	t.Parallel()
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "k", Masters: []string{"kr"}, MasterLines: []string{"down-after-milliseconds 600000"}})
	awaitScript(t, r.Nodes[0][1].Server, behindSentinels(t, r, longTimeout).client(t).Ask("SCRIPT LOAD return(7)"), 1)
}

// kvorum shows a proxy the source of a script that has been loaded elsewhere.
func TestProxyAsksForAScriptWithoutKeys(t *testing.T) {
	t.Parallel()
	masters := []*peer.Server{peer.StartKvorum(t), peer.StartKvorum(t)}
	var harmless, counting string
	for _, s := range masters {
		direct := clientOn(t, connect(t, s.Sock()))
		harmless, counting = direct.Ask("SCRIPT LOAD return(9)"), direct.Ask("SCRIPT LOAD return(redis.call('DBSIZE'))")
	}
	sock, _ := start(t, pool{masters, []string{longTimeout}})
	c := clientOn(t, connect(t, sock))
	c.Want("EVALSHA "+harmless+" 0", "9")
	c.Want("EVALSHA "+counting+" 0", "-CROSSSLOT The script uses DBSIZE")
}

// A script or function that names no keys and would see only one server's keys is refused before it runs. With one server it runs.
func TestScriptsWithoutKeys(t *testing.T) {
	t.Parallel()
	const purge = "return(redis.call('DEL',unpack(redis.call('KEYS',ARGV[1]))))"
	const keyspace, undeclared = "-CROSSSLOT The script uses KEYS and the call names no keys", "-CROSSSLOT The script uses GET and the call names no keys"
	const computed = "-CROSSSLOT The script computes the name of a command"
	d := fixedServers(t)
	c := d.client(t)
	c.Want("MSET a 1 b 1 c 1 d 1 e 1 f 1", "OK")
	name := c.Ask("SCRIPT LOAD " + purge)
	for _, library := range []string{
		"#!lua name=wide\nredis.register_function('count', function() return redis.call('DBSIZE') end)",
		"#!lua name=narrow\nredis.register_function('seven', function() return 7 end)\nredis.register_function('six', function() return 6 end)",
		"#!lua name=mixed\nredis.register_function('eight', function() return 8 end)\n" +
			"redis.register_function('list', function(keys) return redis.call('KEYS', keys[1]) end)",
	} {
		if _, err := c.DoChecked("FUNCTION", "LOAD", library); err != nil {
			t.Fatal(err)
		}
	}
	for request, want := range map[string]string{
		"EVAL " + purge + " 0 *":                            keyspace,
		"EVAL_RO return(redis.call('keys','*')) 0":          keyspace,
		"EVALSHA " + name + " 0 *":                          keyspace,
		"EVALSHA " + strings.ToUpper(name) + " 0 *":         keyspace,
		"EVAL return(redis.call(unpack(ARGV))) 0 ECHO keys": computed,
		"FCALL eight 0":                                     "-CROSSSLOT The function's library uses KEYS",
		"FCALL eight 1 a":                                   "8",
		"FCALL six 0":                                       "6",
		"EVALSHA " + strings.Repeat("1", 40) + " 0":         "-NOSCRIPT",
		"EVAL return(redis.call('GET',ARGV[1])) 0 a":        undeclared,
		"FCALL COUNT 0":                                     "-CROSSSLOT The function uses DBSIZE",
		"FCALL seven 0":                                     "7",
		"FCALL nosuch 0":                                    "-ERR Function not found",
		"EVAL return(redis.call(unpack(ARGV))) 1 a ECHO x":  "x",
		"EVAL return('keys') 0":                             "keys",
	} {
		c.Want(request, want)
	}
	c.wantExec("-EXECABORT Transaction discarded because of: "+computed[1:], "EVAL return(redis.call(unpack(ARGV))) 0 ECHO x")
	c.wantExec("[1 1]", "GET a", "EVAL return(redis.call(unpack(ARGV))) 0 GET a")
	c.wantExec("[-ERR Function not found 7]", "FCALL nosuch 0", "FCALL seven 0")
	for _, s := range d.masters { // the proxy has just listed the functions
		_, err := connect(t, s.Sock()).DoChecked("FUNCTION", "LOAD", "#!lua name=new\nredis.register_function('wipe', function() redis.call('FLUSHDB') end)")
		must(t, err)
	}
	c.Want("FCALL wipe 0", "-CROSSSLOT The function uses FLUSHDB")
	c.Want("MULTI", "OK")
	c.Want("DEL a", "QUEUED")
	c.Want("EVALSHA "+name+" 0 *", "QUEUED")
	c.Want("EXEC", "-EXECABORT Transaction discarded because of: "+keyspace[1:])

	// Another proxy has not seen the script, and Redis does not show it. Its file tolerates keys that a request does not name.
	sock, log := start(t, pool{d.masters, []string{longTimeout}})
	other := clientOn(t, connect(t, sock))
	other.Want("EVALSHA "+name+" 0 *", "-NOSCRIPT")
	other.Want("EVAL "+purge+" 0 *", keyspace)
	other.Want("EVAL return(redis.call('GET',ARGV[1])) 0 none", "nil")
	awaitLog(t, log, "EVAL names no keys although its script uses some")
	c.Want("DBSIZE", "6")

	for _, s := range d.masters {
		clientOn(t, connect(t, s.Sock())).Want("ACL SETUSER app on >p ~* +@all -function", "OK")
	}
	sock, _ = start(t, pool{d.masters, []string{longTimeout, "redis_user: app", "redis_auth: p"}})
	limited := clientOn(t, connect(t, sock))
	limited.Want("AUTH p", "OK")
	limited.Want("FCALL seven 0", "-CROSSSLOT The call names no keys, and the proxy may not read the function")

	sock, _ = start(t, pool{d.masters[:1], []string{longTimeout}})
	single := clientOn(t, connect(t, sock))
	single.Want("SET g 1", "OK")
	single.Want("EVALSHA "+name+" 0 g", "1")
}

// wantExec runs a transaction, and checks the reply to EXEC.
func (c client) wantExec(want string, requests ...string) {
	c.T.Helper()
	c.Want("MULTI", "OK")
	for _, request := range requests {
		c.Want(request, "QUEUED")
	}
	c.Want("EXEC", want)
}
