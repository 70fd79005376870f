package host

// Repeats admin.Reshape, and runs its operations:
//
//	forget dead nodes ─► meet ─► drain surplus shards ─► fill the others ─► fail over ─► delete the leaving nodes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"kvorum/admin"
	"kvorum/admin/bootstrap"
	"kvorum/admin/plan"
	"kvorum/client/topology/nodetable"
)

// action is a step that changes the cluster.
type action func() error

var errLastCopy = errors.New("may have the last copy")

// reshape gives the cluster the shape that the manifest describes. All its hosts must run.
func (s *session) reshape() error {
	release, err := s.awaitClaim()
	if err != nil {
		return err
	}
	defer release()
	for {
		var next action
		choose := func() (err error) {
			next, err = s.nextAction()
			return err
		}
		err := s.await(stepTimeout, choose)
		if err != nil && !errors.Is(err, errLastCopy) { // that needs only a failover
			err = s.await(s.timeout, choose)
		}
		if err == nil && next == nil {
			return nil
		}
		if err == nil {
			err = next()
		}
		if err != nil {
			return fmt.Errorf("%w\nThe change of %s is unfinished. It continues when you repeat this command", err, s.Name)
		}
	}
}

// nextAction returns the next step, or what remains of one that it has begun; nil if nothing is left to do.
// An error says what to wait for.
func (s *session) nextAction() (action, error) {
	c := s.cluster()
	var addresses []string
	for _, node := range s.members() {
		addresses = append(addresses, node.address())
	}
	now := c.Survey(addresses)
	defer now.Close()
	if slices.Contains(now.Listed[:len(c.Nodes)], nil) {
		return nil, now.Silent
	}
	if forget, err := s.forgetDeadNode(now); forget != nil || err != nil {
		return forget, err
	}
	if err := c.Unite(now); err != nil {
		return nil, err
	}
	// The plan is made from this survey, so that must not be from the middle of a change either.
	if err := nodetable.Agree(now.Tables()); err != nil {
		return nil, err
	}
	if err := s.settled(); err != nil {
		return nil, err
	}

	nodes := s.home().all(dataServer)
	entry := nodes[slices.IndexFunc(nodes, func(n service) bool { return n.host != s.Host })].address() // see spread
	r := admin.Reshape{Cluster: c, Goal: plan.Reshape{Shards: s.Shards, Copies: s.copies()}, Entry: entry}
	for _, m := range s.Removed {
		r.Goal.Leaving = append(r.Goal.Leaving, m.Name)
	}
	op, err := r.Next(now)
	switch op := op.(type) {
	case admin.Drain:
		if len(s.Removed) == 0 || slices.ContainsFunc(now.Absent(), s.stays) {
			return nil, errors.New("the cluster has more shards than these files, or nodes that are down. See kvorum status")
		}
		return func() error { return s.manage(op, s.out) }, nil
	case admin.Spread:
		return func() error { return s.spread(op) }, nil
	case admin.DelNode:
		return func() error { return s.manage(op, s.out) }, nil
	}
	if err == bootstrap.ErrChanged {
		return func() error { return s.await(s.timeout, s.settled) }, nil
	}
	return nil, err
}

func hostOf(n nodetable.Node) string { return cmp.Or(n.Hostname, n.Host) }

func (s *session) stays(n nodetable.Node) bool { return !s.isRemoved(hostOf(n)) }

// forgetDeadNode returns the deletion of a removed host's node that does not answer, if one can go.
func (s *session) forgetDeadNode(now *bootstrap.Survey) (forget action, err error) {
	for _, m := range now.Members {
		for _, n := range m.Table {
			switch {
			case s.stays(n) || now.ByID(n.ID) != nil:
			case n.Slots.Len() > 0:
				return nil, fmt.Errorf("%s does not answer, and %w of the slots %s: no replica has replaced it. Start that host, or see kvorum status. "+
					"If the keys are lost: kvorum cluster fix %s --fix-with-unreachable-masters", hostOf(n), errLastCopy, nodetable.SlotText(&n.Slots), m.Name)
			case !n.Is("fail") && !n.Is("noaddr"):
				err = fmt.Errorf("%s has not noticed whether %s is up", m.Name, hostOf(n))
			case forget == nil && len(now.ReplicasOf(n.ID)) == 0: // the plan finds other shards for the replicas of an empty master
				forget = func() error {
					s.say("Removing the node %s of %s, which is down.", n.ID, hostOf(n))
					return s.manage(admin.DelNode{Node: m.Name, ID: n.ID}, io.Discard) // its advice is about that host, which stays off
				}
			}
		}
	}
	return forget, err
}

func (s *session) manage(op admin.Operation, progress io.Writer) error {
	o := admin.Options{Console: admin.Console{Out: progress, Err: io.Discard}, Dialer: s.toolDialer(), Yes: true, Resume: true, Force: s.force}
	o.Found = func(f plan.Finding) {
		if !f.Kind.Inherent() {
			s.say("Warning: %s", f)
		}
	}
	_, err := admin.Run(context.Background(), op, o)
	return err
}
