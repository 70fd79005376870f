package topology

// The nodes of a cluster are asked in turn for CLUSTER NODES: one in a regular round, several in an urgent one. The
// seeds are asked only while no node that was learned answers. Each answer is merged into the table of slots
// (slots.go), unless it comes from another cluster, or from a site that has been replaced (sites.go).

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
)

const (
	urgentAskCount = 3               // nodes that an urgent round asks
	seedsAfter     = 2 * time.Second // silence of all learned nodes after which the seeds are asked
)

var errForeignNode = errors.New("the server belongs to another cluster, or to none")

// FollowCluster follows the cluster of the nodes Options.Seeds. The first view is told when a node has answered that
// knows the master of a slot. It returns at once.
func FollowCluster(ctx context.Context, o Options) *Follower {
	f := newFollower(ctx, o, "the nodes of the cluster have not answered yet")
	c := &cluster{f: f, members: map[string]*member{}, slots: newTable(), seedTables: make([]nodetable.Table, len(o.Seeds)), began: time.Now()}
	for _, address := range o.Seeds {
		c.seeds = append(c.seeds, f.newSource("node", address, o.DialServer))
	}
	if own := o.Memory.Nodes.Myself(); own != nil && own.Host != "" && slices.Equal(o.Memory.Seeds, o.Seeds) {
		c.recalled, c.checksSeeds = true, o.SeedsMayMove
		byName := o.Memory.ByName || slices.Contains(o.Seeds, net.JoinHostPort(own.Hostname, strconv.Itoa(own.Port)))
		c.merge(nodes{lines: o.Memory.Nodes, myself: own, byName: byName}, &source{dial: o.DialServer, askedAt: c.began})
	}
	return f.start(c)
}

// cluster is the finder that asks the nodes of a cluster.
type cluster struct {
	f       *Follower
	seeds   []*source
	members map[string]*member // by ID
	turns   []*member          // all members; the first one is asked next
	slots   *table

	seedTables []nodetable.Table // the newest answer of each seed; nil if it has failed
	newest     nodes             // the newest answer that was merged
	current    nodetable.Table   // the newest table of the highest site generation
	superseded nodetable.Table   // the last table before the newest promotion of a site

	recalled    bool // the cluster is that of Options.Memory
	checksSeeds bool // the seeds are still to be asked whether they were pointed to another cluster

	began      time.Time
	roundAt    time.Time // when the newest round began
	answeredAt time.Time // when a node of the cluster has last answered
	lostAt     time.Time // when the first round after that answer began; zero before it
	waited     bool      // the first answers are in, or are no longer waited for
}

// member is a node of the cluster.
type member struct {
	id       string
	source   *source   // nil while the address is unknown
	listedAt time.Time // when an answer has last listed the node
	masterID string    // ID of the master if the node is a replica; else ""
	serves   bool      // the table gives the node a slot
	down     bool      // the cluster agrees that the node has failed
	disputed bool      // an answer disagrees with the table about a slot of this node, so the next round asks it

	noFailover bool // a replica with the flag nofailover, which every standby has
}

// nodes is the answer of one node.
type nodes struct {
	lines  nodetable.Table // without the nodes that are only being met
	myself *nodetable.Node
	byName bool // the cluster wants clients to use host names
}

func (c *cluster) round(urgent bool) {
	c.roundAt = time.Now()
	if c.lostAt.IsZero() {
		c.lostAt = c.roundAt
	}
	count := 1
	if urgent || !within(c.lostAt, idleEvery/2) {
		count = urgentAskCount
	}
	disputes := urgentAskCount
	for _, m := range c.turns {
		if disputes > 0 && m.disputed && m.source != nil && m.source.mayAsk(urgent) {
			disputes--
			c.askMember(m, urgent)
		}
	}
	for range count {
		c.askNext(urgent)
	}
	if !urgent {
		c.askStandby()
	}
	if c.slots.isEmpty() || c.checksSeeds || !within(c.lostAt, seedsAfter) {
		c.askSeeds(urgent)
	}
}

// askNext asks the member whose turn it is, among those that the round has not asked yet. If all members have failed,
// it asks the seeds.
func (c *cluster) askNext(urgent bool) {
	for i, m := range c.turns {
		if s := m.source; s != nil && s.mayAsk(urgent) && s.askedAt.Before(c.roundAt) {
			c.turns = append(slices.Delete(c.turns, i, i+1), m)
			c.askMember(m, urgent)
			return
		}
	}
	if c.allMembersFail() {
		c.askSeeds(urgent)
	}
}

func (c *cluster) allMembersFail() bool {
	return !slices.ContainsFunc(c.turns, func(m *member) bool { return m.source != nil && m.source.problem == "" })
}

func (c *cluster) askMember(m *member, urgent bool) {
	s := m.source
	m.disputed = false
	ask(s, askClusterNode, func(answer nodes, err error) {
		err = cmp.Or(err, c.checkGeneration(answer))
		if err == nil && !c.belongs(answer) {
			err = errForeignNode
			s.hangUp()
		}
		if s.note(err) {
			c.merge(answer, s)
			c.waited = c.waited || c.recalled // the seeds have no say
		} else {
			c.askNext(urgent)
		}
	})
}

// askSeeds asks all seeds. Only they can bring another cluster: if it has half of them, and the old one has been silent for long.
func (c *cluster) askSeeds(urgent bool) {
	for i, s := range c.seeds {
		if !s.mayAsk(urgent) || !s.askedAt.Before(c.roundAt) {
			continue
		}
		ask(s, askClusterNode, func(answer nodes, err error) {
			s.hangUp()
			c.seedTables[i] = answer.lines
			err = cmp.Or(err, c.checkGeneration(answer))
			switch {
			case err != nil || c.belongs(answer):
			case c.checksSeeds && !slices.ContainsFunc(c.seedTables, func(t nodetable.Table) bool { return !nodetable.Related(answer.lines, t) }):
				c.beginAnew("all seeds now lead to another cluster, so that of %s is followed", s)
			case c.f.published == nil && !c.recalled && c.votes(answer) > c.votes(c.newest):
				c.beginAnew("most seeds are nodes of another cluster than the first that answered, so the cluster of %s is followed", s)
			case c.lostAt.IsZero() || within(c.lostAt, anewAfter) || !slices.ContainsFunc(answer.lines, hasSlots) || !c.isBacked(answer):
				err = errForeignNode
			default:
				c.beginAnew("no node of the cluster answers, so the new cluster of %s is followed", s)
			}
			if s.note(err) {
				c.merge(answer, s)
			}
			if !slices.ContainsFunc(c.seeds, func(s *source) bool { return s.busy }) {
				c.waited, c.checksSeeds = true, false
			}
		})
	}
}

// votes returns how many seeds are nodes of the cluster of an answer.
func (c *cluster) votes(answer nodes) int {
	return nodetable.Votes(answer.lines, c.f.options.Seeds, c.seedTables)
}

// isBacked reports whether at least half of the seeds are nodes of the cluster of an answer.
func (c *cluster) isBacked(answer nodes) bool { return 2*c.votes(answer) >= len(c.seeds) }

// beginAnew forgets the cluster in favor of that of a seed. why is the format of a line for the log, with the seed's address.
func (c *cluster) beginAnew(why string, seed *source) {
	c.f.logf(logx.LevelWarning, why, seed.address)
	for _, m := range c.turns {
		m.setSource(nil)
	}
	c.members, c.turns, c.slots = map[string]*member{}, nil, newTable()
	c.current, c.superseded = nil, nil
}

// belongs reports whether an answer comes from the cluster that is followed: whether it lists a master of the table. The
// node that answers counts only if it still has one of its slots, since a node keeps its ID when it is reset and joins
// another cluster.
func (c *cluster) belongs(answer nodes) bool {
	if c.slots.isEmpty() || c.isPromoted(answer) {
		return true
	}
	if m := c.members[answer.myself.ID]; m != nil && c.slots.sharesSlot(m, answer.myself) {
		return true
	}
	if only := c.slots.masters; len(only) == 1 && only[0].source != nil && only[0].source.problem != "" &&
		c.newest.lines.ByID(answer.myself.ID) != nil && hasSlots(*answer.myself) {
		return true // the node was still in the cluster at the last poll, and may have replaced the only master and forgotten it
	}
	return slices.ContainsFunc(answer.lines, func(n nodetable.Node) bool {
		m := c.members[n.ID]
		return m != nil && m.serves && n.ID != answer.myself.ID
	})
}

// merge learns from the answer of a node of the cluster.
func (c *cluster) merge(answer nodes, from *source) {
	if c.answeredAt.IsZero() {
		c.f.after(startGrace, func() { c.waited = c.waited || 2*c.votes(c.newest) > len(c.seeds) && !c.mayHaveStandbys() })
		c.f.after(idleEvery/2, func() { c.waited = true }) // the first answer may have come from another cluster
	}
	c.notePromotion(answer, from)
	c.newest, c.answeredAt = answer, time.Now()
	for i := range answer.lines {
		n := &answer.lines[i]
		m := c.members[n.ID]
		if m == nil {
			m = &member{id: n.ID}
			c.members[n.ID], c.turns = m, append(c.turns, m)
		}
		m.listedAt, m.masterID, m.down = c.answeredAt, n.MasterID, n.Is("fail")
		m.noFailover = n.IsReplica() && n.Is("nofailover")
		c.locate(m, n, answer, from)
	}
	for _, move := range c.slots.merge(answer, c.members, from.askedAt) {
		c.logMove(move)
	}
	c.turns = slices.DeleteFunc(c.turns, func(m *member) bool {
		if within(m.listedAt, forgetAfter) || m.serves {
			return false
		}
		m.setSource(nil)
		delete(c.members, m.id)
		return true
	})
	if hasSlots(*answer.myself) || !c.mastersAreReplaced() {
		c.lostAt = time.Time{}
	}
}

// mastersAreReplaced reports whether other servers have the addresses of all masters. A replica that is left over is then no sign of life.
func (c *cluster) mastersAreReplaced() bool {
	return len(c.slots.masters) > 0 && !slices.ContainsFunc(c.slots.masters, func(m *member) bool {
		return m.source != nil && m.source.problem != reason(errForeignNode)
	})
}

// locate sets the address of a member from its line in an answer. A node may have a wrong idea of its own address, and
// an old one of a node that it is not connected to: such an address replaces only one that does not work, unless the
// cluster has no other node.
func (c *cluster) locate(m *member, n *nodetable.Node, answer nodes, from *source) {
	address := ""
	switch {
	case answer.byName && n.Hostname != "" && n.Port != 0:
		address = net.JoinHostPort(n.Hostname, strconv.Itoa(n.Port))
	case n.Host != "" && n.Port != 0 && !n.Is("noaddr"):
		address = net.JoinHostPort(strings.Trim(n.Host, "[]"), strconv.Itoa(n.Port))
	case n == answer.myself: // a node learns its IP address from the first node that it meets
		address = from.address
	}
	if address == "" || m.address() == address {
		return
	}
	reliable := n.Connected && n != answer.myself || len(answer.lines) == 1 && (n.Host != "" || answer.byName)
	if m.source != nil && m.source.problem == "" && !reliable {
		return
	}
	if m.source != nil {
		c.f.logf(logx.LevelNotice, "the node %s is now at %s instead of %s", m.id, address, m.address())
	}
	m.setSource(c.f.newSource("node", address, from.dial))
}

func (c *cluster) logMove(m move) {
	switch {
	case m.to == nil:
		c.f.logf(logx.LevelWarning, "%s no longer serves %s", m.from.address(), m.what())
	case m.from == nil:
		c.f.logf(logx.LevelNotice, "the master of %s is %s", m.what(), m.to.address())
	case m.from.serves: // a resharding moves thousands of slots, one by one
		c.f.logf(logx.LevelVerbose, "the master of %s is now %s instead of %s", m.what(), m.to.address(), m.from.address())
	default:
		c.f.logf(logx.LevelWarning, "the master of %s is now %s instead of %s", m.what(), m.to.address(), m.from.address())
	}
}

func (c *cluster) findings() findings {
	found := findings{ready: c.waited && (c.f.published != nil || !c.slots.isEmpty()), slots: c.slots.indexes, problem: c.problem(), memory: Memory{Nodes: c.newest.lines, ByName: c.newest.byName}}
	replicas := map[string][]string{} // by the ID of their master
	for _, m := range c.turns {
		if m.down || m.source == nil || m.serves {
			continue
		}
		if m.masterID == "" {
			found.spares = append(found.spares, m.address())
		} else {
			replicas[m.masterID] = append(replicas[m.masterID], m.address())
		}
	}
	for _, m := range c.slots.masters {
		found.groups = append(found.groups, group{name: m.id, master: m.address(), replicas: replicas[m.id]})
	}
	return found
}

func (c *cluster) problem() string {
	seedAnswers := slices.ContainsFunc(c.seeds, func(s *source) bool { return s.problem == "" && (s.busy || s.fresh()) })
	switch {
	case len(c.seeds) == 0:
		return "there is no node of the cluster to ask"
	case !c.waited && within(c.began, idleEvery):
		return ""
	case !within(c.answeredAt, freshFor), c.allMembersFail() && !seedAnswers:
		return "no node of the cluster answers (" + c.seeds[0].trouble() + ")"
	case c.slots.isEmpty():
		return "no node of the cluster has slots"
	case c.slots.unserved > 0:
		return "some slots of the cluster have no master"
	}
	return ""
}

func (m *member) address() string {
	if m.source == nil {
		return ""
	}
	return m.source.address
}

func (m *member) setSource(s *source) {
	if m.source != nil {
		m.source.close()
	}
	m.source = s
}

// askClusterNode asks a node what it knows. The ports in the reply are those for the kind of connection that asks, with
// or without TLS.
func askClusterNode(c *client.Conn) (nodes, error) {
	v, err := c.Call("CLUSTER", "NODES")
	if err != nil {
		return nodes{}, err
	}
	lines, err := nodetable.Parse(string(v.Str))
	lines = lines.Known()
	own := lines.Myself()
	if err != nil || own == nil {
		return nodes{}, errors.New("the reply to CLUSTER NODES cannot be read")
	}
	answer := nodes{lines: lines, myself: own}
	if !slices.ContainsFunc(lines, func(n nodetable.Node) bool { return n.Hostname != "" }) {
		return answer, nil
	}
	// CLUSTER SLOTS names each master as redirections do, according to cluster-preferred-endpoint-type.
	if v, err = c.Do("CLUSTER", "SLOTS"); err != nil {
		return nodes{}, err
	}
	if err := client.ErrorOf(v); client.IsReply(err, "CLUSTERDOWN") { // a fenced node
		return nodes{}, err
	}
	endpoints := map[string]bool{}
	for _, served := range v.Elems {
		if len(served.Elems) > 2 && len(served.Elems[2].Elems) > 0 {
			endpoints[string(served.Elems[2].Elems[0].Str)] = true
		}
	}
	answer.byName = slices.ContainsFunc(lines, func(n nodetable.Node) bool { return n.Hostname != "" && endpoints[n.Hostname] })
	return answer, nil
}
