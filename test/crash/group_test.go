package crash

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	kvclient "kvorum/client"
	"kvorum/resp"
	"kvorum/server/servertest"
)

var (
	waitTimeout = flag.Duration("patience", 3*time.Minute, "how long a group may take to recover; it only ends runs that hang")
	atOnce      = flag.Int("groups", 12, "how many groups run at the same time; each start of a server collects the garbage of all")
)

// backlogBytes is repl-backlog-size.
const backlogBytes = 16 << 10

// persistence is how the members of a group keep their data.
type persistence string

const (
	noAOF    persistence = "no-AOF"
	everysec persistence = "everysec"
	always   persistence = "always"
)

// group is three machines with min-sync-replicas 1, and their client. The configurations of b and c name a as their master,
// and are never rewritten. Methods are for the goroutine of the test, unless they take the mutex.
type group struct {
	t          *testing.T
	a, b, c    *machine
	all        []*machine
	directives []string
	fsyncMax   time.Duration // an fsync takes a random time up to this
	database   string        // database of the client's keys; a resync or a restart must continue the stream in it
	random     *rand.Rand
	log        servertest.Buffer // what the servers have logged and the test has done, in one order
	admin      map[*machine]*kvclient.Conn
	workload

	servers, relays sync.WaitGroup

	mu         sync.Mutex // guards the following fields, and those of the machines
	diskRandom *rand.Rand
	byIP       map[string]*incarnation
	links      map[*link]bool
	partitions map[[2]*machine]bool
	trap       *trap
}

// newGroup returns a group whose machines are down. The seed chooses the workload, and the settings that must not matter.
func newGroup(t *testing.T, seed uint64, p persistence) *group {
	if runtime.GOOS != "linux" {
		t.Skip("needs all of 127.0.0.0/8 as loopback addresses")
	}
	g := &group{
		t: t, random: rand.New(rand.NewPCG(seed, 2)), diskRandom: rand.New(rand.NewPCG(seed, 3)),
		admin: map[*machine]*kvclient.Conn{}, byIP: map[string]*incarnation{}, links: map[*link]bool{}, partitions: map[[2]*machine]bool{},
	}
	g.directives = []string{
		"aof-use-rdb-preamble " + pick(g.random, "yes", "yes", "no"),
		"repl-diskless-sync " + pick(g.random, "yes", "no"),
		"repl-diskless-load " + pick(g.random, "disabled", "disabled", "swapdb"),
	}
	if p != noAOF {
		g.directives = append(g.directives, "appendonly yes", "appendfsync "+string(p))
	}
	g.fsyncMax = pick(g.random, 0, time.Millisecond, 8*time.Millisecond)
	g.workload = newWorkload(pick(g.random, 1, 4, 4))
	g.database = pick(g.random, "0", "1")
	g.directives = append(g.directives, "aof-timestamp-enabled "+pick(g.random, "no", "no", "yes"))
	g.logf("%s; fsyncs take up to %v; %d keys in database %s", strings.Join(g.directives, ", "), g.fsyncMax, len(g.keys), g.database)
	for _, name := range []string{"a", "b", "c"} {
		m := &machine{name: name, master: g.a}
		m.disk, m.dir = disk(t)
		var err error
		m.relay, err = net.Listen("tcp", "127.0.0.1:0")
		g.must(err)
		_, m.port, _ = net.SplitHostPort(m.relay.Addr().String())
		g.logf("%s has port %s", name, m.port)
		g.relays.Go(func() { g.serveRelay(m) })
		g.all = append(g.all, m)
		g.a = g.all[0]
	}
	g.b, g.c = g.all[1], g.all[2]
	t.Cleanup(g.close)
	return g
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func (g *group) close() {
	if g.t.Failed() {
		g.t.Logf("log of the run:\n%s", g.log.String())
	}
	g.crash(powerLoss, g.all...)
	g.disconnect()
	for _, conn := range g.admin {
		_ = conn.Close()
	}
	g.servers.Wait() // the relays keep their ports until no server can dial them
	for _, m := range g.all {
		_ = m.relay.Close()
	}
	g.relays.Wait()
}

// logf adds a line to the log of the run. Any goroutine.
func (g *group) logf(format string, args ...any) {
	fmt.Fprintf(&g.log, "-- %s %s\n", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

func (g *group) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

// others returns the machines but the given ones.
func (g *group) others(but ...*machine) []*machine {
	return slices.DeleteFunc(slices.Clone(g.all), func(m *machine) bool { return slices.Contains(but, m) })
}

// connect returns a connection to the relay of a machine. The relay of a machine that is down resets it, now or later.
func (m *machine) connect() (*kvclient.Conn, error) {
	conn, err := net.Dial("tcp", m.relay.Addr().String())
	if err != nil {
		return nil, err
	}
	return kvclient.New(conn, *waitTimeout), nil
}

// ask sends a request to a machine. A broken connection gives an error reply.
func (g *group) ask(m *machine, words ...string) resp.Value {
	for {
		conn, kept := g.admin[m]
		if !kept {
			var err error
			conn, err = m.connect()
			if err != nil {
				return errorReply(err)
			}
			g.admin[m] = conn
		}
		reply, err := conn.Do(words...)
		if err == nil {
			return reply
		}
		_ = conn.Close()
		delete(g.admin, m)
		if !kept {
			return errorReply(err)
		}
	}
}

func errorReply(err error) resp.Value { return resp.Value{Type: '-', Str: []byte(err.Error())} }

func isError(reply resp.Value) bool { return reply.IsError() }

func (g *group) info(m *machine, section string) kvclient.Info {
	return kvclient.ParseInfo(string(g.ask(m, "INFO", section).Str))
}

// await returns when a condition holds, or the trap has sprung. Meanwhile the client makes the writes that are pending.
func (g *group) await(what string, holds func() bool) {
	g.t.Helper()
	for began := time.Now(); !g.interrupted(); {
		acknowledged := g.pending > 0 && g.writeOnce()
		if holds() {
			return
		}
		for _, m := range g.all {
			if err := g.refusal(m); err != nil {
				g.t.Fatalf("no start: %s: %v", m.name, err)
			}
		}
		waited := time.Since(began)
		if waited > *waitTimeout {
			for _, m := range g.all {
				g.logf("%s: %s", m.name, strings.ReplaceAll(string(g.ask(m, "INFO", "replication").Str), "\r\n", " "))
			}
			g.t.Fatalf("no recovery: waited %v in vain until %s", *waitTimeout, what)
		}
		if !acknowledged {
			time.Sleep(min(3*time.Millisecond+waited/4, 200*time.Millisecond)) // pause between two checks of the condition
		}
	}
}

// awaitWhole waits until the group has a master, and all three machines count as members. It returns the master.
func (g *group) awaitWhole() (master *machine) {
	g.t.Helper()
	g.await("all three members count", func() bool {
		master = nil
		var epochs []string
		for _, m := range g.all {
			info := g.info(m, "replication")
			if info["sync_promise"] != "holds" || info["sync_members"] != "3" || info["sync_members_changing"] != "0" {
				return false
			}
			if info["role"] == "master" {
				master = m
			}
			epochs = append(epochs, info["sync_epoch"])
		}
		return master != nil && len(slices.Compact(epochs)) == 1
	})
	return master
}

// awaitRewrites waits until no machine rewrites its AOF, as it also does after a full resync.
func (g *group) awaitRewrites() {
	g.t.Helper()
	for _, m := range g.all {
		g.await(m.name+" has rewritten its AOF", func() bool {
			info := g.info(m, "persistence")
			return info["aof_rewrite_in_progress"] == "0" && info["aof_rewrite_scheduled"] == "0"
		})
	}
}

// awaitEqualData waits until all machines have the same data.
func (g *group) awaitEqualData() {
	g.t.Helper()
	g.await("all members have equal data", func() bool {
		var digests []string
		for _, m := range g.all {
			reply := g.ask(m, "DEBUG", "DIGEST")
			if reply.IsError() {
				return false
			}
			digests = append(digests, string(reply.Str))
		}
		return len(slices.Compact(digests)) == 1
	})
}

// awaitFsyncs waits until all three machines have fsynced all writes so far.
func (g *group) awaitFsyncs() {
	g.t.Helper()
	g.await("all members have fsynced", func() bool {
		g.write(1) // WAITAOF waits for the writes of its own connection
		reply, err := g.conn.Do("WAITAOF", "1", "2", "3000")
		return err == nil && len(reply.Elems) == 2 && reply.Elems[0].Int == 1 && reply.Elems[1].Int == 2
	})
}

// promote makes a machine the master, as a Sentinel or an operator does.
func (g *group) promote(m *machine) {
	g.t.Helper()
	g.logf("%s is promoted", m.name)
	g.await(m.name+" wins an election", func() bool { return !isError(g.ask(m, "REPLICAOF", "NO", "ONE")) })
}

// form starts the group, and gives it some data.
func (g *group) form() {
	g.t.Helper()
	g.start(g.all...)
	g.awaitWhole()
	g.write(3 + g.random.IntN(4))
	g.awaitRewrites()
}

// checkRecovery checks that the group, with no help, has all acknowledged writes, takes new ones, and ends with equal data.
func (g *group) checkRecovery() {
	g.t.Helper()
	g.awaitWhole()
	g.read()
	g.awaitEqualData() // before the next writes, which could overwrite a difference
	g.write(2)
	g.awaitEqualData()
}

// checkDisks checks that a power loss would leave each of some machines with the present data. The other members would hide
// it from the client if one did not, until they fail, too.
func (g *group) checkDisks(machines []*machine) {
	g.t.Helper()
	g.awaitFsyncs()
	for _, m := range machines {
		var want resp.Value
		g.await(m.name+" shows its data", func() bool {
			want = g.ask(m, "DEBUG", "DIGEST")
			return !want.IsError()
		})
		alone := boot(g.t, m.disk.Crash(nil), m.dir, "appendonly yes", "databases 2")
		if alone == nil {
			g.t.Fatalf("no start: %s does not load its AOF after a power loss", m.name)
		}
		have := servertest.NewConn(g.t, mustDial(g.t, alone.sock)).Str("DEBUG", "DIGEST")
		alone.end()
		if have != string(want.Str) {
			g.t.Fatalf("lost write: %s has reported an fsync, but a power loss leaves it with other data:\n%s", m.name, alone.log.String())
		}
	}
}

// runner runs subtests side by side, more of them than t.Parallel would.
type runner struct {
	t     *testing.T
	tasks sync.WaitGroup
}

// slots limits the groups of all runners.
var slots = sync.OnceValue(func() chan struct{} { return make(chan struct{}, *atOnce) })

// run starts a subtest when a slot is free.
func (r *runner) run(name string, test func(t *testing.T)) {
	slots() <- struct{}{}
	r.tasks.Go(func() {
		defer func() { <-slots() }()
		r.t.Run(name, test)
	})
}

func (r *runner) wait() { r.tasks.Wait() }
