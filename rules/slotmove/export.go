package slotmove

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// exportJob is a move from this node.
//
//	queued ─► connecting ─► establishing ─► copying, group by group ─► following ⇄ leveling
//	       ─► checking ─► holding ─► settling ─► granting ─► granted ─► ceding ─► ending
//
// If the target is too slow while requests wait, they go on, and the move goes back to following. If the connection is lost
// after the grant, inquiring leads to ceding, to reclaiming, or to the end without a change.
//
// Before granted everything that fails leads to ending (M1). From granted on only the target's decision ends the move (M2).
type exportJob struct {
	*Job
	link    LinkID
	stage   exportStage
	next    int    // first slot that is not copied yet
	tries   int    // attempts to be level since the last group of slots, or since requests waited
	holds   int    // attempts to send the last changes while requests wait
	askedAt int64  // when the question was sent that the target has not answered
	heldAt  int64  // when requests for the slots began to wait; 0: they do not
	gaveAt  int64  // when the slots were granted
	term    uint64 // ServerView.Term when the grant was in the group's ledger
	wakeAt  int64  // time of the next call of wakeExport; 0: none
	reason  string // why the move has failed; "": it has not

	roundTrip  int64 // shortest time in which the target has answered
	roundAt    int64 // when the present attempt to be level began
	bestRound  int64 // duration of the shortest of the attempts that tries counts
	progressAt int64 // when that one ended
}

// exportStage is how far a move from this node is.
type exportStage uint8

const (
	queued       exportStage = iota // too many other moves are under way
	connecting                      // the target is being reached
	establishing                    // the target is asked whether it takes the slots
	copying                         // keys of a group of slots are being sent, or wait for those of another move
	following                       // changes are being sent
	leveling                        // the target is asked whether it has executed them
	resting                         // something else must come before requests wait
	checking                        // this node checks whether it still serves the slots
	holding                         // requests wait, and the last changes are being sent
	settling                        // requests wait, and the target is asked whether it has executed all changes
	late                            // the target was too slow, so requests go on; its answer is still to come
	granting                        // requests wait, and this node checks once more whether it serves the slots
	granted                         // the target may have the slots
	inquiring                       // this node finds out whether the target has them
	ceding                          // clients are being sent to the target
	reclaiming                      // the target is down, and this node claims the slots again
	ending                          // the connection is being closed
)

const (
	runningMax    = 8      // moves from this node that go on at once
	levelWithinMs = 10     // the target is nearly level if it answers so soon, apart from the latency
	levelTries    = 100    // after so many attempts a later answer will do, too
	levelAtMostMs = 50     // the longest time of the answer then
	holdMaxMs     = 50     // how long requests wait for the last changes to be sent, at the first attempt
	holdsMax      = 6      // attempts to send the last changes; each one may take twice as long as the one before
	askAgainMs    = 100    // pause between two polls for the target's decision
	claimsMaxMs   = 200    // how long requests wait in all while this node claims other slots
	claimsPollMs  = 2      // time between two checks whether this node claims other slots
	stallReportMs = 5000   // time without progress after which a move says what it waits for
	stallMaxMs    = 60_000 // and after which it fails, unless the slots are granted
	answerMaxMs   = 60_000 // how long the target may take to write its AOF
)

// ReasonTargetLost is why a move ends when the connection to its target does.
const ReasonTargetLost = "Connection lost to target. Check CLUSTER GETSLOTMIGRATIONS on the target node for more information."

// Reasons for which moves from this node end.
const (
	reasonNotMine  = "Slots are no longer owned by myself"
	reasonSlow     = "Timed out before streaming completed"
	reasonNoAnswer = "Timed out after too long with no interaction"
	reasonNewTerm  = "A failover has overtaken the migration. Check CLUSTER SHARDS for the owner of the slots"
)

var errNoMoves = errors.New("No migrations ongoing")

// Begin begins to move slots from this node to another one. name is a new name.
func (m *Machine) Begin(name, self bus.ID, o Order) {
	m.links++
	j := &Job{Name: name, Slots: o.Slots, Source: self, Target: o.Target}
	j.exported = &exportJob{Job: j, link: m.links}
	m.add(j)
	m.exports[m.links] = j.exported
	m.log(logx.LevelNotice, "Slot migration %s of slots %s to node %s started", j.Name, Text(j.Slots), j.Target)
	j.Waiting = "Waiting for earlier migrations of this node" // each of which has its deadlines
	m.startQueued()
}

// startQueued starts moves, the oldest first, if few enough are under way.
func (m *Machine) startQueued() {
	for _, j := range slices.Backward(m.jobs) {
		if x := j.exported; x != nil && x.stage == queued && !j.State.Ended() && m.running < runningMax {
			m.running++
			x.stage, x.Waiting = connecting, ""
			m.do(x.link, Dial{x.link, x.Target})
		}
	}
}

// Cancel ends all moves from this node that can still be given up. It returns why there is nothing to end.
func (m *Machine) Cancel() error {
	leaves := func(j *Job) bool { return !j.Import && !j.State.Ended() }
	if !slices.ContainsFunc(m.jobs, leaves) {
		return errNoMoves
	}
	m.CancelJobs(leaves)
	return nil
}

// stepExport handles what has happened to a move from this node.
func (m *Machine) stepExport(x *exportJob, e Event) {
	if _, isClosed := e.(Closed); x.stage == ending && !isClosed {
		return
	}
	switch e := e.(type) {
	case LoggingIn:
		m.enter(x.Job, SendingAuth, "")
		m.enter(x.Job, ReadingAuth, "")
	case LinkUp:
		x.stage, x.askedAt = establishing, m.now
		m.enter(x.Job, SendingEstablish, "")
		m.enter(x.Job, ReadingEstablish, "")
		m.do(x.link, Establish{x.link, x.set, append([]string{"CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", x.Source.String(),
			"NAME", x.Name.String(), "FORMAT", Format, "SLOTSRANGE"}, Words(x.Slots)...)})
	case Established:
		x.roundTrip = min(m.now-x.askedAt, takeWithinMs)
		m.enter(x.Job, WaitingToSnapshot, "")
		m.copyNext(x)
	case Copied:
		x.next, m.copier = e.Next, nil
		m.copyNext(x)
	case Followed:
		m.followed(x, e.Stalled)
	case Sent:
		if x.stage >= granted {
			x.term = m.server.Term
		}
		if x.stage <= granted { // else the connection was lost before the question left
			x.askedAt, x.wakeAt = m.now, m.now+x.answerTimeout()
		}
	case Answered:
		m.answered(x, e.Text)
	case Broken:
		m.exportFailed(x, &e)
	case OwnerChecked:
		m.exportOwnerChecked(x, &e)
	case Inquired:
		m.inquired(x, e.Text)
	case Ceded:
		if e.Reason == "" {
			m.end(x, "")
			return
		}
		// The target has the slots all the same (M2). This node may not know yet, say, that the target is a master now.
		x.stage, x.reason, x.wakeAt = inquiring, e.Reason, m.now+askAgainMs
	case Reclaimed:
		m.end(x, x.reason)
	case Closed:
		m.closed(x)
	}
}

// copyNext has the next group of slots copied, as soon as no other move copies one. If there are none the changes follow.
func (m *Machine) copyNext(x *exportJob) {
	if x.set.Next(x.next) < slot.Count {
		x.stage = copying
		m.copies = append(m.copies, x)
	} else {
		m.level(x)
	}
	m.startCopy()
}

// startCopy has the move copy that has waited for longest, unless another one does.
func (m *Machine) startCopy() {
	if m.copier != nil || len(m.copies) == 0 {
		return
	}
	m.copier, m.copies = m.copies[0], m.copies[1:]
	m.enter(m.copier.Job, Snapshotting, "")
	m.do(m.copier.link, Copy{m.copier.link, m.copier.set, m.copier.next})
}

// level sends changes until the target is nearly level.
func (m *Machine) level(x *exportJob) {
	m.enter(x.Job, Replicating, "")
	x.tries, x.bestRound = 0, Never
	m.follow(x)
}

func (m *Machine) follow(x *exportJob) {
	x.stage, x.roundAt = following, m.now
	m.do(x.link, Follow{x.link, 0})
}

// budget returns how long the last changes, and the answer to them, may take while requests wait.
func (x *exportJob) budget() int64 { return x.latency() + holdMaxMs<<x.holds }

// latency returns the part of an answer's time that is put down to the network: a round trip, and a quarter for jitter.
func (x *exportJob) latency() int64 { return x.roundTrip + x.roundTrip/4 }

// reportWait says what a move waits for, if it has done so for long.
func (m *Machine) reportWait(x *exportJob, since int64, what string) {
	if text := "Waiting for " + what; m.now-since >= stallReportMs && text != x.Waiting {
		x.Waiting = text
		m.log(logx.LevelWarning, "Slot migration %s is waiting for %s", x.Name, what)
	}
}

// keepWaiting calls retry, or ends a move that has made no progress for too long (M1).
func (m *Machine) keepWaiting(x *exportJob, what string, retry func(*exportJob)) {
	if m.now-x.progressAt >= stallMaxMs {
		m.end(x, "Timed out waiting for "+what)
		return
	}
	m.reportWait(x, x.progressAt, what)
	retry(x)
}

// answerTimeout returns how long this node waits for the answer to a question, until it does something else.
func (x *exportJob) answerTimeout() int64 {
	switch x.stage {
	case settling:
		return x.budget()
	case granted:
		return askAgainMs
	}
	return answerMaxMs
}

// ask sends a question to the target. Sent and Answered follow.
func (m *Machine) ask(x *exportJob, s exportStage, words ...string) {
	x.stage = s
	a := Ask{Link: x.link, Words: append([]string{"CLUSTER", "SYNCSLOTS"}, words...)}
	if s == granted {
		a.Grants = x.Job
	}
	m.do(x.link, a)
}

// followed asks the target whether it has executed the changes that were sent. stalled says that the target has not
// accepted all of them in time.
func (m *Machine) followed(x *exportJob, stalled bool) {
	switch {
	case stalled:
		m.release(x)
		m.holdAgain(x)
	case x.stage == holding:
		m.ask(x, settling, "READY")
	case x.tries == 0: // the AOF of the target has everything: the hand-over will not wait for it
		m.ask(x, leveling, "READY")
	default:
		m.ask(x, leveling, "ACK")
	}
}

// answered handles an answer of the target.
func (m *Machine) answered(x *exportJob, text string) {
	if x.stage != inquiring { // a late WAIT must not end the inquiries
		x.wakeAt = 0
	}
	switch x.stage {
	case leveling:
		m.leveled(x)
	case settling:
		m.checkOwner(x, granting)
	case late:
		m.holdAgain(x)
	case granted, inquiring:
		if epoch, ok := takenEpoch(text); ok {
			m.cede(x, epoch, false)
		} else if x.stage == granted {
			m.inquire(x)
		}
	}
}

// leveled looks how long the target has taken to be level.
func (m *Machine) leveled(x *exportJob) {
	m.heard(x.Job)
	x.roundTrip = min(x.roundTrip, m.now-x.askedAt)
	if round := m.now - x.roundAt; round < x.bestRound || m.server.Stops.Pause {
		x.bestRound, x.progressAt = round, m.now
	}

	took := m.now - x.askedAt - x.latency()
	first := x.tries == 0
	x.tries++
	switch {
	case m.server.Stops.Pause:
		m.rest(x)
	case !first && (took < levelWithinMs || x.tries > levelTries && took < levelAtMostMs):
		m.checkOwner(x, checking)
	default:
		if !first {
			m.enter(x.Job, WaitingToPause, "")
		}
		m.keepWaiting(x, "the target to catch up with the writes", m.follow)
	}
}

// rest delays a move before requests wait.
func (m *Machine) rest(x *exportJob) {
	m.enter(x.Job, WaitingToPause, "")
	x.stage, x.wakeAt = resting, m.now+levelWithinMs
}

// checkOwner finds out who serves the slots.
func (m *Machine) checkOwner(x *exportJob, s exportStage) {
	x.stage = s
	m.do(0, CheckOwner{Link: x.link, Slots: x.set, Target: x.Target})
}

// exportOwnerChecked goes on when it is known who serves the slots.
func (m *Machine) exportOwnerChecked(x *exportJob, e *OwnerChecked) {
	switch {
	case x.stage == granted || x.stage == inquiring:
		m.watch(x, e)
	case x.stage != checking && x.stage != granting: // an answer of the target has come earlier
	case !e.Owned:
		m.end(x, reasonNotMine)
	case x.stage == checking && !e.Known:
		m.keepWaiting(x, "this node to hear from the other nodes", m.rest)
	case x.stage == checking && m.server.Frozen:
		m.keepWaiting(x, "the end of a failover or a shutdown of this node", m.rest)
	case x.stage == checking:
		x.stage, x.heldAt, x.Waiting = holding, m.now, ""
		m.hold(x.link, x.set)
		m.enter(x.Job, Paused, "")
		m.do(x.link, Follow{x.link, x.budget()})
	case m.claims() && m.now-x.heldAt < claimsMaxMs+x.latency(): // M4
		x.wakeAt = m.now + claimsPollMs
	case m.claims():
		m.release(x)
		m.holdAgain(x)
	default:
		x.gaveAt = m.now
		m.enter(x.Job, Granted, "")
		m.ask(x, granted, "TAKE", strconv.FormatUint(e.Epoch, 10))
	}
}

// release lets requests for the slots go on.
func (m *Machine) release(x *exportJob) {
	m.hold(x.link, nil)
	if x.heldAt != 0 {
		x.PausedMs += m.now - x.heldAt
	}
	x.heldAt = 0
}

// holdAgain tries again to send the last changes after the target was too slow, but not for ever.
func (m *Machine) holdAgain(x *exportJob) {
	x.holds++
	if x.holds == holdsMax {
		m.end(x, reasonSlow)
		return
	}
	m.level(x)
}

// watch checks what the other nodes say about slots that were granted.
func (m *Machine) watch(x *exportJob, e *OwnerChecked) {
	m.reportWait(x, x.gaveAt, "the target to report whether it has taken the slots, which stay blocked until then")
	switch {
	case e.Lost: // the claim of the target, or of its replica, has come on the bus
		m.cede(x, 0, true)
	case x.stage == granted && !e.TargetDown && m.now-x.gaveAt < m.server.TimeoutMs:
		x.wakeAt = m.now + askAgainMs
	case x.stage == granted:
		m.exportFailed(x, &Broken{Reason: reasonNoAnswer})
	case e.TargetDown && !m.server.Grouped:
		x.stage = reclaiming
		m.do(0, Reclaim{x.link})
	default:
		m.do(0, Inquire{x.link, x.Target, OutcomeRequest(x.Name.String(), x.Slots)})
	}
}

// Undecided returns slots that this node has granted to a target that does not say whether it has taken them; nil if there are none.
func (m *Machine) Undecided() []slot.Range {
	for _, j := range m.jobs {
		if j.exported != nil && j.exported.stage == inquiring {
			return j.Slots
		}
	}
	return nil
}

// OutcomeRequest returns the request that asks a target whether it has taken the slots of a move.
func OutcomeRequest(name string, slots []slot.Range) []string {
	return append([]string{"CLUSTER", "SYNCSLOTS", "OUTCOME", name}, Words(slots)...)
}

// inquire finds out whether the target has taken the slots.
func (m *Machine) inquire(x *exportJob) {
	if x.reason == "" {
		x.reason = ReasonTargetLost
	}
	if m.server.Ends { // after the start this node learns from the others who serves the slots
		m.end(x, x.reason)
		return
	}
	m.checkOwner(x, inquiring)
}

// inquired handles the answer to Inquire.
func (m *Machine) inquired(x *exportJob, text string) {
	if x.stage != inquiring {
		return
	}
	epoch, ok := takenEpoch(text)
	switch {
	case ok:
		m.cede(x, epoch, false)
	case text == "FREE":
		m.end(x, x.reason)
	default:
		x.wakeAt = m.now + askAgainMs
	}
}

// takenEpoch reads the answer of a target that serves the slots under an epoch.
func takenEpoch(text string) (epoch uint64, ok bool) {
	number, ok := strings.CutPrefix(text, "TAKEN ")
	epoch, err := strconv.ParseUint(number, 10, 64)
	return epoch, ok && err == nil
}

// cede sends clients to the target. known says that this node has learned from the bus that others serve the slots.
//
// A master that has been elected again since the grant cedes nothing: each new master settles the grants of the ledger before it serves
// (Reconciler.Inherit), and the slots may have come back to the group meanwhile.
func (m *Machine) cede(x *exportJob, epoch uint64, known bool) {
	if !known && x.term != 0 && m.server.Term > x.term {
		m.end(x, reasonNewTerm)
		return
	}
	x.stage, x.wakeAt, x.reason = ceding, 0, ""
	m.do(x.link, Cede{x.link, x.set, x.Target, epoch, known})
}

// exportFailed deals with a lost connection, a refusal of the target, or data that cannot be sent.
func (m *Machine) exportFailed(x *exportJob, e *Broken) {
	switch {
	case x.stage >= ceding:
		// The outcome no longer depends on the connection.
	case x.stage < granted, e.Refused:
		m.end(x, m.explain(x, e))
	case x.stage == granted:
		x.reason = e.Reason
		m.inquire(x)
	}
}

// explain returns why a move has failed.
func (m *Machine) explain(x *exportJob, e *Broken) string {
	if x.stage != establishing {
		return e.Reason
	}
	text := "Received error during handshake to target: " + e.Reason
	if strings.Contains(e.Reason, "syntax error") || strings.Contains(e.Reason, "unknown subcommand") {
		text += ". The target is not a kvorum node, or runs another version. " + KeyByKey
	}
	return text
}

// wakeExport goes on with a move that has waited for some time.
func (m *Machine) wakeExport(x *exportJob) {
	switch x.stage {
	case resting:
		m.follow(x)
	case settling:
		m.release(x)
		x.stage, x.wakeAt = late, m.now+answerMaxMs
	case granting, granted:
		m.checkOwner(x, x.stage)
	case inquiring:
		m.inquire(x)
	case leveling, late:
		m.end(x, reasonNoAnswer)
	}
}

// gives reports whether another node may have got slots of this one, so that only the other one's decision counts.
func (m *Machine) gives() bool {
	return slices.ContainsFunc(m.jobs, func(j *Job) bool {
		return j.exported != nil && j.exported.stage >= granted && j.exported.stage < ending
	})
}

// exportLatency returns the highest latency of the moves from this node.
func (m *Machine) exportLatency() (ms int64) {
	for _, j := range m.jobs {
		if j.exported != nil && !j.State.Ended() {
			ms = max(ms, j.exported.latency())
		}
	}
	return ms
}

// end gives back what a move has used. reason says why it has failed, "" if it has not.
func (m *Machine) end(x *exportJob, reason string) {
	before := x.stage
	x.stage, x.wakeAt, x.reason, x.Waiting = ending, 0, reason, ""
	m.copies = slices.DeleteFunc(m.copies, func(other *exportJob) bool { return other == x })
	if before == queued {
		m.finish(x)
		return
	}
	for _, j := range m.jobs {
		if i := j.imported; i != nil && i.stage == delayed {
			m.wakeImport(i) // M4
		}
	}
	if x.heldAt != 0 {
		m.log(logx.LevelNotice, "Slot migration %s: requests for the slots were paused for %d ms", x.Name, m.now-x.heldAt)
		m.release(x)
	}
	m.do(x.link, HangUp{x.link})
}

// closed ends a move whose connection is closed, and lets others go on.
func (m *Machine) closed(x *exportJob) {
	m.running--
	if m.copier == x {
		m.copier = nil
	}
	m.finish(x)
	m.startQueued()
	m.startCopy()
}

// finish tells how a move has ended.
func (m *Machine) finish(x *exportJob) {
	delete(m.exports, x.link)
	if x.reason == "" {
		m.enter(x.Job, Success, "")
	} else {
		m.enter(x.Job, Failed, x.reason)
	}
	m.do(0, Clean{}) // the keys are left alone until the end of the move is known
}
