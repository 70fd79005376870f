// Package gather has the chart's changes to a running cluster. Package bootstrap forms the cluster.
//
//	Resize   in a job: masters, replicas and slots become as many as the values say
//	StepDown before a pod ends: a replica takes the place of its master
//
// G1: each step follows from the newest survey, so the process may be killed at any moment. Resize notes a rebalance
// that has begun in a key of the cluster, by which the next Resize finishes the work.
//
// The package must not read variables or files.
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
	"kvorum/admin/bootstrap"
	"kvorum/admin/plan"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
	"kvorum/process"
)

// resizing is one call of Resize.
type resizing struct {
	*bootstrap.Cluster
	hasLeaving bool
	uneven     bool // slots have begun to move to new masters, and must be divided evenly at the end
	divided    bool // the slots are divided evenly, so unevenKey is to be deleted
}

// unevenKey is a key of the cluster while slots move to new masters. By the key a later job tells work that was left unfinished
// from unequal parts that an operator has chosen.
const unevenKey = "__kvorum_resize__"

// Resize changes the cluster until it consists of the nodes of Nodes, with as many masters as follow from Replicas. leaving
// names the hosts whose nodes give their slots to the others and are removed. Clients go on meanwhile.
func Resize(ctx context.Context, c *bootstrap.Cluster, leaving []string) error {
	r := &resizing{Cluster: c, hasLeaving: len(leaving) > 0}
	err := c.Repeat(ctx, slices.Concat(c.Nodes, leaving), r.turn)
	if err == nil {
		r.reviewPlacement()
	}
	return err
}

// turn takes one step. It returns nil if the cluster is as it should be.
func (r *resizing) turn(s *bootstrap.Survey) error {
	if err := r.recall(s); err != nil {
		return err
	}
	if !r.hasLeaving && !r.uneven && len(s.Members) > 0 && r.fits(s.Members[0]) {
		return nil // also while some pods restart
	}
	if s.Silent != nil {
		return s.Silent
	}
	staying := s.Members[:len(r.Nodes)]
	s.Members = slices.DeleteFunc(slices.Clone(s.Members), func(m *bootstrap.Member) bool {
		removed := !slices.Contains(staying, m) && m.Slots.Len() == 0 && staying[0].Table.ByID(m.ID) == nil
		if removed {
			m.Conn.Close()
		}
		return removed
	})
	for _, step := range []func(*bootstrap.Survey, []*bootstrap.Member) error{r.agree, r.fewerMasters, r.moreMasters, r.keepMasters, r.spreadReplicas, r.removeLeaving} {
		if err := step(s, staying); err != nil {
			return err
		}
	}
	return nil
}

// recall learns from unevenKey whether an earlier job has left the slots uneven, and deletes the key when the work is done.
func (r *resizing) recall(s *bootstrap.Survey) error {
	if r.uneven || len(s.Members) == 0 {
		return nil
	}
	found, err := askForUnevenKey(s, "EXISTS", unevenKey)
	switch {
	case client.IsReply(err, "ASK "): // the slot of the key is still moving
		r.uneven = true
	case err != nil && (r.divided || !equalParts(s.Members[0])):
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
func askForUnevenKey(s *bootstrap.Survey, words ...string) (int64, error) {
	for _, m := range s.Serving() {
		if m.Slots.Has(slot.Of([]byte(unevenKey))) {
			reply, err := m.Conn.Do(words...)
			return reply.Int, err
		}
	}
	return 0, fmt.Errorf("the master of the key %s does not answer", unevenKey)
}

// equalParts reports whether a node knows no two masters whose numbers of slots differ by more than rounding explains.
func equalParts(m *bootstrap.Member) bool {
	var parts []int
	for _, n := range m.Table {
		if n.Slots.Len() > 0 {
			parts = append(parts, n.Slots.Len())
		}
	}
	return len(parts) == 0 || slices.Max(parts)-slices.Min(parts) <= len(parts)
}

// fits reports whether a node knows the right numbers of nodes, of masters, and of replicas of each master.
func (r *resizing) fits(m *bootstrap.Member) bool {
	if m.Covered() == 0 && !r.Create {
		return true // an operator builds the cluster
	}
	nodes := m.Table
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
	return len(nodes) == len(r.Nodes) && masters == r.Masters()
}

// agree waits until all nodes know each other and all slots, and has them forget the nodes that exist no more.
func (r *resizing) agree(s *bootstrap.Survey, _ []*bootstrap.Member) error {
	if absent := s.Absent(); len(absent) > 0 {
		n := absent[0]
		if n.Slots.Len() > 0 || len(s.ReplicasOf(n.ID)) > 0 {
			return fmt.Errorf("the master %s %s does not answer. If its pod was scaled away, scale back before you lower cluster.nodes", n.ID, n.Hostname)
		}
		r.Forget(s, n.ID)
		return bootstrap.ErrChanged
	}
	if err := r.Meet(s, s.Members); err != nil {
		return err
	}
	for _, m := range s.Members {
		if m.Covered() < slot.Count {
			return errors.New("some slots have no master yet")
		}
	}
	// Less than topology.Settled on purpose: a replica's full resync may take longer than Helm waits for the job.
	if nodetable.Agree(s.Tables()) != nil {
		return bootstrap.ErrChanged
	}
	return nil
}

// stayingReplicas returns the replicas of a master that stay.
func stayingReplicas(staying []*bootstrap.Member, master *bootstrap.Member) []*bootstrap.Member {
	return slices.DeleteFunc(slices.Clone(staying), func(m *bootstrap.Member) bool { return m.MasterID != master.ID })
}

// fewerMasters drains the masters that are too many: first the masters whose pod and whose replicas all leave.
func (r *resizing) fewerMasters(s *bootstrap.Survey, staying []*bootstrap.Member) error {
	masters := s.Serving()
	if len(masters) <= r.Masters() {
		return nil
	}
	goes := func(m *bootstrap.Member) int {
		switch {
		case slices.Contains(staying, m):
			return 0
		case len(stayingReplicas(staying, m)) > 0:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(masters, func(a, b *bootstrap.Member) int { return cmp.Compare(goes(a), goes(b)) })
	op := admin.Drain{Node: masters[0].Address()}
	for _, m := range masters[r.Masters():] {
		op.IDs = append(op.IDs, m.ID)
	}
	return r.manage("drain", op)
}

// moreMasters gives slots to empty nodes while the masters are too few. If no node is empty, a replica becomes empty.
func (r *resizing) moreMasters(s *bootstrap.Survey, staying []*bootstrap.Member) error {
	masters := s.Serving()
	missing := r.Masters() - len(masters)
	if missing <= 0 && !r.uneven {
		return nil
	}
	op := admin.Rebalance{Node: masters[0].Address(), UseEmpty: true, Threshold: 0.01}
	sites := bootstrap.Placement(s.Members)
	empty := bootstrap.IDs(slices.DeleteFunc(slices.Clone(staying), func(m *bootstrap.Member) bool { return !m.Unassigned() }))
	if missing > len(empty) {
		spare := stayingReplicas(staying, mostFollowed(s.Members, staying)) // a master without slots may have the only replicas
		return r.Tell(spare[len(spare)-1], "stops being a replica, to become a master", "CLUSTER", "RESET", "SOFT")
	}
	for range missing {
		next := plan.NextMaster(sites, empty)
		sites.ByID(next).HasSlots = true
		empty = slices.DeleteFunc(empty, func(id string) bool { return id == next })
	}
	for _, n := range sites {
		if n.MasterID == "" && !n.HasSlots {
			op.Weights = append(op.Weights, n.ID+"=0")
		}
	}
	if _, err := askForUnevenKey(s, "SET", unevenKey, "slots are being migrated to new masters"); err != nil { // a full cluster must be able to grow
		r.Logf("If this job is stopped early, run kvorum cluster rebalance: %v", err)
	}
	err := r.manage("rebalance", op)
	r.uneven, r.divided = err != bootstrap.ErrChanged, err == bootstrap.ErrChanged
	return err
}

// mostFollowed returns the master with the most replicas that stay.
func mostFollowed(masters, staying []*bootstrap.Member) *bootstrap.Member {
	return slices.MaxFunc(masters, func(a, b *bootstrap.Member) int {
		return len(stayingReplicas(staying, a)) - len(stayingReplicas(staying, b))
	})
}

// keepMasters lets a replica that stays take the place of each master that leaves.
func (r *resizing) keepMasters(s *bootstrap.Survey, staying []*bootstrap.Member) error {
	for _, master := range s.Serving() {
		replicas := stayingReplicas(staying, master)
		switch heir := bootstrap.Choose(plan.Planned, replicas); {
		case slices.Contains(staying, master):
		case len(replicas) == 0:
			return r.follow(s, r.spare(s, staying), master)
		case heir == nil:
			return fmt.Errorf("%s gets the data of %s", replicas[0].Name, master.Name)
		default:
			return r.promote(s, heir, master)
		}
	}
	return nil
}

// spare returns the node that stays and is needed least: an empty one, else a replica of the master of which most nodes stay.
// At least one node that stays serves no slots.
func (r *resizing) spare(s *bootstrap.Survey, staying []*bootstrap.Member) *bootstrap.Member {
	copies := func(m *bootstrap.Member) int {
		master := s.ByID(m.MasterID)
		if master == nil {
			return len(staying) + 1
		}
		if slices.Contains(staying, master) {
			return len(stayingReplicas(staying, master)) + 1
		}
		return len(stayingReplicas(staying, master))
	}
	free := slices.DeleteFunc(slices.Clone(staying), func(m *bootstrap.Member) bool { return m.Slots.Len() > 0 })
	return slices.MaxFunc(free, func(a, b *bootstrap.Member) int { return copies(a) - copies(b) })
}

// spreadReplicas makes each node without slots a replica, so that all masters have about the same number.
func (r *resizing) spreadReplicas(s *bootstrap.Survey, staying []*bootstrap.Member) error {
	masters := s.Serving()
	if len(masters) == len(staying) {
		return nil
	}
	count := func(m *bootstrap.Member) int { return len(stayingReplicas(staying, m)) }
	least, most := slices.MinFunc(masters, func(a, b *bootstrap.Member) int { return count(a) - count(b) }), mostFollowed(masters, staying)
	free := slices.DeleteFunc(slices.Clone(staying), func(m *bootstrap.Member) bool {
		return m.Slots.Len() > 0 || slices.Contains(masters, s.ByID(m.MasterID))
	})
	if len(free) == 0 && count(most) > count(least)+1 {
		free = stayingReplicas(staying, most)[count(most)-1:]
	}
	if len(free) > 0 {
		chosen := plan.Assign(bootstrap.Placement(staying), bootstrap.IDs(free), bootstrap.IDs(masters), len(staying))
		return r.follow(s, free[0], s.ByID(chosen[free[0].ID]))
	}
	for _, m := range staying {
		if m.IsReplica() && !m.Info.Link.Up {
			return fmt.Errorf("%s gets the data of its master", m.Name)
		}
	}
	return nil
}

// removeLeaving takes the nodes that leave out of the cluster.
func (r *resizing) removeLeaving(s *bootstrap.Survey, staying []*bootstrap.Member) error {
	for _, m := range s.Members {
		if !slices.Contains(staying, m) {
			return r.manage("del-node", admin.DelNode{Node: staying[0].Address(), ID: m.ID})
		}
	}
	return nil
}

// manage runs an operation, which has this name in kvorum cluster. It returns bootstrap.ErrChanged if the operation succeeds.
func (r *resizing) manage(name string, op admin.Operation) error {
	r.Logf("kvorum cluster %s %+v", name, op)
	d, err := r.Dialer()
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
	return bootstrap.ErrChanged
}
