package slotmove

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"kvorum/base/rng"
	"kvorum/base/slot"
	"kvorum/internal/seed"
	"kvorum/rules/cluster/bus"
)

var flagSeed = flag.Uint64("seed", 0, "run this seed only")

// receiver carries out what the machine of a target wants, in a random order among connections. It takes part in one move.
type receiver struct {
	t       *testing.T
	seed    uint64
	rnd     *rng.Rand
	m       *Machine
	now     int64
	lanes   map[LinkID][]func() // what is to be done for each connection, in this order
	answers map[LinkID]string   // answers that nobody has read yet
	barred  bool                // the source may change nothing any more
	hidden  bool                // clients do not see the slots
	held    bool                // requests for the slots wait
	claimed bool                // the slots belong to the node
	refused bool                // the source has been told that the node does not take the slots
	cleans  bool                // keys are to be deleted
	trace   []string
}

func (r *receiver) fail(format string, args ...any) {
	r.t.Helper()
	r.t.Fatalf("seed %d: %s\n%s", r.seed, fmt.Sprintf(format, args...), strings.Join(r.trace, "\n"))
}

// step gives the machine an event, and takes over what the machine wants.
func (r *receiver) step(e Event) {
	r.trace = append(r.trace, fmt.Sprintf("%d %#v", r.now, e))
	r.m.Step(r.now, ServerView{JobsMax: 10}, e)
	r.take()
}

func (r *receiver) take() {
	for _, out := range r.m.Take() {
		if _, isNotice := out.Do.(Notice); !isNotice {
			r.trace = append(r.trace, fmt.Sprintf("%d   %T", r.now, out.Do))
		}
		switch a := out.Do.(type) {
		case Bar:
			r.barred = true
		case Clean:
			r.cleans = true
		case Notice, Forget:
		default:
			r.lanes[out.Link] = append(r.lanes[out.Link], func() { r.do(a) })
		}
	}
}

// do carries out an action and tells the machine of its end.
func (r *receiver) do(a Action) {
	switch a := a.(type) {
	case Empty:
		r.step(Emptied{a.Link})
	case Hide:
		r.hidden = true
		r.step(Hidden{a.Link, -1})
	case Show:
		r.hidden = false
		r.step(Shown{a.Link})
	case Settle:
		r.step(Settled(a))
	case Secure:
		r.step(Secured{a.Link})
	case HoldSlots:
		r.held = a.Slots != nil
	case Claim:
		e := Claimed{Link: a.Link, Epoch: a.Epoch + 1, Own: a.Slots}
		switch {
		case r.refused:
			r.fail("M3: the node claims slots after it has said that it does not take them")
		case !r.held:
			r.fail("requests do not wait while slots are claimed")
		case r.rnd.Intn(5) == 0:
			e.Reason = "no longer owned"
		default:
			r.claimed, e.Counts = true, true
			r.failDisk(&e)
		}
		r.step(e)
	case SaveClaim:
		e := Claimed{Link: a.Link, Counts: true, Own: Set([]slot.Range{{First: 0, Last: 9}})}
		r.failDisk(&e)
		r.step(e)
	case CheckOwner:
		r.step(OwnerChecked{Link: a.Link, Owned: r.claimed, Epoch: 8})
	case Answer:
		if r.answers[a.Link] != "" {
			r.fail("two answers: %s and %s", r.answers[a.Link], a.Text)
		}
		r.answers[a.Link] = a.Text
		r.refused = r.refused || a.Text == "+FREE" || a.Text[0] == '-'
	}
}

func (r *receiver) failDisk(e *Claimed) {
	if r.rnd.Intn(3) == 0 {
		e.Reason = "disk full"
	}
}

// work does one random thing that is to be done, and reports false if there is nothing.
func (r *receiver) work() bool {
	r.now += int64(r.rnd.Intn(3))
	if r.m.Deadline() <= r.now {
		r.m.Tick(r.now, ServerView{JobsMax: 10})
		r.take()
	}
	if r.cleans && r.rnd.Intn(3) == 0 {
		r.cleans = false
		if p := r.m.Pending(); len(p.Failed) > 0 {
			if r.claimed {
				r.fail("the keys of slots go that belong to the node")
			}
			r.hidden = false
			r.step(Cleaned{p.Failed})
		}
	}
	for link := range LinkID(3) {
		if lane := r.lanes[link]; len(lane) > 0 && r.rnd.Intn(2) == 0 {
			r.lanes[link] = lane[1:]
			lane[0]()
			return true
		}
	}
	return r.cleans || len(r.lanes[0])+len(r.lanes[1])+len(r.lanes[2]) > 0 || r.m.Deadline() != Never
}

// A node that gets slots keeps its word, whatever happens to the source, the connection, its role and its disk: it claims no
// slots after it has refused them (M3), it deletes no keys of slots that it has claimed (M2), and at the end nothing is held
// or hidden.
func TestTargetsKeepTheirWord(t *testing.T) {
	first := seed.Of(t)
	last := first + 1999
	if *flagSeed != 0 {
		first, last = *flagSeed, *flagSeed
	}
	taken := 0
	for seed := first; seed <= last; seed++ {
		r := &receiver{t: t, seed: seed, rnd: rng.New(seed), m: New(), now: 1, lanes: map[LinkID][]func(){}, answers: map[LinkID]string{}}
		name := bus.ID{1}
		r.m.Change(r.now, ServerView{JobsMax: 10}, func() {
			if err := r.m.Offer(1, bus.ID{2}, Offer{Name: name, Source: bus.ID{3}, Slots: []slot.Range{{First: 0, Last: 9}}}); err != nil {
				r.fail("%v", err)
			}
		})
		r.take()
		script := []Message{{Kind: Ready}, {Kind: Ack}, {Kind: Ready}, {Kind: Take, Epoch: 7}}
		disturbs := r.rnd.Intn(30)
		asked := false
		for more := true; more; {
			more = r.work()
			if answer := r.answers[1]; answer != "" {
				delete(r.answers, 1)
				if answer == "+TAKEN 8" && !r.claimed {
					r.fail("the node says that it has slots which it has not claimed")
				}
				if len(script) > 0 && answer[0] != '-' {
					r.step(Asked{1, script[0]})
					script, more = script[1:], true
				}
			}
			disturbs--
			if disturbs == 0 {
				more = true
				switch r.rnd.Intn(4) {
				case 0:
					script = nil
					r.step(LinkDown{1})
				case 1:
					r.step(Interrupted{"failover"})
				case 2:
					asked = true
					r.step(Asked{2, Message{Kind: Outcome, Name: name}})
				}
			}
		}
		if asked && r.answers[2] == "" {
			r.fail("nobody answers the source")
		}
		r.step(LinkDown{1})
		for r.work() {
		}
		if j := r.m.Jobs()[0]; r.held || r.hidden || !j.State.Ended() || len(r.m.imports) > 0 || (j.State == Success) != r.claimed {
			r.fail("at the end: held %t, hidden %t, claimed %t, %s", r.held, r.hidden, r.claimed, j.State)
		}
		if r.claimed {
			taken++
		}
	}
	if *flagSeed == 0 && (taken < 500 || taken > 1500) {
		t.Errorf("%d of 2000 moves succeed: the test does not see both ends of moves often enough", taken)
	}
}

// The AOF of the target is synced once, before requests for the slots wait. Afterwards a busy disk delays the move only
// if it delays the writes of clients, too.
func TestRequestsDoNotWaitForTheLogOfTheTarget(t *testing.T) {
	m := New()
	m.Change(1, ServerView{JobsMax: 10}, func() {
		_ = m.Offer(1, bus.ID{2}, Offer{Slots: []slot.Range{{First: 0, Last: 9}}})
	})
	var synced []bool
	for _, e := range []Event{Emptied{1}, Hidden{1, -1}, Asked{1, Message{Kind: Ready}}, Secured{1}, Asked{1, Message{Kind: Ready}}, Secured{1}} {
		m.Step(1, ServerView{JobsMax: 10}, e)
		for _, out := range m.Take() {
			if flush, ok := out.Do.(Secure); ok {
				synced = append(synced, flush.All)
			}
		}
	}
	if len(synced) != 2 || !synced[0] || synced[1] {
		t.Errorf("the log is synced whatever clients wait for: %v, want the first time only", synced)
	}
}

// Requests wait while any move hands their slot over: the late end of one move does not let requests go on that wait
// for another move of the same slots.
func TestEachMoveEndsItsOwnHoldOnly(t *testing.T) {
	m := New()
	first, second := Set([]slot.Range{{First: 0, Last: 9}}), Set([]slot.Range{{First: 5, Last: 19}})
	held := func() *Slots {
		outs := m.Take()
		return outs[len(outs)-1].Do.(HoldSlots).Slots
	}
	m.hold(1, first)
	m.hold(2, second)
	if got := held(); got.Len() != 20 {
		t.Errorf("%d slots are held for two moves, want 20", got.Len())
	}
	m.hold(1, nil)
	if got := held(); got == nil || *got != *second {
		t.Error("the end of the first move changes what the second one holds")
	}
	m.hold(1, nil) // a move may end its hold twice
	if outs := m.Take(); len(outs) > 0 {
		t.Error("the second end of a hold changes something")
	}
	m.hold(2, nil)
	if held() != nil {
		t.Error("slots are held although all moves have ended")
	}
}

// steps gives a machine events and returns what the machine wants.
func steps(m *Machine, events ...Event) (actions []Action) {
	for _, e := range events {
		m.Step(1, ServerView{JobsMax: 10, TimeoutMs: 1000}, e)
		for _, out := range m.Take() {
			actions = append(actions, out.Do)
		}
	}
	return actions
}

// has reports whether an action is among others.
func has[A Action](actions []Action) (a A, found bool) {
	for _, action := range actions {
		if a, found = action.(A); found {
			return a, true
		}
	}
	return a, false
}

// take has a machine take the slots 0 to 9, up to the grant of the source.
func take(m *Machine, name bus.ID) (actions []Action) {
	m.Change(1, ServerView{JobsMax: 10}, func() {
		_ = m.Offer(1|Inbound, bus.ID{2}, Offer{Name: name, Source: bus.ID{3}, Slots: []slot.Range{{First: 0, Last: 9}}})
	})
	const link = 1 | Inbound
	return steps(m, Emptied{link}, Hidden{link, -1}, Asked{link, Message{Kind: Ready}}, Secured{link}, Asked{link, Message{Kind: Take, Epoch: 7}})
}

// A source that learns late of the end of a move is told that the target has taken the slots, although the target has given
// some of them to a third node since then. Otherwise the source would serve the slots again.
func TestTakenSlotsMayHaveMovedOn(t *testing.T) {
	m, name := New(), bus.ID{1}
	if _, claims := has[Claim](take(m, name)); !claims {
		t.Fatal("the target claims nothing")
	}
	steps(m, Claimed{Link: 1 | Inbound, Epoch: 8, Counts: true, Own: &Slots{}}, Shown{1 | Inbound})
	actions := steps(m, Asked{2 | Inbound, Message{Kind: Outcome, Name: name}})
	if a, _ := has[Answer](actions); a.Text != "+TAKEN 8" {
		t.Errorf("the target answers %q", a.Text)
	}
}

// M4: while another node may have got slots of this one, this node claims none. When the other node has decided, it does.
func TestClaimsWaitForGrantedSlots(t *testing.T) {
	m := New()
	m.Change(1, ServerView{JobsMax: 10}, func() {
		m.Begin(bus.ID{4}, bus.ID{2}, Order{Slots: []slot.Range{{First: 20, Last: 29}}, Target: bus.ID{5}})
	})
	owned := OwnerChecked{Link: 1, Owned: true, Known: true}
	actions := steps(m, LinkUp{1}, Established{1}, Copied{1, slot.Count}, Followed{Link: 1}, Sent{1}, Answered{1, "ACK"},
		Followed{Link: 1}, Sent{1}, Answered{1, "ACK"}, owned, Followed{Link: 1}, Sent{1}, Answered{1, "ACK"}, owned)
	if a, _ := has[Ask](actions[len(actions)-1:]); len(a.Words) < 3 || a.Words[2] != "TAKE" {
		t.Fatalf("the source does not grant the slots: %v", actions)
	}
	if _, claims := has[Claim](take(m, bus.ID{1})); claims {
		t.Error("the node claims slots while others may take some of its own")
	}
	if _, ends := has[HangUp](steps(m, Answered{1, "TAKEN 9"}, Ceded{Link: 1, Reason: "takes no slots"})); ends {
		t.Error("requests go on although the target has the slots")
	}
	if _, claims := has[Claim](steps(m, OwnerChecked{Link: 1, Lost: true}, Ceded{Link: 1})); !claims {
		t.Error("the node does not claim the slots that it was waiting for")
	}
}

// A failed move deletes the keys that it has brought. Keys that were there before may be the only copy.
func TestRefusedMoveKeepsTheKeysThatTheTargetHad(t *testing.T) {
	const link = 1 | Inbound
	m := New()
	m.Change(1, ServerView{JobsMax: 10}, func() {
		_ = m.Offer(link, bus.ID{2}, Offer{Name: bus.ID{1}, Source: bus.ID{3}, Slots: []slot.Range{{First: 0, Last: 9}}})
	})
	actions := steps(m, Emptied{link}, Hidden{link, 4}, Settled{link})
	if a, _ := has[Answer](actions); !strings.HasPrefix(a.Text, "-ERR ") {
		t.Errorf("the source is answered %q", a.Text)
	}
	if _, cleans := has[Clean](actions); cleans || len(m.Pending().Failed) > 0 {
		t.Error("the keys are deleted")
	}
	if a, shows := has[Show](actions); !shows || a.Slots.Len() != 10 {
		t.Error("the keys stay hidden")
	}
	steps(m, Shown{link})
	if m.Jobs()[0].State != Failed {
		t.Errorf("the move ends as %s", m.Jobs()[0].State)
	}
}

// M2: nobody knows whether the claim has reached the disk. After TAKEN the source would delete its keys, and after a refusal it would
// serve them.
func TestTargetThatStopsWithAnUnsavedClaimDecidesNothing(t *testing.T) {
	m := New()
	take(m, bus.ID{1})
	m.Step(1, ServerView{JobsMax: 10, Ends: true}, Claimed{Link: 1 | Inbound, Epoch: 8, Counts: true, Own: &Slots{}, Reason: "disk full"})
	var actions []Action
	for _, out := range m.Take() {
		actions = append(actions, out.Do)
	}
	if a, _ := has[Answer](actions); a.Text != "+WAIT" {
		t.Errorf("the source is answered %q", a.Text)
	}
	_, shows := has[Show](actions)
	_, givesUp := has[Settle](actions)
	if shows || givesUp {
		t.Errorf("the keys are shown or given up: %#v", actions)
	}
}
