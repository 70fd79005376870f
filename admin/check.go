package admin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// run prints what is wrong with the cluster.
func (op Check) run(s *session) error {
	if err := s.openFrom(op.Node); err != nil {
		return err
	}
	for _, n := range s.nodes {
		n.repairs = s.repair && !s.DryRun
	}
	if err := s.showKeys(); err != nil {
		_ = s.checkGroups() // a master that commits nothing refuses to count its keys; the check fails either way
		return err
	}
	if err := s.decideOnMisplaced(); err != nil {
		return err
	}
	err := s.inspect(true)
	if err != nil && !errors.Is(err, errFailed) {
		return err
	}
	if !s.SearchOwners { // else the search for several owners has found such keys
		if errStrays := s.checkStrays(); errStrays != nil {
			return errStrays
		}
	}
	if errUncounted := s.checkUncounted(); errUncounted != nil {
		return errUncounted
	}
	if s.repair && !s.DryRun && err == nil && len(s.problems) > 0 {
		return s.await(s.agree) // the next command finds the repaired cluster wherever it asks
	}
	if errReplicas := s.checkReplicas(); err == nil && !s.repair { // a repair is about slots
		err = errReplicas
	}
	if errGroups := s.checkGroups(); err == nil && !s.repair {
		err = errGroups
	}
	if op.Without != "" {
		return s.checkWithout(op.Without, err)
	}
	if !s.repair {
		err = cmp.Or(err, s.checkSites())
	}
	if !s.repair && s.covered().Len() == slot.Count {
		s.showVerdicts(s.askPlacement())
	}
	return err
}

// problem prints and notes something that is wrong with the cluster.
func (s *session) problem(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	s.problems = append(s.problems, text)
	s.bad("%s\n", text)
}

// inspect looks for everything that can be wrong with the slots of the cluster. It returns errFailed if
// something is. list also prints all nodes.
func (s *session) inspect(list bool) error {
	s.step(">>> Performing Cluster Check (using node %s)\n", s.nodes[0].address())
	if list {
		for _, n := range s.nodes {
			s.printf("%s\n", n.describe(0))
		}
	}
	healthy := true
	if s.agree() {
		s.good("[OK] All nodes agree about slots configuration.\n")
	} else {
		s.problem("[ERR] Nodes don't agree about configuration!")
		healthy = false
	}
	s.step(">>> Check for open slots...\n")
	if open := s.openSlots(); len(open) > 0 {
		healthy = false
		if s.repair {
			if err := s.fixAllOpen(open); err != nil {
				return err
			}
			healthy = !s.DryRun
		}
	}
	s.step(">>> Check slots coverage...\n")
	if covered := s.covered(); covered.Len() == slot.Count {
		s.good("[OK] All %d slots covered.\n", slot.Count)
	} else {
		s.problem("[ERR] Not all %d slots are covered by nodes.\n", slot.Count)
		healthy = false
		if s.repair {
			fixed, err := s.fixCoverage(covered)
			if err != nil {
				return err
			}
			healthy = fixed > 0 && !s.DryRun
		}
	}
	if s.SearchOwners {
		several, err := s.severalOwners()
		if err != nil {
			return err
		}
		healthy = healthy && !several
	}
	if !healthy {
		return errFailed
	}
	return nil
}

// openSlots prints and returns the slots that are being moved.
func (s *session) openSlots() []int {
	open := map[int]bool{}
	for _, n := range s.nodes {
		for _, kind := range []struct {
			name  string
			slots []nodetable.OpenSlot
		}{{"migrating", n.Migrating}, {"importing", n.Importing}} {
			if len(kind.slots) == 0 {
				continue
			}
			numbers := make([]string, len(kind.slots))
			for i, o := range kind.slots {
				numbers[i] = strconv.Itoa(o.Slot)
				open[o.Slot] = true
			}
			s.problem("[WARNING] Node %s has slots in %s state %s.", n.address(), kind.name, strings.Join(numbers, ","))
		}
	}
	if len(open) == 0 {
		return nil
	}
	list := slices.Sorted(maps.Keys(open))
	numbers := make([]string, len(list))
	for i, o := range list {
		numbers[i] = strconv.Itoa(o)
	}
	s.bad("[WARNING] The following slots are open: %s.\n", strings.Join(numbers, ","))
	return list
}

// covered returns the slots that some node serves.
func (s *session) covered() *slot.Set {
	all := &slot.Set{}
	for _, n := range s.nodes {
		all.AddAll(&n.Slots)
	}
	return all
}

// severalOwners prints slots that several masters serve or have keys of, and reports whether there are any.
func (s *session) severalOwners() (found bool, err error) {
	s.step(">>> Check for multiple slot owners...\n")
	masters := s.masters()
	holds := make([]slot.Set, len(masters))
	for i, m := range masters {
		if holds[i], err = m.holds(); err != nil {
			return false, err
		}
	}
	for number := range slot.Count {
		var owners []*node
		for i, m := range masters {
			if holds[i].Has(number) {
				owners = append(owners, m)
			}
		}
		if len(owners) < 2 {
			continue
		}
		s.bad("[WARNING] Slot %d has %d owners:\n", number, len(owners))
		for _, o := range owners {
			s.bad("    %s\n", o.address())
		}
		found = found || !s.repair || s.DryRun
		if !s.repair {
			continue
		}
		if err := s.fixOwners(number, owners); err != nil {
			return true, err
		}
	}
	if !found {
		s.good("[OK] No multiple owners found.\n")
	}
	return found, nil
}

// countPiece is how many requests are sent before the first reply is read.
const countPiece = 1024

// holds returns the slots that a master serves or has keys of.
func (n *node) holds() (slot.Set, error) {
	set := n.Slots
	counts, err := n.counts()
	for number, keys := range counts {
		if keys > 0 {
			set.Add(number)
		}
	}
	return set, err
}

// counts returns the number of keys that the node has of each slot, in all databases.
func (n *node) counts() (keys [slot.Count]int64, err error) {
	databases, err := n.databases()
	if err != nil {
		return keys, err
	}
	err = n.inEach(databases, func(int) error { return n.addCounts(&keys) })
	if err == nil && n.repairs {
		var found map[int]int64
		found, err = n.probe(everySlot())
		for number, count := range found {
			keys[number] = count
		}
	}
	return keys, err
}

// addCounts adds the number of keys of each slot in the present database.
func (n *node) addCounts(keys *[slot.Count]int64) error {
	for first := 0; first < slot.Count; first += countPiece {
		if err := n.conn.Send(countRequests(first, countPiece)); err != nil {
			return n.failed(nil, err)
		}
		for i := range countPiece {
			v, err := n.conn.Read()
			if err := n.failed(&v, err); err != nil {
				return err
			}
			keys[first+i] += v.Int
		}
	}
	return nil
}
