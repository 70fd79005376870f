package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/slot"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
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
	count := len(s.nodes) / (op.Replicas + 1)
	if count < plan.LeastMasters {
		return fmt.Errorf("*** ERROR: Invalid configuration for cluster creation.\n"+
			"*** Redis Cluster requires at least %d master nodes.\n"+
			"*** This is not possible with %d nodes and %d replicas per node.\n"+
			"*** At least %d nodes are required.", plan.LeastMasters, len(s.nodes), op.Replicas, plan.LeastMasters*(op.Replicas+1))
	}
	if err := s.mustDiffer(); err != nil {
		return err
	}
	s.arrange(op.Replicas)
	if op.Replicas > 0 {
		s.warnOfLogin()
	}
	if s.DryRun || !s.Yes && !s.confirm("Can I set the above configuration?") {
		return nil
	}
	if err := s.joinOrUndo(); err != nil {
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
func (s *session) joinOrUndo() error {
	outer := s.ctx
	ctx, end := s.interruptible()
	defer end()
	s.ctx = ctx
	err := s.join()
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
		time.Sleep(joinLook)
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
	if err := n.checkIsEmpty(); err != nil || n.Slots.Len() == 0 {
		return err
	}
	return wire.Failf("Node %s has slots already, from an earlier attempt or assigned manually: %s. CLUSTER RESET makes it forget them.",
		n.address(), nodetable.SlotText(&n.Slots))
}

// arrange decides who becomes a master of which slots and who a replica, and prints that.
func (s *session) arrange(replicas int) {
	s.step(">>> Performing hash slots allocation on %d nodes...\n", len(s.nodes))
	hosts := make([]string, len(s.nodes))
	for i, n := range s.nodes {
		hosts[i] = n.Host
	}
	l := plan.New(hosts, replicas)
	for i, m := range l.Masters {
		s.printf("Master[%d] -> Slots %d - %d\n", i, m.First, m.Last)
		for number := m.First; number <= m.Last; number++ {
			s.nodes[m.Node].Slots.Add(number)
		}
	}
	for i, f := range l.Follow {
		if i == l.Extra {
			s.printf("Adding extra replicas...\n")
		}
		s.printf("Adding replica %s to %s\n", s.nodes[f.Replica].address(), s.nodes[f.Master].address())
	}
	if l.Crowding(hosts) > 0 {
		s.step(">>> Trying to optimize slaves allocation for anti-affinity\n")
		switch score := l.Spread(hosts); {
		case score == 0:
			s.good("[OK] Perfect anti-affinity obtained!\n")
		case plan.SharesMaster(score):
			s.warn("[WARNING] Some slaves are in the same host as their master\n")
		default:
			s.warn("[WARNING] Some slaves of the same master are in the same host\n")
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
}

// join carries out what arrange has decided.
func (s *session) join() error {
	if err := cmp.Or(topology.AskAll(s.masters(), (*node).takeSlots)...); err != nil {
		return err
	}
	s.step(">>> Nodes configuration updated\n")
	s.step(">>> Assign a different config epoch to each node\n")
	for i, n := range s.nodes {
		// A node that has an epoch already keeps it: nodes resolve equal epochs by themselves.
		_, _ = n.do("CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
	}
	s.step(">>> Sending CLUSTER MEET messages to join the cluster\n")
	for _, n := range s.nodes[1:] {
		if err := s.meet(n, s.nodes[0]); err != nil {
			return err
		}
	}
	if err := s.awaitJoin(); err != nil {
		return err
	}
	for _, n := range s.nodes {
		if n.MasterID == "" {
			continue
		}
		if _, err := n.do("CLUSTER", "REPLICATE", n.MasterID); err != nil {
			return err
		}
	}
	return s.awaitServing()
}

// awaitServing waits until all masters accept keys, so that whoever uses the cluster at once gets no CLUSTERDOWN.
func (s *session) awaitServing() error {
	return s.await(func() bool {
		return !slices.ContainsFunc(s.masters(), func(n *node) bool { return !n.serving() })
	})
}

// takeSlots assigns to a node the slots that it is to serve.
func (n *node) takeSlots() error {
	if n.Slots.Len() == 0 {
		return nil
	}
	words := []string{"CLUSTER", "ADDSLOTS"}
	for number := n.Slots.Next(0); number < slot.Count; number = n.Slots.Next(number + 1) {
		words = append(words, strconv.Itoa(number))
	}
	_, err := n.do(words...)
	return err
}

func isIPv6(address string) bool { return strings.Contains(address, ":") }

// busOffset is the number that the bus port of a node is above its port, unless it is configured.
const busOffset = 10000

// meet makes a node join the cluster of another one.
func (o *Options) meet(n, other *node) error {
	// CLUSTER MEET takes no host names.
	host := strings.Trim(other.Host, "[]")
	if net.ParseIP(host) == nil {
		found, err := net.LookupHost(host)
		if err != nil || len(found) == 0 {
			return fmt.Errorf("Invalid IP address or hostname specified: %s", other.Host)
		}
		// The sort puts addresses of the preferred family first.
		slices.SortStableFunc(found, func(a, b string) int {
			if isIPv6(a) == isIPv6(b) {
				return 0
			}
			if isIPv6(a) == o.PreferIPv6 {
				return -1
			}
			return 1
		})
		host = found[0]
	}
	words := []string{"CLUSTER", "MEET", host, strconv.Itoa(other.Port)}
	if other.BusPort != 0 && other.BusPort != other.Port+busOffset {
		words = append(words, strconv.Itoa(other.BusPort))
	}
	_, err := n.do(words...)
	return err
}

const (
	joinLook = 100 * time.Millisecond // between two looks whether nodes have joined
	joinDot  = time.Second            // between two dots
	joinMost = 90 * time.Second       // longest wait, as nodes ignore one that they have forgotten for a minute; a node more adds joinNode
	joinNode = 150 * time.Millisecond
)

// awaitJoin waits until all nodes know each other and agree about the slots, and shows that it waits.
func (s *session) awaitJoin() error {
	s.printf("Waiting for the cluster to join\n")
	next := time.Now().Add(joinDot)
	err := s.await(func() bool {
		if time.Now().After(next) {
			s.printf(".")
			next = time.Now().Add(joinDot)
		}
		return s.joined() && s.agree()
	})
	s.printf("\n")
	return err
}

// await waits until nodes have joined.
func (s *session) await(joined func() bool) error {
	for end := time.Now().Add(joinMost + time.Duration(len(s.nodes))*joinNode); !joined(); time.Sleep(joinLook) {
		if time.Now().After(end) {
			return s.whyNotJoined()
		}
		if s.ctx.Err() != nil {
			return errors.New("*** Interrupted.")
		}
	}
	return nil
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
	text := fmt.Sprintf("The nodes have not joined within %.0f s.", joinMost.Seconds())
	nodes := slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return missing[n] == nil })
	slices.SortStableFunc(nodes, func(a, b *node) int { return len(missing[b]) - len(missing[a]) })
	for _, n := range nodes {
		bus := n.BusPort
		if bus == 0 {
			bus = n.Port + busOffset
		}
		text += fmt.Sprintf("\n - The port %d of node %s may be unreachable from:\n   %s", bus, n.Host, strings.Join(missing[n], "\n   "))
	}
	return wire.Failf("%s\nCluster bus ports must be reachable by every node.\nRemember that cluster bus ports are different from standard instance ports.", text)
}
