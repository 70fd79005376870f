package move

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// needsAll skips a test that takes long or needs heavy programs.
func needsAll(t *testing.T) {
	if os.Getenv("KVORUM_MOVES") != "all" {
		t.Skip("the test takes long or needs heavy programs: make move runs it, with KVORUM_MOVES=all")
	}
}

// step is a request of the import to an old server.
type step struct {
	name    string
	request []string
	back    bool // the request belongs to a move back
	closing bool // the request counts only while the entry says Closing
}

var (
	refusingReads = step{name: "refusing reads", request: []string{"slave-serve-stale-data", "no"}}
	closingBack   = step{name: "closing back", request: []string{"INFO", "replication"}, back: true, closing: true}
)

// steps are the steps of a move and of a move back, in their order.
var steps = []step{
	{name: "copying", request: []string{"REPLCONF", "capa"}},
	{name: "comparing", request: []string{"DUMP", counter(0)}},
	{name: "closing", request: []string{"CLIENT", "LIST"}, closing: true},
	{name: "refusing writes", request: []string{"min-slaves-to-write", "1000000"}},
	{name: "freezing", request: []string{"EXEC"}},
	refusingReads,
	{name: "emptying", request: []string{"FLUSHALL"}, back: true},
	{name: "copying back", request: []string{"DEL", counter(0)}, back: true},
	closingBack,
}

// isClosing reports whether the entry of the move says that requests wait.
func (w *world) isClosing() bool {
	return slices.ContainsFunc(w.cluster.Masters, func(n *cluster.Node) bool {
		return strings.Contains(n.Ask("HGET", "__kvorum_move__:shop", "entry"), `"closing"`)
	})
}

func (w *world) replicaOfStore() *cluster.Node {
	return w.cluster.Replicas[slices.Index(w.cluster.Masters, w.storeOf())]
}

// otherMaster returns a master that does not have the entry of the move.
func (w *world) otherMaster() *cluster.Node {
	masters := w.cluster.Masters
	return masters[(slices.Index(masters, w.storeOf())+1)%len(masters)]
}

// storeOf returns the master that has the entry of the move.
func (w *world) storeOf() *cluster.Node {
	for _, n := range w.cluster.Masters {
		if n.Ask("EXISTS", "__kvorum_move__:shop") == "1" {
			return n
		}
	}
	w.t.Fatal("no master has the entry")
	return nil
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// faults hit a process while the import is held up at a step. Each lets the import go on, and repairs what it has broken.
var faults = map[string]func(w *world, cs *clients, p program){
	"import killed": func(w *world, cs *clients, p program) {
		w.signal(p, syscall.SIGKILL)
		w.trap.release()
		w.shortenHold("shop")
		cs.awaitProgress()
	},
	"import cut off": func(w *world, cs *clients, _ program) {
		w.shortenHold("shop")
		cs.awaitProgress()
		w.trap.release()
	},
	"proxy killed": func(w *world, cs *clients, _ program) {
		cs.mayFail.Store(true)
		w.signal(w.proxies[1].program, syscall.SIGKILL)
		w.proxies[1].end(w.t)
		w.startAgain(w.proxies[1])
		w.trap.release()
	},
	"proxy hangs": func(w *world, cs *clients, p program) {
		cs.mayFail.Store(w.movesBack) // the nodes end the connections of a proxy that hangs
		w.must(child.Pause(w.proxies[1].Pid()))
		w.trap.release()
		p.end(w.t)
		cs.awaitProgress(0)
		w.signal(w.proxies[1].program, syscall.SIGCONT)
	},
	"old masters killed": func(w *world, cs *clients, _ program) {
		cs.mayFail.Store(true)
		for _, s := range w.old {
			w.must(s.Kill())
			w.must(s.StartAgain())
		}
		w.trap.release()
	},
	"proxy hangs and old masters forget": func(w *world, cs *clients, p program) {
		cs.mayFail.Store(true)
		w.must(child.Pause(w.proxies[1].Pid()))
		w.trap.release()
		p.end(w.t)
		for _, s := range w.old {
			w.must(s.Kill())
			w.must(s.StartAgain())
		}
		cs.awaitProgress(0)
		w.signal(w.proxies[1].program, syscall.SIGCONT)
	},
	"proxy cut off": func(w *world, cs *clients, p program) {
		cs.mayFail.Store(w.movesBack) // the connections of the proxy to the nodes end
		for _, n := range w.cluster.Nodes() {
			n.Must("ACL", "SETUSER", "proxy1", "off")
			n.Must("CLIENT", "KILL", "USER", "proxy1")
		}
		w.trap.release()
		p.end(w.t)
		cs.awaitProgress(0)
		for _, n := range w.cluster.Nodes() {
			n.Must("ACL", "SETUSER", "proxy1", "on")
		}
	},
	"old masters cut off": func(w *world, cs *clients, _ program) {
		for _, s := range w.old {
			w.must(s.Pause())
		}
		w.trap.release()
		w.shortenHold("shop")
		wait.For(w.t, "no request waits for the move", func() bool { return !w.isClosing() })
		for _, s := range w.old {
			w.must(s.Resume())
		}
	},
	"store killed":    func(w *world, cs *clients, _ program) { w.loseNode(cs, w.storeOf(), killed, !w.movesBack) },
	"store cut off":   func(w *world, cs *clients, _ program) { w.loseNode(cs, w.storeOf(), cutOff, !w.movesBack) },
	"replica killed":  func(w *world, cs *clients, _ program) { w.loseNode(cs, w.replicaOfStore(), killed, true) },
	"replica cut off": func(w *world, cs *clients, _ program) { w.loseNode(cs, w.replicaOfStore(), cutOff, true) },
	"node killed":     func(w *world, cs *clients, _ program) { w.loseNode(cs, w.otherMaster(), killed, false) },
	"node cut off":    func(w *world, cs *clients, _ program) { w.loseNode(cs, w.otherMaster(), cutOff, false) },
}

// loss is a way to lose a node, and to bring it back.
type loss struct{ begin, end func(*peer.Server) error }

var killed, cutOff = loss{(*peer.Server).Kill, (*peer.Server).StartAgain}, loss{(*peer.Server).Pause, (*peer.Server).Resume}

// syncedNodes are the arguments of nodes that confirm a write when a replica has it, and wait for that on a busy machine, too.
var syncedNodes = []string{"--min-sync-replicas", "1", "--min-sync-timeout", "60000"}

func setNodeTimeout(nodes []*cluster.Node, ms string) {
	for _, n := range nodes {
		n.Must("CONFIG", "SET", "cluster-node-timeout", ms)
	}
}

// loseNode takes a node away until the cluster has noticed it. With unnoticed, clients have to go on before that, and without an error.
func (w *world) loseNode(cs *clients, lost *cluster.Node, how loss, unnoticed bool) {
	cs.mayFail.Store(!unnoticed)
	others := slices.DeleteFunc(w.cluster.Nodes(), func(n *cluster.Node) bool { return n == lost })
	missed := func() bool {
		return slices.ContainsFunc(others[0].Lines(), func(line string) bool {
			return strings.HasPrefix(line, lost.ID) && strings.Contains(line, ",fail ") && strings.HasSuffix(strings.TrimSpace(line), "connected") // no slot is left
		})
	}
	setNodeTimeout(others, "120000")
	w.must(how.begin(lost.Server))
	w.trap.release()
	if unnoticed {
		cs.awaitProgress()
		if strings.Contains(others[0].Ask("CLUSTER", "NODES"), "fail") {
			w.t.Fatal("clients have waited until the cluster has missed the node")
		}
		cs.mayFail.Store(true)
	}
	setNodeTimeout(others, "1000")
	w.cluster.Until("the cluster goes on without the node", missed)
	setNodeTimeout(others, "15000") // the next import must not meet a failover because the machine is busy
	w.must(how.end(lost.Server))
	w.cluster.AwaitHealthy()
	w.cluster.Until("the node is a replica", lost.IsReplica)
	w.cluster.AwaitHealthy()
}

// newDurableWorld returns a world with old servers that lose nothing when they are killed, and two proxies with users of their own. The
// second proxy shares its connections.
func newDurableWorld(t *testing.T, replicas string, nodeArgs ...string) *world {
	for i := range 2 {
		nodeArgs = slices.Concat(nodeArgs, strings.Fields(fmt.Sprintf("--user proxy%d on >word ~* &* +@all", i)))
	}
	w := newWorld(t, replicas, nodeArgs...)
	durable := slices.Concat(oldArgs, []string{"--appendonly", "yes"})
	w.old = []*peer.Server{peer.StartOracle(t, durable...), peer.StartOracle(t, durable...)}
	w.addPool(2, "moves_to_user: proxy{n}", "moves_to_auth: word", "shared_connections: {n}")
	return w
}

// startAndHoldUp starts the import, and returns when it is held up at a step. For a step of the way back, the keys move to the cluster first.
func (w *world) startAndHoldUp(at step, hold string) program {
	options := []string{"--hold", hold}
	w.movesBack = at.back
	if at.back {
		w.imports("", 0)
		options = append(options, "--back", "--yes")
	}
	if at.closing {
		w.trap.when = w.isClosing
	}
	w.trap.set(at.request...)
	p := w.startImport(options...)
	w.trap.await(w.t, p)
	return p
}

// Whatever is killed or cut off at whatever step: no confirmed write is lost, no client reads an older value, and the import can be completed.
func TestEachFaultAtEachStep(t *testing.T) {
	needsAll(t)
	for name, fault := range faults {
		for _, step := range steps {
			t.Run(name+"/"+step.name, func(t *testing.T) {
				t.Parallel()
				var w *world
				hold := "3000" // clients wait so long when a node is lost
				switch who, _, _ := strings.Cut(name, " "); {
				case step.back && (who == "store" || who == "node"): // without min-sync-replicas each failover may lose writes of clients
					w = newDurableWorld(t, "kkkkkk", syncedNodes...)
				case who == "store" || who == "node" || who == "replica":
					w = newDurableWorld(t, "kkk")
				default:
					w, hold = newDurableWorld(t, ""), "10000"
				}
				cs := w.startClients()
				p := w.startAndHoldUp(step, hold)
				fault(w, cs, p)
				status := p.end(t)
				cs.awaitProgress()
				switch {
				case step.back:
					w.imports("--back --yes", 0, "old servers")
				case status != 0:
					w.imports("--replace", 0)
				}
				cs.awaitProgress()
			})
		}
	}
}

// With min-sync-replicas, no confirmed write is lost when a master fails just after the move.
func TestMasterFailsAfterTheMove(t *testing.T) {
	needsAll(t)
	for name, how := range map[string]loss{"killed": killed, "cut off": cutOff} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newDurableWorld(t, "kkkkkk", syncedNodes...)
			cs, c := w.startClients(), w.connect(w.proxies[0].sock)
			c.writeSamples()
			w.imports("", 0, "The cluster has all keys")
			w.loseNode(cs, w.storeOf(), how, false)
			cs.awaitProgress()
			w.connect(w.proxies[1].sock).wantSamples()
		})
	}
}

// With the default of --hold, clients wait for less than half a second when the node that decides fails at the end of a move, or its replica.
func TestClientsWaitLessThanHalfASecondForALostNode(t *testing.T) {
	needsAll(t)
	for _, c := range []struct {
		name string
		at   step
		node func(*world) *cluster.Node
	}{
		{"store", refusingReads, (*world).storeOf},
		{"replica", refusingReads, (*world).replicaOfStore},
		{"replica in a move back", closingBack, (*world).replicaOfStore},
	} {
		for name, how := range map[string]loss{"killed": killed, "cut off": cutOff} {
			t.Run(c.name+"/"+name, func(t *testing.T) {
				w := newDurableWorld(t, "kkk")
				cs := w.startClients()
				w.startAndHoldUp(c.at, "300")
				w.must(how.begin(c.node(w).Server))
				w.trap.release()
				cs.wantShortWaits()
			})
		}
	}
}

// wantShortWaits waits until the clients go on, and fails the test if one has waited for half a second since the last call.
func (cs *clients) wantShortWaits() {
	cs.t.Helper()
	cs.awaitProgress()
	longest := time.Duration(cs.longest.Swap(0))
	cs.t.Logf("the longest wait was %s", longest)
	if longest >= 500*time.Millisecond {
		cs.t.Fail()
	}
}

// With the default of --hold, clients wait for less than half a second: in a move, in a move back, and when the import dies at the end.
func TestClientsWaitLessThanHalfASecond(t *testing.T) {
	needsAll(t)
	w := newWorld(t, "kkk")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...), peer.StartOracle(t, oldArgs...)}
	w.addPool(2)
	cs := w.startClients()
	p := w.startAndHoldUp(refusingReads, "300")
	w.signal(p, syscall.SIGKILL)
	w.trap.release()
	for _, options := range []string{"--resume", "--back --yes", ""} {
		cs.wantShortWaits()
		if options != "" {
			p := w.startImport(strings.Fields(options + " --hold 300")...)
			if p.end(t) != 0 {
				t.FailNow()
			}
			t.Log(p.text()[strings.LastIndex(p.text(), "[OK] The proxies")+1:])
		}
	}
}
