package backup

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/admin/backup"
	"kvorum/base/slot"
	"kvorum/internal/acked"
	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
)

var (
	flagSeed = flag.Uint64("seed", 0, "chooses the points that are restored; 0: KVORUM_SEED")
	restores = flag.Int("restores", 8, "random points that each history restores")
)

// writer appends the numbers 1, 2, 3 to a list, each once at most. If it has a counter, it counts them there in the same transaction.
type writer struct {
	list, counter string
	nodes         []deploy.Node
	writes        acked.History[int]
	done          atomic.Int64
}

// write sends one number, and follows redirections, behind which nothing has been executed.
func (w *writer) write(at *deploy.Node, number int) bool {
	request := resp.AppendCommandStrings([]byte("MULTI\r\n"), "RPUSH", w.list, strconv.Itoa(number))
	replies := 3
	if w.counter != "" {
		request, replies = resp.AppendCommandStrings(request, "INCR", w.counter), 4
	}
	node, asking := *at, "PING\r\n"
	for range 4 {
		problem := exchange(node, slices.Concat([]byte(asking), request, []byte("EXEC\r\n")), replies+1)
		words := strings.Fields(problem)
		if len(words) != 3 || words[0] != "-MOVED" && words[0] != "-ASK" {
			return problem == ""
		}
		node = w.nodes[slices.IndexFunc(w.nodes, func(n deploy.Node) bool { return strings.HasSuffix(words[2], ":"+strconv.Itoa(n.Port)) })]
		asking = "ASKING\r\n"
		if words[0] == "-MOVED" {
			*at, asking = node, "PING\r\n"
		}
	}
	return false
}

// exchange returns the first error among the replies to some requests, or "".
func exchange(n deploy.Node, request []byte, replies int) (problem string) {
	c, err := n.Dial()
	if err != nil {
		return "down"
	}
	defer c.Close()
	if c.Send(request) != nil {
		return "down"
	}
	for range replies {
		reply, err := c.Reply()
		if err != nil {
			return "down"
		}
		if reply[0] == '-' && problem == "" {
			problem = string(reply)
		}
	}
	return problem
}

func (w *writer) run(ending *atomic.Bool) {
	for at, next := w.nodes[0], 0; !ending.Load(); time.Sleep(2 * time.Millisecond) { // the pause limits the load
		write := acked.Write[int]{Value: len(w.writes), Outcome: acked.Unknown, Sent: time.Now()}
		if w.write(&at, write.Value) {
			write.Outcome, write.Answered = acked.Acknowledged, time.Now()
			w.done.Add(1)
		} else {
			next++
			at = w.nodes[next%len(w.nodes)]
		}
		w.writes = append(w.writes, write)
	}
}

// history is some writers, and the backup of what they write.
type history struct {
	*repository
	nodes   []deploy.Node
	writers []*writer
	end     func()
}

// startHistory starts a writer with a counter for each tag, and one without.
func startHistory(r *repository, nodes []deploy.Node, tags ...string) *history {
	h := &history{repository: r, nodes: nodes}
	for _, tag := range tags {
		h.writers = append(h.writers, &writer{list: "{" + tag + "}list", counter: "{" + tag + "}count", nodes: nodes}, &writer{list: "{" + tag + "}alone", nodes: nodes})
	}
	var ending atomic.Bool
	var wg sync.WaitGroup
	for _, w := range h.writers {
		wg.Go(func() { w.run(&ending) })
	}
	h.end = func() { ending.Store(true); wg.Wait() }
	r.t.Cleanup(h.end)
	return h
}

// awaitWrites waits until each writer has had more writes acknowledged.
func (h *history) awaitWrites() {
	h.t.Helper()
	for _, w := range h.writers {
		before := w.done.Load()
		wait.For(h.t, "writes to "+w.list, func() bool { return w.done.Load() > before+3 })
	}
}

func numbers(v resp.Value) (list []int) {
	for _, e := range v.Elems {
		n, _ := strconv.Atoi(string(e.Str))
		list = append(list, n)
	}
	return list
}

// check ends the writers, and restores some points: random ones, those at the given times, and the last one.
func (h *history) check(times ...string) {
	h.t.Helper()
	h.end()
	h.awaitPoint()
	survived := map[*writer][]int{}
	for _, w := range h.writers {
		wait.For(h.t, "the master of "+w.list, func() bool {
			for _, n := range h.nodes {
				if v, err := n.Do("LRANGE", w.list, "0", "-1"); err == nil && !v.IsError() && strings.Contains(n.Ask("INFO", "replication"), "role:master") {
					survived[w] = numbers(v)
				}
			}
			return survived[w] != nil
		})
	}
	points, target := h.points(), server(h.t, true)
	h.t.Logf("%d points", len(points))
	random := rand.New(rand.NewPCG(seed.Or(h.t, *flagSeed), 0))
	for range *restores {
		times = append(times, formatMs(points[random.IntN(len(points))].Time))
	}
	for _, at := range append(times, formatMs(points[len(points)-1].Time)) {
		target.Must("FLUSHALL")
		h.must("restore", "--to", address(target), "--at", at)
		var first, last int64 // the rounds that have ended at this time; two processes may have had one
		for _, p := range points {
			if formatMs(p.Time) == at && (last == 0 || p.Time-p.TookMs < first) {
				first, last = p.Time-p.TookMs, p.Time
			}
		}
		for _, w := range h.writers {
			if err := w.compare(target, survived[w], first-1, last); err != nil {
				h.t.Fatalf("%s at %s: %v", w.list, at, err)
			}
		}
	}
	h.must("verify")
}

// compare checks a restore against the writes: it has those that were acknowledged before one time, and none that was sent after another.
func (w *writer) compare(target deploy.Node, survived []int, from, to int64) error {
	have := numbers(target.Must("LRANGE", w.list, "0", "-1"))
	// A write from after the restored point counts as never sent.
	sent := slices.DeleteFunc(slices.Clone(w.writes), func(write acked.Write[int]) bool { return write.Sent.UnixMilli() > to })
	findings := sent.CheckList(have).Except(func(f acked.Finding[int]) bool {
		// The backup need not have a write that a failover has lost.
		return f.Kind == acked.Lost && (f.Answered.UnixMilli() >= from || !slices.Contains(survived, f.Value))
	})
	if err := findings.Err(); err != nil {
		return err
	}
	if w.counter != "" {
		if count, _ := strconv.Atoi(string(target.Must("GET", w.counter).Str)); count != len(have) {
			return fmt.Errorf("the counter is %d, and the list has %d elements", count, len(have))
		}
	}
	return nil
}

// breakStore lets each fault of the store happen while clients write.
func (h *history) breakStore(f *follower) (times []string) {
	for _, fault := range []int32{refuses, hangs, losesReplies} {
		f.suffer(fault)
		h.awaitWrites()
		f.store.fault.Store(works)
		times = append(times, f.awaitPoint())
	}
	return times
}

func TestHistoryOfACluster(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kkk", "k", noDelay...)
	var nodes []deploy.Node
	for _, n := range c.Nodes() {
		nodes = append(nodes, n.Node)
	}
	a, b, last := c.Masters[0], c.Masters[1], c.Masters[2]
	const ofA, ofB, ofLast = 0, 6000, 16000
	h := startHistory(newRepository(t), nodes, slot.TagOf(ofA), slot.TagOf(ofB), slot.TagOf(ofLast))
	seeds := []string{address(b.Node)}
	f := h.follow(seeds, func(o *backup.Options) { o.BaseEvery = 3 * time.Second })
	times := append([]string{f.awaitPoint()}, h.breakStore(f)...)

	// Two slots migrate key by key in opposite directions, and stay half done for a while.
	moves := []struct {
		slot     int
		from, to *cluster.Node
	}{{ofB, b, last}, {ofLast, last, b}}
	migrate := func(m int, names ...string) {
		for _, name := range names {
			moves[m].from.Must("MIGRATE", "127.0.0.1", strconv.Itoa(moves[m].to.Port), "{"+slot.TagOf(moves[m].slot)+"}"+name, "0", "60000")
		}
	}
	for i, m := range moves {
		m.to.Must("CLUSTER", "SETSLOT", strconv.Itoa(m.slot), "IMPORTING", m.from.ID)
		m.from.Must("CLUSTER", "SETSLOT", strconv.Itoa(m.slot), "MIGRATING", m.to.ID)
		migrate(i, "alone")
	}
	h.awaitWrites()
	times = append(times, f.awaitPoint())
	for i, m := range moves {
		m.from.Must("MIGRATE", "127.0.0.1", strconv.Itoa(m.to.Port), "", "0", "60000", "KEYS", "{"+slot.TagOf(m.slot)+"}list", "{"+slot.TagOf(m.slot)+"}count")
		migrate(i, "alone")
		m.to.Must("CLUSTER", "SETSLOT", strconv.Itoa(m.slot), "NODE", m.to.ID)
		m.from.Must("CLUSTER", "SETSLOT", strconv.Itoa(m.slot), "NODE", m.to.ID)
		c.AwaitSettled()
	}

	// A second process joins, and is killed. A slot migrates atomically meanwhile.
	second := h.start("--from", address(last.Node))
	second.awaitLog("Following master")
	c.Until("that the slot has migrated", func() bool {
		_, _ = last.Do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", strconv.Itoa(ofB), strconv.Itoa(ofB), "NODE", b.ID) // refused while it is under way
		table := b.Table()
		return len(table) > 0 && table.Myself().Slots.Has(ofB)
	})
	c.AwaitSettled()
	h.awaitWrites()
	times = append(times, f.awaitPoint())
	if err := second.Kill(); err != nil {
		t.Fatal(err)
	}

	// A master fails while no backup runs.
	f.stop()
	c.MissSoon()
	if err := a.Kill(); err != nil {
		t.Fatal(err)
	}
	c.Until("that the replica takes over", c.Replicas[0].IsMaster)
	f = h.follow(seeds)
	h.awaitWrites()
	h.check(append(times, f.awaitPoint())...)
	if !slices.ContainsFunc(h.points(), func(p point) bool { return len(p.Shards) > 3 }) {
		t.Error("no point was taken during the migrations in opposite directions")
	}
}

func TestHistoryWithSentinels(t *testing.T) {
	t.Parallel()
	for _, kinds := range []string{"kkk", "rrr"} {
		t.Run(kinds, func(t *testing.T) {
			t.Parallel()
			r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "kkk", Masters: []string{kinds}, NodeLines: []string{"repl-diskless-sync-delay 0", "repl-backlog-size 16mb"}})
			var nodes []deploy.Node
			for _, n := range r.Nodes[0] {
				nodes = append(nodes, n.Node)
			}
			h := startHistory(newRepository(t), nodes, "a")
			f := h.follow([]string{address(r.Sentinels[0].Node)})
			before := f.awaitPoint()
			if info := r.Nodes[0][0].Ask("INFO", "replication"); !strings.Contains(info, "connected_slaves:2") {
				t.Errorf("the master counts the backup as a replica:\n%s", info)
			}
			for _, s := range r.Sentinels {
				s.Hasten(t)
			}
			if err := r.Nodes[0][0].Kill(); err != nil {
				t.Fatal(err)
			}
			r.AwaitSwitch(0, r.Nodes[0][0])
			h.awaitWrites()
			h.check(before, f.awaitPoint())
		})
	}
}

// The backup has writes that the promoted replica lacks. Both branches can be restored, and the stream goes on without a gap.
func TestFailoverThatLosesWrites(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk", noDelay...)
	master, replica, r := nodes[0], nodes[1], newRepository(t)
	f := r.follow([]string{address(replica)})
	master.Must("SET", "common", "1")
	f.awaitPoint()
	deploy.AwaitSettled(t, nodes...)
	replica.Must("CONFIG", "SET", "masterauth", "wrong", "masteruser", "nobody")
	master.Must("CLIENT", "KILL", "TYPE", "replica")
	master.Must("SET", "lost", "1")
	onOldBranch := f.awaitPoint()
	if err := master.Kill(); err != nil {
		t.Fatal(err)
	}
	f.stop()
	replica.Must("REPLICAOF", "NO", "ONE")
	replica.Must("SET", "new", "1")
	f = r.follow([]string{address(replica)})
	onNewBranch := f.awaitPoint()
	if gaps, stats := f.stats.Gaps.Load(), replica.Ask("INFO", "stats"); gaps != 0 || strings.Contains(stats, "sync_partial_ok:0") {
		t.Errorf("%d gaps; want none, and a partial resync:\n%s", gaps, stats)
	}
	for at, want := range map[string]string{onOldBranch: "common lost", onNewBranch: "common new"} {
		target := server(t, true)
		r.must("restore", "--to", address(target), "--at", at)
		if have := keysOf(target); have != want {
			t.Errorf("at %s: %s, want %s", at, have, want)
		}
	}
}

func keysOf(n deploy.Node) string {
	var keys []string
	for _, e := range n.Must("KEYS", "*").Elems {
		keys = append(keys, string(e.Str))
	}
	slices.Sort(keys)
	return strings.Join(keys, " ")
}

// in sends commands on one connection, each a line.
func in(t *testing.T, s *peer.Server, lines ...string) {
	t.Helper()
	c, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, line := range lines {
		if _, err := c.DoChecked(strings.Fields(line)...); err != nil {
			t.Fatal(line, err)
		}
	}
}
