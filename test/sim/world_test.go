package sim

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/base/rng"
	"kvorum/rules/outage"
	"kvorum/rules/repl"
)

// item is something that happens at a certain time.
type item struct {
	at, seq int64
	run     func()
}

func (it *item) before(other *item) bool {
	return it.at < other.at || it.at == other.at && it.seq < other.seq
}

// agenda is a binary heap. container/heap would allocate twice for each item.
type agenda []item

func (a *agenda) push(it item) {
	h := append(*a, it)
	i := len(h) - 1
	for ; i > 0 && it.before(&h[(i-1)/2]); i = (i - 1) / 2 {
		h[i] = h[(i-1)/2]
	}
	h[i], *a = it, h
}

func (a *agenda) pop() item {
	h, n := *a, len(*a)-1
	first, last := h[0], h[n]
	i := 0
	for child := 1; child < n; child = 2*i + 1 {
		if h[child+1].before(&h[child]) {
			child++
		}
		if !h[child].before(&last) {
			break
		}
		h[i], i = h[child], child
	}
	h[i], *a = last, h[:n]
	return first
}

// world is one deployment.
type world struct {
	standbys map[int]func() outage.Standbys // repl.Config.Standbys, by node

	t     *testing.T
	rnd   *rng.Rand
	now   int64
	seq   int64
	todo  agenda
	nodes []*node
	ports int             // port of the first node
	fails int             // one snapshot in so many cannot be made; 0: none
	acts  func(id int)    // called when a server is about to do a step of a synchronization, move or handover; nil: nobody cares
	cut   map[[2]int]bool // pairs of servers that cannot reach each other
	conns repl.PeerID
	trace []string
	sync  *syncWorld // nil: the servers have no min-sync-replicas

	network
	fast bool // all servers and Sentinels have the directives for fast failover

	group    int               // servers per master that Sentinels watch
	guards   []*guard          // Sentinels that watch the servers
	dropped  map[[2]int]bool   // packets from the first to the second host are lost
	named    map[string]string // master by name and epoch of a configuration
	manual   map[*guard]bool   // Sentinels that were told to begin a failover: true until they have begun to lead it
	switches int               // events +switch-master
	numbers  int               // nodes made so far
}

func newWorld(t *testing.T, seed uint64, size int) *world {
	w := &world{t: t, rnd: rng.New(seed), fails: 20, cut: map[[2]int]bool{}, dropped: map[[2]int]bool{}}
	for i := range size {
		n := w.newNode(i)
		w.nodes = append(w.nodes, n)
	}
	return w
}

func (w *world) after(ms int64, run func()) {
	w.seq++
	w.todo.push(item{w.now + ms, w.seq, run})
}

// run lets simulated time pass.
func (w *world) run(ms int64) {
	end := w.now + ms
	for len(w.todo) > 0 && w.todo[0].at <= end {
		it := w.todo.pop()
		w.now = it.at
		it.run()
		if w.sync != nil {
			w.sync.checkMasters()
		}
	}
	w.now = end
}

// reaches reports whether packets pass between two servers that run.
func (w *world) reaches(a, b *node) bool {
	return !a.dead && !b.dead && w.open(a.id, b.id) && w.open(b.id, a.id)
}

// server returns the data server with a port.
func (w *world) server(port int) *node { return w.nodes[port-w.ports] }

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	last := 60
	if *flagSeed != 0 {
		last = len(w.trace)
	}
	name := ""
	if len(w.trace) > last {
		name = w.trace[0] + ", " // the seed; with -seed the transcript is complete
	}
	w.t.Fatalf("%sat %d ms: %s\n%s", name, w.now, fmt.Sprintf(format, args...), strings.Join(w.trace[max(0, len(w.trace)-last):], "\n"))
}

// act says that a server is about to do a step of a synchronization, move or handover.
func (w *world) act(id int) {
	if w.acts != nil {
		w.acts(id)
	}
}

// note adds a line to the transcript that a failing test prints.
func (w *world) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%d: ", w.now)+fmt.Sprintf(format, args...))
}

// open reports whether packets pass from one host to another.
func (w *world) open(from, to int) bool {
	return !w.cut[[2]int{min(from, to), max(from, to)}] && !w.dropped[[2]int{from, to}]
}

// await lets time pass until a condition holds.
func (w *world) await(what string, ms int64, holds func() bool) {
	for end := w.now + ms; !holds(); w.run(20) {
		if w.now > end {
			w.fail("not within %d ms: %s", ms, what)
		}
	}
}
