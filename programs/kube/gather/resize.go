package gather

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"kvorum/admin"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/process"
)

// resizing is one call of Resize.
type resizing struct {
	*Cluster
	hasLeaving bool
	uneven     bool // slots have begun to move to new masters, and must be divided evenly at the end
	divided    bool // the slots are divided evenly, so unevenKey is to be deleted
}

// unevenKey is a key of the cluster while slots move to new masters. By the key a later job tells work that was left unfinished
// from unequal parts that an operator has chosen.
const unevenKey = "__kvorum_resize__"

// Resize changes the cluster until it consists of the nodes of Hosts, with as many masters as follow from Replicas. leaving
// names the hosts whose nodes give their slots to the others and are removed. Clients go on meanwhile.
func (c *Cluster) Resize(leaving []string, deadline time.Time) error {
	r := &resizing{Cluster: c, hasLeaving: len(leaving) > 0}
	return c.repeat(slices.Concat(c.Hosts, leaving), deadline, r.turn)
}

// turn takes one step. It returns nil if the cluster is as it should be.
func (r *resizing) turn(s *survey) error {
	if err := r.recall(s); err != nil {
		return err
	}
	if !r.hasLeaving && !r.uneven && len(s.members) > 0 && r.fits(s.members[0]) {
		return nil // also while some pods restart
	}
	if s.silent != nil {
		return s.silent
	}
	staying := s.members[:len(r.Hosts)]
	s.members = slices.DeleteFunc(slices.Clone(s.members), func(m *member) bool {
		removed := !slices.Contains(staying, m) && m.Slots.Len() == 0 && staying[0].knows(m.ID) == nil
		if removed {
			m.conn.Close()
		}
		return removed
	})
	for _, step := range []func(*survey, []*member) error{r.agree, r.fewerMasters, r.moreMasters, r.keepMasters, r.spreadReplicas, r.removeLeaving} {
		if err := step(s, staying); err != nil {
			return err
		}
	}
	return nil
}

// recall learns from unevenKey whether an earlier job has left the slots uneven, and deletes the key when the work is done.
func (r *resizing) recall(s *survey) error {
	if r.uneven || len(s.members) == 0 {
		return nil
	}
	found, err := askForUnevenKey(s, "EXISTS", unevenKey)
	switch {
	case client.IsReply(err, "ASK "): // the slot of the key is still moving
		r.uneven = true
	case err != nil && (r.divided || !equalParts(s.members[0])):
		return err
	case found > 0 && r.divided:
		_, err = askForUnevenKey(s, "DEL", unevenKey)
		return err
	case found > 0:
		r.uneven = true
	}
	return nil
}

// askForUnevenKey sends a command to the master of unevenKey, and returns the number in the reply.
func askForUnevenKey(s *survey, words ...string) (int64, error) {
	for _, m := range s.serving() {
		if m.Slots.Has(slot.Of([]byte(unevenKey))) {
			reply, err := m.conn.Do(words...)
			return reply.Int, err
		}
	}
	return 0, fmt.Errorf("the master of the key %s does not answer", unevenKey)
}

// equalParts reports whether a node knows no two masters whose numbers of slots differ by more than rounding explains.
func equalParts(m *member) bool {
	var parts []int
	for _, n := range m.table() {
		if n.Slots.Len() > 0 {
			parts = append(parts, n.Slots.Len())
		}
	}
	return len(parts) == 0 || slices.Max(parts)-slices.Min(parts) <= len(parts)
}

// fits reports whether a node knows the right numbers of nodes, of masters, and of replicas of each master.
func (r *resizing) fits(m *member) bool {
	if owned := m.owned(); owned.Len() == 0 && !r.Create {
		return true // an operator builds the cluster
	}
	nodes := m.table()
	followers, masters := map[string]int{}, 0
	for i := range nodes {
		followers[nodes[i].MasterID]++
	}
	for i := range nodes {
		if n := &nodes[i]; !n.IsReplica() {
			if masters++; n.Slots.Len() == 0 || followers[n.ID] < r.Replicas {
				return false
			}
		}
	}
	return len(nodes) == len(r.Hosts) && masters == r.masters()
}

// agree waits until all nodes know each other and all slots, and has them forget the nodes that exist no more.
func (r *resizing) agree(s *survey, _ []*member) error {
	if absent := s.absent(); len(absent) > 0 {
		n := absent[0]
		if n.Slots.Len() > 0 || len(s.replicasOf(n.ID)) > 0 {
			return fmt.Errorf("the master %s %s does not answer. If its pod was scaled away, scale back before you lower cluster.nodes", n.ID, n.Hostname)
		}
		r.forget(s, n.ID)
		return errChanged
	}
	var tables []nodetable.Table
	for _, m := range s.members {
		if err := r.meet(s, m, true); err != nil {
			return err
		}
		if owned := m.owned(); owned.Len() < slot.Count {
			return errors.New("some slots have no master yet")
		}
		tables = append(tables, m.table())
	}
	// Less than topology.Settled on purpose: a replica's full resync may take longer than Helm waits for the job.
	if nodetable.Agree(tables) != nil {
		return errChanged
	}
	return nil
}

// stayingReplicas returns the replicas of a master that stay.
func stayingReplicas(staying []*member, master *member) []*member {
	return slices.DeleteFunc(slices.Clone(staying), func(m *member) bool { return m.MasterID != master.ID })
}

// fewerMasters drains the masters that are too many: first the masters whose pod and whose replicas all leave.
func (r *resizing) fewerMasters(s *survey, staying []*member) error {
	masters := s.serving()
	if len(masters) <= r.masters() {
		return nil
	}
	goes := func(m *member) int {
		switch {
		case slices.Contains(staying, m):
			return 0
		case len(stayingReplicas(staying, m)) > 0:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(masters, func(a, b *member) int { return cmp.Compare(goes(a), goes(b)) })
	op := admin.Drain{Node: masters[0].Address()}
	for _, m := range masters[r.masters():] {
		op.IDs = append(op.IDs, m.ID)
	}
	return r.manage("drain", op)
}

// moreMasters gives slots to empty nodes while the masters are too few. If no node is empty, a replica becomes empty.
func (r *resizing) moreMasters(s *survey, staying []*member) error {
	masters := s.serving()
	missing := r.masters() - len(masters)
	if missing <= 0 && !r.uneven {
		return nil
	}
	op := admin.Rebalance{Node: masters[0].Address(), UseEmpty: true, Threshold: 0.01}
	for _, m := range s.members {
		switch {
		case m.IsReplica() || m.Slots.Len() > 0:
		case missing > 0 && slices.Contains(staying, m):
			missing--
		default:
			op.Weights = append(op.Weights, m.ID+"=0")
		}
	}
	if missing > 0 {
		spare := stayingReplicas(staying, mostFollowed(s.members, staying)) // a master without slots may have the only replicas
		return changed(r.tell(spare[len(spare)-1], "stops being a replica, to become a master", "CLUSTER", "RESET", "SOFT"))
	}
	if _, err := askForUnevenKey(s, "SET", unevenKey, "slots are being migrated to new masters"); err != nil { // a full cluster must be able to grow
		r.Log.Warningf("If this job is stopped early, run kvorum cluster rebalance: %v", err)
	}
	err := r.manage("rebalance", op)
	r.uneven, r.divided = err != errChanged, err == errChanged
	return err
}

// mostFollowed returns the master with the most replicas that stay.
func mostFollowed(masters, staying []*member) *member {
	return slices.MaxFunc(masters, func(a, b *member) int { return len(stayingReplicas(staying, a)) - len(stayingReplicas(staying, b)) })
}

// keepMasters lets a replica that stays take the place of each master that leaves.
func (r *resizing) keepMasters(s *survey, staying []*member) error {
	for _, master := range s.serving() {
		replicas := stayingReplicas(staying, master)
		switch {
		case slices.Contains(staying, master):
		case len(replicas) == 0:
			return r.follow(r.spare(s, staying), master)
		case !replicas[0].info.Link.Up:
			return fmt.Errorf("%s gets the data of %s", replicas[0].name, master.name)
		default:
			return changed(r.tell(replicas[0], "takes the place of "+master.name, topology.ClusterFailover(topology.Coordinated)...))
		}
	}
	return nil
}

// spare returns the node that stays and is needed least: an empty one, else a replica of the master of which most nodes stay.
// At least one node that stays serves no slots.
func (r *resizing) spare(s *survey, staying []*member) *member {
	copies := func(m *member) int {
		master := s.byID(m.MasterID)
		if master == nil {
			return len(staying) + 1
		}
		if slices.Contains(staying, master) {
			return len(stayingReplicas(staying, master)) + 1
		}
		return len(stayingReplicas(staying, master))
	}
	free := slices.DeleteFunc(slices.Clone(staying), func(m *member) bool { return m.Slots.Len() > 0 })
	return slices.MaxFunc(free, func(a, b *member) int { return copies(a) - copies(b) })
}

// spreadReplicas makes each node without slots a replica, so that all masters have about the same number.
func (r *resizing) spreadReplicas(s *survey, staying []*member) error {
	masters := s.serving()
	if len(masters) == len(staying) {
		return nil
	}
	count := func(m *member) int { return len(stayingReplicas(staying, m)) }
	least := slices.MinFunc(masters, func(a, b *member) int { return count(a) - count(b) })
	for _, m := range staying {
		if m.Slots.Len() == 0 && !slices.Contains(masters, s.byID(m.MasterID)) {
			return r.follow(m, least)
		}
	}
	if most := mostFollowed(masters, staying); count(most) > count(least)+1 {
		return r.follow(stayingReplicas(staying, most)[count(most)-1], least)
	}
	for _, m := range staying {
		if m.IsReplica() && !m.info.Link.Up {
			return fmt.Errorf("%s gets the data of its master", m.name)
		}
	}
	return nil
}

// removeLeaving takes the nodes that leave out of the cluster.
func (r *resizing) removeLeaving(s *survey, staying []*member) error {
	for _, m := range s.members {
		if !slices.Contains(staying, m) {
			return r.manage("del-node", admin.DelNode{Node: staying[0].Address(), ID: m.ID})
		}
	}
	return nil
}

// manage runs an operation, which has this name in kvorum cluster. It returns errChanged if the operation succeeds.
func (r *resizing) manage(name string, op admin.Operation) error {
	r.Log.Noticef("kvorum cluster %s %+v", name, op)
	d, err := r.Access.Dialer()
	if err != nil {
		return err
	}
	// Slot migration needs longer time limits than a probe, and MIGRATE fails with a password that the nodes do not have.
	d.Timeout, d.Auth = 0, client.AuthIfSet
	o := admin.Options{Console: admin.Console{Out: os.Stdout, Err: os.Stdout}, Dialer: d, Yes: true, CoverSlots: true, Resume: true}
	o.CatchInterrupt = process.CatchInterrupt
	if _, err := admin.Run(context.Background(), op, o); err != nil {
		time.Sleep(time.Second) // the operation prints much, and what it lacks seldom comes sooner
		return fmt.Errorf("kvorum cluster %s has failed", name)
	}
	return errChanged
}
