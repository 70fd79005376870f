package move

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
	"kvorum/test/talk"
)

// samples write a key of each type, and read it.
var samples = []struct{ write, read, want string }{
	{"SET text hello EX 100000", "GET text", "hello"},
	{"RPUSH list a b c", "LRANGE list 0 -1", "[a b c]"},
	{"HMSET hash f 1 g 2", "HMGET hash f g", "[1 2]"},
	{"SADD set 7", "SMEMBERS set", "[7]"},
	{"ZADD zset 0.1 a 2 b", "ZRANGEBYSCORE zset 0.1 1", "[a]"},
	{"PFADD visitors a b", "PFCOUNT visitors", "2"},
}

func (c client) writeSamples() {
	c.T.Helper()
	for _, s := range samples {
		if reply := c.Ask(s.write); reply[0] == '-' {
			c.T.Fatalf("%s: %s", s.write, reply)
		}
	}
}

func (c client) wantSamples() {
	c.T.Helper()
	for _, s := range samples {
		c.Want(s.read, s.want)
	}
	c.Want("EVAL return(redis.call('TTL',KEYS[1])>1000) 1 text", "1")
}

// awaitReport waits until a proxy has told the cluster a text.
func (w *world) awaitReport(pool, text string) {
	w.t.Helper()
	wait.For(w.t, "a proxy reports "+text, func() bool {
		for _, n := range w.cluster.Masters {
			if v, err := n.Do("HGETALL", "__kvorum_move__:"+pool); err == nil && strings.Contains(talk.Flat(v), text) {
				return true
			}
		}
		return false
	})
}

// elsewhere returns a connection to an old server on which the proxies do not look for a key.
func (w *world) elsewhere(c client, key string) client {
	if c.Ask("PROXY WHERE "+key) == w.old[0].Sock() {
		return w.connect(w.old[1].Sock())
	}
	return w.connect(w.old[0].Sock())
}

// The whole way of an operator: the objections of the import, the move, the move back, the move again, and its end. No client gets an error.
func TestPoolMovesToTheClusterAndBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "", "--cluster-databases", "2")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...), peer.StartKvorum(t, oldArgs...)}
	w.addPool(2)
	c, second, waiter, listener := w.connect(w.proxies[0].sock), w.connect(w.proxies[1].sock), w.connect(w.proxies[1].sock), w.connect(w.proxies[1].sock)
	c.writeSamples()
	c.Want("XADD stream 1-1 f v", "1-1")
	second.Want("SELECT 1", "OK")
	second.Want("SET text second", "OK")
	w.elsewhere(c, "text").Want("SET text outdated", "OK")
	w.elsewhere(c, "lost").Want("SET lost found", "OK")
	for _, request := range []string{"WATCH {a}", "MULTI", "GET {b}", "EXEC", "SORT none GET #", "SUNION set other"} {
		c.Ask(request)
	}
	c.Ask("EVAL return(redis.call('GET',ARGV[1])) 0 text")
	w.awaitReport("shop", "SUNION")
	w.awaitReport("shop", "EVAL without keys")
	listener.Want("SUBSCRIBE news", "[subscribe news 1]")
	waiter.Say("BLPOP jobs 0")
	cs := w.startClients()

	w.imports("--dry-run", 0, "WATCH: 1 times", "SORT: 1 times", "SUNION: 1 times", "EVAL without keys, whose script uses GET: 1 times",
		`"lost": on server`, "1 keys are on several servers")
	w.imports("--yes", 1, "--strays leave")
	w.imports("--strays take", 1, "Move the keys although")
	w.imports("--close", 1, "no migration to close")
	w.imports("--yes --strays take", 0, "The cluster has all keys")
	cs.awaitProgress()
	c.wantSamples()
	c.Want("GET lost", "found")
	second.Want("GET text", "second")
	c.Await("INFO proxy", "move:keys=cluster,step=moved")
	for _, s := range w.old {
		w.connect(s.Sock()).Want("GET text", "-MASTERDOWN")
		w.connect(s.Sock()).Want("SET text 1", "-READONLY")
	}
	c.Want("RPUSH jobs one", "1")
	if got := waiter.Next(); got != "[jobs one]" {
		t.Errorf("the client that has waited during the move gets %s", got)
	}
	if _, err := listener.Reply(); err == nil {
		t.Error("the subscriber may have missed messages during the move, and is still connected")
	}
	w.imports("", 0, "moved to the cluster already")

	c.Want("DEL lost", "1")
	c.Want("SET fresh 1", "OK")
	w.imports("--back", 1, "Empty the 2 old servers")
	w.imports("--back --yes", 0, "The old servers have all keys")
	cs.awaitProgress()
	c.wantSamples()
	c.Want("MGET lost fresh", "[nil 1]")
	c.Want("XLEN stream", "1")
	second.Want("GET text", "second")
	w.connect(c.Ask("PROXY WHERE fresh")).Want("GET fresh", "1")

	c.Want("DEL fresh", "1")
	w.imports("--yes", 1, "after the rollback")
	w.imports("--yes --leftovers delete", 0, "The cluster has all keys")
	c.Want("GET fresh", "nil")
	w.imports("--close", 0, "The migration is closed")
	w.imports("--back --yes", 1, "is closed")
	cs.awaitProgress()
	c.wantSamples()

	p := w.proxies[0]
	text, _ := os.ReadFile(p.args[1])
	w.reload(p, strings.Replace(string(text), "moves_to:", "#", 1), "its keys have moved to the cluster")
	w.reload(p, fmt.Sprintf("shop:\n  listen: %s\n  cluster: true\n  timeout: 120000\n  servers: %s\n", p.sock, addressOf(w.cluster.Masters[0])), "has been read again")
	cs.awaitProgress()
}

// reload gives a proxy another file, and waits until its log has a text.
func (w *world) reload(p *proxy, file, logged string) {
	w.t.Helper()
	before := strings.Count(p.log.Text(), logged)
	if err := os.WriteFile(p.args[1], []byte(file), 0o600); err != nil {
		w.t.Fatal(err)
	}
	w.signal(p.program, syscall.SIGUSR1)
	wait.For(w.t, "the proxy logs "+logged, func() bool { return strings.Count(p.log.Text(), logged) > before })
}

func (w *world) signal(p program, s syscall.Signal) {
	w.t.Helper()
	if err := p.Signal(s); err != nil {
		w.t.Fatal(err)
	}
}

// An import that is killed while the old servers refuse everything leaves no client with an error: a proxy gives the move up and reopens the
// servers. The pool has a database of its own, and a proxy that starts after the move needs no old server.
func TestProxiesGiveUpForAnImportThatIsKilled(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "")
	w.old = []*peer.Server{peer.StartOracle(t, append(oldArgs, "--min-replicas-max-lag", "7")...)}
	w.addPool(1, "redis_db: 3")
	cs, old := w.startClients(), w.connect(w.old[0].Sock())
	w.trap.set("slave-serve-stale-data", "no")
	p := w.startImport()
	w.trap.await(t, p)
	old.Await("GET key", "MASTERDOWN")
	w.signal(p, syscall.SIGKILL)
	w.trap.release()
	w.shortenHold("shop")
	cs.awaitProgress()
	old = w.connect(w.old[0].Sock())
	old.Await("CONFIG GET min-replicas-to-write", " 0]")
	old.Want("CONFIG GET min-replicas-max-lag", "[min-replicas-max-lag 7]")

	w.imports("", 1, "--resume")
	w.imports("--resume", 0, "The cluster has all keys")
	w.imports("--back --yes", 0, "The old servers have all keys")
	old = w.connect(w.old[0].Sock())
	old.Want("SELECT 3", "OK")
	old.Want("EXISTS "+counter(0), "1")
	for _, n := range w.cluster.Masters {
		n.Must("FLUSHALL")
	}
	w.awaitReport("shop", "placement")
	w.imports("", 0, "The cluster has all keys")
	cs.awaitProgress()
	cs.mayFail.Store(true)
	if err := w.old[0].Kill(); err != nil {
		t.Fatal(err)
	}
	w.signal(w.proxies[0].program, syscall.SIGKILL)
	w.proxies[0].end(t)
	w.startAgain(w.proxies[0])
	cs.awaitProgress()
}

// shortenHold lets the time pass for which the proxies wait for the import. A short --hold would let them give up before the import has come to
// the step of the test.
func (w *world) shortenHold(pool string) {
	const script = `local e = redis.call('HGET', KEYS[1], 'entry')
if string.find(e, '"closing"') then redis.call('HSET', KEYS[1], 'entry', (string.gsub(e, '"hold_ms":%d+', '"hold_ms":300'))) end`
	for _, n := range w.cluster.Masters {
		_, _ = n.Do("EVAL", script, "1", "__kvorum_move__:"+pool) // the other masters redirect
	}
}

// What stands in the way is named before anything changes.
func TestImportOfAPoolSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...), peer.StartOracle(t, append(oldArgs, "--rename-command", "CONFIG", "")...)}
	w.addPool(1)
	w.imports("", 1, "cannot be made to refuse clients")
	w.imports("--copy", 1, "only moved")
	w.imports("--pool carts", 1, "has no pool carts")
	one, movesTo := []string{w.old[0].Sock()}, []string{"moves_to: " + w.nodes()}
	for file, problem := range map[string]string{
		poolText("/a", one, nil): "has the directive moves_to",
		poolText("/a", one, movesTo) + strings.Replace(poolText("/b", one, nil), "shop", "carts", 1): "The pool carts uses the server server0, too",
		poolText("/a", one, append(movesTo, "auto_eject_hosts: true")):                               "auto_eject_hosts must be false",
		poolText("/a", one, []string{"moves_to: nowhere"}):                                           "must be HOST:PORT",
		poolText("/a", one, movesTo):                                                                 "looks for keys on other servers",
	} {
		w.awaitReport("shop", "placement")
		w.from[1] = w.write("wrong.yml", file)
		w.imports("", 1, problem)
	}
}

// The masters of Sentinels move, with passwords on both sides. FLUSHALL through the proxy does not send it back to the old servers.
func TestMastersOfSentinelsMove(t *testing.T) {
	needsAll(t)
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "r", Masters: []string{"rr", "kk"}, Password: "old"})
	w := newWorld(t, "")
	for _, n := range w.cluster.Masters {
		n.Must("ACL", "SETUSER", "mover", "on", ">new", "+@all", "~*", "&*")
	}
	sock := filepath.Join(w.dir, "proxy")
	text := fmt.Sprintf("shop:\n  listen: %s\n  timeout: 120000\n  redis_auth: old\n  sentinels: %s:%d\n  sentinel_auth: old\n"+
		"  moves_to: %s\n  moves_to_user: mover\n  moves_to_auth: new\n  servers:\n", sock, r.Sentinels[0].Host, r.Sentinels[0].Port, w.nodes())
	for i, nodes := range r.Nodes {
		text += fmt.Sprintf("   - %s:%d:1 %s\n", nodes[1].Host, nodes[1].Port, sentineltest.Name(i)) // the Sentinels know better
	}
	w.from = []string{"--from-pool", w.write("shop.yml", text)}
	w.startProxy(sock, w.from[1])
	c := w.connect(sock)
	c.Want("AUTH old", "OK")
	c.writeSamples()
	w.imports("", 0, "The cluster has all keys")
	c.wantSamples()
	c.Await("INFO proxy", "pool_kind:cluster")
	c.Want("FLUSHALL", "OK")
	w.awaitReport("shop", `"in_cluster":true`)
	c.writeSamples()
	w.imports("--back --yes", 0, "The old servers have all keys")
	for i := range r.Nodes {
		state := r.Sentinels[0].Must("SENTINEL", "MASTER", sentineltest.Name(i)).Elems
		at := slices.IndexFunc(state, func(v resp.Value) bool { return string(v.Str) == "role-reported" })
		if role := string(state[at+1].Str); role != "master" {
			t.Errorf("the rollback has ended although the Sentinel sees the role %s, and may fail over", role)
		}
	}
	c.wantSamples()
	c.Await("INFO proxy", "pool_kind:sentinels")
}

// The import reads the stream of a server, but WAIT does not count it as a replica: the decision of a move back relies on WAIT.
func TestWaitDoesNotCountTheImport(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
	w.addPool(1)
	old, writer, earlier := w.connect(w.old[0].Sock()), w.connect(w.old[0].Sock()), w.connect(w.old[0].Sock())
	earlier.Say("PSYNC ? -1") // a server counts its offset from its first replica on
	old.Await("INFO replication", "connected_slaves:1")
	earlier.Close()
	old.Await("INFO replication", "connected_slaves:0")
	writer.Want("SET "+counter(0)+" 1", "OK")
	w.trap.set("DUMP", counter(0))
	w.trap.await(t, w.startImport())
	old.Await("INFO replication", "state=online")
	writer.Want("WAIT 1 1500", "0") // the import acknowledges once a second
}
