package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"kvorum/admin/plan"
	"kvorum/base/slot"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/process"
	"kvorum/resp"
	"kvorum/rules/slotmove"
)

// Keys on a master that does not serve their slot are invisible: clients are sent to the master that does. A crash in the
// middle of a move leaves such keys, and so do orders that were given to single nodes by hand.

// stray is the slots of which a master has keys although another one serves them.
type stray struct {
	node  *node
	slots slot.Set
	keys  int64
}

// findSlots finds the slots with stray keys, among those that somebody serves.
func (f *stray) findSlots(served *slot.Set) error {
	counts, err := f.node.counts()
	if err == nil && len(f.invisible(served, &counts)) > 0 {
		_, err = f.node.load() // slots may have moved since the node told which ones it has
	}
	if err != nil {
		return err
	}
	for _, number := range f.invisible(served, &counts) {
		f.slots.Add(number)
		f.keys += counts[number]
	}
	return nil
}

// invisible returns the slots with keys that the node neither serves nor imports.
func (f *stray) invisible(served *slot.Set, counts *[slot.Count]int64) (list []int) {
	for number, keys := range counts {
		if keys > 0 && served.Has(number) && !f.node.Slots.Has(number) && !isOpen(f.node.Importing, number) {
			list = append(list, number)
		}
	}
	return list
}

// checkStrays prints which masters have invisible keys, and returns errFailed if some do. A repair brings the keys to the
// masters that serve their slots.
func (s *session) checkStrays() error {
	served, found := s.covered(), map[*node]*stray{}
	for _, n := range s.masters() {
		found[n] = &stray{node: n}
	}
	if err := cmp.Or(topology.AskAll(s.masters(), func(n *node) error { return found[n].findSlots(served) })...); err != nil {
		return err
	}
	var failed error
	for _, n := range s.masters() {
		one := found[n]
		if one.keys == 0 {
			continue
		}
		s.problem("[ERR] Node %s has %d keys that clients do not see, because other nodes serve their slots: %s", n.address(), one.keys, nodetable.SlotText(&one.slots))
		if !s.repair || s.DryRun {
			failed = errFailed
		}
		for number := one.slots.Next(0); s.repair && number < slot.Count; number = one.slots.Next(number + 1) {
			owner := s.ownerOf(number)
			if owner == nil { // the slot moves just now
				failed = errFailed
				continue
			}
			whole, err := s.rescue(n, owner, number)
			if err != nil {
				return err
			}
			if !whole {
				failed = errFailed
			}
		}
	}
	return failed
}

// eitherKind says what invisible keys may be. Nothing on the nodes tells the two kinds apart.
const eitherKind = "After a restart from an old snapshot such keys are outdated, and clients may have deleted them; " +
	"after a migration that was not finished they are the only copies."

// confirmDiscards asks before transfers take the last slots from a master that has invisible keys, which it loses as a replica.
func (s *session) confirmDiscards(list []*transfer) error {
	given, sources := map[*node]int{}, []*node{}
	for _, t := range list {
		if !slices.Contains(sources, t.from) {
			sources = append(sources, t.from)
		}
		given[t.from] += len(t.slots)
	}
	for _, n := range sources {
		served, err := n.servedNow()
		if err != nil {
			return err
		}
		if given[n] == 0 || given[n] < served.Len() {
			continue
		}
		found, err := s.lastingStrays(n, everySlot())
		if err != nil {
			return err
		}
		if found.keys == 0 {
			continue
		}
		s.warn("*** Node %s has %d keys in slots of other nodes, and discards them when it becomes a replica. %s kvorum cluster fix keeps them.\n",
			n.address(), found.keys, eitherKind)
		for number := found.slots.Next(0); number < slot.Count; number = found.slots.Next(number + 1) {
			s.foresee(Discard, n, nil, number)
		}
		if !s.Simulate && !s.DryRun && !s.Yes && !s.confirm("Take its last slots all the same?") {
			return errors.New("*** These slots were not moved.")
		}
	}
	return nil
}

func everySlot() *slot.Set { return slotmove.Set([]slot.Range{{First: 0, Last: slot.Count - 1}}) }

// cleanupMax is how long a node may pause in deleting the keys of slots that it has just lost.
const cleanupMax = 5 * time.Second

// revivals finds the targets of some transfers that have invisible keys in slots that they are to get. Comparing them with the
// owner's would not do: clients may delete a key there until the slot has moved, and the outdated copy would be served again.
func (s *session) revivals(list []*transfer) (findings plan.Findings, err error) {
	incoming, targets := map[*node]*slot.Set{}, []*node{}
	for _, t := range list {
		if incoming[t.to] == nil {
			incoming[t.to], targets = &slot.Set{}, append(targets, t.to)
		}
		for _, number := range t.slots {
			incoming[t.to].Add(number)
		}
	}
	for _, n := range targets {
		found, err := s.lastingStrays(n, incoming[n])
		if err != nil {
			return nil, err
		}
		if found.keys > 0 {
			f := plan.Revival(n.address(), found.keys)
			f.Grave = !s.Replace // which says that the target has keys
			findings = append(findings, f)
		}
	}
	if findings != nil && s.Force {
		s.Replace = true // or MIGRATE would fail in the middle of a slot
	}
	return findings, nil
}

// checkRevivesNothing returns a Refusal if there are revivals.
func (s *session) checkRevivesNothing(list []*transfer) error {
	findings, err := s.revivals(list)
	if err != nil {
		return err
	}
	return s.refuseGrave(findings)
}

// lastingStrays is straysIn without the keys that a master deletes by itself, because it has just lost their slots. Except in
// a dry run it includes those that Redis conceals.
func (s *session) lastingStrays(n *node, slots *slot.Set) (found *stray, err error) {
	var shrankAt time.Duration
	for waited := range process.Polls(s.ctx, downPause, process.Forever) {
		before := found
		found, err = n.straysIn(slots)
		if err == nil && before != nil && found.keys < before.keys {
			shrankAt = waited
		}
		if err != nil || found.keys == 0 || waited-shrankAt >= cleanupMax {
			break
		}
	}
	if err != nil || n.repairs || s.DryRun || s.Simulate {
		return found, err
	}
	concealed, err := n.probe(slots)
	s.warnOfCountRefusal(n)
	for number, keys := range concealed {
		found.slots.Add(number)
		found.keys += keys
	}
	return found, err
}

// straysIn returns the keys that a master has in those of some slots that it does not serve, whether it imports them or not.
func (n *node) straysIn(slots *slot.Set) (*stray, error) {
	counts, err := n.counts()
	if err != nil {
		return nil, err
	}
	lines, err := n.view()
	if err != nil {
		return nil, err
	}
	f, own := &stray{node: n}, lines.Myself()
	if own == nil || own.IsReplica() { // it has been demoted meanwhile, and its keys are copies of its master's
		return f, nil
	}
	for number, keys := range counts {
		if keys > 0 && slots.Has(number) && !own.Slots.Has(number) {
			f.slots.Add(number)
			f.keys += keys
		}
	}
	return f, nil
}

// servedNow asks a node for its slots. node.Slots may already be those that a plan gives it.
func (n *node) servedNow() (*slot.Set, error) {
	lines, err := n.view()
	if own := lines.Myself(); own != nil {
		return &own.Slots, nil
	}
	return &slot.Set{}, err
}

// ownerOf returns the master that serves a slot, or nil.
func (s *session) ownerOf(number int) *node {
	for _, n := range s.masters() {
		if n.Slots.Has(number) {
			return n
		}
	}
	return nil
}

// rescue moves invisible keys of a slot to its owner. A key that the owner has, too, stays as clients see it. whole is false if
// the node still has such keys.
func (s *session) rescue(from, owner *node, number int) (whole bool, err error) {
	if s.misplaced.deletes(from, number) {
		return true, s.bring(from, owner, number)
	}
	s.step(">>> Moving the keys of slot %d to its owner %s\n", number, owner.address())
	if s.DryRun || s.Replace {
		return true, s.bring(from, owner, number)
	}
	if err := from.hold(number, owner); err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, from.setSlots([]int{number}, "STABLE", "")) }()
	p, err := s.newPair(from, owner)
	if err != nil {
		return false, err
	}
	defer p.close()
	databases, err := p.from.databases()
	if err != nil {
		return false, err
	}
	whole = true
	err = p.from.inEach(databases, func(database int) error {
		p.database = database
		double, err := p.moveMissing(number)
		if err != nil || len(double) == 0 {
			return err
		}
		s.warn("*** %d keys are on both nodes, such as %q. Clients see those of %s.\n", len(double), double[0], owner.address())
		if !s.confirm(fmt.Sprintf("Delete those of %s?", from.address())) {
			s.printf("\nThey stay. To have them in place of those that clients see, add --replace.\n")
			whole = false
			return nil
		}
		return p.from.deleteImported(double)
	})
	return whole, err
}

// asking sends a command about a key of a slot that the node imports.
func (n *node) asking(words ...string) (resp.Value, error) {
	if v, err := n.do("ASKING"); err != nil {
		return v, err
	}
	return n.do(words...)
}

// moveMissing moves the keys of a slot that the target does not have in the present database, and returns the others.
func (p *pair) moveMissing(number int) (double []string, err error) {
	count, err := p.from.do("CLUSTER", "COUNTKEYSINSLOT", strconv.Itoa(number))
	if err != nil || count.Int == 0 {
		return nil, err
	}
	v, err := p.from.do("CLUSTER", "GETKEYSINSLOT", strconv.Itoa(number), strconv.FormatInt(count.Int, 10))
	if err != nil {
		return nil, err
	}
	var missing []string
	err = p.to.inEach([]int{p.database}, func(database int) error {
		for i := 0; i < len(v.Elems) && database == p.database; i++ {
			key := string(v.Elems[i].Str)
			there, err := p.to.do("EXISTS", key)
			if err != nil {
				return err
			}
			if there.Int > 0 {
				double = append(double, key)
			} else {
				missing = append(missing, key)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for keys := range slices.Chunk(missing, p.keys) {
		if err := retryWhileDown(func() error { return p.send(keys, false) }); err != nil {
			return nil, err
		}
	}
	p.s.printf("%d keys have moved.\n", len(missing))
	return double, nil
}
