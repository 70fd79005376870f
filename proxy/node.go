package proxy

import (
	"time"

	"kvorum/base/logx"
	"kvorum/base/refusal"
	"kvorum/client/topology"
	"kvorum/command"
	"kvorum/netloop"
	"kvorum/proxy/backend"
)

// Node is the proxy inside of a node of a cluster, behind the node's plain port. It has one pool, the node's cluster, and runs on the
// event loops of the server, which listens, admits clients, and passes on the events of the connections that belong to the Node.
//
//	client ─► LocalClient ─┬─ own keys ─► the server executes the requests directly
//	                       └─ session ──► connections to all masters, the node itself among them
type Node struct {
	handler // gets the events of the connections for which Owns holds, and every Tick
	pool    *Pool
	loops   []nodeLoop // by netloop.Loop.ID

	hasMasters bool // in the newest view

	script func(name []byte) []byte    // NodeOptions.Script
	locate func(address string) string // NodeOptions.Locate
}

// nodeLoop is what one event loop has of a Node.
type nodeLoop struct {
	address string  // NodeSettings.Address
	layout  *layout // for which self was found
	// self stands for direct writes among the connections that WAIT looks at; it has no socket. nil if the node is not a master in layout.
	self *backend.Conn
}

// NodeOptions are what NewNode needs.
type NodeOptions struct {
	Net       *netloop.Server
	Commands  *command.Table
	Log       *logx.Logger
	OutputMax int64 // bytes of replies that may wait for earlier ones
	// Script returns the source of a script in the node's own cache, or nil. Any event loop calls it.
	Script func(name []byte) []byte
	// Locate returns where the Node reaches the node that a redirection names by its address for clients. Any event loop calls it.
	Locate func(address string) string
	// Refusals are the node's, to which the Node adds its own.
	Refusals *refusal.Recent
}

// NodeSettings are the settings of the server that a Node follows.
type NodeSettings struct {
	Access     Access        // for the nodes of the cluster
	Address    string        // address of the node itself, as views name it
	Source     string        // local address of connections to other nodes; "" for any
	BulkMax    int64         // bytes of one argument
	Timeout    time.Duration // Timeout and the fields below mean what they mean in PoolOptions
	SlowerThan time.Duration
	SlowlogMax int
	Version    string // announce-version
	// CertUsers says that nodes take a connection without AUTH for the user that its certificate names.
	CertUsers bool
}

// nodePool is the name of the pool of a Node.
const nodePool = "cluster-plain-port"

// NewNode returns a Node that knows no masters yet. Configure has to be called before the first client comes.
func NewNode(o NodeOptions) *Node {
	p := newProxy(o.Log, o.Commands, o.OutputMax/int64(len(o.Net.Loops())))
	p.useLoops(o.Net)
	n := &Node{handler: handler{p}, pool: newPool(p, nodeSetup(&NodeSettings{})), loops: make([]nodeLoop, len(p.loops)), script: o.Script, locate: o.Locate}
	p.node, n.pool.errors.recent = n, o.Refusals
	return n
}

// Errors returns the errors that the Node has replied itself. Any goroutine.
func (n *Node) Errors() ErrorCounts { return n.pool.errors.read() }

// ResetErrors zeroes what Errors returns. Any goroutine.
func (n *Node) ResetErrors() { n.pool.errors.reset() }

func nodeSetup(set *NodeSettings) *setup {
	o := &PoolOptions{
		Name: nodePool, Kind: Cluster, Access: set.Access, RefuseCrossPlace: true, CloseOnLoss: true, Clients: ClientOptions{ServerUsers: true},
		Timeout: set.Timeout, SlowerThan: set.SlowerThan, SlowlogMax: set.SlowlogMax,
	}
	return &setup{options: o, settings: o.backendSettings()}
}

// Configure takes settings into use. Any goroutine.
func (n *Node) Configure(set NodeSettings) {
	pool := n.pool
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if old := n.proxy.nodeSettings.Swap(&set); old != nil && *old == set {
		return
	}
	for i, lp := range n.proxy.loops {
		lp.net.Post(func() {
			lp.limits.MaxBulk = set.BulkMax // a node would end a connection, which many clients share, because of a longer argument
			n.loops[i] = nodeLoop{address: set.Address}
		})
	}
	if pool.setup.options.Access != set.Access {
		pool.servers = nil // the connections to the known servers are of no use any more
	}
	pool.setup = nodeSetup(&set)
	pool.change()
}

// Show tells the Node who the masters are. When the last one is gone, the node has left its cluster, as after CLUSTER RESET. Its clients
// are disconnected then, or those that wait would wait forever. One goroutine at a time.
func (n *Node) Show(v *topology.View) {
	n.pool.show(v)
	hasLeft := n.hasMasters && len(v.Shards) == 0
	n.hasMasters = len(v.Shards) > 0
	if !hasLeft {
		return
	}
	for _, b := range n.pool.loopPools {
		b.loop.net.Post(func() { b.eachClient(func(s *session) { s.conn.Close() }) })
	}
}

// announcedVersion returns the version of Redis that HELLO names.
func (p *Proxy) announcedVersion() string {
	if set := p.nodeSettings.Load(); set != nil && set.Version != "" {
		return set.Version
	}
	return command.RedisVersion
}

// SourceFor implements backend.Owner.
func (b *loopPool) SourceFor(address string) string {
	if set := b.loop.proxy.nodeSettings.Load(); set != nil && address != set.Address {
		return set.Source
	}
	return ""
}

// selfConn returns nodeLoop.self for the present layout of a loopPool.
func (n *Node) selfConn(b *loopPool) *backend.Conn {
	nl := &n.loops[b.loop.net.ID]
	if nl.layout != b.layout {
		nl.layout, nl.self = b.layout, nil
		for _, p := range b.masters {
			if p.Address() == nl.address {
				nl.self = &backend.Conn{Backend: p}
			}
		}
	}
	return nl.self
}

// Owns reports whether a connection of the event loops is one that the Node has made to a node.
func (*Node) Owns(c *netloop.Conn) bool {
	_, is := c.Data.(*backend.Conn)
	return is
}

// Stop is called before the event loops end: no further connections are made.
func (n *Node) Stop() { n.proxy.end() }

// Close is called after the event loops have ended.
func (n *Node) Close() { n.proxy.endJobs() }
