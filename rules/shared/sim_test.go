package shared

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/seed"
)

var (
	worlds    = flag.Int("worlds", 100, "number of simulated deployments")
	firstSeed = flag.Uint64("seed", 0, "seed of the first simulated deployment; 0: KVORUM_SEED")
)

// The simulation runs the real Machine and the real texts. Each step of an exchange is an event of its own, so changes, crashes,
// partitions and failovers come between any two. Outside of clusters, replicas are also detached, changed, and attached again.

type simNode struct {
	address  string
	m        *Machine // nil while the node is down
	file     string
	peers    []Member // in the file
	digest   string   // of the set in the file
	full     bool     // the disk takes nothing
	side     int      // of the partition
	skewMs   int64
	detached bool         // the node is detached: a master of its own
	tainted  bool         // it is, or was and may not have taken its master's branch yet
	stored   map[Key]bool // users whose tombstones have reached the disk
}

// exchange is a call under way.
type exchange struct {
	from    *simNode
	m       *Machine // the process that has begun the call
	call    Call
	step    int
	theirs  Summary
	plan    Plan
	fetched Set
}

// staging is the value of the changes on detached nodes.
const staging = "staging"

type world struct {
	t        *testing.T
	rng      *rand.Rand
	nowMs    int64
	cluster  bool
	master   int
	nodes    []*simNode
	under    []*exchange
	changes  Set // all changes that have reached a disk
	calls    int
	branches bool // replicas are detached
	staged   int
}

func (w *world) links(n *simNode) (links []Link) {
	for i, other := range w.nodes {
		link := Link{Address: other.address, Relation: Cluster, Up: other.m != nil && other.side == n.side}
		switch {
		case other == n, other.detached, n.detached:
			continue
		case w.cluster:
		case i == w.master:
			link.Relation = Master
		case n == w.nodes[w.master] && link.Up:
			link.Relation = Replica
		default:
			continue
		}
		links = append(links, link)
	}
	return links
}

func (w *world) replID(n *simNode) string {
	if n.detached {
		return n.address
	}
	return "production"
}

func (w *world) relink(n *simNode) { n.m.SetLinks(w.nowMs, w.links(n), w.replID(n)) }

func (w *world) summary(n *simNode) Summary {
	s, master := n.m.Summary(), w.nodes[w.master]
	s.Role, s.ReplID = IsReplica, w.replID(n)
	if n.detached || n == master {
		s.Role = IsMaster
	} else if master.m == nil || master.side != n.side {
		s.Role = IsConnecting
	}
	return s
}

func (w *world) start(n *simNode) {
	state := State{Node: "n" + n.address}
	if n.file != "" {
		var err error
		state, err = ParseState(n.file)
		if err != nil {
			w.t.Fatal(err)
		}
	}
	n.m = New(state, w.nowMs)
}

func (w *world) save(n *simNode) {
	if n.full || n.m.Set().Empty() {
		return
	}
	n.file, n.peers, n.digest = n.m.State().Text(), n.m.State().Peers, n.m.Summary().Digest
	for _, e := range n.m.Set().Entries {
		if e.Value == staging || e.Branch != "" && (n.detached || n.tainted) {
			continue
		}
		e.Branch = ""
		w.changes, _ = w.changes.Merge(Set{ID: "set", Entries: []Entry{e}})
		if e.Kind == User && e.Deleted {
			n.stored[e.Key] = true
		}
	}
}

func (w *world) take(n *simNode, text string, way Way) {
	set, err := Parse(text)
	if err == nil {
		w.relink(n)
		_, _, err = n.m.Take(set, way)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.save(n)
}

// inOrder reports whether all nodes are up and have the same entries. Only then is a replica detached or promoted in a world with
// branches: a change on a branch that the promoted replica has missed is dropped, as the writes are.
func (w *world) inOrder() bool {
	return !slices.ContainsFunc(w.nodes, func(n *simNode) bool {
		return n.m == nil || n.full || n.side != 0 || n.tainted || n.m.Summary().Digest != w.nodes[0].m.Summary().Digest
	})
}

// newBranch returns an ID that begins with s on a detached node.
func (w *world) newBranch(n *simNode) string {
	if n.detached {
		return fmt.Sprint("s", w.rng.Int())
	}
	return fmt.Sprint("p", w.rng.Int())
}

// stage changes a detached node as the tool does.
func (w *world) stage(n *simNode) {
	for _, p := range n.m.Peers() {
		if p.Separate {
			n.m.Detach([]string{p.Address}, w.newBranch(n))
		}
	}
	if len(n.m.Peers()) == 0 && strings.HasPrefix(n.m.Set().Branch(), "s") {
		e := Entry{Key: Key{Setting, strconv.Itoa(w.rng.IntN(10))}, Value: staging}
		w.take(n, n.m.Set().Stamp([]Entry{e}, "", n.m.Summary().Node, w.nowMs+1e12).Text(), Extend)
		w.staged++
	}
}

// change makes a change at a node. Nobody creates a user again whose tombstone he sees; settings come and go.
func (w *world) change(n *simNode) {
	e := Entry{Key: Key{[]Kind{User, Setting}[w.rng.IntN(2)], strconv.Itoa(w.rng.IntN(8))}, Deleted: w.rng.IntN(5) == 0}
	if old, _ := n.m.Set().Find(e.Key); old.Deleted && e.Kind == User {
		return
	}
	if !e.Deleted {
		e.Value = strconv.Itoa(w.rng.Int())
	}
	change := n.m.Set().Stamp([]Entry{e}, "set", n.m.Summary().Node, w.nowMs+n.skewMs)
	w.take(n, change.Text(), Extend)
	if now, _ := n.m.Set().Find(e.Key); now.Value != e.Value || now.Deleted != e.Deleted {
		w.t.Fatalf("a change has lost against what its node had: %+v", now)
	}
}

// advance takes the next step of an exchange, and reports whether it has ended.
func (w *world) advance(x *exchange) (ended bool) {
	index, _ := strconv.Atoi(x.call.Address)
	to := w.nodes[index]
	done := func(err error) bool {
		x.m.Done(w.nowMs, x.call, x.theirs, err)
		return true
	}
	x.step++
	switch {
	case x.from.m != x.m:
		return true
	case to.m == nil || to.side != x.from.side:
		return done(ErrUnreachable)
	case x.step == 1:
		x.theirs = w.summary(to)
		if x.call.Relation == Former {
			return done(nil)
		}
		w.relink(x.from)
		plan, err := x.m.Plan(x.call.Address, x.theirs)
		if !plan.Send {
			return done(err)
		}
		x.plan = plan
		return false
	case x.step == 2:
		x.fetched = to.m.Set()
		return false
	case x.step == 3 && x.plan.Fetch:
		way, err := x.m.WayNow(x.plan)
		if err != nil {
			return done(err)
		}
		w.take(x.from, x.fetched.Text(), way)
		x.theirs.Digest, x.theirs.Branch = x.fetched.Digest(), x.fetched.Branch()
		return false
	case x.m.MaySend(x.call, x.theirs):
		w.take(to, x.m.Set().Text(), Extend)
		x.theirs = w.summary(to)
		x.theirs.Digest = x.m.Summary().Digest
	}
	return done(nil)
}

func (w *world) tick() {
	w.nowMs += 250
	for _, n := range w.nodes {
		if n.m == nil {
			continue
		}
		w.relink(n)
		if left := n.m.Left(); left != nil && !n.full { // a branch that is not saved is lost in a crash, with its changes
			n.m.Detach(left, w.newBranch(n))
		}
		if !slices.Equal(n.m.State().Peers, n.peers) || n.m.Summary().Digest != n.digest {
			w.save(n)
		}
		if !n.tainted && slices.ContainsFunc(n.m.Set().Entries, func(e Entry) bool { return e.Value == staging }) {
			w.t.Fatalf("a change of a detached node has reached node %s", n.address)
		}
		for _, call := range n.m.BeginCalls(w.nowMs) {
			w.under = append(w.under, &exchange{from: n, m: n.m, call: call})
			w.calls++
		}
		for key := range n.stored {
			if e, _ := n.m.Set().Find(key); !e.Deleted {
				w.t.Fatalf("%v has returned at node %s", key, n.address)
			}
		}
	}
	var rest []*exchange
	for _, i := range w.rng.Perm(len(w.under)) {
		if x := w.under[i]; w.rng.IntN(3) == 0 || !w.advance(x) {
			rest = append(rest, x)
		}
	}
	w.under = rest
}

func (w *world) disturb() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch event := w.rng.IntN(20); {
	case n.m == nil && event < 10:
		w.start(n)
	case n.m == nil:
	case event == 0:
		n.m = nil
	case event < 3:
		n.side = w.rng.IntN(2)
	case event == 3:
		n.full = !n.full
		w.save(n)
	case event == 4:
		n.skewMs = w.rng.Int64N(2e10) - 1e10
	case event == 5:
		if next := w.rng.IntN(len(w.nodes)); w.nodes[next].file != "" && !w.branches {
			w.master = next
		}
	case event < 10 && n.detached:
		w.stage(n)
	case event < 10 && !n.m.Set().Empty() && (!w.branches || n == w.nodes[w.master]):
		w.change(n)
	}
}

// run lets time pass, with or without faults.
func (w *world) run(seconds int, faults bool) {
	for range 4 * seconds {
		if faults {
			w.disturb()
		}
		w.tick()
	}
}

func (w *world) heal() {
	for _, n := range w.nodes {
		n.side, n.full = 0, false
		if n.m == nil {
			w.start(n)
		}
		w.save(n)
	}
	w.run(60, false)
}

// detachAndReturn has a replica leave, and come back after a while.
func (w *world) detachAndReturn() {
	w.heal()
	if !w.inOrder() {
		w.t.Fatal("the nodes have not converged")
	}
	w.master = w.rng.IntN(len(w.nodes))
	w.run(10, false)
	n := w.nodes[(w.master+1)%len(w.nodes)]
	n.detached, n.tainted = true, true
	w.run(2, false)
	w.stage(n)
	w.run(w.rng.IntN(60), true)
	n.detached = false
	w.run(10, true)
	w.heal()
	n.tainted = false
}

func simulate(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	w := &world{t: t, rng: rng, nowMs: 1.8e12, cluster: seed%3 == 0, branches: seed%3 == 1}
	for i := range 2 + rng.IntN(5) {
		w.nodes = append(w.nodes, &simNode{address: strconv.Itoa(i), stored: map[Key]bool{}})
	}
	w.start(w.nodes[0])
	w.change(w.nodes[0])
	w.run(50, true)
	if w.branches {
		w.detachAndReturn()
		w.detachAndReturn()
		if w.staged == 0 {
			t.Fatal("no detached node was changed")
		}
	}
	w.heal()
	for _, n := range w.nodes {
		have := Set{ID: "set", Entries: slices.Clone(n.m.Set().Entries)}
		for i := range have.Entries {
			have.Entries[i].Branch = ""
		}
		if have.Digest() != w.changes.Digest() || !w.inOrder() {
			t.Fatalf("node %s has not converged:\n%s\nwant\n%s", n.address, n.m.Set().Text(), w.changes.Text())
		}
	}
	w.calls = 0
	for range 10 * refreshMs / 250 {
		w.tick()
	}
	if w.calls > 11*len(w.nodes) {
		t.Fatalf("%d quiet nodes have made %d calls in ten periods", len(w.nodes), w.calls)
	}
}

func TestNodesConvergeAndDeletedUsersStayDeleted(t *testing.T) {
	count := uint64(*worlds)
	if testing.Short() {
		count = min(count, 20)
	}
	first := seed.Or(t, *firstSeed)
	for seed := first; seed < first+count; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { simulate(t, seed) })
	}
}
