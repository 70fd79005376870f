package gather

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"kvorum/admin/plan"
	"kvorum/base/slot"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
)

// errChanged is the result of a turn that has changed a node. The next survey shows what has become of the change.
var errChanged = errors.New("the nodes are still changing")

// changed returns the result of a turn that has sent a command.
func changed(err error) error { return cmp.Or(err, errChanged) }

// Join returns when the node of Hosts[index] has its place in the cluster.
func (c *Cluster) Join(index int) {
	_ = c.repeat(c.Hosts, time.Time{}, func(s *survey) error { return c.place(s, index) }) // no deadline, so no error
}

// tendEvery is the pause between two looks of Tend.
const tendEvery = 5 * time.Second

// Tend never returns. While the node of Hosts[index] thinks that another node is down, it finishes what Join could not: nodes
// that were away then may still know a former node of this host, or this node at a former address.
func (c *Cluster) Tend(index int) {
	for ; ; time.Sleep(tendEvery) {
		own, err := c.ask(c.Hosts[index])
		if err != nil {
			continue
		}
		own.conn.Close()
		if slices.ContainsFunc(own.others, func(n nodetable.Node) bool { return failed(&n) }) {
			s := c.survey(c.Hosts)
			if m := s.byHost[index]; m != nil && c.meet(s, m, false) == nil {
				_ = c.succeed(s, m) // the next look goes on
			}
			s.close()
		}
	}
}

// Form makes a new cluster of the hosts, and returns when all nodes have their places in it. It does nothing if the node on this host
// has a cluster already: the list is often outdated by then, and its hosts may serve other clusters.
func (c *Cluster) Form(host string) {
	formed := false
	_ = c.repeat(append([]string{host}, c.Hosts...), time.Time{}, func(s *survey) error { // no deadline, so no error
		own := s.byHost[0]
		if own == nil {
			return errChanged // the server is starting
		}
		if formed = own.knowsSlots(); formed {
			return nil
		}
		if at := slices.IndexFunc(s.members, (*member).knowsSlots); at >= 0 {
			return fmt.Errorf("%s has a cluster already, so no new one is created. kvorum cluster add-node adds this node to it", s.members[at].name)
		}
		return s.silent
	})
	if formed {
		return
	}
	_ = c.repeat(c.Hosts, time.Time{}, func(s *survey) (waiting error) { // no deadline, so no error
		for index := range c.Hosts {
			waiting = cmp.Or(c.place(s, index), waiting)
		}
		return waiting
	})
}

// Reunite returns when the node on this host has met all nodes that it knows, at their present addresses.
func (c *Cluster) Reunite(host string) {
	_ = c.repeat(append([]string{host}, c.Hosts...), time.Time{}, func(s *survey) error { // no deadline, so no error
		own := s.byHost[0]
		if own == nil {
			return errChanged // the server is starting
		}
		if len(own.others) == 0 {
			return nil
		}
		return cmp.Or(c.meet(s, own, false), s.silent)
	})
}

// meet introduces a node to the nodes that it knows at another address, and if strangers is true to those that it does not know.
func (c *Cluster) meet(s *survey, m *member, strangers bool) (result error) {
	for _, other := range s.members {
		known := m.knows(other.ID)
		if other.ID == m.ID || known == nil && !strangers || known != nil && (known.Host == other.Host || known.Connected && !failed(known)) {
			continue
		}
		_, err := m.conn.Do("CLUSTER", "MEET", other.Host, strconv.Itoa(other.Port), strconv.Itoa(other.BusPort))
		result = changed(err)
	}
	return result
}

// place takes one step towards the place of a node in the cluster. It returns nil if the node is there.
func (c *Cluster) place(s *survey, index int) error {
	m := s.byHost[index]
	if m == nil {
		return s.reasons[index]
	}
	if !c.Create && !slices.ContainsFunc(s.members, (*member).knowsSlots) {
		return errors.New("no node has slots, and the nodes are not to form a cluster by themselves")
	}
	if err := s.oneCluster(); err != nil {
		if !m.IsReplica() && m.Slots.Len() == 0 {
			return err
		}
		c.Log.Warningf("%s stays as it is: %v", m.name, err)
		return c.meet(s, m, false)
	}
	if err := c.meet(s, m, true); err != nil {
		return err
	}
	if c.Repair {
		if err := c.succeed(s, m); err != nil {
			return err
		}
	}
	if m.IsReplica() || m.Slots.Len() > 0 {
		return nil
	}
	shares := plan.New(make([]string, len(c.Hosts)), c.Replicas).Masters
	if index < len(shares) && c.Create && s.unowned(shares[index]) {
		if s.silent != nil {
			return s.silent
		}
		first, last := strconv.Itoa(shares[index].First), strconv.Itoa(shares[index].Last)
		return changed(c.tell(m, "takes the slots "+first+" to "+last+" of a new cluster", "CLUSTER", "ADDSLOTSRANGE", first, last))
	}
	if owned := m.owned(); owned.Len() < slot.Count {
		return errors.New("some slots have no master yet")
	}
	// Nodes that choose at the same time prefer different masters.
	if master := c.lacking(s, shares[index%len(shares)].First); master != nil {
		return c.follow(m, master)
	}
	if s.missesOwner(m) {
		return errors.New("a master has not answered with its slots, and may lack a replica")
	}
	return nil // a master without slots, until Resize or an operator has a use for it
}

func (c *Cluster) follow(m, master *member) error {
	return changed(c.tell(m, "becomes a replica of "+master.name, "CLUSTER", "REPLICATE", master.ID))
}

// missesOwner reports whether a node knows a master with slots that is not among those that serve: its host has not answered, or did
// so just before it got the slots.
func (s *survey) missesOwner(m *member) bool {
	return slices.ContainsFunc(m.others, func(n nodetable.Node) bool {
		owner := s.byID(n.ID)
		return n.Slots.Len() > 0 && (owner == nil && s.silent != nil || owner != nil && owner.Slots.Len() == 0)
	})
}

// unowned reports whether no node knows an owner of any slot of a share.
func (s *survey) unowned(share plan.Share) bool {
	return !slices.ContainsFunc(s.members, func(m *member) bool { owned := m.owned(); return owned.Next(share.First) <= share.Last })
}

// lacking returns a master that has fewer replicas than it should, nil if there is none. Among the masters with the fewest
// replicas, the owner of the preferred slot wins.
func (c *Cluster) lacking(s *survey, preferred int) (best *member) {
	fewest := c.Replicas
	for _, master := range s.serving() {
		count := len(s.replicasOf(master.ID))
		for _, n := range s.absent() {
			if n.MasterID == master.ID && !s.replaced(n) {
				count++
			}
		}
		if count < fewest || count == fewest && best != nil && master.Slots.Has(preferred) {
			best, fewest = master, count
		}
	}
	return best
}

// succeed deals with the nodes that the host of m had before it lost its volume: their slots get a master, and then all
// nodes forget them. It returns nil if there is no such node.
func (c *Cluster) succeed(s *survey, m *member) error {
	for _, former := range s.absent() {
		if !s.replaced(former) || former.Hostname != "" && former.Hostname != m.Hostname {
			continue
		}
		if orphans := s.orphans(former); orphans.Len() > 0 {
			if former.Hostname == "" && (m.IsReplica() || m.Slots.Len() > 0) {
				continue // the node without a name was that of another host
			}
			return c.inherit(s, m, former, &orphans)
		}
		if former.Slots.Len() > 0 || len(s.replicasOf(former.ID)) > 0 {
			return fmt.Errorf("some nodes still take the lost node %s for a master", former.ID)
		}
		c.forget(s, former.ID)
	}
	return nil
}

// orphans returns the slots of an absent node that no node which has answered serves.
func (s *survey) orphans(n *nodetable.Node) slot.Set {
	left := n.Slots
	for _, m := range s.serving() {
		for number := m.Slots.Next(0); number < slot.Count; number = m.Slots.Next(number + 1) {
			left.Remove(number)
		}
	}
	return left
}

// inherit finds a master for the slots of a node that is lost: its replica with the most data, else the empty node m. The other
// masters need not agree, as a majority of them may be lost, too.
func (c *Cluster) inherit(s *survey, m *member, former *nodetable.Node, slots *slot.Set) error {
	if replicas := s.replicasOf(former.ID); len(replicas) > 0 {
		best := slices.MaxFunc(replicas, func(a, b *member) int {
			return cmp.Or(cmp.Compare(min(a.info.Keys(), 1), min(b.info.Keys(), 1)), cmp.Compare(a.info.Link.Offset, b.info.Link.Offset))
		})
		return changed(c.tell(best, "takes the place of its master, whose volume is lost", topology.ClusterFailover(topology.Takeover)...))
	}
	if s.silent != nil {
		return fmt.Errorf("another node may have the keys that %s has lost, and %w", m.name, s.silent)
	}
	if m.IsReplica() {
		return fmt.Errorf("nobody serves the slots of the lost node %s: kvorum cluster fix gives them to other masters", former.ID)
	}
	words := []string{"CLUSTER", "ADDSLOTSRANGE"}
	for _, r := range slots.Ranges() {
		words = append(words, strconv.Itoa(r.First), strconv.Itoa(r.Last))
	}
	_, _ = m.conn.Do("CLUSTER", "FORGET", former.ID) // a new node seldom knows the former one
	if err := c.tell(m, "serves the slots of its lost volume without their keys, because no replica has them", words...); err != nil {
		return err
	}
	_, err := m.conn.Do("CLUSTER", "BUMPEPOCH")
	return changed(err)
}

// forget has all nodes forget the node with an ID.
func (c *Cluster) forget(s *survey, id string) {
	c.Log.Noticef("The cluster forgets the node %s, which no longer exists.", id)
	for _, m := range s.members {
		_, _ = m.conn.Do("CLUSTER", "FORGET", id) // another node may have told this one already
	}
}
