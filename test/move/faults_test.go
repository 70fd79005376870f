package move

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/child"
	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// needsAll skips a test that takes long or needs heavy programs.
func needsAll(t *testing.T) {
	if os.Getenv("KVORUM_MOVES") != "all" {
		t.Skip("the test takes long or needs heavy programs: make move runs it, with KVORUM_MOVES=all")
	}
}

// steps are requests of the import to an old server, in their order.
var steps = []struct {
	name    string
	back    bool
	request []string
}{
	{"copying", false, []string{"REPLCONF", "capa"}},
	{"comparing", false, []string{"DUMP", counter(0)}},
	{"refusing writes", false, []string{"min-slaves-to-write", "1000000"}},
	{"freezing", false, []string{"EXEC"}},
	{"refusing reads", false, []string{"slave-serve-stale-data", "no"}},
	{"emptying", true, []string{"FLUSHALL"}},
	{"copying back", true, []string{"DEL", counter(0)}},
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
	"store killed": func(w *world, cs *clients, p program) {
		w.loseStore(cs, p, (*peer.Server).Kill, (*peer.Server).StartAgain)
	},
	"store cut off": func(w *world, cs *clients, p program) {
		w.loseStore(cs, p, (*peer.Server).Pause, (*peer.Server).Resume)
	},
}

// loseStore has the master of the entry replaced by its replica.
func (w *world) loseStore(cs *clients, p program, lose, bringBack func(*peer.Server) error) {
	cs.mayFail.Store(true)
	n := w.storeOf()
	w.cluster.MissSoon()
	w.must(lose(n.Server))
	w.trap.release()
	w.cluster.Until("the replica takes over", func() bool {
		for _, r := range w.cluster.Replicas {
			if r.IsMaster() {
				return true
			}
		}
		return false
	})
	w.must(bringBack(n.Server))
	w.cluster.AwaitHealthy()
	for _, n := range w.cluster.Nodes() { // the next import must not meet a failover because the machine is busy
		n.Must("CONFIG", "SET", "cluster-node-timeout", "15000")
	}
}

// Whatever is killed or cut off at whatever step: no confirmed write is lost, no client reads an older value, and the import can be completed.
func TestEachFaultAtEachStep(t *testing.T) {
	needsAll(t)
	for name, fault := range faults {
		for _, step := range steps {
			t.Run(name+"/"+step.name, func(t *testing.T) {
				t.Parallel()
				replicas := ""
				if strings.HasPrefix(name, "store") {
					if step.back { // the node that fails has keys of the clients then
						t.Skip("a master that is replaced loses the writes that its replica has not got, with or without a move: docs/ops/proxy.md says so")
					}
					replicas = "kkk"
				}
				w := newWorld(t, replicas)
				durable := append(oldArgs, "--appendonly", "yes")
				w.old = []*peer.Server{peer.StartOracle(t, durable...), peer.StartOracle(t, durable...)}
				w.addPool(2)
				cs, options := w.startClients(), []string{"--hold", "10000"}
				if w.movesBack = step.back; step.back {
					w.imports("", 0)
					options = append(options, "--back", "--yes")
				}
				w.trap.set(step.request...)
				p := w.startImport(options...)
				w.trap.await(t, p)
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

// With the default of --hold, clients wait for less than half a second: in a move, in a move back, and when the import dies at the end.
func TestClientsWaitLessThanHalfASecond(t *testing.T) {
	needsAll(t)
	w := newWorld(t, "kkk")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...), peer.StartOracle(t, oldArgs...)}
	w.addPool(2)
	cs := w.startClients()
	w.trap.set("slave-serve-stale-data", "no")
	p := w.startImport("--hold", "300")
	w.trap.await(t, p)
	w.signal(p, syscall.SIGKILL)
	w.trap.release()
	for _, options := range []string{"--resume", "--back --yes", ""} {
		cs.awaitProgress()
		longest := time.Duration(cs.longest.Swap(0))
		if t.Logf("the longest wait was %s", longest); longest >= 500*time.Millisecond {
			t.Fail()
		}
		if options != "" {
			p := w.startImport(strings.Fields(options + " --hold 300")...)
			if p.end(t) != 0 {
				t.FailNow()
			}
			t.Log(p.text()[strings.LastIndex(p.text(), "[OK] The proxies")+1:])
		}
	}
}
