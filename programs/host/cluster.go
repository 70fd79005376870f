package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"kvorum/admin"
	"kvorum/admin/bootstrap"
	"kvorum/admin/plan"
	"kvorum/client"
	"kvorum/client/topology"
)

// activeSite returns the hosts that have the masters.
func (s *session) activeSite() *deployment { return s.site(s.secondActive) }

func (s *session) cluster() *bootstrap.Cluster {
	c := &bootstrap.Cluster{
		Replicas: s.copies() - 1, Create: !s.secondActive && !s.promoted, Repair: true, Logf: s.say,
		Dialer: func() (client.Dialer, error) { return s.dialer, nil },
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
	ctx, cancel := context.WithTimeout(context.Background(), s.timeout)
	defer cancel()
	c := s.cluster()
	var mu sync.Mutex
	c.Emptied = func(node, slots string) {
		mu.Lock()
		defer mu.Unlock()
		s.dataLoss = errors.Join(s.dataLoss, fmt.Errorf("DATA LOSS: the slots %s are empty, because all their copies were lost. Restore them, with a TIME before the loss:\n"+
			"    kvorum backup restore REPOSITORY --to %s --slots %[1]s --at TIME --connection %[3]s", slots, node, s.etc(connectionFile)))
	}
	isAway := func(a answer) bool { return a.err != nil || !a.isActive() }
	if s.atSecond() == s.secondActive && slices.ContainsFunc(s.survey(s.home().all(dataServer)), isAway) {
		// All at once: where the host's name is a loopback address, its nodes hear of each other only through other hosts.
		join := func(own service) error { return c.Join(ctx, slices.Index(c.Nodes, own.address())) }
		if err := cmp.Or(topology.AskAll(s.own(), join)...); err != nil {
			return err
		}
	} else if err := c.Form(ctx); err != nil {
		return err
	}
	return c.Repeat(ctx, c.Nodes, func(now *bootstrap.Survey) error { return s.seatShard(c, now) })
}

// seatShard takes one step in making a shard of an added host's nodes. The first one is its master. Each other one first joins an
// existing shard, which then gives up a replica on another host. So no shard ever has fewer copies, or all of them on one host.
func (s *session) seatShard(c *bootstrap.Cluster, now *bootstrap.Survey) error {
	hostOf := func(m *bootstrap.Member) string {
		host, _, _ := net.SplitHostPort(m.Name) // cluster has joined them
		return host
	}
	hostsOf := func(master *bootstrap.Member) (hosts plan.Copies) {
		for _, m := range append(now.ReplicasOf(master.ID), master) {
			hosts = append(hosts, hostOf(m))
		}
		return hosts
	}
	spare := slices.DeleteFunc(slices.Clone(now.Members), func(m *bootstrap.Member) bool { return !m.Unassigned() || hostOf(m) != s.Host })
	if len(spare) == 0 {
		return nil
	}
	if err := s.settled(); err != nil {
		return err
	}
	master, seats := spare[0], hostsOf(spare[0])
	var shards []plan.Copies
	for _, donor := range now.Serving() {
		shards = append(shards, hostsOf(donor))
		replicas := now.ReplicasOf(donor.ID)
		elsewhere := slices.IndexFunc(replicas, func(m *bootstrap.Member) bool { return !slices.Contains(seats, hostOf(m)) })
		if len(seats) < s.copies() && len(replicas) > c.Replicas && elsewhere >= 0 {
			return c.Follow(replicas[elsewhere], master)
		}
	}
	if len(spare) > 1 && len(shards) > 0 {
		return c.Follow(spare[1], now.Serving()[plan.ShardFor(shards, s.Host)])
	}
	s.say("The shard of %s has no slots. To move its share there: kvorum cluster rebalance %[1]s --use-empty-masters", master.Name)
	return nil
}

// knownToNode returns the nodes that this host's first node knows, without standbys.
func (s *session) knownToNode() (list []service) {
	table, _ := topology.AskNodes(s.at(s.own()[0].address())) // empty if it is down
	for _, n := range table.Known().Others() {
		isStandby := s.hasSites() && n.Is("nofailover")
		if n.Connected && !isStandby {
			list = append(list, service{program: dataServer, host: cmp.Or(n.Hostname, n.Host), port: n.Port})
		}
	}
	return list
}

// spread runs kvorum cluster spread. It asks a node of another host, because this host's name may lead to a loopback address.
func (s *session) spread(op admin.Spread) error {
	nodes := s.survey(s.home().all(dataServer))
	at := slices.IndexFunc(nodes, func(a answer) bool { return a.err == nil && a.host != s.Host && !a.isFenced() })
	if at < 0 {
		return errors.New("no other host answers")
	}
	op.Node = nodes[at].address()
	limit := s.timeout
	if s.force {
		limit = min(limit, patience)
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if _, err := admin.Run(ctx, op, admin.Options{Console: admin.Console{Out: s.out, Err: io.Discard}, Dialer: s.dialer}); err != nil {
		return fmt.Errorf("moving the masters: %w", err)
	}
	return nil
}
