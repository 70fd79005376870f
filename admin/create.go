package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/admin/bootstrap"
	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/process"
)

// run plans the cluster, and joins the nodes once the plan is accepted.
func (op Create) run(s *session) error {
	for _, w := range op.Nodes {
		n, err := parseAddress(w)
		if err != nil {
			return fmt.Errorf("Invalid address format: %s", w)
		}
		s.nodes = append(s.nodes, n)
	}
	if err := cmp.Or(topology.AskAll(s.nodes, s.admit)...); err != nil {
		return err
	}
	for _, n := range s.nodes {
		if err := s.checkSiteOf(n); err != nil {
			return err
		}
	}
	count := len(s.nodes) / (op.Replicas + 1)
	if count < plan.MastersMin {
		return fmt.Errorf("*** ERROR: Invalid configuration for cluster creation.\n"+
			"*** Redis Cluster requires at least %d master nodes.\n"+
			"*** This is not possible with %d nodes and %d replicas per node.\n"+
			"*** At least %d nodes are required.", plan.MastersMin, len(s.nodes), op.Replicas, plan.MastersMin*(op.Replicas+1))
	}
	if err := s.checkDistinct(); err != nil {
		return err
	}
	layout := s.arrange(op.Replicas)
	if op.Replicas > 0 {
		s.warnOfLogin()
	}
	if s.DryRun || !s.Yes && !s.confirm("Can I set the above configuration?") {
		return nil
	}
	if err := s.joinOrUndo(layout, op.Replicas); err != nil {
		return err
	}
	if err := s.open(s.nodes[0]); err != nil {
		return err
	}
	_, _, _ = s.inspect(true), s.awaitReplicas(), s.awaitGroups() // what is wrong has been printed; the cluster exists nevertheless
	return nil
}

// joinOrUndo does what join does. If join fails, or somebody interrupts it, the nodes become single ones again, so that the
// command can be repeated.
func (s *session) joinOrUndo(layout *plan.Layout, replicas int) error {
	outer := s.ctx
	ctx, end := s.interruptible()
	defer end()
	s.ctx = ctx
	err := s.join(layout, replicas)
	s.ctx = outer
	if err == nil {
		return nil
	}
	var left []error
	for range undoTurns { // a message that is under way may introduce a node again
		left = topology.AskAll(s.nodes, func(n *node) error {
			_, err := n.do("CLUSTER", "RESET", "SOFT")
			return err
		})
		time.Sleep(joinPollInterval)
	}
	if errLeft := errors.Join(left...); errLeft != nil {
		return fmt.Errorf("%w\n*** Some nodes may still belong to a part of the new cluster. Before the next try, send them CLUSTER RESET.\n%w", err, errLeft)
	}
	return fmt.Errorf("%w\n*** No cluster was created: the nodes are separate again.", err)
}

// undoTurns is how often the nodes of a failed cluster are reset.
const undoTurns = 3

// admit connects to a node that is to enter a cluster. The node must have neither keys nor slots: with a higher epoch it would win its
// slots, and their masters would delete their keys.
//
// COMPAT: add-node-with-slots: redis-cli adds a node that has slots.
func (s *session) admit(n *node) error {
	if err := n.connect(&s.Options); err != nil {
		return err
	}
	if err := n.checkIsCluster(); err != nil {
		return err
	}
	if _, err := n.load(); err != nil {
		return err
	}
	return n.checkIsNew()
}

func (n *node) checkIsNew() error {
	if err := n.checkIsEmpty(); err != nil || n.Slots.Len() == 0 {
		return err
	}
	return wire.Failf("Node %s has slots already, from an earlier attempt or assigned manually: %s. CLUSTER RESET makes it forget them.",
		n.address(), nodetable.SlotText(&n.Slots))
}

// arrange decides who becomes a master of which slots and who a replica, and prints that.
func (s *session) arrange(replicas int) *plan.Layout {
	s.step(">>> Performing hash slots allocation on %d nodes...\n", len(s.nodes))
	sites := nodePlacement{infos: map[string]nodeinfo.Status{}}
	sites.add(s.nodes...)
	l := plan.New(sites.Cluster, replicas)
	for i, m := range l.Masters {
		s.printf("Master[%d] -> Slots %d - %d\n", i, m.First, m.Last)
		s.nodes[m.Node].Slots = m.Slots()
	}
	for i, f := range l.Follow {
		if i == l.Extra {
			s.printf("Adding extra replicas...\n")
		}
		s.printf("Adding replica %s to %s\n", s.nodes[f.Replica].address(), s.nodes[f.Master].address())
	}
	if l.Crowding() > 0 {
		s.step(">>> Trying to optimize slaves allocation for anti-affinity\n")
		switch score := l.Spread(); {
		case score == 0:
			s.good("[OK] Perfect anti-affinity obtained!\n")
		case plan.SharesMaster(score):
			s.warn("[WARNING] Some slaves are in the same %s as their master\n", sites.Level())
		default:
			s.warn("[WARNING] Some slaves of the same master are in the same %s\n", sites.Level())
		}
	}
	for _, f := range l.Follow {
		s.nodes[f.Replica].MasterID = s.nodes[f.Master].ID
	}
	for _, n := range s.nodes {
		if n.MasterID != "" {
			s.printf("S: %s %s\n   replicates %s\n", n.ID, n.address(), n.MasterID)
		} else {
			s.printf("%s\n", n.describe(0))
		}
	}
	sites.Cluster = l.Planned()
	s.showVerdicts(sites)
	return l
}

// add includes nodes that are in no cluster yet, and so do not know their own IP addresses.
func (now *nodePlacement) add(nodes ...*node) {
	for _, n := range nodes {
		line := n.Node
		line.Host = n.conn.IP
		now.table = append(now.table, line)
		now.infos[n.ID], _ = n.status() // admit has just read it
	}
	now.Cluster = plan.Placement(now.table, now.infos)
}

// join carries out what arrange has decided.
func (s *session) join(layout *plan.Layout, replicas int) error {
	ip, err := s.resolve(s.nodes[0])
	if err != nil {
		return err
	}
	c := &bootstrap.Cluster{
		Replicas: replicas, Create: true, Layout: layout, FirstIP: ip,
		Dialer: func() (client.Dialer, error) { return s.Dialer, nil }, Logf: func(string, ...any) {},
	}
	for _, n := range s.nodes {
		c.Nodes = append(c.Nodes, client.Address(strings.Trim(n.Host, "[]"), n.Port))
	}
	s.step(">>> Nodes configuration updated\n")
	s.step(">>> Assign a different config epoch to each node\n")
	s.step(">>> Sending CLUSTER MEET messages to join the cluster\n")
	gaveUp := s.awaitJoin(func() bool {
		survey := c.Survey(c.Nodes)
		defer survey.Close()
		err = c.Step(survey)
		return err == nil || client.IsReply(err)
	})
	return cmp.Or(gaveUp, err)
}

// awaitServing waits until all masters accept keys, so that whoever uses the cluster at once gets no CLUSTERDOWN.
func (s *session) awaitServing() error {
	return s.await(func() bool {
		return !slices.ContainsFunc(s.masters(), func(n *node) bool { return !n.serving() })
	})
}

func isIPv6(address string) bool { return strings.Contains(address, ":") }

// meet makes a node join the cluster of another one.
func (o *Options) meet(n, other *node) error {
	ip, err := o.resolve(other)
	if err == nil {
		_, err = n.do(bootstrap.MeetCommand(&other.Node, ip)...)
	}
	return err
}

// resolve returns an IP address of a node, of the preferred family if it has one.
func (o *Options) resolve(n *node) (string, error) {
	found, err := resolve.Default.LookupHost(context.Background(), strings.Trim(n.Host, "[]"))
	if err != nil || len(found) == 0 {
		return "", fmt.Errorf("Invalid IP address or hostname specified: %s", n.Host)
	}
	return found[max(0, slices.IndexFunc(found, func(ip string) bool { return isIPv6(ip) == o.PreferIPv6 }))], nil
}

const (
	joinPollInterval = 100 * time.Millisecond // between two checks whether nodes have joined
	joinDot          = time.Second            // between two dots
	joinWaitMax      = 90 * time.Second       // longest wait, as nodes ignore one that they have forgotten for a minute; a node more adds joinNode
	joinNode         = 150 * time.Millisecond

	joinLine            = 75 * time.Microsecond // pause after a check, for each line of CLUSTER NODES
	joinPollIntervalMax = 5 * time.Second
)

// awaitJoin waits as await does, and shows that it waits.
func (s *session) awaitJoin(joined func() bool) error {
	s.printf("Waiting for the cluster to join\n")
	next := time.Now().Add(joinDot)
	err := s.await(func() bool {
		if time.Now().After(next) {
			s.printf(".")
			next = time.Now().Add(joinDot)
		}
		return joined()
	})
	s.printf("\n")
	return err
}

// await waits until nodes have joined.
func (s *session) await(joined func() bool) error {
	// A check reads N lines from each of N nodes, and must leave them time to join.
	count := time.Duration(len(s.nodes))
	pause := min(max(count*count*joinLine, joinPollInterval), joinPollIntervalMax)
	if process.Until(s.ctx, pause, joinWaitMax+count*joinNode, joined) {
		return nil
	}
	if s.ctx.Err() != nil {
		return errors.New("*** Interrupted.")
	}
	return s.whyNotJoined()
}

// joined reports whether every node knows all others.
func (s *session) joined() bool {
	tables, ok := s.tables()
	return ok && nodetable.Acquainted(tables) == nil
}

// whyNotJoined names the ports of the bus that other nodes may not reach. Two nodes of which one does not reach the
// other soon forget each other, so the port that most nodes miss comes first.
func (s *session) whyNotJoined() error {
	missing := map[*node][]string{} // nodes that do not reach the bus port of a node
	for _, n := range s.nodes {
		lines, err := n.view()
		if err != nil {
			return err
		}
		for _, other := range s.nodes {
			if other != n && !slices.ContainsFunc(lines, func(l nodetable.Node) bool { return l.ID == other.ID && l.Connected && !l.Is("handshake") }) {
				missing[other] = append(missing[other], n.address())
			}
		}
	}
	text := fmt.Sprintf("The nodes have not joined within %.0f s.", joinWaitMax.Seconds())
	nodes := slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return missing[n] == nil })
	slices.SortStableFunc(nodes, func(a, b *node) int { return len(missing[b]) - len(missing[a]) })
	for _, n := range nodes {
		bus := cmp.Or(n.BusPort, n.Port+bootstrap.BusOffset)
		text += fmt.Sprintf("\n - The port %d of node %s may be unreachable from:\n   %s", bus, n.Host, strings.Join(missing[n], "\n   "))
	}
	return wire.Failf("%s\nCluster bus ports must be reachable by every node.\nRemember that cluster bus ports are different from standard instance ports.", text)
}
