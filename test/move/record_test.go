package move

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvorum/test/cluster"
	"kvorum/test/peer"
)

const record = "__kvorum_move__:shop"

// newSmallWorld returns a world with a cluster of one node, and a pool of one server with one proxy.
func newSmallWorld(t *testing.T, moreOldArgs ...string) (*world, *cluster.Node, client) {
	t.Parallel()
	return startSmallWorld(t, moreOldArgs...)
}

// startSmallWorld is newSmallWorld for a test that is parallel already.
func startSmallWorld(t *testing.T, moreOldArgs ...string) (*world, *cluster.Node, client) {
	w := newPlace(t)
	w.cluster = cluster.Start(t, "k", "", "--repl-diskless-sync-delay", "0")
	w.old = []*peer.Server{peer.StartOracle(t, append(moreOldArgs, oldArgs...)...)}
	w.addPool(1)
	w.awaitReport("shop", "run_id")
	return w, w.cluster.Masters[0], w.connect(w.proxies[0].sock)
}

// startOtherPool starts a proxy for one server, which is called server0 as in the first pool.
func (w *world) startOtherPool(name, server string) (*proxy, client) {
	return w.startPoolOf(name, server, "server0")
}

// startPoolOf starts a proxy for one server with a name, which may be empty.
func (w *world) startPoolOf(name, server, serverName string) (*proxy, client) {
	p := w.startPoolWith(name, server, serverName, "moves_to: "+w.nodes())
	w.awaitReport(name, p.sock)
	return p, w.connect(p.sock)
}

// startPoolWith starts a proxy for one server, with further directives.
func (w *world) startPoolWith(name, server, serverName string, lines ...string) *proxy {
	sock := filepath.Join(w.dir, fmt.Sprint("other", len(w.proxies)))
	text := strings.Replace(poolText(sock, []string{server}, lines), "shop", name, 1)
	text = strings.Replace(text, " server0", strings.TrimRight(" "+serverName, " "), 1)
	return w.startProxy(sock, w.write(filepath.Base(sock)+".yml", text))
}

// addMovesTo gives moves_to to a running proxy.
func (w *world) addMovesTo(p *proxy) {
	w.reload(p, w.read(p.args[1])+"  moves_to: "+w.nodes()+"\n", "has been read again")
}

// restart kills a proxy and starts it again.
func (w *world) restart(p *proxy) client {
	w.signal(p.program, syscall.SIGKILL)
	p.end(w.t)
	w.startAgain(p)
	return w.connect(p.sock)
}

// The record is no user data: not on the master, its replicas (one is Redis), after a restart from the AOF, or after a full resync.
func TestRecordIsNeitherListedNorFlushedNorEvicted(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "k", "kr", "--appendonly", "yes", "--repl-diskless-sync-delay", "0")
	w, master := newPlace(t), c.Masters[0]
	m := w.connect(master.Sock())
	m.Want("HSET "+record+" entry 1", "1")
	m.Want("SET "+record+"-with-ttl 1 EX 100000", "OK")
	for _, flush := range []string{"FLUSHALL", "FLUSHDB SYNC", "EVAL return(redis.call('FLUSHALL')) 0"} {
		m.Want("SET user 1", "OK")
		m.Want("KEYS *", "[user]")
		m.Want("DBSIZE", "1")
		m.Want("RANDOMKEY", "user")
		m.Want(flush, "OK")
		m.Want("KEYS __kvorum_move__:*", "["+record+"]")
		m.Want("SCAN 0 COUNT 100", "[0 []]")
		m.Want("RANDOMKEY", "nil")
	}
	for _, policy := range []string{"allkeys-lru", "allkeys-lfu", "allkeys-random"} {
		m.Want("SET user 1", "OK")
		m.Want("CONFIG SET maxmemory-policy "+policy+" maxmemory 1", "OK")
		m.Await("SET more 1", "-OOM")
		m.AwaitIs("DBSIZE", "0")
		m.Want("HSET "+record+" ballast 1", "-OOM") // only the scripts of the migration, with allow-oom, pass the limit
		m.Want("EVAL return(redis.call('HSET',KEYS[1],'ballast',1)) 1 "+record, "-OOM")
		m.Want("CONFIG SET maxmemory 0", "OK")
		m.Want("HGET "+record+" entry", "1")
	}
	m.Want("SET last 1", "OK")
	for _, replica := range c.Replicas {
		r := w.connect(replica.Sock())
		r.Want("READONLY", "OK")
		r.AwaitIs("GET last", "1")
		r.Want("HGET "+record+" entry", "1")
	}

	late := cluster.StartNode(t, true)
	l := w.connect(late.Sock())
	for _, request := range []string{"CLUSTER ADDSLOTSRANGE 0 16383", "SET " + record + "-former 1", "FLUSHALL", "CLUSTER DELSLOTSRANGE 0 16383"} {
		l.AwaitIs(request, "OK") // the node counts as empty, and can become a replica
	}
	late.Join(master.Node)
	l.AwaitIs("CLUSTER REPLICATE "+master.ID, "OK")
	l.Await("INFO replication", "master_link_status:up")
	l.AwaitIs("DBSIZE", "1")
	l.Want("KEYS __kvorum_move__:*", "["+record+"]")

	for _, n := range append(c.Replicas, late, master) {
		w.must(n.Kill())
	}
	w.must(master.StartAgain())
	m = w.connect(master.Sock())
	m.AwaitIs("FLUSHALL", "OK")
	m.Want("KEYS __kvorum_move__:*", "["+record+"]")
	m.Want("CLUSTER RESET", "OK")
	m.Want("KEYS __kvorum_move__:*", "[]")
}

// The record goes with its slot, also from a node that shows no keys at all.
func TestRecordMigratesWithItsSlot(t *testing.T) {
	t.Parallel()
	w := newPlace(t)
	w.cluster = cluster.Start(t, "kk", "")
	for _, n := range w.cluster.Masters {
		n.Ask("HSET", record, "entry", "1") // the other master redirects
	}
	for _, whole := range []bool{true, false} {
		from, to := w.storeOf(), w.otherMaster()
		number := from.Ask("CLUSTER", "KEYSLOT", record)
		if whole {
			from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", number, number, "NODE", to.ID)
		} else {
			to.Must("CLUSTER", "SETSLOT", number, "IMPORTING", from.ID)
			from.Must("CLUSTER", "SETSLOT", number, "MIGRATING", to.ID)
			if w.start("cluster", "fix", addressOf(from), "--yes").end(t) != 0 {
				t.Fatal("fix does not complete the slot migration")
			}
		}
		target := w.connect(to.Sock())
		target.AwaitIs("HGET "+record+" entry", "1")
		w.connect(from.Sock()).AwaitIs("KEYS "+record, "[]")
		target.Await("CLUSTER GETSLOTMIGRATIONS", "success")
		w.connect(from.Sock()).Await("CLUSTER GETSLOTMIGRATIONS", "success")
		target.Want("FLUSHALL", "OK")
		target.Want("DBSIZE", "0")
		target.Want("HGET "+record+" entry", "1")
	}
}

// A proxy that starts finds the keys after FLUSHALL, and a cluster at its maxmemory can be left.
func TestFullOrFlushedClusterStillSaysWhereTheKeysAre(t *testing.T) {
	w, node, c := newSmallWorld(t)
	c.Want("SET flushed 1", "OK")
	w.imports("", 0, "The cluster has all keys")
	w.signal(w.proxies[0].program, syscall.SIGKILL)
	w.proxies[0].end(t)
	node.Must("FLUSHALL")
	node.Must("SET", "kept", "1")
	node.Must("CONFIG", "SET", "maxmemory", "1")
	w.startAgain(w.proxies[0])
	c = w.connect(w.proxies[0].sock)
	c.Want("MGET flushed kept", "[nil 1]")
	c.Want("SET more 1", "-OOM")
	w.imports("--back --yes", 0, "The old servers have all keys")
	c = w.restart(w.proxies[0])
	c.Want("MGET flushed kept", "[nil 1]")
	c.Want("SET more 1", "OK")
}
