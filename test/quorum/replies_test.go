package quorum

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/client"
	"kvorum/internal/need"
	"kvorum/internal/wait"
)

// hasCalls reports whether a server has executed a command so many times.
func (m *member) hasCalls(name, count string) bool {
	return strings.HasPrefix(client.ParseInfo(m.ask("INFO commandstats"))["cmdstat_"+name], "calls="+count+",")
}

// awaitCalls waits until hasCalls.
func (m *member) awaitCalls(name, count string) {
	m.t.Helper()
	wait.For(m.t, name+" has been executed", func() bool { return m.hasCalls(name, count) }, m.explain)
}

func (m *member) awaitBlocked(count string) {
	m.t.Helper()
	wait.For(m.t, "clients wait", func() bool { return client.ParseInfo(m.ask("INFO clients"))["blocked_clients"] == count })
}

// While the replicas stand still, nobody learns of a write: not by a reply, a message or an invalidation.
func TestNothingIsShownBeforeItIsSafe(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--notify-keyspace-events", "K$", "--io-threads", "2")
	m := g[0]
	m.want("SET cached 0", "OK")
	listener := m.send("SUBSCRIBE news __keyspace@0__:x").want("subscribe", "subscribe")
	sentinel := m.send("SUBSCRIBE __sentinel__:hello").want("subscribe")
	cache := m.send("HELLO 3", "CLIENT TRACKING ON", "GET cached").want("server", "OK", "0")
	popper := m.send("BLPOP list 0")
	m.awaitBlocked("1")
	m.must(g[1].Pause())
	m.must(g[2].Pause())

	writer := m.queue("PUBLISH news hello", "SET x 1", "SET cached 1", "RPUSH list a").send("EXEC")
	m.awaitCalls("exec", "1")
	reader, loser, script := m.send("GET x"), m.send("SETNX x 2"), m.send("EVAL return(redis.call('get','x')) 0")
	m.awaitCalls("setnx", "1")
	m.awaitCalls("get", "3")
	m.want("PUBLISH __sentinel__:hello there", "1")
	sentinel.want("message __sentinel__:hello there")
	m.want("PING", "PONG")
	for i, c := range []conn{listener, cache, popper, writer, reader, loser, script} {
		if c.Arrived() {
			t.Fatalf("client %d has been shown something", i)
		}
	}

	m.must(g[1].Resume())
	writer.want("1 OK OK 1")
	reader.want("1")
	loser.want("0")
	script.want("1")
	popper.want("list a")
	listener.want("message news hello", "message __keyspace@0__:x set")
	cache.want("invalidate cached")
	m.must(g[2].Resume())
}

func TestReplicaShowsOnlyWhatIsSafe(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--min-sync-replicas", "2")
	g[0].want("SET x old", "OK")
	g[1].want("GET x", "old")
	g[0].must(g[2].Pause())
	writer := g[0].send("SET x new")
	g[1].awaitCalls("set", "2")
	reader := g[1].send("GET x")
	g[1].awaitCalls("get", "2")
	g[1].want("PING", "PONG")
	if reader.Arrived() || writer.Arrived() {
		t.Fatal("a value has been shown that only one replica has")
	}
	g[0].must(g[2].Resume())
	reader.want("new")
	writer.want("OK")
}

func TestMasterWithoutReplicasRefusesInWords(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	m := g[0]
	popper := m.send("BLPOP list 0")
	m.awaitBlocked("1")
	m.must(g[1].Pause())
	m.must(g[2].Pause())
	writer := m.send("SET x 1", "STRLEN x")
	m.awaitCalls("set", "1")
	reader, script := m.send("GET x"), m.queue("GET x", "EVAL redis.call('incr','y') 0").send("EXEC")
	m.awaitCalls("get", "2")
	m.awaitCalls("exec", "1")
	m.want("CONFIG SET min-sync-timeout 100", "OK")
	// Each executed request gets an error. A busy machine may have cut the pipeline after SET, and then STRLEN has never run.
	writer.want("-UNCONFIRMED ")
	if m.hasCalls("strlen", "1") {
		writer.want("-UNCONFIRMED ")
	}
	writer.want("EOF")
	reader.want("-NOREPLICAS ", "EOF")
	script.want("-UNCONFIRMED ")
	popper.want("-NOREPLICAS ")
	m.send("SET x 2", "GET x", "PING").want("-NOREPLICAS ", "-NOREPLICAS ", "PONG")
	wait.For(t, "INFO, the log and a Sentinel's PING say why", func() bool {
		info := m.info()
		return info["sync_promise"] == "broken" && strings.Contains(info["sync_promise_reason"], g[2].address()) && strings.Contains(m.Log(), "does not hold")
	}, m.explain)

	m.want("CONFIG SET min-sync-timeout 600000", "OK")
	m.must(g[1].Resume())
	m.await("GET x", "1") // no other master was chosen, so nothing is dropped
	m.must(g[2].Resume())
}

// Only a request that has changed or published something is told that it was executed.
func TestErrorSaysWhatTheRequestHasDone(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	m := g[0]
	m.want("SET lock mine", "OK")
	popper, waiter := m.send("BLPOP jobs 0"), m.send("BLMOVE jobs taken LEFT LEFT 0")
	m.awaitBlocked("2")
	m.must(g[1].Pause())
	acted := []conn{m.send("RPUSH jobs a b"), popper, waiter, m.send("EVAL redis.call('publish','news','x') 0")}
	m.awaitCalls("rpush", "1")
	idle := []conn{m.send("SETNX lock yours"), m.send("EVALSHA 0 0"), m.send("EVAL redis.call('del','absent') 0"), m.queue("HDEL absent f").send("EXEC")}
	for name, count := range map[string]string{"setnx": "1", "evalsha": "1", "eval": "2", "exec": "1"} {
		m.awaitCalls(name, count)
	}
	m.want("CONFIG SET min-sync-timeout 100", "OK")
	for _, c := range acted {
		c.want("-UNCONFIRMED ")
	}
	for _, c := range idle {
		c.want("-NOREPLICAS ")
	}
	m.must(g[1].Resume())
}

// After a planned failover, the former master neither writes nor publishes for its clients, and tells them so.
func TestFormerMasterPermitsARetry(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	scripted, queued := g[0].send("SET lock mine").want("OK"), g[0].queue("EVAL redis.call('del','lock') 0")
	publisher, publishingScript := g[0].send("PING").want("PONG"), g[0].send("PING").want("PONG")
	g[0].want("FAILOVER", "OK")
	wait.For(t, "the replica is the master", func() bool { return g.whole() == g[1] }, g.explain)
	listener := g[0].send("SUBSCRIBE news").want("subscribe")
	publisher.send("PUBLISH news lost").want("-READONLY ")
	publishingScript.send("EVAL redis.call('publish','news','lost') 0").want("-READONLY ", "EOF")
	g[1].want("PUBLISH news first", "0")
	listener.want("message news first")
	scripted.send("EVAL redis.call('del','lock') 0").want("-READONLY ", "EOF")
	queued.send("EXEC").want("-READONLY ", "EOF")
	g[1].want("GET lock", "mine")
}

// With a lease of 0 each read asks the replicas.
func TestReadsWithoutLease(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2, "--min-sync-lease", "0")
	g[0].send("SET x 1").want("OK").send("GET x").want("1")
	g[0].must(g[1].Pause())
	reader := g[0].send("GET x")
	g[0].awaitCalls("get", "2")
	if reader.Arrived() {
		t.Fatal("a read was answered that no replica has heard of")
	}
	g[0].must(g[1].Resume())
	reader.want("1")
}

// The setting is turned on and off while the servers run. A replica of Redis follows all the time, and never counts.
func TestTurningItOnAndOff(t *testing.T) {
	t.Parallel()
	m := startMember(t, nil, "127.0.0.1", true, "--min-sync-timeout", "600000")
	redis := startMember(t, nil, "127.0.0.1", false, m.asMaster()...)
	ours := startMember(t, nil, "127.0.0.1", true, m.asMaster()...)
	m.want("SET x 1", "OK")
	m.want("SYNCGROUP LEAVE", "-ERR This server belongs to no group")
	redis.await("GET x", "1")
	ours.await("GET x", "1")

	m.send("SET x 1").want("OK").send("CONFIG SET min-sync-replicas 1").want("OK").send("PING").want("PONG")
	writer := m.send("SET x 2")
	redis.await("GET x", "2")
	ours.await("GET x", "2")
	if writer.Arrived() {
		t.Fatal("a write was confirmed although no replica has the setting")
	}
	ours.want("CONFIG SET min-sync-replicas 1 min-sync-timeout 600000", "OK")
	writer.want("OK")
	group{m, ours}.awaitWhole()

	m.must(ours.Pause())
	writer.send("SET x 3")
	redis.await("GET x", "3")
	m.want("CONFIG SET min-sync-replicas 0", "OK")
	writer.want("OK")
	m.must(ours.Resume())
	ours.await("GET x", "3")
	if strings.Contains(redis.Log(), "CRITICAL") {
		t.Errorf("Redis does not understand the stream:\n%s", redis.Log())
	}
}

// Programs that write while the replicas go away are told what has happened.
func TestProgramsGetErrors(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	benchmark := exec.CommandContext(t.Context(), need.Program(t, "redis-benchmark"), "-p", strconv.Itoa(g[0].port), "-t", "set", "-c", "2", "-l", "-q")
	output := make(chan string)
	go func() {
		text, _ := benchmark.CombinedOutput() // the text tells more than the status
		output <- string(text)
	}()
	wait.For(t, "redis-benchmark writes", func() bool { return g[0].ask("DBSIZE") == "1" })
	g[0].must(g[1].Kill())
	g[0].want("CONFIG SET min-sync-timeout 100", "OK")
	library := redis.NewClient(&redis.Options{Addr: g[0].address(), ReadTimeout: time.Minute})
	defer library.Close()
	for _, said := range []string{fmt.Sprint(library.Set(t.Context(), "x", "1", 0).Err()), <-output} {
		if !strings.Contains(said, "min-sync-replicas") && !strings.Contains(said, "NOREPLICAS") {
			t.Errorf("a program was told %q", said)
		}
	}
}

// A replica of a replica does not count, and shows what is committed. A server that starts with a copy of a member's file takes a new ID.
func TestChainsAndCopiedFiles(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2)
	last := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, g[1].asMaster())...)
	g[0].want("SET x 1", "OK")
	last.await("GET x", "1")

	file := fmt.Sprintf("syncgroup-%d.json", g[0].port)
	state, err := os.ReadFile(filepath.Join(g[0].dir, file))
	last.must(errors.Join(err, last.Kill(), os.WriteFile(filepath.Join(last.dir, file), state, 0o644)))
	last.must(last.StartAgainWith(append(g[0].asMaster(), "--min-sync-file", file)...))
	append(g, last).awaitWhole()
}

// Nobody learns that a key was evicted or has expired before the replicas know it, and the next master does not have the key.
func TestEvictionAndExpiryWaitUntilTheyAreSafe(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2, "--notify-keyspace-events", "Exe", "--maxmemory-policy", "volatile-ttl")
	m := g[0]
	m.send("SET expires 1 EX 1800", "SET evicted 1 EX 100000", "SET stays 1").want("OK", "OK", "OK")
	listener := m.send("PSUBSCRIBE __keyevent@0__:*").want("psubscribe")
	m.must(g[1].Pause())
	m.want(hourAhead, "OK")
	awaitStat := func(name string) {
		wait.For(t, name+" is 1", func() bool { return client.ParseInfo(m.ask("INFO stats"))[name] == "1" }, m.explain)
	}
	first := m.send("EXISTS expires")
	awaitStat("expired_keys")
	m.want("CONFIG SET maxmemory 1", "OK")
	awaitStat("evicted_keys")
	m.want("CONFIG SET maxmemory 0", "OK")
	second := m.send("EXISTS evicted")
	m.awaitCalls("exists", "2")
	if i := slices.IndexFunc([]conn{listener, first, second}, conn.Arrived); i >= 0 {
		t.Fatalf("client %d knows that a key is gone, and the replica does not", i)
	}
	m.must(g[1].Resume())
	first.want("0")
	second.want("0")
	listener.want("pmessage __keyevent@0__:* __keyevent@0__:expired expires", "pmessage __keyevent@0__:* __keyevent@0__:evicted evicted")
	g[1].lead()
	g[1].want("MGET expires evicted stays", "  1")
}

// A client that caches keys loses its connection, and so its cache, when its server can no longer tell it of changes.
func TestCachesEndWithTheirMaster(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	caching := func(m *member) conn {
		return m.send("HELLO 3", "CLIENT TRACKING ON", "GET x").want("server", "OK", "1")
	}
	g[0].want("SET x 1", "OK")
	cache := caching(g[0])
	g[1].lead()
	cache.want("EOF")

	cache = caching(g.awaitWhole())
	g[1].must(g[0].Kill())
	g[1].must(g[2].Kill())
	g[1].want("CONFIG SET min-sync-timeout 100", "OK")
	cache.want("EOF")
}
