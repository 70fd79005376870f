package quorum

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

// One CommitTracker goes through roles at random, while members, disk and master are slow or down. The world keeps its own account of
// what is committed and leased, by changes instead of positions, and checks each output that leaves against it.

// calmLatencyMs is the longest time for which output may be held while nothing is slow or down.
const calmLatencyMs = 50

// dataChange is a change of the data.
type dataChange struct {
	end       int64 // end of the stream after the change
	committed bool
}

// ackingMember is a member in the present term.
type ackingMember struct {
	down            bool
	received, acked int64
	grantedAt       int64 // time at which the member sent the newest acknowledgement that has arrived
}

type commitWorld struct {
	*trackerHost
	leaseMs int64
	mode    Mode
	data    []*dataChange
	doubts  int // how often a term has ended or the data were replaced

	epoch      uint64
	k          int
	termStart  int64
	members    [3]ackingMember
	progressAt int64  // last time in nanoseconds at which a member or the disk has reported more of the stream
	oldClient  uint64 // a client that connected while the server was the master; 0: none

	traffic    int  // 0: none; 1: reads; 2: everything
	masterDown bool // the master of this replica commits nothing
	calm       bool // nothing is slow or down
	sent       int
}

// simulateCommits returns the first violated invariant; "": there is none.
func simulateCommits(t *testing.T, number uint64, flaw hostFlaw) string {
	line := newTimeline(t, number, 0, 0)
	w := &commitWorld{leaseMs: []int64{0, 500, 500}[line.random.Intn(3)], k: 1}
	w.trackerHost = newTrackerHost(line, CommitSettings{Lease: time.Duration(w.leaseMs) * time.Millisecond})
	w.flaw, w.grown, w.askMaster = flaw, w.replicate, w.ask
	if w.oneIn(2) {
		w.onDisk = 0 // appendfsync always
	}
	w.run()
	for range 40 {
		w.disturb()
		w.pass(w.upTo([]int{10, 200, 1500}[w.random.Intn(3)]))
	}
	w.checkRefusal()
	w.checkProgress(Master)
	w.checkProgress(Replica)
	return w.fault
}

// run is what happens all the time.
func (w *commitWorld) run() {
	w.after(1+w.upTo(40), w.run)
	if len(w.held) > 0 && w.nowNs()-max(w.held[0].wait.Since, w.progressAt) > (hostTimeoutMs+hostTickMs)*int64(time.Millisecond) {
		w.fail("Q5: output waits for longer than the timeout without any progress")
	}
	w.replicate()
	if w.mode == Replica && w.oneIn(3) {
		changes := w.oneIn(2)
		if changes {
			w.data = append(w.data, &dataChange{end: w.end + 1})
		}
		w.apply(changes)
	}
	if w.traffic > 0 && w.quorumState() == (QuorumState{}) {
		w.request()
	}
}

// request executes a read, a write, or a write that publishes a message.
func (w *commitWorld) request() {
	client, generation, doubts := w.connect(), w.generation(), w.doubts
	if w.mode == Master {
		w.oldClient = client
	} else if w.oldClient != 0 && !w.calm && w.oneIn(4) {
		client = w.oldClient
	}
	writes := w.traffic > 1 && w.mode != Replica && w.oneIn(2)
	if writes {
		w.data = append(w.data, &dataChange{end: w.end + 1})
		if w.mode == Plain {
			w.end++ // a server without AOF, replicas and group gives its changes no position
			return
		}
		if w.oneIn(3) {
			w.output(w.messageWait(), w.data, doubts, false)
		}
		w.change()
	}
	data := w.data
	reply := func() {
		if w.mode == Plain {
			return
		}
		former := w.mode == Replica && client == w.oldClient
		w.output(w.replyWait(client, generation, writes), data, doubts, w.mode != Replica).former = former
		w.release()
	}
	if !w.calm && w.oneIn(10) {
		w.after(w.upTo(300), reply) // a long command
	} else {
		reply()
	}
}

// shownData is what the world knows of an output.
type shownData struct {
	data         []*dataChange
	doubts       int
	madeAt       int64
	leased, calm bool
	former       bool // the client takes this replica for the master
}

// output holds an output, sometimes together with the one before, as if both were for one connection.
func (w *commitWorld) output(wait CommitWait, data []*dataChange, doubts int, leased bool) *shownData {
	s := &shownData{data: data, doubts: doubts, madeAt: w.now, leased: leased, calm: w.calm}
	o := &heldOutput{ended: nothing}
	if len(w.held) > 0 && !w.calm && w.oneIn(4) {
		o = w.held[len(w.held)-1]
	} else {
		w.held = append(w.held, o)
	}
	o.wait.Join(&wait)
	earlier := o.ended
	o.ended = func() {
		earlier()
		w.check(s, o.result)
		if wait.Wrote && o.result != "sent" && !strings.HasPrefix(o.result, "-UNCONFIRMED") {
			w.fail("Q5: an executed write gets the error %q", o.result)
		}
	}
	return s
}

// check checks an output whose wait has ended.
func (w *commitWorld) check(s *shownData, result string) {
	if s.calm && (result != "sent" || w.now-s.madeAt > calmLatencyMs) {
		w.fail("progress: without any fault, output ends after %d ms with %q", w.now-s.madeAt, result)
	}
	if result != "sent" {
		return
	}
	w.sent++
	leases := 0
	for _, m := range w.members {
		if m.acked >= 0 && m.grantedAt+w.leaseMs >= s.madeAt {
			leases++
		}
	}
	switch {
	case s.doubts != w.doubts:
		w.fail("S1: output of an ended generation is sent")
	case s.former:
		w.fail("Q7: a former master answers one of its clients")
	case w.mode == Plain:
	case slices.ContainsFunc(s.data, func(c *dataChange) bool { return !c.committed }):
		w.fail("Q1, Q2: output shows an uncommitted change")
	case s.leased && (w.mode != Master || leases < w.k):
		w.fail("Q7: a reply is sent without a lease")
	}
}

// replicate lets the disk and the members that are up get the stream of a master.
func (w *commitWorld) replicate() {
	epoch, end := w.epoch, w.end
	if w.onDisk < end {
		w.after(w.delay(), func() {
			if end > w.onDisk {
				w.onDisk, w.progressAt = end, w.nowNs()
			}
			w.account()
			w.synced()
			w.release()
		})
	}
	for i := range w.members {
		m := &w.members[i]
		if w.mode != Master || m.down || m.received >= end {
			continue
		}
		m.received = end
		grantedAt := w.now + w.delay()
		w.after(grantedAt-w.now+w.delay(), func() {
			if epoch == w.epoch {
				if end > m.acked {
					w.progressAt = w.nowNs()
				}
				m.acked, m.grantedAt = max(m.acked, end), max(m.grantedAt, grantedAt)
				w.account()
			}
			w.acknowledge("BCD"[i:i+1], epoch, end)
		})
	}
}

// account notes which changes of a master are committed (Q1, Q4).
func (w *commitWorld) account() {
	for _, c := range slices.Backward(w.data) {
		if w.mode != Master || c.committed {
			return
		}
		needed, copies := max(c.end, w.termStart), 0
		for _, m := range w.members {
			if m.acked >= needed {
				copies++
			}
		}
		if copies >= w.k && w.onDisk >= needed {
			commitAll(w.data[:slices.Index(w.data, c)+1])
		}
	}
}

func commitAll(data []*dataChange) {
	for _, c := range data {
		c.committed = true
	}
}

// ask asks the master of a replica what is committed.
func (w *commitWorld) ask() {
	if w.masterDown {
		return
	}
	data, position, generation := w.data, w.position, w.generation()
	w.after(w.delay(), func() {
		commitAll(data)
		w.tracker.Confirmed(position, generation)
		w.release()
	})
}

// become changes the role of the server, by way of Closed if it becomes the master.
func (w *commitWorld) become(mode Mode) {
	r := Rule{Mode: mode}
	switch {
	case mode == Master && w.mode == Master:
		w.k = 3 - w.k
		r = w.masterRule(w.epoch, w.k)
	case mode == Master:
		w.become(Closed)
		w.epoch, w.termStart = w.epoch+1, w.end
		for i := range w.members {
			w.members[i] = ackingMember{down: w.members[i].down, received: -1, acked: -1, grantedAt: math.MinInt64}
		}
		r = w.masterRule(w.epoch, w.k)
	case mode == w.mode:
		return
	case mode == Plain:
		w.oldClient = 0
	case w.mode == Master:
		if w.tracker.Drain(w.nowNs(), r) {
			w.pass(w.upTo(20))
		}
		w.doubts++
	}
	w.mode = mode
	w.account()
	w.setRule(r)
}

func (w *commitWorld) disturb() {
	switch w.random.Intn(10) {
	case 0, 1, 2:
		w.become([]Mode{Plain, Closed, Replica, Replica, Master, Master, Master}[w.random.Intn(7)])
	case 3, 4:
		w.members[w.random.Intn(len(w.members))].down = w.oneIn(2)
	case 5:
		w.setDown(w.oneIn(2))
	case 6:
		w.slow = !w.slow
	case 7:
		if w.mode == Replica {
			w.doubts++
			w.data = []*dataChange{{end: w.end}}
			w.resync()
		}
	default:
		w.traffic = w.random.Intn(3)
	}
}

// setDown lets all other servers be down or up.
func (w *commitWorld) setDown(down bool) {
	for i := range w.members {
		w.members[i].down = down
	}
	w.masterDown = down
}

// checkRefusal checks that a master without members refuses commands, whatever its clients do.
func (w *commitWorld) checkRefusal() {
	w.become(Master)
	w.setDown(true)
	w.pass(3000 + 1000 + hostTimeoutMs + 3*hostTickMs) // the slowest acknowledgement, then the probe of an idle master
	if w.quorumState().Refusal == "" {
		w.fail("Q5: a master without members does not refuse")
	}
}

// checkProgress heals everything. Afterwards all output must be sent promptly, also after a time without requests.
func (w *commitWorld) checkProgress(mode Mode) {
	w.become(mode)
	w.setDown(false)
	w.slow, w.traffic = false, 0
	w.pass(3500)
	w.calm = true
	for _, traffic := range []int{1, 2} {
		before := w.sent
		w.traffic = traffic
		w.pass(1200)
		w.traffic = 0
		w.pass(calmLatencyMs + 1)
		if w.sent == before || len(w.held) > 0 {
			w.fail("progress: without any fault, %d outputs are sent and %d are held", w.sent-before, len(w.held))
		}
	}
	w.calm = false
}

func TestOutputLeavesOnlyCommittedAndLeasedAndNeverWaitsForEver(t *testing.T) {
	runSeeds(t, func(t *testing.T, number uint64, _ rules, _ mistake) string { return simulateCommits(t, number, 0) })
}

func TestEachRuleOfTheReleaseIsNeeded(t *testing.T) {
	for _, c := range []struct {
		name      string
		flaw      hostFlaw
		violation string
	}{
		{"k members acknowledge", needsFewerAcks, "Q1"},
		{"the master's own fsync counts", ignoresOwnDisk, "Q1"},
		{"replies wait for their position", ignoresPosition, "Q2"},
		{"messages wait for their sequence number", ignoresSequence, "Q2"},
		{"data from outside of the group are uncommitted", trustsItsData, "Q2"},
		{"overdue output is aborted", neverGivesUp, "Q5: output waits"},
		{"an idle master probes", neverProbes, "Q5: a master without members"},
		{"reads renew the lease", neverProbes, "progress"},
		{"replies wait for a lease", ignoresLease, "without a lease"},
		{"the lease counts from the sending", marksLate, "without a lease"},
		{"a former master refuses its clients", servesFormer, "former master"},
		{"output ends with its generation", ignoresGeneration, "S1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for number := uint64(1); number <= 300; number++ {
				if fault := simulateCommits(t, number, c.flaw); strings.Contains(fault, c.violation) {
					t.Logf("seed %d: %s", number, fault)
					return
				}
			}
			t.Error("no seed fails without the rule")
		})
	}
}
