package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/rules/placement"
)

// Member is a node that has answered. The embedded Node is its line about itself, with the address at which it has answered.
type Member struct {
	nodetable.Node
	Name  string // as it is listed
	Conn  *wire.Conn
	Table nodetable.Table // what the node says about all nodes, without handshakes
	Info  nodeinfo.Status

	sites []nodeinfo.SiteNode // the roles that the node knows
}

// Unassigned reports whether the node has neither slots nor a master.
func (m *Member) Unassigned() bool { return !m.IsReplica() && m.Slots.Len() == 0 }

// Covered returns the number of slots for which the node knows an owner.
func (m *Member) Covered() int {
	covered := m.Table.Covered()
	return covered.Len()
}

// Survey is what some nodes say at one moment.
type Survey struct {
	Listed  []*Member // in the order of the list; nil for a node that has not answered
	Members []*Member // the nodes that have answered
	Silent  error     // the *SilentError of the first node that has not
	reasons []error   // the same for each listed node
}

// SilentError says why a listed node has not answered.
type SilentError struct {
	Node   string
	Reason error
}

// Error names the node and the reason.
func (e *SilentError) Error() string { return fmt.Sprintf("%s does not answer (%v)", e.Node, e.Reason) }

// Unwrap returns the reason.
func (e *SilentError) Unwrap() error { return e.Reason }

// errNotActive makes a node count as silent: nothing is sent to it, and no cluster is founded beside it.
var errNotActive = errors.New("it is not active")

// Survey asks some nodes at once. The caller closes the result.
func (c *Cluster) Survey(nodes []string) *Survey {
	type answer struct {
		m   *Member
		err error
	}
	s := &Survey{}
	for i, a := range topology.AskAll(nodes, func(name string) answer { m, err := c.Ask(name); return answer{m, err} }) {
		if a.m != nil {
			s.Members = append(s.Members, a.m)
		} else {
			a.err = &SilentError{nodes[i], a.err}
		}
		s.Listed, s.reasons = append(s.Listed, a.m), append(s.reasons, a.err)
	}
	s.Silent = cmp.Or(s.reasons...)
	return s
}

// Ask connects to one node and reads what it knows. The caller closes the connection.
func (c *Cluster) Ask(name string) (*Member, error) {
	host, digits, err := net.SplitHostPort(name)
	if err != nil {
		host, digits = name, strconv.Itoa(c.Port)
	}
	port, err := strconv.Atoi(digits)
	if err != nil {
		return nil, err
	}
	d, err := c.Dialer()
	if err != nil {
		return nil, err
	}
	conn, err := wire.Dial(host, port, d)
	if err != nil {
		return nil, err
	}

	m := &Member{Name: name, Conn: conn}
	err = m.read()
	// An old answer of the name service may lead to another pod, even to one of another cluster.
	if c.Announced && m.Hostname != "" && m.Hostname != host {
		err = fmt.Errorf("the name leads to the node %s", m.Hostname)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	m.Host, m.Port = conn.IP, port
	return m, nil
}

func (m *Member) read() (err error) {
	m.Info, err = client.AskStatus(m.Conn.Do)
	if err != nil {
		return err
	}
	if m.Info.Persistence.Loading || m.Info.Recovering {
		return errors.New("the node is loading its data")
	}
	if role := m.Info.Site.Role; role != "" && role != nodeinfo.SiteActive {
		return fmt.Errorf("%w, but %s: see kvorum cluster site status", errNotActive, role)
	}
	lines, err := topology.AskNodes(m.Conn.Do)
	if own := lines.Myself(); own != nil {
		m.Node = *own
	}
	m.Table = slices.DeleteFunc(lines, func(n nodetable.Node) bool { return n.Is("handshake") }) // in place: a survey has N² lines
	if err != nil || m.Info.Site.Role == "" {
		return err
	}
	roles, err := m.Conn.Do("CLUSTER", "SITE", "NODES")
	m.sites = nodeinfo.ParseSiteNodes(string(roles.Str))
	return err
}

// Close closes the connections.
func (s *Survey) Close() {
	for _, m := range s.Members {
		m.Conn.Close()
	}
}

// first returns the first of some members that meets a condition, or nil.
func first(members []*Member, match func(*Member) bool) *Member {
	if at := slices.IndexFunc(members, match); at >= 0 {
		return members[at]
	}
	return nil
}

// all returns those of some members that meet a condition.
func all(members []*Member, match func(*Member) bool) []*Member {
	return slices.DeleteFunc(slices.Clone(members), func(m *Member) bool { return !match(m) })
}

// IDs returns the node IDs of some members.
func IDs(members []*Member) (ids []string) {
	for _, m := range members {
		ids = append(ids, m.ID)
	}
	return ids
}

// Placement describes some members for package placement, in their order.
func Placement(members []*Member) placement.Cluster {
	var table nodetable.Table
	infos := map[string]nodeinfo.Status{}
	for _, m := range members {
		table, infos[m.ID] = append(table, m.Node), m.Info
	}
	return plan.Placement(table, infos)
}

// Successor returns the replica to promote in a planned failover of m, nil if none is fit.
func (m *Member) Successor(replicas []*Member) *Member {
	best, _ := plan.ChooseSuccessor(plan.Planned, m.Info.Memory, replicas, func(r *Member) nodeinfo.Status { return r.Info })
	return best
}

// Choose returns the replica to promote, nil if none is fit.
func Choose(o plan.Occasion, replicas []*Member) *Member {
	best, _ := plan.ChooseReplica(o, replicas, func(m *Member) nodeinfo.Status { return m.Info })
	return best
}

// ByID returns the member with an ID, or nil.
func (s *Survey) ByID(id string) *Member {
	return first(s.Members, func(m *Member) bool { return m.ID == id })
}

// InCluster returns a member that knows an owner of any slot, or nil.
func (s *Survey) InCluster() *Member {
	return first(s.Members, func(m *Member) bool { return m.Covered() > 0 })
}

// Serving returns the members that are masters with slots.
func (s *Survey) Serving() []*Member {
	return all(s.Members, func(m *Member) bool { return !m.IsReplica() && m.Slots.Len() > 0 })
}

// ReplicasOf returns the members that follow a master.
func (s *Survey) ReplicasOf(id string) []*Member {
	return all(s.Members, func(m *Member) bool { return m.MasterID == id })
}

// Shard returns the connections to a member and to its replicas.
func (s *Survey) Shard(m *Member) (master topology.Process, replicas []topology.Process) {
	for _, r := range s.ReplicasOf(m.ID) {
		replicas = append(replicas, topology.Process{Name: r.Name, Do: r.Conn.Do})
	}
	return topology.Process{Name: m.Name, Do: m.Conn.Do}, replicas
}

// Tables returns the table of each member.
func (s *Survey) Tables() (tables []nodetable.Table) {
	for _, m := range s.Members {
		tables = append(tables, m.Table)
	}
	return tables
}

// covered returns the slots for which any member knows an owner.
func (s *Survey) covered() (slots slot.Set) {
	for _, m := range s.Members {
		known := m.Table.Covered()
		slots.AddAll(&known)
	}
	return slots
}

// oneCluster returns an error if two members belong to different clusters: they know no common node, and each knows an owner of the same slot.
// A MEET would merge these clusters, and the losers of the slots would discard their keys.
func (s *Survey) oneCluster() error {
	covered := make([]slot.Set, len(s.Members))
	for i, a := range s.Members {
		covered[i] = a.Table.Covered()
		if covered[i].Len() == 0 {
			continue
		}
		for j, b := range s.Members[:i] {
			if slices.ContainsFunc(a.Table, func(n nodetable.Node) bool { return b.Table.ByID(n.ID) != nil }) {
				continue
			}
			both := covered[i]
			both.AddAll(&covered[j])
			if both.Len() < covered[i].Len()+covered[j].Len() {
				return fmt.Errorf("%s and %s belong to different clusters, so one of them must be removed from the list of hosts", b.Name, a.Name)
			}
		}
	}
	return nil
}

// Absent returns the nodes of which a member knows and which have not answered, each with all that the members know of it: a
// member that has only heard of a node from others knows neither its name nor its slots. Standbys are left out.
func (s *Survey) Absent() nodetable.Table { return slices.DeleteFunc(s.absent(), s.isStandby) }

func (s *Survey) isStandby(n nodetable.Node) bool {
	isIt := func(listed nodeinfo.SiteNode) bool { return listed.ID == n.ID && listed.Role == nodeinfo.SiteStandby }
	return slices.ContainsFunc(s.Members, func(m *Member) bool { return slices.ContainsFunc(m.sites, isIt) })
}

// absent is Absent with the standbys.
func (s *Survey) absent() (nodes nodetable.Table) {
	for _, m := range s.Members {
		for _, seen := range m.Table {
			if s.ByID(seen.ID) != nil {
				continue
			}
			if nodes.ByID(seen.ID) == nil {
				nodes = append(nodes, nodetable.Node{ID: seen.ID})
			}
			n := nodes.ByID(seen.ID)
			n.Hostname, n.BusPort, n.MasterID = cmp.Or(n.Hostname, seen.Hostname), cmp.Or(n.BusPort, seen.BusPort), cmp.Or(n.MasterID, seen.MasterID)
			n.Flags, n.Connected = append(n.Flags, seen.Flags...), n.Connected || seen.Connected
			if seen.Slots.Len() > n.Slots.Len() {
				n.Slots = seen.Slots
			}
		}
	}
	return nodes
}

// failed reports whether a node is thought to be down.
func failed(n *nodetable.Node) bool { return n.Is("fail") || n.Is("fail?") || n.Is("noaddr") }
