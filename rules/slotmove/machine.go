package slotmove

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// Machine decides about all moves to and from one node.
type Machine struct {
	now    int64 // time of the call that is being served
	server ServerView
	jobs   []*Job // moves that are under way or have ended lately, the newest first

	imports map[LinkID]*importJob // moves to this node by the connection on which their keys come
	exports map[LinkID]*exportJob // moves from this node by the connection on which their keys go; they have not ended
	links   LinkID                // number of moves from this node so far
	running int                   // moves from this node that are not queued
	copier  *exportJob            // move that copies a group of slots, nil if none does
	copies  []*exportJob          // moves that wait for copier, oldest first
	holds   []held                // slots whose requests wait, for each move that hands slots over

	outs, taken []Output // what Take returns next, and what it has returned
}

// ServerView is what the machine must see of the server.
type ServerView struct {
	UnixMs  int64
	Flushes uint64 // how many times all data of the server were deleted or replaced
	JobsMax int    // how many ended moves are remembered
	Ends    bool   // the server is about to end
	// Frozen says that the data must stay as they are, because a replica takes over or the server ends. Whoever gets the role
	// of this node does not know of slots that are handed over meanwhile.
	Frozen bool
	// Grouped says that the node has min-sync-replicas. It never takes granted slots back from a target that is down, as
	// the target's replicas may know of them.
	Grouped bool
	// Term is the epoch in which the node is the master of its group; 0: it is not.
	Term uint64
	// TimeoutMs is how long another server may be silent (repl-timeout).
	TimeoutMs int64
	Stops     Stops
}

// Stops are points at which tests have moves stop or go on late (DEBUG SLOTMIGRATION).
type Stops struct {
	Pause bool // requests for slots that leave this node do not wait yet
	Take  bool // slots are not claimed
	Late  bool // slots are claimed late, as with a slow disk
}

var (
	errImports = errors.New("Slot import in progress.")
	errExports = errors.New("Slot export in progress.")
)

// held has the slots of a move whose requests wait.
type held struct {
	link  LinkID
	slots *Slots
}

// Never is the deadline of a machine that waits for nothing.
const Never = math.MaxInt64

// New returns a machine without moves.
func New() *Machine {
	return &Machine{imports: make(map[LinkID]*importJob), exports: make(map[LinkID]*exportJob)}
}

// Step implements machine.Machine.
func (m *Machine) Step(nowMs int64, s ServerView, e Event) {
	m.now, m.server = nowMs, s
	if x := m.exports[e.about()]; x != nil {
		m.stepExport(x, e)
		return
	}
	if i := m.imports[e.about()]; i != nil {
		m.stepImport(i, e)
		return
	}
	switch e := e.(type) {
	case Asked:
		m.askedByOther(e)
	case OwnerChecked:
		m.reportOutcome(e)
	case Interrupted:
		m.interrupt(e.Reason)
	case Cleaned:
		m.cleaned(e.Links)
	}
}

// Tick implements machine.Machine.
func (m *Machine) Tick(nowMs int64, s ServerView) {
	m.now, m.server = nowMs, s
	for _, j := range m.jobs {
		if i := j.imported; i != nil && i.wakeAt != 0 && i.wakeAt <= nowMs {
			m.wakeImport(i)
		}
		if x := j.exported; x != nil && x.wakeAt != 0 && x.wakeAt <= nowMs {
			x.wakeAt = 0
			m.wakeExport(x)
		}
	}
}

// Deadline implements machine.Machine.
func (m *Machine) Deadline() int64 {
	deadline := int64(Never)
	for _, j := range m.jobs {
		if i := j.imported; i != nil && i.wakeAt != 0 {
			deadline = min(deadline, i.wakeAt)
		}
		if x := j.exported; x != nil && x.wakeAt != 0 {
			deadline = min(deadline, x.wakeAt)
		}
	}
	return deadline
}

// Take implements machine.Machine.
func (m *Machine) Take() []Output {
	m.outs, m.taken = m.taken[:0], m.outs
	return m.taken
}

// Version implements machine.Machine. Nothing of the state outlives the process: nodes.conf says who serves the slots, and
// the AOF which of them are hidden.
func (m *Machine) Version() uint64 { return 0 }

// Change calls fn, which may call the methods that change something.
func (m *Machine) Change(nowMs int64, s ServerView, fn func()) {
	m.now, m.server = nowMs, s
	fn()
}

// do has something done.
func (m *Machine) do(link LinkID, a Action) { m.outs = append(m.outs, Output{Do: a, Link: link}) }

// nowSec returns the Unix time.
func (m *Machine) nowSec() int64 { return m.server.UnixMs / clock.MsPerSec }

// log writes a line of the log.
func (m *Machine) log(level logx.Level, format string, args ...any) {
	m.do(0, Notice{level, fmt.Sprintf(format, args...)})
}

// Jobs returns the moves that are under way or have ended lately, the newest first. Nobody changes the list.
func (m *Machine) Jobs() []*Job { return m.jobs }

// add remembers a new move.
func (m *Machine) add(j *Job) {
	j.CreatedSec, j.CreatedMs = m.nowSec(), m.server.UnixMs
	j.UpdatedSec, j.HeardSec = j.CreatedSec, j.CreatedSec
	j.set = Set(j.Slots)
	m.jobs = append([]*Job{j}, m.jobs...)
	for i := len(m.jobs) - 1; i >= 0 && len(m.jobs) > m.server.JobsMax; i-- {
		if m.jobs[i].State.Ended() {
			m.jobs = slices.Delete(m.jobs, i, i+1)
		}
	}
}

// Exports reports whether a slot is being moved to another node.
func (m *Machine) Exports(s int) bool {
	return slices.ContainsFunc(m.jobs, func(j *Job) bool { return !j.Import && !j.State.Ended() && j.set.Has(s) })
}

// Conflict returns why slots cannot be moved key by key now, nil if they can.
func (m *Machine) Conflict() error {
	for _, j := range m.jobs {
		switch {
		case j.State.Ended():
			// A move that has ended is in nobody's way.
		case j.Import:
			return errImports
		default:
			return errExports
		}
	}
	return nil
}

// enter notes that a move has a new state.
func (m *Machine) enter(j *Job, s State, message string) {
	was := j.State
	if was.Ended() {
		return
	}
	if was != s {
		j.State, j.UpdatedSec = s, m.nowSec()
	}
	if s.Ended() {
		j.EndedMs = m.server.UnixMs
	}
	if message != "" {
		j.Message = message
	}
	switch {
	case s == Failed:
		m.log(logx.LevelWarning, "Slot migration %s of slots %s failed: %s", j.Name, Text(j.Slots), j.Message)
	case s.Ended():
		m.log(logx.LevelNotice, "Slot migration %s of slots %s ended: %s", j.Name, Text(j.Slots), s)
	case was != s:
		m.log(logx.LevelNotice, "Slot migration %s: %s", j.Name, s)
	}
}

// heard notes that the other node of a move has said something.
func (m *Machine) heard(j *Job) { j.HeardSec = m.nowSec() }

// hold lets requests for the slots of a move wait, or ends this if slots is nil. Another move may hold some of the slots,
// too: each move ends only what it has begun.
func (m *Machine) hold(link LinkID, slots *Slots) {
	before := len(m.holds)
	m.holds = slices.DeleteFunc(m.holds, func(h held) bool { return h.link == link })
	if slots != nil {
		m.holds = append(m.holds, held{link, slots})
	} else if len(m.holds) == before {
		return
	}
	var all *Slots
	for _, h := range m.holds {
		if all == nil {
			all = new(Slots)
		}
		for i := range all {
			all[i] |= h.slots[i]
		}
	}
	if slots == nil {
		link = 0 // requests do not go on later because something else is slow
	}
	m.do(link, HoldSlots{link, all})
}

// Pending has the slots and moves that matter to whoever deletes keys of slots that other nodes serve.
type Pending struct {
	Coming Slots    // slots whose keys a move brings now: these keys stay
	Moving Slots    // Coming, and slots that others may have got from this node: the end of their moves decides
	Failed []LinkID // moves to this node that have failed, and whose keys are still to be deleted. Cleaned follows
}

// Pending returns what moves have left to do for whoever deletes keys.
func (m *Machine) Pending() (p Pending) {
	for _, j := range m.jobs {
		switch {
		case j.State.Ended(), j.State == WaitingForAck, !j.Import && j.State != Granted:
			// The move has ended, has brought no keys yet, or is an export whose slots are not granted.
		case j.State == CleaningUp:
			p.Failed = append(p.Failed, j.imported.link)
		default:
			for i := range p.Moving {
				p.Moving[i] |= j.set[i]
				if j.Import {
					p.Coming[i] |= j.set[i]
				}
			}
		}
	}
	return p
}

// interrupt ends all moves that can still be given up.
func (m *Machine) interrupt(reason string) {
	for _, j := range m.jobs {
		switch {
		case j.State.Ended():
			// Nothing is left to give up.
		case j.imported != nil:
			m.giveUp(j.imported, reason)
		case j.exported.stage < granted:
			m.end(j.exported, reason)
		}
	}
}

// CancelJobs ends the moves to and from this node that match and can still be given up, and returns their number.
func (m *Machine) CancelJobs(match func(*Job) bool) (count int) {
	for _, j := range m.jobs {
		switch i, x := j.imported, j.exported; {
		case j.State.Ended() || !match(j):
			// The move has ended, or is not meant.
		case i != nil && i.why == "" && i.stage < claiming:
			m.giveUp(i, reasonCancelled)
			count++
		case x != nil && x.stage < granted:
			j.State, j.UpdatedSec, j.EndedMs = Cancelled, m.nowSec(), m.server.UnixMs
			m.end(x, "")
			count++
		}
	}
	return count
}

// NoteOwners ends the moves to this node whose source has lost slots of the move to a third node, as in a failover. A source that hangs
// does not close its connection, and its move would keep the new owner from moving these slots. was and is return the owner of a
// slot before and after a change, zero for nobody.
func (m *Machine) NoteOwners(was, is func(s int) bus.ID) {
	for _, j := range m.jobs {
		if j.imported == nil || j.State.Ended() {
			continue
		}
		if slices.ContainsFunc(j.Slots, func(r slot.Range) bool {
			owner := is(r.First)
			return was(r.First) == j.Source && owner != j.Source && owner != j.Target && owner != bus.ID{}
		}) {
			m.giveUp(j.imported, reasonReplaced)
		}
	}
}

// Overlap reports whether two sets have a slot in common.
func Overlap(a, b *Slots) bool {
	for i := range a {
		if a[i]&b[i] != 0 {
			return true
		}
	}
	return false
}
