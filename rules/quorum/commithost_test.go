package quorum

import (
	"math"
	"slices"
	"time"
)

const (
	hostTickMs    = 100
	hostTimeoutMs = 2000
)

// hostFlaw is a rule of the release of replies that a test takes out.
type hostFlaw uint8

const (
	needsFewerAcks    hostFlaw = iota + 1 // Q1
	ignoresOwnDisk                        // Q1
	ignoresPosition                       // Q2
	ignoresSequence                       // Q2
	trustsItsData                         // Q4
	neverGivesUp                          // Q5
	neverProbes                           // Q5, Q7
	ignoresLease                          // Q7
	marksLate                             // Q7
	servesFormer                          // Q7
	ignoresGeneration                     // S1
)

// heldOutput is a reply or a message.
type heldOutput struct {
	wait   CommitWait
	result string // "": the output is held; "sent"; or the error in its place
	ended  func() // called when result is set; may be nil
}

// trackerHost does for a CommitTracker what the packages nodes/quorum and frontend do. Each change and each probe is one byte of its stream.
type trackerHost struct {
	*timeline
	tracker CommitTracker
	status  Status
	flaw    hostFlaw

	position, sequence, lastClient uint64
	end, onDisk                    int64
	held                           []*heldOutput
	wanted                         bool

	probes     int
	endedWaits []string // the Refusal of each EndWaits
	grown      func()   // called when the stream has grown
	askMaster  func()
}

func newTrackerHost(line *timeline, s CommitSettings) *trackerHost {
	h := &trackerHost{timeline: line, onDisk: math.MaxInt64, grown: nothing, askMaster: nothing}
	s.Timeout = hostTimeoutMs * time.Millisecond
	h.tracker.Configure(s)
	h.tickAlways()
	return h
}

func (h *trackerHost) nowNs() int64 { return (1 + h.now) * int64(time.Millisecond) }

// pass lets time pass.
func (h *trackerHost) pass(ms int64) {
	h.after(ms, nothing)
	h.runUntil(ms, nil)
}

func (h *trackerHost) quorumState() QuorumState { return h.tracker.QuorumState(h.nowNs(), &h.status) }

func (h *trackerHost) tickAlways() {
	h.after(hostTickMs, h.tickAlways)
	h.tick(false)
}

// want has tick called soon.
func (h *trackerHost) want() {
	if !h.wanted {
		h.wanted = true
		h.after(0, func() { h.wanted = false; h.tick(true) })
	}
}

func (h *trackerHost) tick(wanted bool) {
	if !h.tracker.Assigned(h.sequence) {
		h.tracker.Assign(h.sequence, h.position)
	}
	if h.flaw != marksLate {
		h.mark()
	}
	h.synced()
	h.carryOut(h.tracker.Tick(h.nowNs(), wanted, h.position, &h.status))
}

func (h *trackerHost) mark() { h.tracker.Mark(h.nowNs(), h.position, h.end) }

func (h *trackerHost) synced() {
	if h.flaw == ignoresOwnDisk {
		h.tracker.Synced(h.nowNs(), math.MaxInt64)
	} else {
		h.tracker.Synced(h.nowNs(), h.onDisk)
	}
}

func (h *trackerHost) carryOut(e Effects) {
	if e.Probe && h.flaw != neverProbes {
		h.probes++
		h.grow()
	}
	if e.EndWaits {
		h.endedWaits = append(h.endedWaits, e.Refusal)
	}
	if e.AskMaster {
		h.askMaster()
	}
	h.release()
}

// grow adds a byte to the stream, and sends it.
func (h *trackerHost) grow() {
	h.end++
	if h.tracker.NeedsMark(h.end) && h.flaw != marksLate {
		h.mark()
	}
	h.grown()
}

func (h *trackerHost) setRule(r Rule) {
	if h.tracker.NeedsPosition(r) && h.flaw != trustsItsData {
		h.position++
	}
	h.carryOut(h.tracker.SetRule(h.nowNs(), r, ServerState{Position: h.position, NextClientID: h.lastClient + 1, End: h.end, OnDisk: h.onDisk}))
	h.want()
}

// masterRule returns the rule of the master A, whose term begins at the present end of the stream and who needs k of B, C and D.
func (h *trackerHost) masterRule(epoch uint64, k int) Rule {
	if h.flaw == needsFewerAcks {
		k--
	}
	return Rule{Mode: Master, Self: "A", Term: Term{Epoch: Epoch{Number: epoch}, Start: h.end}, Lists: []List{{K: k, IDs: []string{"A", "B", "C", "D"}}}}
}

func (h *trackerHost) acknowledge(member string, epoch uint64, offset int64) {
	if h.flaw == marksLate {
		h.mark()
	}
	changed, wanted := h.tracker.Acknowledged(h.nowNs(), []byte(member), epoch, offset)
	if changed {
		h.release()
	}
	if wanted {
		h.want()
	}
}

// apply executes a piece of the master's stream.
func (h *trackerHost) apply(changes bool) {
	h.position++
	h.end++
	if !changes {
		h.tracker.Skipped(h.position-1, h.position)
	}
	h.release()
}

// resync replaces the data.
func (h *trackerHost) resync() {
	h.position++
	h.tracker.Replaced()
	h.release()
}

func (h *trackerHost) connect() (clientID uint64) {
	h.lastClient++
	return h.lastClient
}

func (h *trackerHost) generation() uint32 { return h.tracker.Watermark().Generation }

// change executes a write.
func (h *trackerHost) change() {
	h.position++
	h.grow()
}

// replyWait returns what the reply waits for to a command that has begun in a generation, and ends now.
func (h *trackerHost) replyWait(clientID uint64, generation uint32, wrote bool) CommitWait {
	m := h.tracker.Watermark()
	if h.flaw == servesFormer {
		m.FormerBelow = 0
	}
	w := CommitWait{Since: h.nowNs(), Position: h.position, Generation: generation, Wrote: wrote}
	if w.Begin(&m, clientID) {
		h.want()
	}
	return w
}

// messageWait returns what a message waits for whose command still runs.
func (h *trackerHost) messageWait() CommitWait {
	h.sequence++
	h.want()
	return CommitWait{Since: h.nowNs(), Sequence: h.sequence, Generation: h.generation()}
}

func (h *trackerHost) hold(o *heldOutput) *heldOutput {
	h.held = append(h.held, o)
	h.release()
	return o
}

// release ends the waits that are over.
func (h *trackerHost) release() {
	h.held = slices.DeleteFunc(h.held, func(o *heldOutput) bool {
		m := h.tracker.Watermark()
		switch h.flaw {
		case ignoresPosition:
			m.Position = math.MaxUint64
		case ignoresSequence:
			m.Sequence = math.MaxUint64
		case ignoresLease:
			m.LeaseUntil = math.MaxInt64
		case ignoresGeneration:
			m.Generation = o.wait.Generation
		}
		ok, aborted := o.wait.Releasable(&m)
		timedOut := o.wait.TimedOut(h.tracker.ExpiredBefore(h.nowNs())) && h.flaw != neverGivesUp
		switch {
		case ok:
			o.result = "sent"
		case aborted || timedOut:
			o.result = o.wait.Refusal()
		default:
			return false
		}
		if o.ended != nil {
			o.ended()
		}
		return true
	})
}
