package admin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/wire"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
)

// run checks the cluster and repairs what it finds. A dry run goes the same way
// and says the same, yet the nodes get only questions.
func (op Fix) run(s *session) error {
	s.repair, s.misplaced.choice = true, op.Misplaced
	if s.DryRun {
		s.wouldDo("the repairs below are only shown.")
	}
	err := Check{Node: op.Node}.run(s)
	if s.DryRun {
		s.showFindings(s.risksOf(s.foreseen), "%s")
	}
	return err
}

// mayFix returns an error if masters are missing: their slots look as if nobody served them, and a repair
// would give them away without their keys.
func (s *session) mayFix(what string) error {
	for _, gone := range s.unreachableNodes {
		if s.Abandon != nil && (gone.Slots.Len() > 0 || gone.repliedWithError && s.isMissed(gone)) && !slices.Contains(s.Abandon, gone.ID) {
			return fmt.Errorf("*** The master %s cannot be reached, or refuses the login. It is not among those whose keys may be abandoned.", gone.address())
		}
	}
	covered := s.covered()
	if err := s.checkNoOrphanedStandbys(); err != nil && covered.Len() < slot.Count {
		return err
	}
	if s.unreachableMasters == 0 || s.WithUnreachable || covered.Len() == slot.Count && !slices.ContainsFunc(s.unreachableNodes, s.isMissed) {
		return nil
	}
	return fmt.Errorf("*** Fixing %s with %d unreachable masters is dangerous: redis-cli will assume that slots about masters that are not reachable are not covered, "+
		"and will try to reassign them to the reachable nodes. This can cause data loss and is rarely what you want to do. "+
		"If you really want to proceed use the --cluster-fix-with-unreachable-masters option.", what, s.unreachableMasters)
}

// isMissed reports whether a node that cannot be reached may be the only one with some keys. A master that a failover has replaced is not.
//
// COMPAT: fix-replaced-master: redis-cli refuses while any master is unreachable.
func (s *session) isMissed(gone *node) bool {
	isPeer := func(o nodetable.OpenSlot) bool { return o.Peer == gone.ID }
	return !gone.IsReplica() && (gone.Slots.Len() > 0 || slices.ContainsFunc(s.masters(), func(n *node) bool {
		return slices.ContainsFunc(n.Migrating, isPeer) || slices.ContainsFunc(n.Importing, isPeer)
	}))
}

// awaitsFailover returns an error if a replica knows of the migration of a slot, and its master cannot be reached. The replica has keys
// of the slot, which closing it would hide.
func (s *session) awaitsFailover(number int) error {
	for _, n := range s.nodes {
		if (isOpen(n.Importing, number) || isOpen(n.Migrating, number)) && withID(s.unreachableNodes, n.MasterID) != nil {
			return wire.Failf("Slot %d stays open: the master of %s takes part in its migration, and is unreachable. "+
				"Wait for the failover, or run CLUSTER FAILOVER TAKEOVER on that replica, and then run fix again.", number, n.address())
		}
	}
	return nil
}

// broken is an open slot, and what the masters say about it.
type broken struct {
	slot      int
	owner     *node   // the only master that has the slot or keys of it, or the one that was chosen
	owners    []*node // masters that have the slot or keys of it
	migrating []*node
	importing []*node // masters that import the slot, or have keys of it without owning it
}

func isOpen(list []nodetable.OpenSlot, number int) bool {
	return slices.ContainsFunc(list, func(o nodetable.OpenSlot) bool { return o.Slot == number })
}

func addresses(nodes []*node) string {
	list := make([]string, len(nodes))
	for i, n := range nodes {
		list[i] = n.address()
	}
	return strings.Join(list, ",")
}

func without(nodes []*node, n *node) []*node {
	return slices.DeleteFunc(nodes, func(other *node) bool { return other == n })
}

// inspectSlot asks all masters about an open slot.
func (s *session) inspectSlot(number int) (*broken, error) {
	b := &broken{slot: number}
	masters := s.masters()
	keys := map[*node]int64{}
	for _, n := range masters {
		count, err := n.count(number)
		if err != nil {
			return nil, err
		}
		keys[n] = count
		if n.Slots.Has(number) {
			b.owners = append(b.owners, n)
		} else if count > 0 {
			s.warn("*** Found keys about slot %d in non-owner node %s!\n", number, n.address())
			b.owners = append(b.owners, n)
		}
	}
	if len(b.owners) == 1 {
		b.owner = b.owners[0]
	}
	for _, n := range masters {
		switch {
		case isOpen(n.Migrating, number):
			b.migrating = append(b.migrating, n)
		case isOpen(n.Importing, number):
			b.importing = append(b.importing, n)
		case n != b.owner && keys[n] > 0:
			s.warn("*** Found keys about slot %d in node %s!\n", number, n.address())
			b.importing = append(b.importing, n)
		}
	}
	if len(b.migrating) > 0 {
		s.printf("Set as migrating in: %s\n", addresses(b.migrating))
	}
	if len(b.importing) > 0 {
		s.printf("Set as importing in: %s\n", addresses(b.importing))
	}
	return b, nil
}

// fixAllOpen closes open slots. Nodes refuse to move keys as long as any slot has no owner, so every slot gets one
// first.
func (s *session) fixAllOpen(open []int) error {
	for _, number := range open { // before any slot gets another owner
		if err := s.awaitsFailover(number); err != nil {
			return cmp.Or(s.mayFix("open slots"), err)
		}
	}
	if !s.DryRun { // which is reviewed at its end
		s.showFindings(s.risksOf(migrations(s.openTransfers())), "%s")
	}
	s.shareEpoch()
	served := s.covered()
	var unserved []int // open slots without an owner
	for _, number := range open {
		if !served.Has(number) {
			unserved = append(unserved, number)
			served.Add(number)
		}
	}
	if served.Len() < slot.Count {
		if _, err := s.fixCoverage(served); err != nil {
			return err
		}
	}
	if len(unserved) > 1 {
		if err := s.mayFix("open slots"); err != nil {
			return err
		}
		for _, number := range unserved {
			owner, err := fullestNode(s.masters(), number)
			if err != nil {
				return err
			}
			s.foresee(Assign, nil, owner, number)
			if err := owner.own(number, false); err != nil {
				return err
			}
			owner.Importing = slices.DeleteFunc(owner.Importing, func(o nodetable.OpenSlot) bool { return o.Slot == number })
		}
	}
	for _, number := range open {
		if err := s.fixOpen(number); err != nil {
			return err
		}
	}
	return nil
}

// openTransfers returns the migrations on which both sides agree.
func (s *session) openTransfers() (list []*transfer) {
	for _, from := range s.masters() {
		for _, open := range from.Migrating {
			if to := withID(s.masters(), open.Peer); to != nil && isOpen(to.Importing, open.Slot) {
				list = append(list, &transfer{from: from, to: to, slots: []int{open.Slot}})
			}
		}
	}
	return list
}

// fixOpen closes an open slot.
func (s *session) fixOpen(number int) error {
	if err := s.mayFix("open slots"); err != nil {
		return err
	}
	if err := s.awaitsFailover(number); err != nil {
		return err
	}
	s.shareEpoch()
	s.step(">>> Fixing open slot %d\n", number)
	s.foresee(Close, nil, nil, number)
	b, err := s.inspectSlot(number)
	if err != nil {
		return err
	}
	if err := s.closeLeftovers(b); err != nil {
		return err
	}
	if b.owner == nil && b.isUnderWay() {
		return s.complete(b)
	}
	if b.owner == nil {
		if err := s.chooseOwner(b); err != nil {
			return err
		}
	}
	if len(b.migrating) == 1 && b.migrating[0] != b.owner && len(b.importing) > 0 { // a third node has got the slot, and this one has no keys of it
		s.step(">>> Setting %d as STABLE in %s\n", number, b.migrating[0].address())
		if err := b.migrating[0].setSlots([]int{number}, "STABLE", ""); err != nil {
			return err
		}
		b.migrating = nil
	}
	switch {
	case len(b.migrating) == 1 && len(b.importing) == 1:
		return s.moveOn(b)
	case len(b.migrating) == 0 && len(b.importing) > 0:
		return s.moveKeysToOwner(b)
	case len(b.migrating) == 1 && len(b.importing) > 1:
		return s.finish(b)
	case len(b.migrating) == 1:
		n := b.migrating[0]
		count, err := n.count(number)
		if err != nil {
			return err
		}
		if n == b.owner || count == 0 {
			s.step(">>> Case 4: Closing slot %d on %s\n", number, n.address())
			return n.setSlots([]int{number}, "STABLE", "")
		}
	}
	return b.unknown()
}

// closeLeftovers closes a slot on masters that import it in vain: its owner, which has min-sync-replicas, migrates it to another one, and
// they have no keys of it.
func (s *session) closeLeftovers(b *broken) error {
	if len(b.migrating) != 1 || len(b.importing) < 2 || b.migrating[0].memberID() == "" {
		return nil
	}
	isTarget := func(n *node) bool {
		return slices.Contains(b.migrating[0].Migrating, nodetable.OpenSlot{Slot: b.slot, Peer: n.ID})
	}
	if !slices.ContainsFunc(b.importing, isTarget) {
		return nil
	}
	for _, n := range slices.Clone(b.importing) {
		if isTarget(n) || slices.Contains(b.owners, n) {
			continue
		}
		s.step(">>> Setting %d as STABLE in %s\n", b.slot, n.address())
		if err := n.setSlots([]int{b.slot}, "STABLE", ""); err != nil {
			return err
		}
		b.importing = without(b.importing, n)
	}
	return nil
}

// isUnderWay reports whether a slot is on its way from its owner to the only other node with keys of it.
func (b *broken) isUnderWay() bool {
	isPair := len(b.migrating) == 1 && len(b.importing) == 1
	return isPair && b.migrating[0].Slots.Has(b.slot) && !b.importing[0].Slots.Has(b.slot)
}

// complete finishes a migration that is under way, because in that direction clients see all keys at every moment. The keys go back
// only by force if the target cannot take the rest, and never under min-sync-replicas: until they have arrived, clients miss them, and
// what they write conflicts with them.
//
// COMPAT: fix-direction: redis-cli first gives the slot to the node with most of its keys.
func (s *session) complete(b *broken) error {
	from, to := b.migrating[0], b.importing[0]
	if from.replication().Group.On { // an error of the connection comes again
		return s.moveOn(b)
	}
	_, databases, err := from.holding(b.slot)
	if err != nil {
		return err
	}
	missing, err := to.lacks(databases)
	if err != nil {
		return err
	}
	if len(missing) == 0 {
		err := s.moveOn(b)
		if !client.IsReply(err, targetRefused) {
			return err
		}
		s.warn("\n%s\n", err)
	}

	if !s.Force {
		return wire.Failf("%s cannot take all keys of slot %d. The slot stays open, and clients still see its keys.\n"+
			"Give that node the memory, permissions or databases that it lacks, and repeat the command. "+
			"To move the keys back instead, stop all clients and add %s.", to.address(), b.slot, s.forceOption())
	}
	s.warn("*** %s cannot take all keys of slot %d, so the migration is undone.\n", to.address(), b.slot)
	b.owner = from
	if err := from.setSlots([]int{b.slot}, "STABLE", ""); err != nil {
		return err
	}
	err = s.moveKeysToOwner(b)
	if err != nil { // clients find the remaining keys again
		return errors.Join(err, to.setSlots([]int{b.slot}, "IMPORTING", from.ID), from.setSlots([]int{b.slot}, "MIGRATING", to.ID))
	}
	return nil
}

// targetRefused begins the reply of MIGRATE whose target has not accepted a key.
const targetRefused = "ERR Target instance replied with error"

// moveOn moves a slot from the one node that migrates it to the one that imports it.
func (s *session) moveOn(b *broken) error {
	from, to := b.migrating[0], b.importing[0]
	s.step(">>> Case 1: Moving slot %d from %s to %s\n", b.slot, from.address(), to.address())
	return s.moveOne(from, to, b.slot, false)
}

func (b *broken) unknown() error {
	return wire.Failf("Sorry, redis-cli can't fix this slot yet (work in progress). Slot is set as migrating in %s, as importing in %s, owner is %s",
		addresses(b.migrating), addresses(b.importing), b.owner.address())
}

// fullestNode returns the master that has the most keys of a slot: the first one if there are none. It must have every
// database in which one of the masters has such keys.
func fullestNode(nodes []*node, number int) (best *node, err error) {
	counts, used := make([]int64, len(nodes)), map[int]bool{}
	for i, n := range nodes {
		sum, where, err := n.holding(number)
		if err != nil {
			return nil, err
		}
		counts[i] = sum
		for _, database := range where {
			used[database] = true
		}
	}
	databases := slices.Sorted(maps.Keys(used))
	largest := int64(-1)
	for i, n := range nodes {
		if counts[i] <= largest {
			continue
		}
		missing, err := n.lacks(databases)
		if err != nil {
			return nil, err
		}
		if len(missing) == 0 {
			best, largest = n, counts[i]
		}
	}
	if best == nil {
		return nil, wire.Failf("Can't select an owner of the slot %d: no master has all the databases with keys of it (%s).",
			number, strings.Trim(fmt.Sprint(databases), "[]"))
	}
	return best, nil
}

// candidates returns the masters that may get a slot. A sole owner keeps it: it has
// the acknowledged writes, however many outdated keys another node has.
func candidates(masters []*node, number int) []*node {
	owners := slices.DeleteFunc(slices.Clone(masters), func(n *node) bool { return !n.Slots.Has(number) })
	if len(owners) == 1 {
		return owners
	}
	return masters
}

// chooseOwner gives a slot to the candidate with most of its keys. Before that, other masters with such keys are told that
// the slot is not theirs: a node of Redis that takes a slot for its own deletes the keys of the slot as soon as another
// node claims it.
func (s *session) chooseOwner(b *broken) (err error) {
	s.step(">>> No single clear owner for the slot, selecting an owner by # of keys...\n")
	b.owner, err = fullestNode(candidates(s.masters(), b.slot), b.slot)
	if err != nil {
		return err
	}
	s.warn("*** Configuring %s as the slot owner\n", b.owner.address())
	s.foresee(Assign, nil, b.owner, b.slot)
	for _, n := range without(slices.Clone(b.owners), b.owner) {
		if err := n.demote(b); err != nil {
			return err
		}
		b.importing = append(without(b.importing, n), n)
		b.migrating = without(b.migrating, n)
	}
	if err := b.owner.setSlots([]int{b.slot}, "STABLE", ""); err != nil {
		return err
	}
	if err := b.owner.own(b.slot, false); err != nil {
		return err
	}
	b.migrating, b.importing = without(b.migrating, b.owner), without(b.importing, b.owner)
	return nil
}

// demote makes a master hold the keys of a slot only until they have moved to the owner.
func (n *node) demote(b *broken) error {
	if err := n.disown(b.slot); err != nil {
		return err
	}
	return n.hold(b.slot, b.owner)
}

// hold makes a node keep the keys of a slot until they have moved to the owner. It sends no redirections for them
// meanwhile, and can so give them away.
func (n *node) hold(slot int, owner *node) error {
	if err := n.setSlots([]int{slot}, "NODE", owner.ID); err != nil {
		return err
	}
	return n.setSlots([]int{slot}, "IMPORTING", owner.ID)
}

// moveKeysToOwner moves the keys of all importing nodes to the owner.
func (s *session) moveKeysToOwner(b *broken) error {
	s.step(">>> Case 2: Moving all the %d slot keys to its owner %s\n", b.slot, b.owner.address())
	for _, n := range b.importing {
		if n == b.owner {
			continue
		}
		if err := s.moveOne(n, b.owner, b.slot, true); err != nil {
			return err
		}
		s.step(">>> Setting %d as STABLE in %s\n", b.slot, n.address())
		if err := n.setSlots([]int{b.slot}, "STABLE", ""); err != nil {
			return err
		}
	}
	return s.announce([]int{b.slot}, b.owner.ID, b.owner.ID)
}

// finish ends a move that several nodes say they are the target of. None of them may have keys.
func (s *session) finish(b *broken) error {
	from := b.migrating[0]
	var to *node
	for _, n := range b.importing {
		count, err := n.count(b.slot)
		if err != nil {
			return err
		}
		if count > 0 {
			return b.unknown()
		}
		if slices.Contains(from.Migrating, nodetable.OpenSlot{Slot: b.slot, Peer: n.ID}) {
			to = n
		}
	}
	closed := b.importing
	if to != nil {
		s.step(">>> Case 3: Moving slot %d from %s to %s and closing it on all the other importing nodes.\n", b.slot, from.address(), to.address())
		if err := s.moveOne(from, to, b.slot, false); err != nil {
			return err
		}
		closed = without(closed, to)
	} else {
		s.step(">>> Case 3: Closing slot %d on both migrating and importing nodes.\n", b.slot)
		closed = append(closed, from)
	}
	for _, n := range closed {
		if err := n.setSlots([]int{b.slot}, "STABLE", ""); err != nil {
			return err
		}
	}
	return nil
}

// moveOne moves the keys of a slot and, unless keysOnly is set, the slot. Keys that are outdated are deleted instead.
func (s *session) moveOne(from, to *node, number int, keysOnly bool) error {
	if keysOnly && s.misplaced.deletes(from, number) {
		return s.deleteOutdated(from, to, number)
	}
	if s.DryRun {
		keys, err := from.count(number)
		s.printf("Moving slot %d from %s to %s: %d keys\n", number, from.address(), to.address(), keys)
		if keysOnly {
			s.foresee(Collect, from, to, number)
			return err
		}
		s.foresee(Migrate, from, to, number)
		from.Slots.Remove(number)
		to.Slots.Add(number)
		return err
	}
	p, err := s.newPair(from, to)
	if err != nil {
		return err
	}
	defer p.close()
	p.repair = true
	s.printf("Moving slot %d from %s to %s: ", number, from.address(), to.address())
	show := func(_, keys int) { s.printf("%s\n", strings.Repeat(".", keys)) }
	if keysOnly {
		if p.held, err = p.from.databases(); err != nil {
			return err
		}
		count, err := p.empty(number)
		show(number, count)
		return err
	}
	if err := p.move([]int{number}, func() bool { return false }, show); err != nil {
		return err
	}
	from.Slots.Remove(number)
	to.Slots.Add(number)
	return nil
}

// own makes a node the owner of a slot under a new epoch, whatever it has known about the slot.
func (n *node) own(number int, closeIt bool) error {
	var set slot.Set
	set.Add(number)
	return n.ownAll(&set, closeIt)
}

// ownTries is how often ownAll tries, because other nodes may claim slots meanwhile.
const ownTries = 3

// ownAll does what own does for many slots, in one transaction.
func (n *node) ownAll(set *slot.Set, closeThem bool) (err error) {
	n.Slots.AddAll(set)
	for try := 0; try < ownTries && !n.dry; try++ {
		if err = n.tryOwn(set, closeThem); err == nil {
			return nil
		}
	}
	return err
}

func (n *node) tryOwn(set *slot.Set, closeThem bool) error {
	lines, err := n.view()
	if err != nil {
		return err
	}
	add, remove := []string{"CLUSTER", "ADDSLOTS"}, []string{"CLUSTER", "DELSLOTS"}
	var stable [][]string
	for number := set.Next(0); number < slot.Count; number = set.Next(number + 1) {
		text := strconv.Itoa(number)
		add = append(add, text)
		if slices.ContainsFunc(lines, func(l nodetable.Node) bool { return l.Slots.Has(number) }) {
			remove = append(remove, text) // ADDSLOTS refuses slots that have an owner
		}
		if closeThem {
			stable = append(stable, []string{"CLUSTER", "SETSLOT", text, "STABLE"})
		}
	}
	requests := [][]string{{"MULTI"}}
	if len(remove) > 2 {
		requests = append(requests, remove)
	}
	requests = append(append(append(requests, add), stable...), []string{"CLUSTER", "BUMPEPOCH"})
	for _, words := range requests {
		if _, err := n.do(words...); err != nil {
			return err
		}
	}
	v, err := n.do("EXEC")
	if err != nil {
		return err
	}
	if err := client.ErrorOf(v.Elems...); err != nil {
		return wire.Replied(n.address(), err.Error())
	}
	return nil
}

// disown makes a node forget who owns a slot.
func (n *node) disown(number int) error {
	n.Slots.Remove(number)
	if n.dry {
		return nil
	}
	_, err := n.do("CLUSTER", "DELSLOTS", strconv.Itoa(number))
	if !client.IsReply(err) {
		return err
	}
	if served, errServes := n.serves(number); errServes != nil || served {
		return errors.Join(err, errServes)
	}
	return nil // nobody owned it
}

// fixCoverage gives slots that nobody serves to masters. It returns how many.
func (s *session) fixCoverage(covered *slot.Set) (fixed int, err error) {
	if err := s.mayFix("slots coverage"); err != nil {
		return 0, err
	}
	s.shareEpoch()
	s.step(">>> Fixing slots coverage...\n")
	masters := s.masters()
	if len(masters) == 0 {
		return 0, wire.Failf("No master answers that could take the slots. CLUSTER FAILOVER TAKEOVER promotes a replica.")
	}
	var sets [3]slot.Set // slots without keys, with keys in one node, and in several
	holders := map[int][]*node{}
	for _, m := range masters {
		holds, err := m.holds()
		if err != nil {
			return 0, err
		}
		for number := range slot.Count {
			if !covered.Has(number) && holds.Has(number) {
				holders[number] = append(holders[number], m)
			}
		}
	}
	for number := range slot.Count {
		if !covered.Has(number) {
			sets[min(len(holders[number]), 2)].Add(number)
		}
	}
	// The option that answers questions does not count here, as in redis-cli.
	for i, q := range [3][2]string{
		{"The following uncovered slots have no keys across the cluster:", "Fix these slots by covering with a random node?"},
		{"The following uncovered slots have keys in just one node:", "Fix these slots by covering with those nodes?"},
		{"The following uncovered slots have keys in multiple nodes:", "Fix these slots by moving keys into a single node?"},
	} {
		set := &sets[i]
		if set.Len() == 0 {
			continue
		}
		s.printf("%s\n%s\n", q[0], nodetable.SlotText(set))
		if !s.DryRun && !s.CoverSlots && !s.confirm(q[1]) {
			continue
		}
		owners := map[int]*node{}
		if i == 0 {
			owners = deal(set, masters)
		}
		for number := set.Next(0); number < slot.Count; number = set.Next(number + 1) {
			if owners[number] == nil {
				owners[number], err = fullestNode(holders[number], number)
				if err != nil {
					return fixed, err
				}
			}
			s.cover(number, owners[number], holders[number])
		}
		for _, owner := range masters {
			var own slot.Set
			for number, n := range owners {
				if n == owner {
					own.Add(number)
				}
			}
			if own == (slot.Set{}) {
				continue
			}
			if err := owner.ownAll(&own, i == len(sets)-1); err != nil {
				return fixed, err
			}
			fixed += own.Len()
		}
		// Keys can move when all slots have an owner.
		for number := set.Next(0); number < slot.Count && len(holders[number]) > 1; number = set.Next(number + 1) {
			if err := s.unite(owners[number], holders[number], number); err != nil {
				return fixed, err
			}
		}
	}
	return fixed, nil
}

// deal chooses the owners of slots without keys. The masters with the fewest slots get them, each a contiguous part.
func deal(set *slot.Set, masters []*node) map[int]*node {
	sizes := make([]int, len(masters))
	for i, m := range masters {
		sizes[i] = m.Slots.Len()
	}
	for range set.Len() {
		sizes[slices.Index(sizes, slices.Min(sizes))]++
	}

	owners, number := map[int]*node{}, set.Next(0)
	for i, m := range masters {
		for range sizes[i] - m.Slots.Len() {
			owners[number] = m
			number = set.Next(number + 1)
		}
	}
	return owners
}

// cover announces and notes the new owner of a slot. holders have keys of it.
func (s *session) cover(number int, owner *node, holders []*node) {
	if len(holders) > 1 {
		s.step(">>> Covering slot %d moving keys to %s\n", number, owner.address())
	} else {
		s.step(">>> Covering slot %d with %s\n", number, owner.address())
	}
	s.foresee(Assign, nil, owner, number)
	if len(holders) > 0 {
		s.foresee(Reveal, owner, nil, number)
	}
	owner.Slots.Add(number)
}

// unite brings the keys of a slot to its owner.
func (s *session) unite(owner *node, holders []*node, number int) error {
	for _, n := range holders {
		if n == owner {
			continue
		}
		if err := s.bring(n, owner, number); err != nil {
			return err
		}
	}
	return nil
}

// bring moves the keys that a node has of a slot to the owner of the slot.
func (s *session) bring(from, owner *node, number int) error {
	if err := from.hold(number, owner); err != nil {
		return err
	}
	if err := s.moveOne(from, owner, number, true); err != nil {
		return err
	}
	return from.setSlots([]int{number}, "STABLE", "")
}

// fixOwners leaves a slot that several masters have to the candidate with most keys.
func (s *session) fixOwners(number int, owners []*node) error {
	s.shareEpoch()
	s.step(">>> Fixing multiple owners for slot %d...\n", number)
	owner, err := fullestNode(candidates(owners, number), number)
	if err != nil {
		return err
	}
	s.step(">>> Setting slot %d owner: %s\n", number, owner.address())
	var holders []*node
	for _, n := range without(s.masters(), owner) { // before the owner claims the slot, for the reason that chooseOwner gives
		count, err := n.count(number)
		if err != nil {
			return err
		}
		if err := n.disown(number); err != nil {
			return err
		}
		if count == 0 {
			err = n.setSlots([]int{number}, "NODE", owner.ID)
		} else {
			holders = append(holders, n)
			err = n.hold(number, owner)
		}
		if err != nil {
			return err
		}
	}
	if err := owner.own(number, false); err != nil {
		return err
	}
	return s.unite(owner, holders, number)
}
