package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/internal/need"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
)

// A large cluster in which nothing happens, and then a tenth of its hosts vanish. Half of the nodes are
// masters. Packets arrive at once: only their number and size matter.

var flagNodes = need.CountFlag("nodes", 120, 200, "nodes of the large cluster")

const (
	idleTimeout = 15_000 // node timeout, ms
	idleWarmMs  = 20_000 // time after which traffic is measured, and for how long
	packetLen   = 2256   // packet without gossip
	typeAt      = 13     // low byte of a packet's type
	unusedFrom  = 2216   // bytes of a packet that Redis and Valkey leave zero
	unusedTo    = 2246
)

// crowd is a large cluster.
type crowd struct {
	t     *testing.T
	now   int64
	nodes []*idler
	queue []func()
	bytes int64

	dials, fails int64 // connection attempts and FAIL packets
	checks       int64 // of late Pings
	inGroups     bool
}

// idler is a node of a crowd.
type idler struct {
	id      int
	m       *cluster.Machine
	gone    bool
	refuses bool   // it is gone, and its host is not
	foreign bool   // stands for a node of Redis or Valkey
	out, in []wire // by number of the connection
}

// wire names the other end of a connection.
type wire struct {
	to   *idler
	link cluster.LinkID
}

func newCrowd(t *testing.T, size int) *crowd {
	c := &crowd{t: t, now: 1}
	masters := size / 2
	lines := make([]string, size)
	for i := range lines {
		lines[i] = fmt.Sprintf("%040x 10.0.0.1:1000@%d,,tls-port=0,shard-id=%040x slave %040x 0 1 %d connected\n", i, i, i%masters, i%masters, i%masters+1)
		if i < masters {
			lines[i] = strings.Replace(lines[i], fmt.Sprintf(" slave %040x", i), " master -", 1)
			lines[i] = fmt.Sprintf("%s %d-%d\n", lines[i][:len(lines[i])-1], i*slot.Count/masters, (i+1)*slot.Count/masters-1)
		}
	}
	text := strings.Join(lines, "")
	for i := range lines {
		m := cluster.New(cluster.Settings{Timeout: idleTimeout, ValidityFactor: 10, ReplicaPing: 10_000, Port: 1000, BusPort: i}, uint64(i))
		own := strings.Replace(text, lines[i], strings.Replace(strings.Replace(lines[i], " master", " myself,master", 1), " slave", " myself,slave", 1), 1)
		if err := m.Load([]byte(own + fmt.Sprintf("vars currentEpoch %d lastVoteEpoch 0\n", masters))); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, func(int) bool { return false })
		c.nodes = append(c.nodes, &idler{id: i, m: m, out: make([]wire, 1), in: make([]wire, 1)})
	}
	return c
}

func (c *crowd) view() cluster.ServerView {
	return cluster.ServerView{UnixMs: 1_700_000_000_000 + c.now, Offset: 1, Group: cluster.GroupView{InGroup: c.inGroups}}
}

// run lets some time pass.
func (c *crowd) run(ms int64) {
	const stepMs = 100
	for end := c.now + ms; c.now < end; c.now += stepMs / 10 {
		for i := int(c.now/10) % 10; i < len(c.nodes); i += 10 { // each node has its turn ten times a second
			if n := c.nodes[i]; !n.gone {
				n.m.Tick(c.now, c.view())
				c.obey(n)
				c.deliver()
			}
		}
	}
}

// deliver lets all packets arrive that are under way, and those that answer them.
func (c *crowd) deliver() {
	for len(c.queue) > 0 {
		next := c.queue[0]
		c.queue[0] = nil // packets of many nodes take much memory
		c.queue = c.queue[1:]
		next()
	}
}

func (c *crowd) step(n *idler, e cluster.Event) {
	if !n.gone {
		n.m.Step(c.now, c.view(), e)
		c.obey(n)
	}
}

// obey carries out what a node wants of the network.
func (c *crowd) obey(n *idler) {
	for _, out := range n.m.Take() {
		switch a := out.Do.(type) {
		case cluster.Dial:
			c.connect(n, a)
		case cluster.CheckDelivery:
			c.checks++
		case cluster.Send:
			c.pass(n, a)
		}
	}
}

func (c *crowd) connect(n *idler, d cluster.Dial) {
	to := c.nodes[d.Port]
	for uint64(len(n.out)) <= uint64(d.Link) {
		n.out = append(n.out, wire{})
	}
	c.dials++
	if to.refuses {
		c.queue = append(c.queue, func() { c.step(n, cluster.LinkDown{Link: d.Link, Refused: true}) })
	}
	if to.gone {
		return // the host does not answer
	}
	accepted := cluster.LinkID(len(to.in)) | cluster.Inbound
	to.in = append(to.in, wire{n, d.Link})
	n.out[d.Link] = wire{to, accepted}
	c.queue = append(c.queue, func() {
		c.step(to, cluster.Accepted{Link: accepted, Local: hostIP, Remote: hostIP})
		c.step(n, cluster.LinkUp{Link: d.Link, Local: hostIP, Remote: hostIP})
	})
}

// crash ends the process of a node, which closes its connections.
func (c *crowd) crash(n *idler) {
	n.gone, n.refuses = true, true
	for _, w := range slices.Concat(n.in, n.out) {
		if w.to != nil {
			c.step(w.to, cluster.LinkDown{Link: w.link})
		}
	}
}

func (c *crowd) pass(n *idler, s cluster.Send) {
	w := n.wire(s.Link)
	c.bytes += int64(len(s.Packet))
	if bus.Type(s.Packet[typeAt]) == bus.Fail {
		c.fails++
	}
	if w.to.foreign {
		c.checkForeign(s.Packet)
	}
	if n.foreign || w.to.foreign { // neither writes these bytes nor reads them
		s.Packet = slices.Clone(s.Packet)
		clear(s.Packet[unusedFrom:unusedTo])
	}
	c.queue = append(c.queue, func() { c.step(w.to, &cluster.Received{Link: w.link, Packet: s.Packet}) })
}

// checkForeign checks a packet for a node of another server, which would write a warning about anything new in it.
func (c *crowd) checkForeign(packet []byte) {
	var p bus.Packet
	if ok, err := p.Parse(packet); !ok || len(p.Heard.Ages) > 0 || len(p.Unknown) > 0 {
		c.t.Fatalf("a node of another server gets what only kvorum understands: %v", err)
	}
}

func (n *idler) wire(link cluster.LinkID) wire {
	if link&cluster.Inbound != 0 {
		return n.in[link&^cluster.Inbound]
	}
	return n.out[link]
}

// textbookBytes returns how many bytes each node of an idle Redis Cluster sends in a second. Every second a node
// pings the one of five that it heard of longest ago, and at once every node of which it has heard nothing for
// half of the node timeout. A packet tells of a tenth of the nodes when they were heard last.
func textbookBytes(size int) int64 {
	random := rand.New(rand.NewPCG(1, 1))
	heard := make([][]int32, size) // time at which a node was heard last, as another one knows
	for i := range heard {
		heard[i] = make([]int32, size)
		for j := range heard[i] {
			heard[i][j] = -random.Int32N(idleTimeout / 2)
		}
	}
	bytes := int64(0)
	send := func(from, to int) {
		entries := max(size/10, 3)
		for range entries {
			about := random.IntN(size)
			heard[to][about] = max(heard[to][about], heard[from][about]/1000*1000)
		}
		bytes += packetLen + int64(entries)*bus.GossipLen
	}
	for now := int32(0); now < 2*idleWarmMs; now += 100 {
		if now == idleWarmMs {
			bytes = 0
		}
		for i := range size {
			ping := func(j int) {
				send(i, j)
				send(j, i)
				heard[i][j] = now
			}
			if (int(now/100)+i)%10 == 0 {
				oldest := random.IntN(size)
				for range 4 {
					if j := random.IntN(size); heard[i][j] < heard[i][oldest] {
						oldest = j
					}
				}
				ping(oldest)
			}
			for j := range size {
				if j != i && now-heard[i][j] > idleTimeout/2 {
					ping(j)
				}
			}
		}
	}
	return bytes * 1000 / idleWarmMs / int64(size)
}

// An idle node sends at most half of what one of Redis sends, and yet all nodes know within two node timeouts
// who has vanished.
func TestLargeClusters(t *testing.T) {
	t.Parallel()
	size := flagNodes()
	c := newCrowd(t, size)
	c.run(idleWarmMs)
	c.bytes = 0
	c.run(idleWarmMs)
	have, textbook := c.bytes*1000/idleWarmMs/int64(size), textbookBytes(size)
	t.Logf("%d nodes send %d bytes per second each, those of Redis %d: %.2f", size, have, textbook, float64(have)/float64(textbook))
	if 2*have > textbook {
		t.Error("more than half")
	}
	c.lose()
}

// The watch for silent hosts begins only when a Pong is late.
func TestIdleClusterChecksNoHost(t *testing.T) {
	t.Parallel()
	c := newCrowd(t, 100)
	c.inGroups = true
	for _, n := range c.nodes {
		n.m.Configure(cluster.Settings{Timeout: clusterTimeout, FastFailover: true, Port: 1000, BusPort: n.id})
	}
	c.run(2 * clusterTimeout)
	if c.checks > 0 {
		t.Errorf("%d checks while all nodes answer", c.checks)
	}
	c.nodes[0].gone = true
	c.run(clusterTimeout)
	if c.checks == 0 {
		t.Error("no check of a master that has vanished")
	}
}

// Nodes of other servers get the gossip that they understand, and they learn as soon as all others who has vanished.
func TestLargeClustersWithOtherServers(t *testing.T) {
	need.Long(t)
	t.Parallel()
	c := newCrowd(t, 120)
	for i := 0; i < len(c.nodes); i += 4 {
		c.nodes[i].foreign = true
	}
	c.run(2 * idleWarmMs)
	c.lose()
}

// lose lets a tenth of the nodes vanish, and waits until all others know.
func (c *crowd) lose() {
	for i := 0; i < len(c.nodes); i += 10 {
		c.nodes[i].gone = true
	}
	began := c.now
	for !c.agree() {
		if c.now-began > 2*idleTimeout {
			c.t.Fatal("not all nodes know who is gone")
		}
		c.run(100)
	}
	c.t.Logf("all nodes know after %d ms", c.now-began)
}

// agree reports whether all nodes know who is gone.
func (c *crowd) agree() bool {
	for _, n := range c.nodes {
		for i := 0; i < len(c.nodes) && !n.gone; i += 10 {
			if n.m.Find(fmt.Appendf(nil, "%040x", i)).Flags&bus.Down == 0 {
				return false
			}
		}
	}
	return true
}
