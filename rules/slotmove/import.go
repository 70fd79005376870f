package slotmove

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"kvorum/rules/cluster/bus"
)

// importJob is a move to this node.
//
//	emptying ─► hiding ─► receiving ─► claiming ─► showing ─► success
//	    └─────────┴───────────┴─► the source may change nothing any more ─► its keys are deleted ─► failed
//
// From claiming on nothing ends the move any more: the slots belong to this node, or are about to.
type importJob struct {
	*Job
	link       LinkID
	flushes    uint64 // ServerView.Flushes at the beginning
	stage      importStage
	asks       bool   // the source waits for an answer
	secured    bool   // the copied keys are on disk and on replicas
	answeredAt int64  // when the source was last told that everything has been executed; 0: never
	epoch      uint64 // epoch of the source, once it has granted the slots; later that of this node's claim
	grantedAt  int64  // when the source has granted the slots
	wakeAt     int64  // time of the next call of wakeImport; 0: none
	why        string // why the source may not change anything any more; "": it may
	gone       bool   // the connection has ended
	occupied   bool   // the slots had keys before the move
}

// importStage is how far a move to this node is.
type importStage uint8

const (
	emptying  importStage = iota // keys that earlier moves have left in the slots are being deleted
	hiding                       // clients are about to see the slots as empty
	receiving                    // keys and their changes come
	delayed                      // the source has granted the slots, and something else must come before the claim
	claiming                     // the slots belong to this node as soon as the disk has its claim
	saving                       // the claim counts for this node; the disk has had no space for it
	showing                      // clients are about to see the keys
)

const (
	// takeWithinMs is how long after an answer to the source its grant counts. A source that has crashed takes longer to
	// serve the slots again, so this node never claims slots whose keys have changed there since.
	takeWithinMs = 1000
	saveAgainMs  = 100 // pause before another attempt to bring a claim to the disk
	stopPollMs   = 10  // time between two checks whether a test lets a move go on
	lateTakeMs   = 90  // delay of a claim that a test wants late
	// Slots are claimed only when no slots of this node are granted to others (M4), for which the claim waits so long at
	// most. Nodes that wait for each other in a circle do not all wait for the same time.
	givesMaxMs     = 150
	givesLongMaxMs = 400
)

// Reasons for which moves to this node end or are refused.
var errBusySlots = errors.New("Slot is already being imported on the target by a different migration")

// ReasonTooLate is why a move ends when the source may serve the slots again by now.
const ReasonTooLate = "The source has granted the slots too late"

// ReasonFlushed is why a move ends when all data of one of its nodes are deleted.
const ReasonFlushed = "Data was flushed"

// ReasonNoDatabase returns why a move ends when its slots have keys in a database that the target does not have.
func ReasonNoDatabase(number int64) string {
	return fmt.Sprintf("The slots have keys in database %d, and the target has no such database. Start the target with 'cluster-databases %d' or more",
		number, number+1)
}

const (
	reasonNoImport   = "CLUSTER SYNCSLOTS should only be used by slot migration clients"
	reasonSourceLost = "Connection lost to source. Check CLUSTER GETSLOTMIGRATIONS on the source node for more information."
	reasonReplaced   = "The source no longer owns the slots"
	reasonGives      = "The target is migrating slots away itself"
	reasonAsked      = "The source has asked for the outcome"
	reasonCancelled  = "Cancelled on the target"
	reasonTaken      = "the slots belong to this node now"
)

// Offer prepares to take slots that another node wants to give over a connection, or returns why this node does not want
// them. An Answer follows when the keys may come.
func (m *Machine) Offer(link LinkID, self bus.ID, o Offer) error {
	slots := Set(o.Slots)
	for _, j := range m.jobs {
		if j.Import && !j.State.Ended() && j.State != CleaningUp && Overlap(j.set, slots) {
			return errBusySlots
		}
	}
	j := &Job{Name: o.Name, Import: true, Slots: o.Slots, Source: o.Source, Target: self, State: WaitingForAck}
	j.imported = &importJob{Job: j, link: link, flushes: m.server.Flushes, asks: true}
	m.add(j)
	m.imports[link] = j.imported
	m.do(link, Empty{link, j.set})
	return nil
}

// stepImport handles what has happened to a move to this node.
func (m *Machine) stepImport(i *importJob, e Event) {
	switch e := e.(type) {
	case Asked:
		m.asked(i, e)
	case LinkDown:
		i.gone = true
		m.giveUp(i, reasonSourceLost)
		m.forget(i)
	case Emptied:
		if i.why == "" {
			i.stage = hiding
			m.enter(i.Job, Receiving, "")
			m.do(i.link, Hide{i.link, i.set})
		}
	case Hidden:
		m.hidden(i, e.Used)
	case Secured:
		if i.why == "" {
			i.secured = true
			m.enter(i.Job, WaitingForPaused, "")
			m.acknowledge(i)
		}
	case Claimed:
		m.claimed(i, &e)
	case Shown:
		m.shown(i)
	case Settled:
		m.settled(i)
	}
}

// hidden lets the keys come, unless there are others already. used is the first slot with keys, -1 if there is none.
func (m *Machine) hidden(i *importJob, used int) {
	if used >= 0 {
		i.occupied = true
		m.giveUp(i, "The target has keys of slot "+strconv.Itoa(used)+" already")
	}
	if i.why == "" {
		i.stage = receiving
		m.answer(i, "+OK")
	}
}

// answer answers what the source has asked last.
func (m *Machine) answer(i *importJob, text string) {
	if i.asks {
		i.asks = false
		m.do(i.link, Answer{i.link, text})
	}
}

// acknowledge tells the source that everything so far has been executed.
func (m *Machine) acknowledge(i *importJob) {
	i.answeredAt = m.now
	m.answer(i, "+ACK")
}

// giveUp keeps the source from changing anything more, and has the keys deleted that have come. It does nothing if the
// slots belong to this node already (M2).
func (m *Machine) giveUp(i *importJob, reason string) {
	if i.why != "" || i.stage >= claiming {
		return
	}
	i.why, i.wakeAt = reason, 0
	m.do(i.link, Bar{i.link, reason})
	m.do(i.link, Settle{i.link})
	m.answer(i, "-ERR "+reason)
}

// badEnd returns the last state of a move that was given up.
func (i *importJob) badEnd() State {
	if i.why == reasonCancelled {
		return Cancelled
	}
	return Failed
}

// settled deals with the keys of a move that was given up, now that no command of the source runs any more.
func (m *Machine) settled(i *importJob) {
	if i.occupied { // the keys are not from the source
		m.do(i.link, Show{i.link, i.set})
		return
	}
	m.enter(i.Job, CleaningUp, i.why)
	m.do(0, Clean{})
}

// cleaned ends moves that have failed: their keys are deleted.
func (m *Machine) cleaned(links []LinkID) {
	for _, j := range m.jobs {
		if i := j.imported; i != nil && j.State == CleaningUp {
			for _, link := range links {
				if link == i.link {
					m.enter(j, i.badEnd(), "")
					m.forget(i)
				}
			}
		}
	}
}

// forget lets go of a move that has ended, as soon as its connection has ended, too.
func (m *Machine) forget(i *importJob) {
	if i.gone && i.State.Ended() {
		delete(m.imports, i.link)
		m.do(i.link, Forget{i.link})
	}
}

// askedByOther handles a message on a connection that brings no keys.
func (m *Machine) askedByOther(e Asked) {
	if e.Kind == Outcome {
		m.askedOutcome(e)
		return
	}
	m.do(e.Link, Answer{e.Link, "-ERR " + reasonNoImport})
}

// asked handles a message of the source of a move.
func (m *Machine) asked(i *importJob, e Asked) {
	m.heard(i.Job)
	i.asks = true
	if m.server.Flushes != i.flushes {
		m.giveUp(i, ReasonFlushed)
	}
	switch {
	case i.why != "":
		m.answer(i, "-ERR "+i.why)
	case e.Kind == Ack:
		m.acknowledge(i)
	case e.Kind == Ready:
		// The copied keys must be on disk and on replicas before the source deletes its own. Later changes are as safe as the
		// writes of clients: while requests for the slots wait, a busy disk or replica must not make them wait longer.
		m.do(i.link, Secure{i.link, !i.secured})
	default:
		i.stage, i.epoch, i.grantedAt = delayed, e.Epoch, m.now
		m.enter(i.Job, Granted, "")
		m.wakeImport(i)
	}
}

// wakeImport goes on with a move that has waited for some time.
func (m *Machine) wakeImport(i *importJob) {
	i.wakeAt = 0
	switch {
	case i.why != "": // M3
	case i.stage == delayed && m.server.Stops.Take:
		i.wakeAt = m.now + stopPollMs
	case i.stage == delayed && (i.answeredAt == 0 || m.now-i.answeredAt > takeWithinMs):
		m.giveUp(i, ReasonTooLate)
	case i.stage == delayed && m.gives():
		limit := int64(givesMaxMs)
		if bytes.Compare(i.Target[:], i.Source[:]) > 0 {
			limit = givesLongMaxMs
		}
		limit += m.exportLatency()
		if m.now-i.grantedAt >= limit {
			m.giveUp(i, reasonGives)
		} else {
			i.wakeAt = i.grantedAt + limit
		}
	case i.stage == delayed:
		i.stage = claiming
		m.hold(i.link, i.set)
		if m.server.Stops.Late {
			i.wakeAt = m.now + lateTakeMs
			return
		}
		m.do(i.link, Claim{Link: i.link, Name: i.Name, Slots: i.set, Source: i.Source, Epoch: i.epoch, Until: i.answeredAt + takeWithinMs})
	case i.stage == claiming:
		m.do(i.link, Claim{Link: i.link, Name: i.Name, Slots: i.set, Source: i.Source, Epoch: i.epoch, Until: i.answeredAt + takeWithinMs})
	case i.stage == saving:
		m.do(i.link, SaveClaim{i.link})
	}
}

// claims reports whether slots are being claimed for this node.
func (m *Machine) claims() bool {
	return slices.ContainsFunc(m.jobs, func(j *Job) bool {
		return j.imported != nil && (j.imported.stage == claiming || j.imported.stage == saving)
	})
}

// claimed takes over how a claim has ended.
func (m *Machine) claimed(i *importJob, e *Claimed) {
	if i.stage == claiming {
		i.epoch = e.Epoch
	}
	switch {
	case e.Reason == "":
		i.stage, i.why = showing, reasonTaken
		m.do(i.link, Bar{i.link, reasonTaken})
		m.do(i.link, Show{i.link, e.Own})
	case !e.Counts && i.stage == claiming:
		i.stage = receiving
		m.hold(i.link, nil)
		if e.Doubt {
			m.answer(i, "+WAIT") // the source asks the next master
		}
		m.giveUp(i, e.Reason)
	case m.server.Ends:
		m.hold(i.link, nil)
		m.answer(i, "+WAIT") // the source finds out that this node is gone
	default: // the claim counts for this node already, and for the others as soon as the disk has it
		i.stage, i.wakeAt = saving, m.now+saveAgainMs
	}
}

// shown ends a move: clients see the keys that belong to this node.
func (m *Machine) shown(i *importJob) {
	if i.stage != showing {
		m.enter(i.Job, i.badEnd(), i.why)
		m.forget(i)
		return
	}
	m.hold(i.link, nil)
	m.enter(i.Job, Success, "")
	m.do(0, Clean{}) // the source may have taken slots back while the disk was slow: their keys here go
	m.answer(i, "+TAKEN "+strconv.FormatUint(i.epoch, 10))
	m.forget(i)
}

// askedOutcome answers the source of a move that wants to know on another connection whether this node has taken the
// slots. After the answer FREE this node will not take them any more (M3). A move that has succeeded counts even if this
// node has given the slots to a third one since then.
func (m *Machine) askedOutcome(e Asked) {
	for _, j := range m.jobs {
		i := j.imported
		if i == nil || j.Name != e.Name {
			continue
		}
		m.giveUp(i, reasonAsked)
		switch {
		case j.State == Success:
			m.answerTaken(e.Link, i.epoch)
			return
		case i.stage >= claiming && !j.State.Ended():
			m.do(e.Link, Answer{e.Link, "+WAIT"})
			return
		}
	}
	m.do(e.Link, CheckOwner{Link: e.Link, Slots: Set(e.Slots), Name: e.Name})
}

// answerTaken says that this node has taken slots under an epoch.
func (m *Machine) answerTaken(link LinkID, epoch uint64) {
	m.do(link, Answer{link, "+TAKEN " + strconv.FormatUint(epoch, 10)})
}

// reportOutcome answers the source of a move whether this node has the slots.
func (m *Machine) reportOutcome(e OwnerChecked) {
	if e.Doubt {
		m.do(e.Link, Answer{e.Link, "+WAIT"})
		return
	}
	if e.Owned {
		m.answerTaken(e.Link, e.Epoch)
		return
	}
	m.do(e.Link, Answer{e.Link, "+FREE"})
}
