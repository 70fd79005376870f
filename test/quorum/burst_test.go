package quorum

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/feed"
	"kvorum/internal/relay"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

const (
	mb         = 1 << 20
	burstLoops = 4
	oneWrite   = mb + 1<<10 // a value of a megabyte with its command, and some probes
)

// slowLink returns a port that leads to another one. While slow is set, each connection gets 50 KB of replies a second.
func slowLink(t *testing.T, port int, slow *atomic.Bool) string {
	trickle := func(to, from net.Conn) {
		turns := time.Tick(20 * time.Millisecond)
		for buf := make([]byte, 1<<10); ; {
			n, err := from.Read(buf)
			if slow.Load() {
				<-turns
			}
			if _, failed := to.Write(buf[:n]); err != nil || failed != nil {
				return
			}
		}
	}
	copiers := func() (requests, replies relay.Copier) { return nil, trickle }
	return strconv.Itoa(relay.Start(t, fmt.Sprint("127.0.0.1:", port), relay.Options{Copiers: copiers}).Port())
}

func TestLargeValueOnASlowLinkCausesNoErrors(t *testing.T) {
	t.Parallel()
	var slow atomic.Bool
	args, port := slices.Concat(longTimeout, []string{"--min-sync-replicas", "2"}), peer.ReservePort(t)
	far := slowLink(t, port, &slow)
	m := asMember(deploy.Spec{Ours: true, Port: port}.Server(t, slices.Concat(args, []string{"--replica-announce-port", far})...))
	g := group{m}
	for range 2 {
		g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(args, []string{"--replicaof", "127.0.0.1", far})...))
	}
	g.awaitWhole()
	popper, subscriber := m.send("BLPOP list 0"), m.send("SUBSCRIBE news").want("subscribe")
	m.awaitBlocked("1")

	slow.Store(true)
	m.want("CONFIG SET min-sync-timeout 4000", "OK")
	writer := m.send("SET large " + strings.Repeat("x", 16*mb))
	m.awaitCalls("set", "1")
	reader, publisher, pusher := m.send("STRLEN other"), m.send("PUBLISH news late"), m.send("RPUSH list a")
	m.awaitUncommittedFor(6000)
	for _, each := range g {
		if info := each.info(); info["sync_promise"] != "holds" {
			t.Errorf("sync_promise at %s is %q: %s", each.address(), info["sync_promise"], info["sync_promise_reason"])
		}
	}
	slow.Store(false)
	writer.want("OK")
	reader.want("0")
	publisher.want("1")
	pusher.want("1")
	popper.want("list a")
	subscriber.want("message news late")
}

func TestReadAtAReplicaWaitsForASlowerOne(t *testing.T) {
	t.Parallel()
	var slow atomic.Bool
	args := slices.Concat(longTimeout, []string{"--min-sync-replicas", "2"})
	g := startGroup(t, 2)
	m, fast := g[0], g[1]
	g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(args, []string{"--replicaof", "127.0.0.1", slowLink(t, m.port, &slow)})...))
	g.awaitWhole()
	m.want("CONFIG SET min-sync-replicas 2", "OK")
	wait.For(t, "a write needs both replicas", func() bool { return strings.Contains(m.Log(), "a write needs 2 of them") }, m.explain)

	slow.Store(true)
	m.want("CONFIG SET min-sync-timeout 4000", "OK")
	fast.want("CONFIG SET min-sync-timeout 4000", "OK")
	writer := m.send("SET large " + strings.Repeat("x", 16*mb))
	fast.awaitCalls("set", "1")
	reader := fast.send("STRLEN large")
	fast.awaitCalls("strlen", "1")
	waited, _ := strconv.Atoi(m.info()["sync_waiting_ms"])
	m.awaitUncommittedFor(waited + 6000)
	slow.Store(false)
	reader.want(strconv.Itoa(16 * mb))
	writer.want("OK")
}

// awaitRunOrWaiting waits until a number of requests of a command have been executed or wait, and returns how many wait.
func (m *member) awaitRunOrWaiting(name string, requests int) (waiting int) {
	m.t.Helper()
	wait.For(m.t, "each request has run, or waits", func() bool {
		info, calls := client.ParseInfo(m.ask("INFO clients commandstats")), 0
		_, _ = fmt.Sscanf(info["cmdstat_"+name], "calls=%d", &calls) // there may be none so far
		waiting, _ = strconv.Atoi(info["blocked_clients"])
		return calls+waiting == requests
	}, m.explain)
	return waiting
}

// startBurst has clients send a request that adds a megabyte to the stream, while the replica is paused. It returns when each has been
// executed or waits, and checks by how much the stream exceeds the bound.
func startBurst(t *testing.T, name, request string, excessMax int) (m, replica *member, writers []conn, waiting int) {
	const clients, bound = 64, 8 * mb
	g := startGroup(t, 2, "--io-threads", strconv.Itoa(burstLoops))
	m, replica = g[0], g[1]
	m.must(replica.Pause())
	for range clients {
		writers = append(writers, m.send(request))
	}
	waiting = m.awaitRunOrWaiting(name, clients)

	info := m.info()
	end, _ := strconv.Atoi(info["master_repl_offset"])
	committed, _ := strconv.Atoi(info["sync_safe_offset"])
	if end-committed > bound+excessMax {
		t.Fatalf("%d bytes are uncommitted", end-committed)
	}
	return m, replica, writers, waiting
}

func TestBurstWaitsAtTheBoundOfUncommittedBytes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, request, reply string
		excessMax            int
	}{
		{"set", "SET key " + strings.Repeat("x", mb), "OK", oneWrite},
		{"publish", "PUBLISH news " + strings.Repeat("x", mb), "0", oneWrite},
		// Small requests may go a megabyte further. Their effects are not known in advance, and count once they have left their ring.
		{"eval", "EVAL return(redis.call('set','key',string.rep('x',2^20))) 0", "OK", mb + burstLoops*(oneWrite+feed.RingBytesMax)},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, replica, writers, _ := startBurst(t, c.name, c.request, c.excessMax)
			m.send("CLIENT SETNAME sentinel-1-cmd", "PUBLISH __sentinel__:hello a", "PING", "CONFIG SET hz 11").want("OK", "0", "PONG", "OK")
			m.must(replica.Resume())
			for _, w := range writers {
				w.want(c.reply)
			}
		})
	}
}

func TestWaitingWritersAreRefusedWhenProgressStops(t *testing.T) {
	t.Parallel()
	m, replica, writers, waiting := startBurst(t, "set", "SET key "+strings.Repeat("x", mb), oneWrite)
	m.want("CONFIG SET min-sync-timeout 100", "OK")
	codes := make(map[string]int)
	for _, w := range writers {
		reply, err := w.Reply()
		m.must(err)
		code, _, _ := strings.Cut(string(reply), " ")
		codes[code]++
	}
	if codes["-NOREPLICAS"] != waiting || codes["-UNCONFIRMED"] != len(writers)-waiting {
		t.Errorf("%d of %d writers have waited, and the replies are %v", waiting, len(writers), codes)
	}
	m.must(replica.Resume())
}

// Without the setting the requests would be in the stream by now, for which no key is evicted either.
func TestWaitingWritersEvictNothing(t *testing.T) {
	t.Parallel()
	for _, size := range []int{mb / 2, 2 * mb} { // buffers on Go's heap, and outside of it
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			g := startGroup(t, 2, "--maxmemory", "64mb", "--maxmemory-policy", "allkeys-random")
			m, replica := g[0], g[1]
			m.want("SET kept 1", "OK")
			m.must(replica.Pause())
			var writers []conn
			for len(writers) < 128*mb/size {
				writers = append(writers, m.send("SET key "+strings.Repeat("x", size)))
				m.awaitRunOrWaiting("set", 1+len(writers))
			}
			m.must(replica.Resume())
			for _, w := range writers {
				w.want("OK")
			}
			if evicted := client.ParseInfo(m.ask("INFO stats"))["evicted_keys"]; evicted != "0" {
				t.Errorf("%s keys are evicted", evicted)
			}
		})
	}
}
