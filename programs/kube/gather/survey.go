// Package gather makes a cluster of nodes that have lasting host names, and keeps it one while the nodes get new addresses,
// lose their volumes, or become more or fewer.
//
//	survey: what every host says ─► one small change ─► survey ─► ...
//
//	Join     beside each node of the chart: the node takes its slots or its master, or the place of its former self
//	Tend     afterwards: nodes that exist no more are forgotten
//	StepDown before a pod of the chart ends: a replica takes the place of its master
//	Form     beside Bitnami's creator: all nodes take their slots or their masters
//	Reunite  beside each node of Bitnami's image: the node meets the others at their new addresses
//	Resize   in a job of the chart: masters, replicas and slots become as many as the values say
//
// G1: each step follows from the newest survey, so the process may be killed at any moment. Resize notes a rebalance
// that has begun in a key of the cluster, by which the next Resize finishes the work. G2: a node takes the slots
// of a new cluster only if every host answers and none knows an owner of these slots. G3: an empty node gets the slots of its
// former self only if no replica with their keys exists any more. G4: nodes of different clusters are never introduced.
//
// The package must not read variables or files.
package gather

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/programs/kube/health"
)

// surveyEvery is the pause between two surveys.
const surveyEvery = 300 * time.Millisecond

// Cluster is what a cluster is to be.
type Cluster struct {
	Hosts    []string // names of all nodes, each perhaps with :PORT behind it
	Access   health.Access
	Replicas int  // replicas of each master
	Create   bool // empty nodes may form a new cluster
	Repair   bool // Hosts are all nodes that there should be, so a failed node that no host has is replaced and forgotten
	Log      *logx.Logger
	// Announced says that each node of kvorum has its name in Hosts as cluster-announce-hostname.
	Announced bool

	lastReason string // why the last turn has waited; logged only when it changes
}

// masters returns how many masters the cluster is to have.
func (c *Cluster) masters() int { return len(c.Hosts) / (c.Replicas + 1) }

// Check returns an error if the hosts are too few for a cluster.
func (c *Cluster) Check() error {
	if c.masters() < plan.LeastMasters {
		return fmt.Errorf("a cluster needs %d masters at least: with %d replicas of each that makes %d nodes, and there are %d",
			plan.LeastMasters, c.Replicas, plan.LeastMasters*(c.Replicas+1), len(c.Hosts))
	}
	return nil
}

// member is a node that has answered. The embedded Node is its line about itself, with the address that its name leads to.
type member struct {
	nodetable.Node
	name   string
	conn   *wire.Conn
	others nodetable.Table // what the node says about the other nodes
	info   nodeinfo.Status
}

// table returns what the node says about all nodes, itself first.
func (m *member) table() nodetable.Table { return append(nodetable.Table{m.Node}, m.others...) }

// survey is what the hosts say at one moment.
type survey struct {
	byHost  []*member // node of each host; nil for a host that has not answered
	members []*member // the nodes that have answered
	reasons []error   // for each host, why it has not answered; nil if it has
	silent  error     // why a host has not answered; nil if all have
}

// survey asks all hosts at once. The caller closes the result.
func (c *Cluster) survey(hosts []string) *survey {
	type answer struct {
		m   *member
		err error
	}
	s := &survey{}
	for i, a := range topology.AskAll(hosts, func(host string) answer { m, err := c.ask(host); return answer{m, err} }) {
		if a.m != nil {
			s.members = append(s.members, a.m)
		} else {
			a.err = fmt.Errorf("%s does not answer (%w)", hosts[i], a.err)
		}
		s.byHost, s.reasons = append(s.byHost, a.m), append(s.reasons, a.err)
	}
	s.silent = cmp.Or(s.reasons...)
	return s
}

// ask connects to one host and reads what its node knows.
func (c *Cluster) ask(host string) (m *member, err error) {
	a := c.Access
	if name, port, err := net.SplitHostPort(host); err == nil {
		host = name
		if a.Port, err = strconv.Atoi(port); err != nil {
			return nil, err
		}
	}
	addresses, err := net.LookupHost(host) // CLUSTER MEET takes no names
	if err != nil {
		return nil, err
	}
	m = &member{name: host}
	if m.conn, err = a.Dial(addresses[0]); err != nil {
		return nil, err
	}
	// An old answer of the name service may lead to another pod, even to one of another cluster.
	if err = m.read(); err == nil && c.Announced && m.Hostname != "" && m.Hostname != host {
		err = fmt.Errorf("the name leads to the node %s", m.Hostname)
	}
	if err != nil {
		m.conn.Close()
		return nil, err
	}
	m.Host, m.Port = addresses[0], a.Port
	return m, nil
}

func (m *member) read() (err error) {
	m.info, err = client.AskStatus(m.conn.Do)
	if err != nil {
		return err
	}
	if m.info.Persistence.Loading || m.info.Recovering {
		return errors.New("the node is loading its data")
	}
	lines, err := topology.AskNodes(m.conn.Do)
	if own := lines.Myself(); own != nil {
		m.Node = *own
	}
	m.others = lines.Others().Known()
	return err
}

func (s *survey) close() {
	for _, m := range s.members {
		m.conn.Close()
	}
}

// byID returns the node with an ID if it has answered, else nil.
func (s *survey) byID(id string) *member {
	for _, m := range s.members {
		if m.ID == id {
			return m
		}
	}
	return nil
}

// knows returns what the node says about another one, nil if it does not know that one.
func (m *member) knows(id string) *nodetable.Node { return m.others.ByID(id) }

// owned returns the slots for which the node knows an owner.
func (m *member) owned() slot.Set {
	all := m.others.Covered()
	all.AddAll(&m.Slots)
	return all
}

// knowsSlots reports whether the node knows an owner of any slot.
func (m *member) knowsSlots() bool {
	owned := m.owned()
	return owned.Len() > 0
}

// oneCluster returns an error if two members belong to different clusters: they know no common node, and each knows an owner of the same slot.
// A MEET would merge these clusters, and the losers of the slots would discard their keys.
func (s *survey) oneCluster() error {
	for i, a := range s.members {
		for _, b := range s.members[:i] {
			if slices.ContainsFunc(a.table(), func(n nodetable.Node) bool { return n.ID == b.ID || b.knows(n.ID) != nil }) {
				continue
			}
			ofA, ofB := a.owned(), b.owned()
			both := ofA
			both.AddAll(&ofB)
			if both.Len() < ofA.Len()+ofB.Len() {
				return fmt.Errorf("%s and %s belong to different clusters, so one of them must be removed from the list of hosts", b.name, a.name)
			}
		}
	}
	return nil
}

// absent returns the nodes of which a member knows and which have not answered, each with all that the members know of it: a
// member that has only heard of a node from others knows neither its name nor its slots.
func (s *survey) absent() (nodes []*nodetable.Node) {
	for _, m := range s.members {
		for i := range m.others {
			seen := &m.others[i]
			if s.byID(seen.ID) != nil {
				continue
			}
			at := slices.IndexFunc(nodes, func(n *nodetable.Node) bool { return n.ID == seen.ID })
			if at < 0 {
				at, nodes = len(nodes), append(nodes, &nodetable.Node{ID: seen.ID})
			}
			n := nodes[at]
			n.Hostname, n.MasterID, n.Flags = cmp.Or(n.Hostname, seen.Hostname), cmp.Or(n.MasterID, seen.MasterID), append(n.Flags, seen.Flags...)
			if seen.Slots.Len() > n.Slots.Len() {
				n.Slots = seen.Slots
			}
		}
	}
	return nodes
}

// failed reports whether a node is thought to be down.
func failed(n *nodetable.Node) bool { return n.Is("fail") || n.Is("fail?") || n.Is("noaddr") }

// replaced reports whether the host of an absent node now has another node. So the absent one never comes back. A node of
// Redis announces no host name: it is replaced if it has failed and all hosts have answered.
func (s *survey) replaced(n *nodetable.Node) bool {
	if n.Hostname == "" {
		return s.silent == nil && failed(n)
	}
	return slices.ContainsFunc(s.members, func(m *member) bool { return m.Hostname == n.Hostname })
}

// serving returns the masters with slots that have answered.
func (s *survey) serving() []*member {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *member) bool { return m.IsReplica() || m.Slots.Len() == 0 })
}

// replicasOf returns the nodes that have answered and follow a master.
func (s *survey) replicasOf(id string) []*member {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *member) bool { return m.MasterID != id })
}

// tell logs why a node is changed, and sends it the command.
func (c *Cluster) tell(m *member, why string, words ...string) error {
	c.Log.Noticef("%s %s.", m.name, why)
	_, err := m.conn.Do(words...)
	return err
}

// repeat takes surveys of hosts and calls turn with each, until turn returns nil or the deadline has passed. The zero
// deadline never passes. The error of a turn says what it waits for.
func (c *Cluster) repeat(hosts []string, deadline time.Time, turn func(*survey) error) error {
	for ; ; time.Sleep(surveyEvery) {
		s := c.survey(hosts)
		err := turn(s)
		s.close()
		if err == nil || !deadline.IsZero() && time.Now().After(deadline) {
			return err
		}
		if err != errChanged && err.Error() != c.lastReason {
			c.lastReason = err.Error()
			c.Log.Noticef("Waiting for the cluster: %s", c.lastReason)
		}
	}
}
