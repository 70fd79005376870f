package proxy

import (
	"slices"
	"strings"
	"testing"

	"kvorum/test/sentineltest"
)

// startGroup starts a master and two replicas with min-sync-replicas 1, and a Sentinel that starts no failover. It returns them with a
// client of each server, the master's first.
func startGroup(t *testing.T, lines ...string) (*sentineltest.Ring, []client) {
	lines = append(lines, "min-sync-replicas 1", "min-sync-timeout 60000")
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "k", Masters: []string{"kkk"}, NodeLines: lines})
	r.Sentinels[0].Ask("SENTINEL", "SET", sentineltest.Name(0), "down-after-milliseconds", "600000")
	var direct []client
	for _, s := range r.Nodes[0] {
		c := clientOn(t, connect(t, s.Sock()))
		for _, field := range []string{"sync_members:3", "sync_members_changing:0", "sync_promise:holds"} {
			c.Await("INFO replication", field)
		}
		direct = append(direct, c)
	}
	return r, direct
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The master is replaced while the Sentinel notices nothing. No request is answered by the former master, which lags, and none gets its
// READONLY: all wait until the server that the Sentinel names is a master again.
func TestRequestsWaitWhileSentinelsNameAReplica(t *testing.T) {
	t.Parallel()
	for name, lines := range map[string][]string{
		"own connections":    nil,
		"shared connections": {"shared_connections: 1"},
		"ejection":           {"auto_eject_hosts: true", "server_failure_limit: 5"},
		"user without ROLE":  {"redis_user: app", "redis_auth: secret"},
		"cache":              {"cache_prefixes: x", "cache_ttl: 600000"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, direct := startGroup(t, "user app on >secret ~* &* +@all -@dangerous")
			former, successor := direct[0], direct[1]
			d := behindSentinels(t, r, append(lines, longTimeout)...)
			var clients []client
			for range 4 {
				c := d.client(t)
				if name == "user without ROLE" {
					c.Want("AUTH secret", "OK")
				}
				clients = append(clients, c)
			}
			pipeline, transaction, blocking, single := clients[0], clients[1], clients[2], clients[3]
			pipeline.AwaitIs("SET x old", "OK")
			pipeline.Want("GET x", "old")
			transaction.Want("MULTI", "OK")
			transaction.Want("GET x", "QUEUED")

			must(t, r.Sentinels[0].Pause())
			former.Want("CLIENT PAUSE 600000 WRITE", "OK") // as a replica it applies nothing
			successor.AwaitIs("REPLICAOF NO ONE", "OK")
			successor.AwaitIs("SET x new", "OK")
			successor.Want("RPUSH list element", "1")
			former.Await("ROLE", "slave")
			if name == "cache" {
				awaitLog(t, d.log, "it is a replica") // the connection for invalidations has ended, and with it the cache
			}

			must(t, pipeline.Send(slices.Concat(request("GET", "x"), request("INCR", "n"), request("GET", "n"))))
			awaitLog(t, d.log, "it is a replica")
			transaction.Say("EXEC")
			blocking.Say("BLPOP list 0")
			single.Say("GET x")

			former.Want("CLIENT UNPAUSE", "OK")
			former.AwaitIs("REPLICAOF NO ONE", "OK")
			pipeline.WantNext("new")
			switch reply := pipeline.Next(); {
			case reply == "1":
				pipeline.WantNext("1")
			case strings.Contains(reply, "may have been executed") && !strings.Contains(former.Ask("INFO commandstats"), "cmdstat_incr:"):
				// A busy machine has cut the pipeline, so the former master has closed the connection before it came to INCR.
				pipeline.WantNext("nil")
			default:
				t.Fatalf("INCR has got %q", reply)
			}
			transaction.WantNext("[new]")
			blocking.WantNext("[list element]")
			single.WantNext("new")
		})
	}
}

// The former master replaces all replies on its old connections by READONLY. It has neither written nor published, so a transaction
// is sent again.
func TestTransactionOnTheConnectionOfAFormerMaster(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]struct{ atFormer, reply string }{
		"STRLEN x":           {"cmdstat_strlen:", "[1 1]"},
		"PUBLISH news hello": {"errorstat_READONLY:", "[1 0]"},
	} {
		t.Run(strings.Fields(command)[0], func(t *testing.T) {
			t.Parallel()
			r, direct := startGroup(t)
			former, successor := direct[0], direct[1]
			c := behindSentinels(t, r, longTimeout).client(t)
			c.AwaitIs("SET x 1", "OK")
			must(t, r.Sentinels[0].Pause())
			successor.AwaitIs("REPLICAOF NO ONE", "OK")
			former.Await("ROLE", "slave")
			former.Await("INFO replication", "master_link_status:up")
			c.Want("MULTI", "OK")
			c.Want("GET x", "QUEUED")
			c.Want(command, "QUEUED")
			c.Say("EXEC")
			former.Await("INFO commandstats errorstats", want.atFormer)
			former.AwaitIs("REPLICAOF NO ONE", "OK")
			c.WantNext(want.reply)
		})
	}
}

// While the replicas hang, the first write is executed and gets UNCONFIRMED: it is not repeated. The second one is refused with
// NOREPLICAS, and is repeated until they are back.
func TestNoReplicasIsRetriedAndUnconfirmedIsNot(t *testing.T) {
	t.Parallel()
	r, direct := startGroup(t)
	master, replicas := direct[0], r.Nodes[0][1:]
	c := behindSentinels(t, r, longTimeout).client(t)
	c.AwaitIs("SET n 0", "OK")
	for _, s := range replicas {
		must(t, s.Pause())
	}
	c.Say("INCR n")
	master.Await("INFO commandstats", "cmdstat_incr:calls=1,")
	master.Want("CONFIG SET min-sync-timeout 100", "OK")
	c.WantNext("-UNCONFIRMED")

	master.Await("INFO replication", "sync_promise:broken")
	master.Want("CONFIG RESETSTAT", "OK")
	c.Say("INCR n")
	master.Await("INFO errorstats", "errorstat_NOREPLICAS")
	master.Want("CONFIG SET min-sync-timeout 60000", "OK")
	for _, s := range replicas {
		must(t, s.Resume())
	}
	c.WantNext("2")
}

// A write waits for a master that lacks the replicas of min-replicas-to-write, as one does just after its promotion. If the lack lasts,
// writes get their error at once, although reads succeed between them.
func TestWritesWaitForMinReplicasToWrite(t *testing.T) {
	t.Parallel()
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "k", Masters: []string{"kk"}})
	master := clientOn(t, connect(t, r.Nodes[0][0].Sock()))
	waits, timesOut := behindSentinels(t, r, longTimeout).client(t), behindSentinels(t, r, "timeout: 1000").client(t)
	timesOut.AwaitIs("SET n 0", "OK")
	master.Want("CONFIG SET min-replicas-to-write 2", "OK")
	waits.Say("INCR n")
	master.Await("INFO errorstats", "errorstat_NOREPLICAS")
	for range 100 { // if each write waited for its timeout, that of the client with the long one would end, too
		timesOut.Want("INCR n", "-")
		timesOut.AwaitIs("GET n", "0")
	}
	master.Want("CONFIG SET min-replicas-to-write 0", "OK")
	waits.WantNext("1")
}
