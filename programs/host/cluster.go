package host

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"kvorum/admin"
	"kvorum/admin/bootstrap"
	"kvorum/client"
	"kvorum/client/topology"
)

// activeSite returns the hosts that have the masters.
func (s *session) activeSite() *deployment { return s.site(s.secondActive) }

func (s *session) cluster() *bootstrap.Cluster {
	c := &bootstrap.Cluster{
		Replicas: s.copies() - 1, Create: !s.secondActive && !s.promoted, Repair: true, DistinctHosts: true, Logf: s.say,
		Dialer: func() (client.Dialer, error) { return s.toolDialer(), nil },
	}
	for _, node := range s.activeSite().all(dataServer) {
		c.Nodes = append(c.Nodes, node.address())
	}
	return c
}

// hasSlots reports whether a node that answers knows an owner of any slot.
func (s *session) hasSlots() bool {
	c := s.cluster()
	now := c.Survey(c.Nodes)
	defer now.Close()
	return now.InCluster() != nil
}

// formCluster gives all nodes their places, or only those of this host if another one is down.
func (s *session) formCluster() error {
	ctx, cancel := s.longWait()
	defer cancel()
	c := s.cluster()
	c.Emptied = func(node, slots string) {
		s.dataLoss = errors.Join(s.dataLoss, fmt.Errorf("DATA LOSS: the slots %s are empty, because all their copies were lost. Restore them, with a TIME before the loss:\n"+
			"    kvorum backup restore REPOSITORY --to %s --slots %[1]s --at TIME --connection %[3]s", slots, node, s.etc(connectionFile)))
	}
	isAway := func(a answer) bool { return a.err != nil || !a.isActive() }
	atActive := s.atSecond() == s.secondActive
	if atActive && slices.ContainsFunc(s.survey(s.home().all(dataServer)), isAway) {
		first := slices.Index(c.Nodes, s.own()[0].address())
		err := c.JoinTogether(ctx, first, len(s.own()))
		if err == nil && slices.ContainsFunc(s.emptyMasters(s.own()), func(a siteAnswer) bool { return len(a.Replicas) == 0 }) {
			s.say("Warning: %s has nodes that get no shard while a host is down. Repeat this command when that is back, or see kvorum init --remove.", s.Host)
		}
		return err
	}
	if err := c.Form(ctx); err != nil || !atActive {
		return err
	}
	if len(s.emptyMasters(s.home().all(dataServer))) == 0 && !s.wasReshaped() {
		return nil
	}
	if err := s.reshape(); err != nil {
		return err
	}
	for _, a := range s.emptyMasters(s.own()) {
		s.advise("The shard of %s has no slots. To move its share there: kvorum cluster rebalance %[1]s --use-empty-masters", a.address())
	}
	return nil
}

// emptyMasters returns those of some nodes that have neither slots nor a master.
func (s *session) emptyMasters(nodes []service) []siteAnswer {
	return slices.DeleteFunc(s.askViews(nodes), func(a siteAnswer) bool {
		own := a.view.Myself()
		return own == nil || own.IsReplica() || own.Slots.Len() > 0
	})
}

// awaitingChange returns the new nodes that run outside of the cluster until the last host of a change is installed.
func (s *session) awaitingChange() (list []service) {
	if s.Kind != clustered {
		return nil
	}
	if asynchronous, _ := s.syncProgress(); len(asynchronous)+len(s.leavers()) == 0 {
		return nil
	}
	for _, a := range s.emptyMasters(s.home().all(dataServer)) {
		if len(a.view) == 1 {
			list = append(list, a.service)
		}
	}
	return list
}

// knownToNode returns the other nodes to which a node is connected, without standbys.
func (s *session) knownToNode(address string) (list []service) {
	table, _ := topology.AskNodes(s.at(address)) // empty if it is down
	for _, n := range table.Known().Others() {
		isStandby := s.hasSites() && n.Is("nofailover")
		if n.Connected && !isStandby {
			list = append(list, service{program: dataServer, host: hostOf(n), port: n.Port})
		}
	}
	return list
}

// spread runs kvorum cluster spread. It asks a node of another host, because this host's name may lead to a loopback address.
func (s *session) spread(op admin.Spread) error {
	nodes := s.survey(slices.DeleteFunc(s.home().all(dataServer), func(n service) bool { return slices.Contains(s.joinLater, n) }))
	at := slices.IndexFunc(nodes, func(a answer) bool { return a.err == nil && a.host != s.Host && !a.isFenced() })
	if at < 0 {
		return errors.New("no other host answers")
	}
	op.Node = nodes[at].address()
	limit := s.timeout
	if s.force {
		limit = min(limit, stepTimeout)
	}
	ctx, cancel := s.within(limit)
	defer cancel()
	if _, err := admin.Run(ctx, op, admin.Options{Console: admin.Console{Out: s.out, Err: io.Discard}, Dialer: s.toolDialer()}); err != nil {
		return fmt.Errorf("moving the masters: %w", err)
	}
	return nil
}
