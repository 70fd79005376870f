package manager

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"kvorum/programs/manager/plan"
)

// transfer is a list of slots that one master gives to another one.
type transfer struct {
	from, to *node
	slots    []int
	whole    bool // the nodes move the slots by themselves
	refused  bool // the nodes have refused to do so
	begun    bool // the head line has been shown
}

// transfers turns moves into one transfer per pair of masters, in the order of the moves.
func (s *session) transfers(moves []plan.Move) []*transfer {
	var list []*transfer
	for _, m := range moves {
		at := slices.IndexFunc(list, func(t *transfer) bool { return t.from.ID == m.From.ID && t.to.ID == m.To.ID })
		if at < 0 {
			at = len(list)
			list = append(list, &transfer{from: s.byID(m.From.ID), to: s.byID(m.To.ID)})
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
// after the slots that are under way.
func (s *session) carry(list []*transfer, look style) error {
	var interrupted atomic.Bool
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	finished := make(chan struct{})
	defer func() {
		signal.Stop(signals)
		close(finished)
	}()
	go func() {
		select {
		case <-signals:
			interrupted.Store(true)
		case <-s.stop:
			interrupted.Store(true)
		case <-finished:
		}
	}()

	s.chooseWays(list)
	total := 0
	for _, t := range list {
		total += len(t.slots)
	}
	shown := s.newProgress(len(list), total)
	defer shown.end()
	// A node that moves slots by itself refuses SETSLOT meanwhile. So transfers with MIGRATE come afterwards.
	errs := s.carryAll(list, true, look, shown, &interrupted)
	errs = append(errs, s.carryAll(list, false, look, shown, &interrupted)...)
	shown.end()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if interrupted.Load() && shown.slots.Load() < int64(total) {
		return fmt.Errorf("*** Interrupted: %d of %d slots have moved, and the others are where they were.", shown.slots.Load(), total)
	}
	if slices.ContainsFunc(list, func(t *transfer) bool { return t.whole }) {
		return s.await(s.agree) // the masters hear from each other who serves the slots
	}
	return nil
}

// carryAll carries out the transfers that the nodes do by themselves, or the others.
func (s *session) carryAll(list []*transfer, whole bool, look style, shown *progress, interrupted *atomic.Bool) []error {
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
				errs[i] = s.carryOne(list[i], look, shown, i, interrupted)
				if list[i].whole == whole { // else MIGRATE goes on with the transfer
					shown.close(i)
				}
				if errs[i] != nil {
					interrupted.Store(true) // other transfers end in order
					return
				}
			}
		})
	}
	wg.Wait()
	return errs
}

// carryOne carries out a transfer. If the nodes refuse to do it by themselves, the transfer is left with the slots
// that have not moved, to be carried out with MIGRATE.
func (s *session) carryOne(t *transfer, look style, shown *progress, number int, interrupted *atomic.Bool) error {
	p, err := s.newPair(t.from, t.to)
	if err != nil {
		return err
	}
	defer p.close()
	if interrupted.Load() {
		return nil
	}
	if t.refused {
		if err := p.mustRest(); err != nil {
			return err
		}
	}
	if look.head != nil && !t.begun {
		shown.print(number, look.head(t))
	}
	t.begun = true
	carry, done := p.move, 0
	if t.whole {
		carry = p.moveWhole
	}
	err = carry(t.slots, interrupted.Load, func(slot, keys int) {
		done++
		shown.moved(keys)
		shown.print(number, look.slot(t, slot, keys))
	})
	var why refused
	if t.whole && errors.As(err, &why) {
		t.slots, t.whole, t.refused = t.slots[done:], false, true
		shown.note(number, fmt.Sprintf("*** The nodes do not move the slots by themselves, so MIGRATE moves them: %s\n", why))
		return nil
	}
	if err == nil {
		shown.print(number, look.tail)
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
