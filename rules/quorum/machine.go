package quorum

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"kvorum/base/logx"
	"kvorum/base/rng"
	"kvorum/internal/invariants"
	"kvorum/rules/machine"
)

// The contract that Core of package nodes/driver needs.
var _ machine.Machine[View, Event, Action] = (*Machine)(nil)

// Times in milliseconds.
const (
	fastTickMs = 10   // time between two ticks while something is under way
	idleTickMs = 250  // time between two ticks while nothing is under way
	retryMs    = 100  // time between two requests to a server that has not answered
	holdMs     = 500  // time for which a poll waits for a change
	silenceMs  = 1500 // time after which a server that has not been heard counts as away
)

// Machine holds what one server knows of its group. Its driver gives it the next event when all earlier actions are done.
type Machine struct {
	cfg    Config
	random *rng.Rand
	run    string // random name of this start of the server
	now    int64
	ticked int64
	view   View
	out    []machine.Output[Action]
	next   func(Done) // what follows the action that is being carried out; nil: there is none
	calls  Call       // number of the last Ask

	state       State // state that the disk has
	startedAt   int64
	firstMaster Address // the master that was named at the start
	restored    bool    // the data are a backup, which is to replace those of all members
	selfQuery   Call    // request to this server's own address, for whose end all else waits; 0: none
	promisedTo  string  // Run of the candidate that has got the present promise; "": it is not known
	polledAt    int64   // when another server last took this one for its master
	chosen      Address // master whose data an operator wants here, whatever they are, until they have come; zero: none
	listed      string  // last master of this node in its cluster that another member has listed
	plain       string  // see State.Plain
	probes      []probe
	contacts    map[string]contact // by member ID
	validation  validation
	dismissed   []dismissal
	data        data
	rule        Rule
	hints       []Member // addresses from which members have last been heard
	held        []heldPoll
	outsiders   []follower // servers that poll this one while it is not the master, and are no members
	failed      string     // why the last Save has failed; "": it has not
	savedAt     int64      // when the last Save has ended

	reported Group    // see reportedGroup
	stopping Stopping // the last such order; Call is 0 after its Outcome

	stalled   stalledFetch
	survivors []survivor // members that a salvage on this server needs
	following following
	campaign  *campaign // nil: the server holds no election
	leading   *leading  // nil: the server is not the master

	standbyFailures map[Address]int // how often the copy of a standby has failed since this server has won an election

	omitted rules
}

// rules are rules that a test takes out, to show that the simulation notices it.
type rules uint32

const (
	countReplicas   rules = 1 << iota // rule Q1
	keepPromise                       // rule Q3
	compareEpochs                     // rule Q4
	awaitStart                        // rule Q4
	keepBothLists                     // rule Q6
	awaitLeases                       // rule Q7
	doubtRestart                      // rule Q8
	settleNotes                       // rule Q9
	requireIntact                     // rule Q11
	recordGaps                        // rule Q11
	checkOwnerToken                   // rule Q11
	awaitCatchUp                      // rule Q11
	awaitFsync                        // rule Q11
	awaitAbsent                       // rule Q12
	awaitLoading                      // rule Q12
	awaitWitness                      // rule W1
	witnessPromise                    // rule W2
	heedMark                          // rule W3
	inheritMark                       // rule W4
	awaitRejoin                       // rule W5
	fsyncFirst                        // rule W6
	fsyncAlone                        // rule W6
	doubtMarked                       // rule W7
	fsyncChange                       // rule Q12
)

// keeps reports whether a rule is in force.
func (m *Machine) keeps(r rules) bool { return m.omitted&r == 0 }

// data is what the machine knows of this server's data beyond the View.
type data struct {
	reached  Term  // newest term whose Start the data have reached
	accepted Term  // term whose stream the server may take now; zero: none
	complete bool  // the data have all that this server has ever confirmed
	catchUp  int64 // offset of the accepted stream at which the data are complete; -1: not known yet
	intact   intactness
}

// New returns the machine of a server. state is what the last Save has written, zero if there is no file. seed makes IDs and
// delays, so it must be random.
func New(cfg Config, state State, seed uint64) *Machine {
	m := &Machine{cfg: cfg, state: state, random: rng.New(seed), contacts: make(map[string]contact)}
	m.run, m.data.catchUp = m.newID(), -1
	return m
}

func (m *Machine) newID() string { return fmt.Sprintf("%016x", m.random.Uint64()) }

// newReplID returns a new replication ID.
func (m *Machine) newReplID() string { return m.newID() + m.newID() + m.newID()[:8] }

// on reports whether the server has the setting.
func (m *Machine) on() bool { return m.cfg.K > 0 }

// bound reports whether the server belongs to a group, as a member or not.
func (m *Machine) bound() bool { return m.state.Group.Name != "" }

// Step implements machine.Machine.
func (m *Machine) Step(nowMs int64, view View, e Event) {
	m.observe(nowMs, view)
	if _, done := e.(Done); done != (m.next != nil) {
		invariants.Fail("quorum: event %T out of turn", e)
	}
	switch e := e.(type) {
	case Done:
		next := m.next
		m.next = nil
		next(e)
	case Started:
		m.start(e.Master)
	case Configured:
		m.configured(e)
	case Asked:
		m.asked(e)
	case Answered:
		m.answered(&e)
	case HandOver:
		m.ask(e.To, m.message(TakeOver))
	case Dismiss:
		m.dismiss(e)
	case order:
		m.ordered(e)
	}
	m.advance()
}

// ordered handles an order.
func (m *Machine) ordered(e order) {
	if !m.on() {
		m.outcome(e.call(), "min-sync-replicas is 0")
		return
	}
	if earlier := m.validation; earlier.call != 0 {
		switch e.(type) {
		case Follow, Lead, Leave:
			m.validation = validation{}
			m.outcome(earlier.order.Call, "it has received another command")
		}
	}
	switch e := e.(type) {
	case Follow:
		m.orderFollow(e)
	case Lead:
		m.orderLead(e)
	case Salvage:
		m.orderSalvage(e)
	case Forget:
		m.orderForget(e)
	case Leave:
		m.orderLeave(e)
	case Note:
		m.orderNote(e)
	case Stopping:
		m.orderStopping(e)
	}
}

// Tick implements machine.Machine.
func (m *Machine) Tick(nowMs int64, view View) {
	m.observe(nowMs, view)
	m.ticked = nowMs
	m.advance()
}

// Deadline implements machine.Machine.
func (m *Machine) Deadline() int64 {
	switch {
	case !m.on() && len(m.held) == 0:
		return math.MaxInt64
	case m.campaign != nil && m.campaign.needsFastTicks(m.now), m.leading != nil && len(m.held) > 0 && !m.leading.isSettled(m):
		return m.ticked + fastTickMs
	case m.leading != nil && m.leading.marking.checkAt != 0:
		return min(m.ticked+idleTickMs, m.leading.marking.checkAt)
	case m.on() && m.leading == nil && m.following.master != Address{} && m.following.poll == 0:
		return min(m.ticked+idleTickMs, max(m.following.pollAt, m.ticked+fastTickMs))
	case m.data.catchUp >= 0 && (!m.data.complete || m.view.Acknowledged < m.state.Term.Start):
		return m.ticked + 2*fastTickMs
	}
	return m.ticked + idleTickMs
}

// Take implements machine.Machine.
func (m *Machine) Take() []machine.Output[Action] {
	outs := m.out
	m.out = outs[:0]
	return outs
}

// Version returns 0: the machine has its state saved by the action Save, because it must know whether that has worked.
func (m *Machine) Version() uint64 { return 0 }

// advance does what is due, unless an action is under way.
func (m *Machine) advance() {
	if m.next == nil && m.leading != nil {
		m.lead()
	}
	if m.next == nil && m.selfQuery == 0 && m.campaign != nil {
		m.elect()
	}
	if m.next == nil && m.selfQuery == 0 && m.on() && m.leading == nil {
		m.follow()
	}
	if m.next == nil && m.selfQuery == 0 && m.needsProbes() {
		m.sendProbes()
	}
	// A Save finds out when the disk works again. It also finds out before an election that a replica could not vote.
	doubtsDisk := m.failed != "" || (m.view.DiskFailing && m.leading == nil)
	if m.next == nil && doubtsDisk && m.bound() && m.now-m.savedAt >= probeMs {
		m.save(m.state, nothing, nothing)
	}
	if m.next == nil && m.failed == "" && m.bound() && m.state.Intact != m.intactRecord() {
		m.save(m.state, nothing, nothing)
	}
	if m.next == nil {
		m.answerPolls()
		m.reportStoppable()
	}
}

// observe takes over the time, and what has become of the data.
func (m *Machine) observe(nowMs int64, view View) {
	before, d := m.view, &m.data
	m.now, m.view = nowMs, view
	switch {
	case view.ReplID == "" && m.startedAt != 0 && (before.ReplID != "" || d.complete || d.reached.ReplID != ""): // the data were dropped, or are being replaced
		d.complete, d.catchUp, d.reached = false, m.catchUpAfterDrop(&before), Term{}
		m.following.pollNow()
	case view.ReplID != "" && view.ReplID == d.accepted.ReplID && (view.End >= d.accepted.Start || !m.keeps(awaitStart)):
		d.reached = d.accepted
		if !d.complete && d.catchUp >= 0 && view.End >= d.catchUp {
			d.complete = true
			m.following.pollNow()
		}
	}
	m.watchAOF()
}

// catchUpAfterDrop returns the offset of the accepted stream at which data that replace the dropped ones are complete; -1: that is not
// known. A complete member knows it without its master, which may fail during the load. before is the last View with the old data.
func (m *Machine) catchUpAfterDrop(before *View) int64 {
	d := &m.data
	if !d.complete || !m.following.joined {
		return -1
	}
	end := max(d.accepted.Start, m.view.Acknowledged)
	if before.ReplID == d.accepted.ReplID { // View.Acknowledged begins anew with each Replicate
		end = max(end, before.End)
	}
	return end
}

func (m *Machine) do(a Action) { m.out = append(m.out, machine.Output[Action]{Do: a}) }

// then has an action carried out, and calls next afterwards.
func (m *Machine) then(a Action, next func()) {
	m.do(a)
	m.next = func(Done) { next() }
}

// save brings a changed state to the disk, and calls saved. If that fails the state stays as it was, and failed is called.
func (m *Machine) save(s State, saved, failed func()) {
	s.Format, s.Reached, s.Plain = s.neededFormat(), m.data.reached, m.plain
	s.Restored, s.FounderOnly = false, s.FounderOnly && len(s.Group.Members) == 1
	s.Intact = m.intactRecord()
	if s.Group.marks(s.ID) && m.keeps(doubtMarked) {
		s.Intact = "" // W7
	}
	if !s.FounderOnly {
		s.Origin = ""
	}
	if len(s.Ranks) > 0 || m.view.ReplID != "" || m.restored { // else a second start must come to the same conclusion as loadedWithoutPosition
		s.remember(s.Reached)
		s.remember(s.Term)
	}
	m.do(Save{s})
	m.next = func(e Done) {
		before := m.failed
		m.failed, m.savedAt = e.Reason, m.now
		if e.Reason == "" {
			m.state = s
			saved()
			return
		}
		if before != e.Reason {
			m.warn("The state of the group cannot be saved (%s). Until it can, this server takes part in no election and in no change of the group.", e.Reason)
		}
		failed()
	}
}

// nothing is for steps that nothing follows.
func nothing() {}

// serve changes what clients are shown, and calls next.
func (m *Machine) serve(r Rule, next func()) {
	if r.Mode != Master && r.Mode == m.rule.Mode && r.Awaited == m.rule.Awaited {
		next()
		return
	}
	m.rule = r
	m.then(Serve{r}, next)
}

func (m *Machine) notice(format string, args ...any) {
	m.do(Log{logx.LevelNotice, fmt.Sprintf(format, args...)})
}

func (m *Machine) warn(format string, args ...any) {
	m.do(Log{logx.LevelWarning, fmt.Sprintf(format, args...)})
}

// outcome tells how an order has ended, if somebody waits for that.
func (m *Machine) outcome(call Call, reason string) {
	if call != 0 {
		m.do(Outcome{call, reason})
	}
}

// ask sends a request, and returns its number.
func (m *Machine) ask(to Address, msg Message) Call { return m.send(to, msg, false) }

// send is ask, with fresh on a new connection.
func (m *Machine) send(to Address, msg Message, fresh bool) Call {
	m.calls++
	msg.You = to
	m.do(Ask{m.calls, to, msg, fresh})
	return m.calls
}

// begin lets a server without a group found one, or look for that of its master. atStart says that the server has just started.
func (m *Machine) begin(master Address, atStart bool) {
	m.state = State{ID: m.newID(), Left: m.state.Left}
	m.data, m.hints, m.restored = data{catchUp: -1}, nil, false
	m.following = following{master: master, heardAt: m.now}
	if master == (Address{}) {
		m.found(0, atStart, !atStart)
		return
	}
	m.stop(nothing)
}

// configured takes over other settings.
func (m *Machine) configured(e Configured) {
	was := m.on()
	m.cfg = e.Config
	switch {
	case m.on() && !was:
		m.begin(e.Master, false)
	case was && e.Config.Withdrawn:
		m.notice(reasonWithdrawn)
		if m.leading != nil { // what it has not committed must not be acknowledged, and no member may go on following it
			m.stop(m.turnOff)
			return
		}
		m.turnOff()
	case was && !m.on():
		m.warn("min-sync-replicas is 0 now: this server leaves its group, and synchronous replication is off.")
		m.turnOff()
	}
}

const reasonWithdrawn = "This node leaves its group: only active nodes of a cluster take part in synchronous replication."

// turnOff leaves the group, and goes on as an ordinary master or replica.
func (m *Machine) turnOff() {
	m.plain = ""
	m.quit(func(master Address) {
		var plain Action = Promote{Alone: true}
		if master != (Address{}) {
			plain = Replicate{From: master, Any: true}
		}
		m.then(plain, func() { m.serve(Rule{}, nothing) })
	})
}

// asked handles the request of another server.
func (m *Machine) asked(e Asked) {
	if m.cfg.IsWitness {
		m.askedAsWitness(e)
		return
	}
	msg := &e.Message
	ours := m.bound() && msg.Group.Name == m.state.Group.Name
	if ours && msg.ID != m.state.ID {
		m.hint(msg.ID, msg.At)
		m.noteListed(&msg.Group)
	}
	if ours && (msg.Kind == Poll || msg.Kind == PreVote) {
		m.noteOutsider(msg)
	}
	if m.isFollower(msg.Left.ID, msg.Run) {
		m.noteDeparture(msg)
	}
	switch {
	case ours && m.state.FounderOnly && len(msg.Group.Members) > 1: // this server's disk has gone back to before the others joined
		m.rejoin(msg)
		m.answer(e.Call) // no longer as a master, or the sender would take its data
	case msg.Kind == Poll:
		m.polledAt = m.now
		m.polled(e)
	case msg.Kind == Prepare && ours:
		m.handlePrepare(e)
	case msg.Kind == PreVote && m.standsIn(msg):
		m.answer(e.Call)
		m.takePlace(msg)
	case msg.Kind == PreVote && m.isClaimedBy(msg):
		m.answer(e.Call)
		m.noteClaim(msg)
	case msg.Kind == TakeOver && ours:
		m.orderLead(Lead{Planned: true})
		fallthrough
	default:
		m.answer(e.Call)
	}
}

// answer tells another server how this one stands.
func (m *Machine) answer(call Call) { m.do(Answer{call, m.message("")}) }

// answered hands an answer to the part that has asked.
func (m *Machine) answered(e *Answered) {
	m.noteListed(&e.Message.Group)
	m.noteContact(e)
	m.noteReported(&e.Message.Group)
	switch f := &m.following; {
	case e.Call == m.selfQuery:
		m.selfAnswered(e)
	case e.Call == m.validation.call:
		m.validated(e)
	case m.witnessAnswered(e):
		// witnessAnswered has handled the answer.
	case m.probeAnswered(e):
		m.noteDeparture(&e.Message)
	case e.Call == f.poll:
		f.poll = 0
		m.pollAnswered(e)
	case m.campaign != nil:
		m.campaign.take(m, e)
	default:
		m.searchAnswered(e)
	}
}

// hintsMax is how many addresses of other servers are remembered beside those in the Group.
const hintsMax = 64

// hint notes where a server of the group is now.
func (m *Machine) hint(id string, at Address) {
	m.hints = slices.DeleteFunc(m.hints, func(h Member) bool { return h.ID == id })
	m.hints = append(m.hints[max(len(m.hints)+1-hintsMax, 0):], Member{ID: id, At: at})
}

// addressOf returns where a member was last heard from.
func (m *Machine) addressOf(mb *Member) Address {
	for _, h := range m.hints {
		if h.ID == mb.ID {
			return h.At
		}
	}
	if mb.At.Host == "" && mb.ID == m.state.Term.Epoch.By { // a founder learns its host only from the servers that have joined it
		return cmp.Or(m.state.Followed, mb.At)
	}
	return mb.At
}
