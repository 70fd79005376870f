package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
)

// transfer is a list of slots that one master gives to another one.
type transfer struct {
	from, to *node
	slots    []int
	shard    []string // IDs of the target and its replicas, one of which may take its place
	open     []int    // slots that MIGRATE may have left half moved
	done     int      // how many of the slots have moved
	whole    bool     // the nodes move the slots by themselves
	refused  bool     // the nodes have refused to do so
	begun    bool     // the head line has been shown
}

// newTransfer returns a transfer without slots between two masters.
func (s *session) newTransfer(fromID, toID string) *transfer {
	to := s.byID(toID)
	return &transfer{from: s.byID(fromID), to: to, shard: s.shardOf(to)}
}

// countSlots returns the number of slots in some transfers.
func countSlots(list []*transfer) (count int) {
	for _, t := range list {
		count += len(t.slots)
	}
	return count
}

// transfers turns moves into one transfer per pair of masters, in the order of the moves.
func (s *session) transfers(moves []plan.Move) []*transfer {
	var list []*transfer
	for _, m := range moves {
		at := slices.IndexFunc(list, func(t *transfer) bool { return t.from.ID == m.From.ID && t.to.ID == m.To.ID })
		if at < 0 {
			at = len(list)
			list = append(list, s.newTransfer(m.From.ID, m.To.ID))
		}
		list[at].slots = append(list[at].slots, m.Slot)
	}
	return list
}

// style says how transfers are shown where the output is no terminal.
type style struct {
	head func(t *transfer) string           // before the first slot
	slot func(t *transfer, n, k int) string // after slot n, which had k keys
	tail string                             // after the last slot
}

// carry carries out transfers. Different sources give their slots at the same time. Ctrl-C ends the work
// after the slots that are under way. The work goes on after restarts and failovers (recover.go), which replace the nodes of the session.
func (s *session) carry(list []*transfer, display style) error {
	ctx, end := s.interruptible()
	defer end()
	step := Step{Do: func() error { return s.persevere(list, display, func() bool { return ctx.Err() != nil }) }}
	for _, t := range list {
		if to := cmp.Or(s.masterAmong(t.shard), t.to).address(); !slices.Contains(step.Targets, to) {
			step.Targets = append(step.Targets, to)
		}
	}
	losses, err := Execute(step, s.at)
	s.lossy = len(losses) > 0
	s.showFindings(losses, "%s during the slot migration, so keys may be missing.")
	evicted := slices.ContainsFunc(losses, func(f plan.Finding) bool { return f.Kind == plan.Evicted })
	if err == nil && evicted && !s.Force {
		return wire.Failf("The slots have moved, but a target has evicted keys meanwhile. Raise its maxmemory before you move more.")
	}
	return err
}

// persevere makes attempts at some transfers until all slots have moved, or an error has another cause than a restart or a failover.
func (s *session) persevere(list []*transfer, display style, interrupted func() bool) error {
	total := countSlots(list)
	outdated := slices.ContainsFunc(list, func(t *transfer) bool { return s.byID(t.from.ID) != t.from })
	recovers := outdated || s.disturbed() // the user may have thought about the plan for long
	for fruitless := 0; ; recovers = true {
		var err error
		if recovers {
			if err := s.settle(list, interrupted); err != nil {
				return err
			}
			before := countSlots(list)
			list, err = s.replan(list)
			if err == nil {
				err = s.checkRevivesNothing(list) // the target may have restarted from an old snapshot
			}
			if errors.As(err, new(*Refusal)) {
				return err
			}
			if countSlots(list) < before {
				fruitless = 0
			}
			fruitless++
		}
		left := countSlots(list)
		if err == nil {
			var moved int
			moved, err = s.attempt(list, display, interrupted)
			left -= moved
		}

		switch {
		case err == nil && left > 0:
			return fmt.Errorf("*** Interrupted: %d of %d slots have moved, and the others are where they were.", total-left, total)
		case err == nil:
			return nil
		case interrupted(), errors.As(err, new(cancelled)), fruitless >= fruitlessMax:
			return adviseOnOpen(err, list)
		case isLoading(err):
			s.warn("\n*** A node is loading data, as a new replica does. The command continues.\n")
			continue
		case !s.disturbedSoon(interrupted) && !recovers: // after a disturbance nodes refuse for a while, for many reasons
			return adviseOnOpen(err, list)
		}
		if !errors.Is(err, errDisturbed) {
			s.warn("\n%s\n", err)
		}
		s.warn("*** A node has restarted, failed over or stopped answering. The command continues when the cluster has recovered.\n")
	}
}

// adviseOnOpen adds the next step to the error of some transfers, if MIGRATE has left slots open.
func adviseOnOpen(err error, list []*transfer) error {
	if !slices.ContainsFunc(list, func(t *transfer) bool { return len(t.open) > 0 }) {
		return err
	}
	return fmt.Errorf("%w\n*** Some slots stay open. Remove the cause, then finish them with the command fix, or with --resume.", err)
}

// attempt carries out transfers until one of them fails, and returns how many slots have moved.
func (s *session) attempt(list []*transfer, display style, interrupted func() bool) (moved int, err error) {
	s.chooseWays(list)
	if last := len(list) - 1; s.AtomicOnly && last >= 0 && !list[last].whole { // those with MIGRATE come last
		return 0, fmt.Errorf("*** %s and %s cannot migrate slots atomically: both must run kvorum, or both Valkey 9",
			list[last].from.address(), list[last].to.address())
	}
	if err := s.prepareShards(list); err != nil {
		return 0, err
	}
	total := countSlots(list)
	shown := s.newProgress(len(list), total)
	stop := &brake{interrupted: interrupted}
	// A node that moves slots by itself refuses SETSLOT meanwhile. So transfers with MIGRATE come afterwards.
	errs := s.carryAll(list, true, display, shown, stop)
	errs = append(errs, s.carryAll(list, false, display, shown, stop)...)
	shown.end()
	moved, err = int(shown.slots.Load()), errors.Join(errs...)
	if err == nil && moved == total && slices.ContainsFunc(list, func(t *transfer) bool { return t.whole }) {
		err = s.awaitUndisturbed() // the masters hear from each other who serves the slots
	}
	return moved, err
}

// brake ends the transfers of an attempt in order, after Ctrl-C or after the failure of one of them.
type brake struct {
	interrupted func() bool
	failed      atomic.Bool
}

func (b *brake) pulled() bool { return b.failed.Load() || b.interrupted() }

// carryAll carries out the transfers that the nodes do by themselves, or the others.
func (s *session) carryAll(list []*transfer, whole bool, display style, shown *progress, stop *brake) []error {
	bySource := map[*node][]int{}
	for i, t := range list {
		if t.whole == whole {
			bySource[t.from] = append(bySource[t.from], i)
		}
	}
	var wg sync.WaitGroup
	errs := make([]error, len(list))
	for _, numbers := range bySource {
		wg.Go(func() {
			for _, i := range numbers {
				errs[i] = s.carryOne(list[i], display, shown, i, stop)
				if list[i].whole == whole { // else MIGRATE goes on with the transfer
					shown.close(i)
				}
				if errs[i] != nil {
					stop.failed.Store(true)
					return
				}
			}
		})
	}
	wg.Wait()
	return errs
}

// carryOne carries out a transfer. If the nodes refuse to do it by themselves, the slots that have not moved
// are left to MIGRATE.
func (s *session) carryOne(t *transfer, display style, shown *progress, number int, stop *brake) error {
	p, err := s.newPair(t.from, t.to)
	if err != nil {
		return err
	}
	defer p.close()
	if stop.pulled() {
		return nil
	}
	if t.refused {
		if err := p.checkIdle(); err != nil {
			return err
		}
	}
	if display.head != nil && !t.begun {
		shown.print(number, display.head(t))
	}
	t.begun = true
	p.note = func(text string) { shown.note(number, text) }
	carry := p.move
	if t.whole {
		carry = p.moveWhole
	}
	err = carry(t.slots[t.done:], stop.pulled, func(slot, keys int) {
		t.done++
		shown.moved(keys)
		shown.print(number, display.slot(t, slot, keys))
	})
	t.open = p.open
	var why refused
	if t.whole && errors.As(err, &why) {
		if s.AtomicOnly {
			return fmt.Errorf("*** The nodes cannot migrate the slots atomically: %w", why)
		}
		t.whole, t.refused = false, true
		shown.note(number, fmt.Sprintf("*** The nodes cannot migrate the slots atomically, so MIGRATE is used: %s\n", why))
		return nil
	}
	if err == nil {
		shown.print(number, display.tail)
	}
	return err
}

// slotLines shows a line per slot with a dot per key.
var slotLines = style{slot: func(t *transfer, slot, keys int) string {
	return fmt.Sprintf("Moving slot %d from %s to %s: %s\n", slot, t.from.address(), t.to.address(), strings.Repeat(".", keys))
}}

// slotMarks shows a mark per slot.
var slotMarks = style{head: headLine, slot: func(*transfer, int, int) string { return "#" }, tail: "\n"}

func headLine(t *transfer) string {
	return fmt.Sprintf("Moving %d slots from %s to %s\n", len(t.slots), t.from.address(), t.to.address())
}
