package quorum

import (
	"cmp"
	"container/heap"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"kvorum/base/rng"
)

// The world of the simulation: servers with their machines, disks and clocks, and a network. A stream is a list of entries,
// each of which is one byte. Replication is what package rules/repl promises: a replica continues its stream if that is the
// beginning of its master's, and otherwise gets all data.

const leaseMs = 500

// mistake is a rule outside of the quorum's machine that a test takes out.
type mistake uint8

const (
	showsAtOnce      mistake = iota + 1 // Q2: reads do not wait
	dropsTail                           // Q5: a master that is cut off drops what is not committed, and goes on
	givesUnnoted                        // Q9: the source grants slots without an entry in its ledger
	takesUnnoted                        // Q9: the target claims and serves slots without an entry in its ledger
	takesUncommitted                    // Q9: the target notes its claim before the keys are committed
	deletesEarly                        // Q9: the source deletes its keys as soon as it has granted the slots
	answersUnchecked                    // Q9: a master tells the outcome of a move without showing that it still is the master
	inheritsBlindly                     // Q9: a new master of the source does not ask for the outcome of a grant
	forgetsGone                         // Q9: a new master of the source claims slots that its group has given away
	forgetsTaken                        // Q9: a new master of the target does not claim slots that its group has taken
	forgetsEpoch                        // Q9: a new master of the target may claim under an older epoch than the source had
	takesBack                           // Q9: the source takes slots back from a target that does not answer
	acksUnrecorded                      // Q11: a member acknowledges without its AOF while its group file calls it intact
)

type happening struct {
	at    int64
	order uint64
	do    func()
}

type agenda []happening

func (a agenda) Len() int { return len(a) }
func (a agenda) Less(i, j int) bool {
	return a[i].at < a[j].at || a[i].at == a[j].at && a[i].order < a[j].order
}
func (a agenda) Swap(i, j int) { a[i], a[j] = a[j], a[i] }
func (a *agenda) Push(x any)   { *a = append(*a, x.(happening)) }
func (a *agenda) Pop() any {
	last := (*a)[len(*a)-1]
	*a = (*a)[:len(*a)-1]
	return last
}

// timeline is what all groups of a simulation share.
type timeline struct {
	random  *rng.Rand
	now     int64
	agenda  agenda
	count   uint64
	slow    bool // some messages and disks take seconds
	omitted rules
	mistake mistake
	trace   func(format string, args ...any)
	fault   string // first violated invariant
}

// world is one group.
type world struct {
	*timeline
	cluster  *cluster // cluster of which the group is a shard; nil: none
	servers  []*server
	cut      map[[2]int]bool // directions in which nothing arrives
	jammed   bool            // the stream fills the links, so that each request of a member times out
	always   bool            // all servers sync their logs always
	k        int
	waitMs   int64       // min-sync-restart-wait
	everysec *durability // not nil: all servers have appendfsync everysec (intact_test.go)
	witness  *server     // the server that min-sync-witness names (witness_test.go); nil: none

	group     string   // name of the group; a master that has lost its disk founds another one at first
	shown     []uint64 // longest stream that a client has seen
	confirmed int      // length of the stream up to the newest confirmed write
	writes    int      // confirmed writes
	note      string   // newest note that was settled
	noteEpoch Epoch
}

func (w *timeline) after(ms int64, do func()) {
	w.count++
	heap.Push(&w.agenda, happening{w.now + ms, w.count, do})
}

func (w *timeline) upTo(ms int) int64 { return int64(w.random.Intn(ms + 1)) }

func (w *timeline) oneIn(n int) bool { return w.random.Intn(n) == 0 }

// delay returns the time that a message or a write to a disk takes.
func (w *timeline) delay() int64 {
	if w.slow && w.oneIn(25) {
		return w.upTo(1500)
	}
	return 1 + w.upTo(4)
}

// runUntil lets time pass until done returns true, an invariant is violated, or ms are over.
func (w *timeline) runUntil(ms int64, done func() bool) bool {
	for end := w.now + ms; w.fault == "" && w.agenda[0].at <= end; {
		h := heap.Pop(&w.agenda).(happening)
		w.now = h.at
		h.do()
		if done != nil && done() {
			return true
		}
	}
	return false
}

func (w *timeline) fail(format string, args ...any) {
	if w.fault == "" {
		w.fault = fmt.Sprintf("at %d ms: ", w.now) + fmt.Sprintf(format, args...)
	}
}

// send lets something arrive at a server, unless the way is cut or the server has ended meanwhile.
func (w *world) send(from, to *server, ms int64, arrive func()) {
	if life := to.life; !w.cut[[2]int{from.number, to.number}] {
		w.after(ms, func() { to.when(life, arrive) })
	}
}

// show checks a stream that a client is shown against all that were shown before.
func (w *world) show(s *server, stream []uint64) {
	n := min(len(stream), len(w.shown))
	if !slices.Equal(stream[:n], w.shown[:n]) {
		w.fail("server %d shows a stream that contradicts what was confirmed or shown", s.number)
	}
	w.shown = append(w.shown, stream[n:]...)
}

// reply is a reply that waits until it is releasable.
type reply struct {
	stream []uint64 // what was visible when the command ran
	wait   CommitWait
	least  int    // length of the stream that was confirmed when the request came
	sent   func() // called when the reply leaves; may be nil
	epoch  Epoch  // of the master
	newest Epoch  // durability.newest when the request came
}

// link is the connection of a replica to the server whose stream it takes.
type link struct {
	from, to *server
	life     int
	replID   string
	sent     int
	arrives  int64
	closed   bool
}

type server struct {
	w      *world
	number int
	rate   int64 // thousandths of a millisecond that pass on its clock in one of the world
	life   int
	up     bool
	paused int64 // time until which the process stands still
	node   *node // the server as a node of a cluster; nil: it is none

	isWitness bool
	fsyncs    bool // Rule.Fsync

	disk     State
	diskFull bool
	aof      simAOF
	master   Address // configured master
	m        *Machine
	queue    []Event
	busy     bool
	tickAt   int64
	asked    map[Call]func(Message)
	notes    map[Call]string

	stream       []uint64
	base         int64 // offset of the beginning of stream
	replID       string
	before       string // replication ID that the server has loaded, if it has started as a master
	isReplica    bool
	copy         Replicate
	link         *link
	outlinks     []*link
	grantedAt    int64
	acknowledged int64   // offset of the last confirmation
	outdated     *stored // what the AOF has, if that is not the present data
	tracker      CommitTracker
	position     uint64 // number of the newest change that the server has made as a master
	replies      []reply
}

func (s *server) String() string {
	if s.node != nil {
		return fmt.Sprintf("%c%d", 'A'+s.node.shard, s.number)
	}
	return fmt.Sprint(s.number)
}

func (s *server) address() Address { return Address{"host", s.number} }
func (s *server) clock() int64     { return 1 + s.w.now*s.rate/1000 }
func (s *server) clockNs() int64   { return s.clock() * int64(time.Millisecond) }
func (s *server) end() int64       { return s.base + int64(len(s.stream)) }

// when calls do as soon as the process runs, unless it has ended.
func (s *server) when(life int, do func()) {
	switch {
	case !s.up || s.life != life:
	case s.w.now < s.paused:
		s.w.after(s.paused-s.w.now, func() { s.when(life, do) })
	default:
		do()
	}
}

func (s *server) later(ms int64, do func()) {
	life := s.life
	s.w.after(ms, func() { s.when(life, do) })
}

func (s *server) config() Config {
	cfg := Config{K: s.w.k, LeaseMs: leaseMs, RemoveMs: 6000, RestartWaitMs: s.w.waitMs, At: s.address()}
	if s.w.everysec != nil { // durability counts the same servers throughout
		cfg.RemoveMs = math.MaxInt64
	}
	if s.isWitness {
		return Config{IsWitness: true}
	}
	if s.w.witness != nil {
		cfg.Witness = s.w.witness.address()
	}
	return cfg
}

func (s *server) start() {
	s.life++
	s.up, s.paused, s.busy, s.queue, s.tickAt = true, 0, false, nil, 0
	s.asked, s.notes = make(map[Call]func(Message)), make(map[Call]string)
	s.isReplica, s.copy, s.tracker, s.replies, s.grantedAt = s.master != Address{}, Replicate{}, CommitTracker{}, nil, 0
	s.tracker.Configure(CommitSettings{Lease: leaseMs * time.Millisecond, Timeout: time.Second})
	s.before, s.fsyncs = "", false
	if !s.isReplica && s.disk.Group.Name == "" && s.replID != "" { // a master continues its data under a new ID
		s.before = s.replID
		s.rename()
	}
	s.aof, s.diskFull = simAOF{ownerToken: s.aof.ownerToken, vouched: s.disk.Intact != ""}, false
	if s.w.everysec != nil {
		s.fsyncRegularly()
	}
	s.m = New(s.config(), s.disk, s.w.random.Uint64())
	s.m.omitted = s.w.omitted
	if s.node != nil {
		s.node.start()
	}
	s.post(Started{s.master})
	s.connect()
}

// crash ends the process. What it keeps of its data depends on the world.
func (s *server) crash(losesDisk bool) {
	w := s.w
	s.up = false
	if s.node != nil {
		s.node.end()
	}
	s.hangUp()
	s.dropReplicas()
	switch {
	case losesDisk:
		s.disk, s.stream, s.base, s.replID = State{}, nil, 0, ""
	case w.everysec != nil:
		s.stream, s.base, s.replID = s.aof.fsynced.stream, s.aof.fsynced.base, s.aof.fsynced.replID
	case w.always && s.outdated != nil:
		s.stream, s.base, s.replID = s.outdated.stream, s.outdated.base, s.outdated.replID
	case w.always:
	case w.oneIn(2) || s.replID == "":
		s.stream, s.base, s.replID = nil, 0, ""
	default:
		s.stream = slices.Clone(s.stream[:max(len(s.stream)-w.random.Intn(30), 0)])
	}
	s.outdated = nil
}

func (s *server) view() View {
	return View{
		ReplID: s.replID, End: s.end(), Empty: !slices.ContainsFunc(s.stream, isWrite), Logged: s.w.always, GrantedAt: s.grantedAt,
		Acknowledged: s.acknowledged, Before: s.before, AOF: s.aofView(), Acks: s.tracker.Acks(s.clockNs()),
	}
}

// stored is what an AOF has.
type stored struct {
	stream []uint64
	base   int64
	replID string
}

// rewrite is called before a full resync replaces the data. The AOF keeps the old ones until its rewrite has ended.
func (s *server) rewrite() {
	if !s.w.always && s.w.everysec == nil {
		return
	}
	s.fsync()
	old := &stored{s.stream, s.base, s.replID}
	if s.outdated != nil {
		*old = *s.outdated
	}
	s.outdated = old
	s.later(s.w.delay()+s.w.upTo(400), func() {
		if s.outdated == old {
			s.outdated = nil
			s.fsync()
			s.resumeAcks()
		}
	})
}

// onDisk returns up to which offset the disk counts as having the stream.
func (s *server) onDisk() int64 {
	if s.withholds() {
		return -1
	}
	if s.fsyncs {
		return s.aofView().Synced
	}
	return math.MaxInt64
}

// isWrite tells writes from the entries by which a master asks for a lease.
func isWrite(entry uint64) bool { return entry%2 == 1 }

func (s *server) post(e Event) {
	s.queue = append(s.queue, e)
	s.work()
}

// work gives the machine its events, one after the other.
func (s *server) work() {
	for !s.busy && len(s.queue) > 0 {
		e := s.queue[0]
		s.queue = s.queue[1:]
		if e == nil {
			s.m.Tick(s.clock(), s.view())
		} else {
			s.m.Step(s.clock(), s.view(), e)
		}
		for _, o := range s.m.Take() {
			s.carryOut(o.Do)
		}
	}
	if s.busy {
		return
	}
	st := s.m.Status()
	if s.node != nil {
		s.node.see(&st)
	}
	if st.Settled && st.Group.Name == s.w.group && st.Group.Epoch.compare(s.w.noteEpoch) > 0 && st.Group.Note < s.w.note {
		s.w.fail("server %d is master of a later epoch, and does not know the settled note %s", s.number, s.w.note)
	}
	if deadline := s.m.Deadline(); s.tickAt == 0 || deadline < s.tickAt {
		s.tickAt = deadline
		s.later(min(max(deadline-s.clock(), 1), 1000), func() {
			if s.tickAt == deadline {
				s.tickAt = 0
				s.post(nil)
			}
		})
	}
}

// slowly carries out an action that takes time and ends with Done.
func (s *server) slowly(ms int64, do func() Done) {
	s.busy = true
	s.later(ms, func() {
		s.busy, s.queue = false, slices.Insert(s.queue, 0, Event(do()))
		s.work()
	})
}

func (s *server) carryOut(a Action) {
	w := s.w
	switch a := a.(type) {
	case Log:
		if w.trace != nil {
			w.trace("%v (%d entries, end %d): %s", s, len(s.stream), s.end(), a.Text)
		}
		switch {
		case !strings.HasPrefix(a.Text, "Too few members"):
		case w.everysec != nil:
			w.everysec.noteDoubt(s.m)
		case !w.always && w.omitted == 0:
			w.fail("server %d doubts its data, although no more servers have failed than the setting allows", s.number)
		}
	case Save:
		early, fails := w.oneIn(2) && !s.diskFull, w.slow && w.oneIn(40) || s.diskFull
		s.aof.vouched = s.aof.vouched || a.State.Intact != ""
		if early { // a crash or an error may come after the disk has the state
			s.disk = a.State
		}
		s.slowly(w.delay(), func() Done {
			if fails {
				return Done{"the disk fails"}
			}
			s.disk = a.State
			if s.aof.vouched && a.State.Intact == "" {
				s.aof.vouched = false
				s.resumeAcks()
			}
			return Done{}
		})
	case Ask:
		s.ask(a)
	case Answer:
		s.asked[a.Call](a.Message)
		delete(s.asked, a.Call)
	case Outcome:
		if s.node != nil {
			s.node.outcomes = append(s.node.outcomes, a)
		}
		if text, ok := s.notes[a.Call]; ok && a.Reason == "" && s.m.state.Group.Name == w.group && text > w.note {
			w.note, w.noteEpoch = text, s.m.state.Term.Epoch
		}
	default:
		s.slowly(w.upTo(2), func() Done { s.change(a); return Done{} })
	}
}

// change carries out an action that concerns the data.
func (s *server) change(a Action) {
	switch a := a.(type) {
	case Replicate:
		if s.node != nil {
			s.node.demote()
		}
		if l := s.link; l != nil && (l.from.address() != a.From || !a.Any && l.replID != a.ReplID) {
			s.hangUp()
		}
		s.isReplica, s.copy, s.acknowledged = true, a, -1
		s.confirm()
	case AssignReplID:
		s.rename()
	case Promote:
		s.hangUp()
		if s.isReplica || s.replID == "" {
			s.rename()
			s.replID = cmp.Or(a.ReplID, s.replID)
		}
		s.isReplica = false
	case Serve:
		s.fsyncs = a.Rule.Fsync
		s.fsyncSoon()
		if s.tracker.NeedsPosition(a.Rule) {
			s.position++
		}
		s.tracker.SetRule(s.clockNs(), a.Rule, ServerState{Position: s.position, End: s.end(), OnDisk: s.onDisk()})
		s.tickTracker(true)
	}
}

func (s *server) rename() {
	s.replID = fmt.Sprint("history", s.w.random.Uint64())
	s.dropReplicas()
}

func (s *server) ask(a Ask) {
	w, over := s.w, false
	end := func(e Answered) {
		e.Call = a.Call
		if !over {
			over = true
			s.post(e)
		}
	}
	to := w.servers[a.To.Port]
	if !to.up && !w.cut[[2]int{s.number, to.number}] {
		refusal := Answered{Reason: "connection refused"}
		if to.aof.loading {
			refusal = Answered{Reason: "loading", Loading: to.disk.ID}
		}
		s.later(w.delay(), func() { end(refusal) })
		return
	}
	s.later(1500, func() { end(Answered{Reason: "timeout"}) })
	if w.jammed {
		return
	}
	life := s.life
	w.send(s, to, w.delay(), func() {
		w.count++
		call := Call(w.count)
		to.asked[call] = func(answer Message) {
			if s.life == life {
				w.send(to, s, w.delay(), func() { end(Answered{Message: answer}) })
			}
		}
		to.post(Asked{call, a.Message})
	})
}

func (s *server) hangUp() {
	if s.link != nil {
		s.link.closed, s.link = true, nil
	}
}

// dropReplicas ends the links to this server. What is on its way still arrives.
func (s *server) dropReplicas() {
	for _, l := range s.outlinks {
		s.w.after(max(l.arrives-s.w.now, 0)+1, func() {
			if l.to.link == l {
				l.to.hangUp()
			}
		})
	}
	s.outlinks = nil
}

// connect checks again and again whether a replica needs a link.
func (s *server) connect() {
	w := s.w
	s.later(5+w.upTo(40), s.connect)
	if !s.isReplica || s.link != nil || s.copy.ReplID == "" && !s.copy.Any {
		return
	}
	from := w.servers[s.copy.From.Port]
	if from == s || !from.up || w.now < from.paused || w.cut[[2]int{s.number, from.number}] || w.cut[[2]int{from.number, s.number}] ||
		from.replID == "" || !s.copy.Any && from.replID != s.copy.ReplID {
		return
	}
	if !s.copy.Any && (from.end() < s.copy.Least || s.replID == from.replID && from.end() < s.end()) {
		return
	}
	l := &link{from: from, to: s, life: from.life, replID: from.replID, sent: len(s.stream)}
	s.link, from.outlinks = l, append(from.outlinks, l)
	if s.replID != "" && s.base == from.base && len(s.stream) <= len(from.stream) && slices.Equal(s.stream, from.stream[:len(s.stream)]) {
		s.take(l)
		from.pump()
		return
	}
	from.mark()
	all, base := slices.Clone(from.stream), from.base
	l.sent = len(all)
	l.deliver(w.delay()+w.upTo(100), func() {
		s.rewrite()
		s.stream, s.base = all, base
		s.dropReplicas()
		s.take(l)
	})
}

// take lets the data be those of the stream of a link.
func (s *server) take(l *link) {
	if s.replID != l.replID {
		s.replID = l.replID
		s.dropReplicas()
	}
	s.confirm()
}

// deliver lets something arrive through a link, behind all that was sent before. A link on which something is lost ends.
func (l *link) deliver(ms int64, arrive func()) {
	w := l.from.w
	if w.cut[[2]int{l.from.number, l.to.number}] {
		l.from.outlinks = slices.DeleteFunc(l.from.outlinks, func(other *link) bool { return other == l })
		arrive = l.to.hangUp
	}
	l.arrives = max(l.arrives, w.now+ms, l.to.paused+1)
	life := l.to.life
	w.after(l.arrives-w.now, func() {
		l.to.when(life, func() {
			if !l.closed {
				arrive()
			}
		})
	})
}

func (s *server) mark() { s.tracker.Mark(s.clockNs(), s.position, s.end()) }

// pump sends replicas what they lack.
func (s *server) pump() {
	s.fsyncSoon()
	s.mark()
	s.outlinks = slices.DeleteFunc(s.outlinks, func(l *link) bool { return l.closed })
	for _, l := range slices.Clone(s.outlinks) {
		for ms := s.w.delay(); l.sent < len(s.stream); ms += s.w.upTo(150) { // a replica that is behind needs time to catch up
			at := l.sent
			l.sent = min(at+1+s.w.random.Intn(8), len(s.stream))
			piece := s.stream[at:l.sent]
			l.deliver(ms, func() {
				if len(l.to.stream) != at || l.to.replID != l.replID { // a pause of the process has changed the order
					l.to.hangUp()
					return
				}
				l.to.stream = append(l.to.stream, piece...)
				l.to.confirm()
				l.to.pump()
			})
		}
	}
}

// confirm tells the master how much of the stream this server has.
func (s *server) confirm() {
	l, c, end := s.link, s.copy, s.end()
	if l == nil || c.Epoch == 0 || s.replID != c.ReplID || l.from.life != l.life || s.withholds() {
		return
	}
	s.grantedAt, s.acknowledged = s.clock(), end
	s.owe(end)
	if s.w.cut[[2]int{s.number, l.from.number}] {
		s.hangUp()
	}
	s.w.send(s, l.from, s.w.delay(), func() {
		if changed, _ := l.from.tracker.Acknowledged(l.from.clockNs(), []byte(c.ID), c.Epoch, end); changed {
			l.from.release()
		}
	})
}

// write adds a write to the stream of a master, and returns its entry.
func (s *server) write() (entry uint64) {
	s.w.count++
	entry = 2*s.w.count + 1
	s.stream = append(s.stream, entry)
	s.position++
	return entry
}

// visible returns the stream up to its newest write. The probes after it change nothing that a client could see.
func (s *server) visible() []uint64 {
	n := len(s.stream)
	for n > 0 && !isWrite(s.stream[n-1]) {
		n--
	}
	return s.stream[:n]
}

// tickTracker does what tickLoop of package nodes/quorum does. Requests come often enough to stand for its timer.
func (s *server) tickTracker(wanted bool) {
	s.mark()
	if s.tracker.Tick(s.clockNs(), wanted, s.position, &Status{}).Probe {
		s.w.count++
		s.stream = append(s.stream, 2*s.w.count)
		s.pump()
	}
	s.release()
}

// request executes a client's read or write at a master, and reports whether it did. sent is called when the reply leaves, and may be nil.
func (s *server) request(write bool, sent func()) bool {
	w, tally := s.w, s.tracker.Tally()
	if tally == nil || w.now < s.paused {
		return false
	}
	s.tickTracker(false)
	if s.tracker.QuorumState(s.clockNs(), &Status{}) != (QuorumState{}) {
		if w.mistake != dropsTail || tally.CommittedEnd < 0 {
			return false
		}
		s.stream, s.replies = slices.Clone(s.stream[:tally.CommittedEnd-s.base]), nil
		tally.marks, tally.last = nil, mark{s.position, s.end(), s.clockNs()}
		s.dropReplicas()
	}
	if write {
		s.write()
	}
	m := s.tracker.Watermark()
	r := reply{stream: s.visible(), least: w.confirmed, sent: sent, epoch: tally.rule.Term.Epoch}
	if w.everysec != nil {
		r.newest = w.everysec.newest
	}
	r.wait = CommitWait{Since: s.clockNs(), Position: s.position, Generation: m.Generation, Wrote: write}
	if !write && w.mistake == showsAtOnce {
		r.wait.Position = 0
	}
	wanted := r.wait.Begin(&m, 0)
	s.replies = append(s.replies, r)
	s.pump()
	s.tickTracker(wanted)
	return true
}

// release sends the replies that are releasable, and drops those that end with an error. Without the setting a reply promises nothing.
func (s *server) release() {
	w, m := s.w, s.tracker.Watermark()
	s.replies = slices.DeleteFunc(s.replies, func(r reply) bool {
		ok, aborted := r.wait.Releasable(&m)
		if !ok || m.Mode == Plain {
			return ok || aborted || r.wait.TimedOut(s.clockNs()-int64(s.tracker.settings.Timeout))
		}
		if d := w.everysec; d != nil && !d.strict {
			d.checkReply(s, &r)
			if tally := s.tracker.Tally(); tally != nil {
				s.owe(tally.CommittedEnd)
			}
		} else {
			w.show(s, r.stream)
			if len(r.stream) < r.least {
				w.fail("server %d answers a read without a write that was confirmed before", s.number)
			}
		}
		if r.wait.Wrote {
			w.confirmed, w.writes = max(w.confirmed, len(r.stream)), w.writes+1
		}
		if r.sent != nil {
			r.sent()
		}
		return true
	})
}
