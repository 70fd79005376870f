package quorum

import (
	"math"
	"slices"
	"time"
)

// How a master with a witness goes on without its replica, and takes it back (W1, W5, W6):
//
//	         fails; the master fsyncs          the witness has the mark
//	in sync ─────────────────────────► marked ─────────────────────────► waived     writes need the replica unless it is waived
//	   ▲                                ▲  │ keeps up                      │
//	   │                          fails │  ▼                               │ keeps up
//	   └─────────────────────────── rejoining ◄────────────────────────────┘
//	     has all that was committed
//
// Each arrow to "marked" or "in sync" is a new version of the group. These need not wait until the last one is settled, because they
// change no quorum. A rejoining member that fails is marked anew: a Save of its clearance may have reached the disk despite an error.

const (
	behindMs = 1000 // a member that has owed an acknowledgement for so long is marked, unless the master was cut off (reach.go)
	lateMs   = 250  // so is one that is so late for an election. A master that hands over may be a little slower than the witness
	keepUpMs = 500  // a marked member that lags by less rejoins
)

// Acks is what a master sees of its CommitTracker. Without a witness only Advances is set.
type Acks struct {
	Advances bool           // enough members for a commit have made progress within silenceMs
	OnDisk   int64          // the last argument of Synced
	Members  map[string]Ack // by ID
}

// Ack is how far a member has acknowledged the stream.
type Ack struct {
	Offset int64 // -1: not at all
	OwedMs int64 // for how long a commit has waited for it without its progress, and without the time of the master's own slow commands
}

// Acks returns View.Acks.
func (t *CommitTracker) Acks(now int64) Acks {
	acks := Acks{Advances: t.AdvancedSince(now, now-int64(silenceMs*time.Millisecond))}
	if t.tally == nil || len(t.rule.Watched) == 0 {
		return acks
	}
	acks.OnDisk, acks.Members = t.tally.own, make(map[string]Ack)
	for _, id := range t.rule.Watched {
		since := max(t.tally.idleSince(now, id), t.busy.stalledAt)
		acks.Members[id] = Ack{t.tally.Had(id), time.Duration(now - since).Milliseconds()}
	}
	return acks
}

// Alone reports whether the server is a master that commits without any replica.
func (t *CommitTracker) Alone() bool { return t.rule.Alone }

// syncPhase is the place of a member in the diagram above.
type syncPhase uint8

const (
	required syncPhase = iota // in sync, or marked
	waived
	rejoining
)

// syncState is what a master knows about a data member beside its mark.
type syncState struct {
	phase  syncPhase
	target int64 // offset that the member must reach to keep up, or if it is rejoining to be in sync
	setAt  int64 // when target was the end of the stream
}

// marking is the part of a master that sets and clears marks.
type marking struct {
	states    map[string]syncState // of marked members, by ID
	absentees []string             // members that have missed the election
	absentAt  int64                // when they are marked, unless they have polled
	pending   bool                 // a mark waits for the fsync
	fsyncEnd  int64                // end of the stream when the present Rule came into force, which the disk must have before a mark
	reach     reach
	checkAt   int64 // when the acknowledgements must be checked again; 0: at the usual time
}

// withMarks returns a master's rule with the waivers and the fsync that the marks call for.
func (m *Machine) withMarks(r Rule) Rule {
	k := &m.leading.marking
	mayBeOnDisk := m.rule.Fsync && m.failed != ""
	r.Fsync = (k.pending || m.state.Group.FsyncedBy == r.Self || mayBeOnDisk) && m.keeps(fsyncAlone)
	r.Alone, r.Watched, r.Lists = true, nil, slices.Clone(r.Lists)
	for i, l := range r.Lists {
		for _, id := range l.dataMembers() {
			if l.Witness != "" && id != r.Self && !slices.Contains(r.Watched, id) {
				r.Watched = append(r.Watched, id)
			}
		}

		// Without a lease, hearing of a later epoch is all that stops a lone master after a salvage.
		waives := k.states[l.Behind].phase == waived && !m.isOvertaken()
		if waives {
			r.Lists[i] = List{IDs: l.inSync()}
		}
		r.Alone = r.Alone && waives && l.inSync()[0] == r.Self
	}
	return r
}

// updateMarks takes the next step in the diagram above, if one is due.
func (m *Machine) updateMarks() {
	l, k := m.leading, &m.leading.marking
	k.checkAt = 0
	if !m.state.Group.HasWitness() && !m.rule.Fsync {
		return
	}

	var toMark, toClear string
	states := make(map[string]syncState)
	for _, id := range m.rule.Watched {
		s := m.nextSyncState(id)
		states[id] = s
		if m.lacksProof(id) {
			m.callWitnessesNow()
		}
		switch {
		case m.needsMark(id, s):
			toMark = id
		case s.phase == rejoining && (m.view.Acks.Members[id].Offset >= s.target || !m.keeps(awaitRejoin)):
			toClear = id
		}
	}
	k.states = states
	k.pending = toMark != "" && m.view.AOF.Current && !m.isOvertaken()
	k.checkAt = m.marksDeadline()

	wanted := m.withMarks(Rule{Self: m.state.ID, Lists: m.state.Group.Lists})
	sameQuorum := func(a, b List) bool { return slices.Equal(a.IDs, b.IDs) }
	switch {
	case wanted.Fsync != m.rule.Fsync || !slices.EqualFunc(wanted.Lists, m.rule.Lists, sameQuorum):
		m.count(m.state.Group.Lists, false, nothing)
	case m.now < l.retryAt:
		// Changes of the group pause, as after a version that could not be saved.
	case k.pending && (m.view.Acks.OnDisk >= k.fsyncEnd || !m.keeps(fsyncFirst)):
		m.mark(toMark)
	case toClear != "":
		m.clearMark(toClear)
	}
}

// marksDeadline returns marking.checkAt.
func (m *Machine) marksDeadline() int64 {
	k, wait := &m.leading.marking, int64(idleTickMs)
	for id, s := range k.states {
		if left := behindMs - m.view.Acks.Members[id].OwedMs; left > 0 {
			wait = min(wait, left)
		}
		if k.pending || s.phase == rejoining || m.now < k.absentAt {
			wait = fastTickMs
		}
	}
	return m.now + wait
}

// nextSyncState takes the steps that need no new version of the group.
func (m *Machine) nextSyncState(id string) syncState {
	g, s := &m.state.Group, m.leading.marking.states[id]
	switch {
	case !g.marks(id):
		return syncState{}
	case s.phase == rejoining:
		s.target = min(s.target, m.view.End) // the first View after the end of the waiver
		return s
	case s.setAt == 0 || m.now-s.setAt > keepUpMs:
		s.target, s.setAt = m.view.End, m.now
	}

	switch {
	case m.mayRejoin(id) && m.view.Acks.Members[id].Offset >= s.target:
		return syncState{phase: rejoining, target: math.MaxInt64}
	case g.FsyncedBy == m.state.ID && (m.isMarkStored(id) || !m.keeps(awaitWitness)):
		s.phase = waived
	}
	return s
}

// isMarkStored reports whether every election will meet the mark of a member (W1).
func (m *Machine) isMarkStored(id string) bool {
	return !slices.ContainsFunc(m.state.Group.Lists, func(l List) bool { return l.Behind == id && l.count(m.hasVersion) <= l.others() })
}

// mayRejoin reports whether a marked member can be taken back once it keeps up.
func (m *Machine) mayRejoin(id string) bool {
	return m.worksAgain(id) && m.leading.follower(id).last.Complete
}

// worksAgain reports whether a marked member acknowledges the stream. It must have stored its mark, for W7.
func (m *Machine) worksAgain(id string) bool {
	if !m.leading.isThere(id, m.now) || !m.hasVersion(id) {
		return false
	}
	a := &m.leading.follower(id).last
	return a.NoAckReason == "" && !a.Stopping
}

// catchingUp returns Status.CatchingUp. Writers are paced for that member, or it might never reach them (package repl).
// It need not be Complete: after a restart it becomes so only by catching up.
func (m *Machine) catchingUp() string {
	id := m.state.Group.Behind()
	if m.leading.marking.states[id].phase != waived || !m.worksAgain(id) {
		return ""
	}
	return id
}

// isFailing reports whether writes should not wait for a member.
func (m *Machine) isFailing(id string) bool {
	l := m.leading
	switch p := l.follower(id); {
	case l.marking.reach.provenMs(m.now, m.view.Acks.Members[id].OwedMs) >= behindMs:
		return true
	case p != nil:
		return p.last.Stopping
	}
	return slices.Contains(l.marking.absentees, id) && m.now >= l.marking.absentAt
}

// canMark reports whether the list can go on without a member.
func (l *List) canMark(id string) bool {
	return l.Witness != "" && l.Behind == "" && slices.Contains(l.IDs, id)
}

// needsMark reports whether the next version of the group is to mark a member.
func (m *Machine) needsMark(id string, s syncState) bool {
	g := &m.state.Group
	switch {
	case s.phase == rejoining:
		return m.isFailing(id)
	case g.marks(id) && g.FsyncedBy != m.state.ID: // the mark is another master's, or a salvage has set it
		return true
	}
	return m.isFailing(id) && slices.ContainsFunc(g.Lists, func(l List) bool { return m.mayMark(&l, id) })
}

// mayMark is canMark for a master, which may be in no list yet. It must not make an absent member the only one that can be elected.
func (m *Machine) mayMark(l *List, id string) bool {
	return l.canMark(id) && slices.ContainsFunc(l.dataMembers(), func(other string) bool { return other != id && m.isPresent(other) })
}

func (m *Machine) mark(id string) {
	g := m.state.Group
	g.Lists, g.FsyncedBy = slices.Clone(g.Lists), m.state.ID
	for i := range g.Lists {
		if m.mayMark(&g.Lists[i], id) {
			g.Lists[i].Behind = id
		}
	}
	m.change(g, func() {
		delete(m.leading.marking.states, id)
		m.warn("%s is behind. Once the witness has recorded that, this master continues without it, and fsyncs each write.", g.member(id).At)
	})
}

func (m *Machine) clearMark(id string) {
	g := m.state.Group
	g.unmark(id)
	m.change(g, func() { m.notice("%s is in sync again.", g.member(id).At) })
}

// orderStopping handles Stopping.
func (m *Machine) orderStopping(e Stopping) {
	m.outcome(m.stopping.Call, "")
	m.stopping = e
	m.following.pollNow()
}

// reportStoppable ends the order Stopping when the master has marked this server, or will not.
func (m *Machine) reportStoppable() {
	markable := slices.ContainsFunc(m.state.Group.Lists, func(l List) bool { return l.canMark(m.state.ID) })
	if !markable || m.leading != nil || m.now-m.following.heardAt > silenceMs {
		m.outcome(m.stopping.Call, "")
		m.stopping.Call = 0
	}
}
