// Package reconfigure has the chart's changes to a running cluster. Package bootstrap forms the cluster.
//
//	Resize   in a job: masters, replicas and slots become as many as the values say
//	StepDown before a pod ends: a replica takes the place of its master
//
// G1: each step follows from the newest survey, so the process may be killed at any moment. Resize notes a rebalance
// that has begun in a key of the cluster, by which the next Resize finishes the work.
//
// The package must not read variables or files.
package reconfigure

import (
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
	"kvorum/rules/placement"
)

// resizing is one call of Resize.
type resizing struct {
	*bootstrap.Cluster
	hasLeaving bool
	force      bool
	uneven     bool // slots have begun to move to new masters, and must be divided evenly at the end
	divided    bool // the slots are divided evenly, so unevenKey is to be deleted
}

// unevenKey is a key of the cluster while slots move to new masters. By the key a later job tells work that was left unfinished
// from unequal parts that an operator has chosen.
const unevenKey = "__kvorum_resize__"

// Resize changes the cluster until it consists of the nodes of Nodes, with as many masters as follow from Replicas. leaving
// names the hosts whose nodes give their slots to the others and are removed. Clients go on meanwhile. Without force, an
// *admin.Refusal ends it.
func Resize(ctx context.Context, c *bootstrap.Cluster, leaving []string, force bool) error {
	r := &resizing{Cluster: c, hasLeaving: len(leaving) > 0, force: force}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err := c.Repeat(ctx, slices.Concat(c.Nodes, leaving), func(s *bootstrap.Survey) error {
		err := r.turn(s)
		if isRefusal(err) { // waiting does not help
			cancel()
		}
		return err
	})
	if err == nil {
		r.reviewPlacement()
	}
	return err
}

func isRefusal(err error) bool { return errors.As(err, new(*admin.Refusal)) }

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
	if absent := s.Absent(); len(absent) > 0 {
		n := absent[0]
		if n.Slots.Len() > 0 || len(s.ReplicasOf(n.ID)) > 0 {
			return fmt.Errorf("the master %s %s does not answer. If its pod was scaled away, scale back before you lower cluster.nodes", n.ID, n.Hostname)
		}
		r.Forget(s, n.ID)
		return bootstrap.ErrChanged
	}
	// Less than topology.Settled on purpose: one full resync after the other may take longer than Helm waits for the job.
	if err := r.Meet(s, s.Members); err != nil {
		return err
	}
	if err := nodetable.Agree(s.Tables()); err != nil {
		return err
	}
	if staying[0].Covered() < slot.Count {
		return errors.New("some slots have no master yet")
	}

	leaving := bootstrap.IDs(s.Members[len(staying):])
	op, err := admin.Reshape{
		Cluster: r.Cluster, Entry: staying[0].Address(),
		Goal: plan.Reshape{Exact: true, Shards: r.Masters(), Copies: r.Replicas + 1, Leaving: leaving, Uneven: r.uneven},
		Promote: func(successor, master *bootstrap.Member) error {
			return promote(r.Cluster, s, successor, master, false)
		},
	}.Next(s)
	switch op.(type) {
	case admin.Drain:
		return r.manage("drain", op)
	case admin.DelNode:
		return r.manage("del-node", op)
	case admin.Rebalance:
		if _, err := askForUnevenKey(s, "SET", unevenKey, "slots are being migrated to new masters"); err != nil { // a full cluster must be able to grow
			r.Logf("If this job is stopped early, run kvorum cluster rebalance: %v", err)
		}
		err = r.manage("rebalance", op)
		if isRefusal(err) && !r.uneven {
			_, _ = askForUnevenKey(s, "DEL", unevenKey) // if the key stays, the next job only evens the slots out
		}
		r.uneven, r.divided = err != bootstrap.ErrChanged, err == bootstrap.ErrChanged
	}
	return err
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
			masters++
			if n.Slots.Len() == 0 || followers[n.ID] < r.Replicas {
				return false
			}
		}
	}
	return len(nodes) == len(r.Nodes) && masters == r.Masters()
}

// reviewPlacement names a host or zone whose loss the cluster would not survive, unless pods are restarting.
func (r *resizing) reviewPlacement() {
	s := r.Survey(r.Nodes)
	defer s.Close()
	if s.Silent != nil {
		return
	}
	sites := bootstrap.Placement(s.Members)
	if remedy, advice := sites.Remedy(sites.Level(), s.Members[0].Address()); remedy != placement.NoRemedy && remedy != placement.Recovery {
		r.Logf("[WARNING] %s %s", sites.Verdict(sites.Level()).Risks[0], advice)
	}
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
	o.Force, o.ForceOption = r.force, "--set updateJob.force=true"
	switch _, err := admin.Run(context.Background(), op, o); {
	case isRefusal(err):
		return err
	case err != nil:
		time.Sleep(time.Second) // the operation prints much, and what it lacks seldom comes sooner
		return fmt.Errorf("kvorum cluster %s has failed", name)
	}
	return bootstrap.ErrChanged
}
