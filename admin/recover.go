package admin

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"kvorum/admin/plan"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/process"
)

// Any node may restart or fail over while slots move. The manager's connections and its view of the cluster are outdated then, and it
// cannot know how its last order has ended. So it does not try to deduce that, and asks the cluster:
//
//	attempt ─ error ─► was the cluster disturbed? ─ no ─► the command fails
//	   ▲                      │ yes
//	   │               connect anew, until the cluster has settled
//	   │               finish the slots that MIGRATE has left open
//	   └────────────── plan the slots that the target's shard does not serve yet
//
// The goal of a transfer is a shard, whichever of its nodes is the master. Its source is whoever serves the slots.

const (
	settleWaitMax = 90 * time.Second // longest wait for a restart or a failover, after the last progress
	progressEvery = 5 * time.Second
	disturbLate   = time.Second // a failover ends a move up to so long before the new master shows itself
	fruitlessMax  = 10          // attempts in a row that move no slot, after which the command fails
)

func (s *session) disturbed() bool { return s.disturbance() != nil }

// isLoading reports whether an error is the reply LOADING. On a connection that has lasted it means a full resync, not a restart: a master
// that has lost its last slot becomes a replica.
func isLoading(err error) bool { return client.IsReply(err, "LOADING") }

// disturbance returns an error if a node is loading or has lost its connection to the manager, as by a restart, or a replica has been promoted.
func (s *session) disturbance() error {
	return errors.Join(topology.AskAll(s.nodes, func(n *node) error {
		lines, err := n.view()
		if own := lines.Myself(); own != nil && n.IsReplica() && !own.IsReplica() { // promoted
			return errFailed
		}
		return err
	})...)
}

// disturbedSoon reports whether the cluster is disturbed, now or within disturbLate.
func (s *session) disturbedSoon(interrupted func() bool) (disturbed bool) {
	s.poll(disturbLate, func() bool { disturbed = s.disturbed(); return disturbed || interrupted() })
	return disturbed
}

// errDisturbed ends a wait for nodes that agree: the connections of the session cannot show this any more.
var errDisturbed = errors.New("*** A node has restarted, failed over or stopped answering. The command check shows who serves the slots.")

// awaitUndisturbed waits until all nodes agree about the slots, or returns errDisturbed or the reply LOADING.
func (s *session) awaitUndisturbed() error {
	var outcome error
	err := s.await(func() bool {
		if s.agree() {
			return true
		}
		outcome = s.disturbance()
		if outcome != nil && !isLoading(outcome) {
			outcome = errDisturbed
		}
		return outcome != nil
	})
	if err != nil {
		return err
	}
	return outcome
}

// shardOf returns the IDs of a master and of its replicas, the master's first.
func (s *session) shardOf(master *node) []string {
	ids := []string{master.ID}
	for _, n := range slices.Concat(s.nodes, s.unreachableNodes) {
		if n.MasterID == master.ID {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// masterAmong returns the reachable master among the nodes of a shard, or nil.
func (s *session) masterAmong(shard []string) *node {
	for _, id := range shard {
		if n := s.byID(id); n != nil && !n.IsReplica() {
			return n
		}
	}
	return nil
}

// settle waits until the cluster can go on with some transfers, and gives the session new connections to the nodes that are reachable then.
func (s *session) settle(list []*transfer, interrupted func() bool) error {
	known := slices.DeleteFunc(slices.Concat(s.nodes, s.unreachableNodes), func(n *node) bool { return n.Host == "" || n.Port == 0 })
	wait := newRecoveryWait(time.Duration(s.MigrateTimeoutMs) * time.Millisecond)
	const next = "The command check shows who serves the slots. Call the command again with --resume when the cluster is healthy."
	var err error
	try := 0
	for range process.Polls(s.ctx, joinPollInterval, process.Forever) {
		// Each poll goes through another node, because any of them may be down or have an outdated view.
		entry := &node{Node: known[try%len(known)].Node}
		try++
		fresh := &session{Options: s.Options}
		fresh.Console = Console{Out: io.Discard, Err: io.Discard}
		err = fresh.open(entry)
		if err == nil {
			err = fresh.whyUnsettled(list)
		}
		if err == nil {
			s.close()
			s.nodes, s.unreachableNodes, s.unreachableMasters, s.standbys = fresh.nodes, fresh.unreachableNodes, fresh.unreachableMasters, fresh.standbys
			return nil
		}
		entry.close()
		fresh.close()

		if interrupted() {
			break
		}
		if wait.isOver(func() map[string]nodeinfo.Status { return s.askAnew(known) }) {
			return fmt.Errorf("*** The cluster has not recovered within %.0f s: %w\n%s", time.Since(wait.began).Seconds(), err, next)
		}
	}
	return fmt.Errorf("*** Interrupted while the cluster recovers: %w\n%s", err, next)
}

// recoveryWait decides how long settle waits: settleWaitMax, and beyond that while nodes load or resync, up to a given timeout.
type recoveryWait struct {
	timeout                  time.Duration // 0 for none
	began, checked, advanced time.Time
	progress                 nodeinfo.Progress
}

func newRecoveryWait(timeout time.Duration) *recoveryWait {
	now := time.Now()
	return &recoveryWait{timeout: timeout, began: now, checked: now, advanced: now}
}

func (w *recoveryWait) isOver(ask func() map[string]nodeinfo.Status) bool {
	if time.Since(w.checked) >= progressEvery {
		if w.progress.Advanced(ask()) {
			w.advanced = time.Now()
		}
		w.checked = time.Now()
	}
	timedOut := w.timeout > 0 && time.Since(w.began) > max(w.timeout, settleWaitMax)
	return timedOut || time.Since(w.advanced) > settleWaitMax
}

// askAnew returns by ID the INFO of those nodes that answer on a new connection.
func (s *session) askAnew(nodes []*node) map[string]nodeinfo.Status {
	infos := topology.AskAll(nodes, func(known *node) (info nodeinfo.Status) {
		n := &node{Node: known.Node}
		if n.Port != 0 && !n.Is("noaddr") && n.connect(&s.Options) == nil {
			info, _ = n.status() // empty after an error
			n.close()
		}
		return info
	})
	byID := map[string]nodeinfo.Status{}
	for i, info := range infos {
		if info.HasRole() {
			byID[nodes[i].ID] = info
		}
	}
	return byID
}

// whyUnsettled returns what keeps some transfers from going on, or nil. Nodes that are down do not matter if no slot needs them.
func (s *session) whyUnsettled(list []*transfer) error {
	claims, open := 0, false
	for _, n := range s.masters() {
		claims += n.Slots.Len()
		open = open || len(n.Migrating)+len(n.Importing) > 0
	}
	if covered := s.covered().Len(); covered < slot.Count {
		return fmt.Errorf("%d slots have no master that answers.", slot.Count-covered)
	}
	// A node that imports a slot ignores what others say of it, so nodes need not agree while slots are open.
	if claims != slot.Count || !open && !s.agree() {
		return errors.New("the nodes do not agree about the slots.")
	}

	involved := map[*node]bool{}
	for _, t := range list {
		to := s.masterAmong(t.shard)
		if to == nil {
			return fmt.Errorf("neither the target %s nor one of its replicas answers as a master.", t.to.address())
		}
		for _, number := range t.slots {
			if from := s.ownerOf(number); from != to {
				involved[from], involved[to] = true, true
			}
		}
	}
	for n := range involved {
		if err := n.whyUnready(); err != nil {
			return err
		}
	}
	return nil
}

// whyUnready returns why a master cannot give or take slots now, or nil.
func (n *node) whyUnready() error {
	info, err := client.AskStatus(n.do)
	if err != nil {
		return err
	}
	switch {
	case info.Persistence.Loading || info.Recovering:
		return fmt.Errorf("node %s is loading its data.", n.address())
	case !n.serving():
		return fmt.Errorf("node %s finds the cluster down.", n.address())
	case info.Group.Broken() && len(n.Migrating) == 0: // with an open slot it stays broken until the move is finished
		return fmt.Errorf("node %s acknowledges no writes: %s.", n.address(), info.Group.Reason)
	}
	jobs, _ := n.jobs() // Redis does not know the command, and has no such moves
	if at := slices.IndexFunc(jobs, func(j job) bool { return !j.ended() }); at >= 0 {
		return fmt.Errorf("node %s is still busy with the migration of the slots %s.", n.address(), jobs[at]["slot_ranges"])
	}
	return nil
}

// finishOpen finishes the slots of a transfer that MIGRATE was working on. They always go forward, one at a time: the target may have
// all keys of such a slot already, and closing it in any other way would hide them.
func (s *session) finishOpen(t *transfer) error {
	to := s.masterAmong(t.shard)
	for _, number := range t.open {
		if from := s.ownerOf(number); from != to {
			if err := s.moveOne(from, to, number, false); err != nil {
				return err
			}
			continue
		}
		for _, n := range s.masters() { // the target has the slot, and the source may not have been told
			if !isOpen(n.Migrating, number) && !isOpen(n.Importing, number) {
				continue
			}
			if err := n.setSlots([]int{number}, "NODE", to.ID); err != nil {
				return err
			}
		}
	}
	t.open = nil
	return nil
}

// remaining returns the transfers of the slots that are not at their targets yet, between the masters of now. The cluster has settled.
func (s *session) remaining(list []*transfer) []*transfer {
	var moves []plan.Move
	for _, t := range list {
		to := s.masterAmong(t.shard)
		for _, number := range t.slots {
			if from := s.ownerOf(number); from != to {
				moves = append(moves, plan.Move{Slot: number, From: &from.Node, To: &to.Node})
			}
		}
	}
	return s.transfers(moves)
}

// replan prepares another attempt at some transfers in a cluster that has settled. It returns what is left of them; after an error
// the list itself.
func (s *session) replan(list []*transfer) ([]*transfer, error) {
	for _, t := range list {
		if err := s.finishOpen(t); err != nil {
			return list, err
		}
	}
	return s.remaining(list), nil
}
