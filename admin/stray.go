package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"kvorum/base/slot"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/resp"
)

// Keys on a master that does not serve their slot are invisible: clients are sent to the master that does. A crash in the
// middle of a move leaves such keys, and so do orders that were given to single nodes by hand.

// stray is the slots of which a master has keys although another one serves them.
type stray struct {
	node  *node
	slots slot.Set
	keys  int64
}

// look finds the slots, of those that somebody serves.
func (f *stray) look(served *slot.Set) error {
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
	if err := cmp.Or(topology.AskAll(s.masters(), func(n *node) error { return found[n].look(served) })...); err != nil {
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
			s.step(">>> Moving the keys of slot %d to its owner %s\n", number, owner.address())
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

// mustReviveNothing returns an error if a transfer would make keys visible that only its target has: clients may have deleted them at the
// slot's owner. MIGRATE finds the keys that both nodes have.
func (s *session) mustReviveNothing(list []*transfer) error {
	counted := map[*node]*[slot.Count]int64{}
	for _, t := range list {
		if counted[t.to] == nil {
			counts, err := t.to.counts()
			if err != nil {
				return err
			}
			counted[t.to] = &counts
		}
		for _, number := range t.slots {
			if counted[t.to][number] == 0 {
				continue
			}
			key, found, err := t.to.keyUnknownTo(t.from, number)
			if err != nil {
				return err
			}
			if found {
				return fmt.Errorf("*** Node %s has keys in slot %d that its owner lacks, such as %q. They may have been deleted, and would "+
					"be served again, so nothing was moved. kvorum cluster check lists all such slots.\n"+
					"To discard the keys, send the node TRIMSLOTS RANGES 1 %[2]d %[2]d. To keep them, run kvorum cluster fix.", t.to.address(), number, key)
			}
		}
	}
	return nil
}

// keyUnknownTo returns a key that the node has in a slot, and the slot's owner does not.
func (n *node) keyUnknownTo(owner *node, number int) (key string, found bool, err error) {
	count, databases, err := n.holding(number)
	if err != nil {
		return "", false, err
	}
	err = n.inEach(databases, func(database int) error {
		v, err := n.do("CLUSTER", "GETKEYSINSLOT", strconv.Itoa(number), strconv.FormatInt(count, 10))
		if err != nil || found {
			return err
		}
		return owner.inEach([]int{database}, func(at int) error {
			for i := 0; i < len(v.Elems) && at == database && !found; i++ {
				key = string(v.Elems[i].Str)
				there, err := owner.do("EXISTS", key)
				if err != nil {
					return err
				}
				found = there.Int == 0
			}
			return nil
		})
	})
	return key, found, err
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
		for _, key := range double {
			if _, err := p.from.asking("DEL", key); err != nil {
				return err
			}
		}
		return nil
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
		if err := patiently(func() error { return p.send(keys, false) }); err != nil {
			return nil, err
		}
	}
	p.s.printf("%d keys have moved.\n", len(missing))
	return double, nil
}
