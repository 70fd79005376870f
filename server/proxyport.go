package server

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/frontend"
	"kvorum/netloop"
	"kvorum/process"
	"kvorum/proxy"
	"kvorum/rules/cluster"
)

// plainPort keeps the proxy behind cluster-plain-port informed of the configuration and of the cluster.
type plainPort struct {
	s       *Server
	node    *proxy.Node
	changed chan struct{} // has a value while node does not know the newest View

	mu      sync.Mutex // guards the fields below, and is held while node is told a View
	address string     // where the node reaches itself; "" before the server listens
	tls     bool       // the connections to the nodes are encrypted
}

// A request of the plain port waits for as long as a failover may take. A master that falls silent gets its next ping up to half of
// cluster-node-timeout later, and has the whole of it to answer. The rest is for the election, in which replicas wait by their rank.
const (
	failoverTimeouts  = 2
	electionTime      = 2 * time.Second
	plainTimeoutMaxMs = 3600_000 // a longer cluster-node-timeout counts as this one
	fastTimeoutMinMs  = 5000     // with repl-fast-failover, so does a shorter one: slow commands and restarts take as long as ever
)

// newPlainPort returns nil if the configuration has no plain port.
func (s *Server) newPlainPort() *plainPort {
	if s.cfg.Int("cluster-plain-port") == 0 {
		return nil
	}
	p := &plainPort{s: s, changed: make(chan struct{}, 1)}
	p.node = proxy.NewNode(proxy.NodeOptions{
		Net: s.front.EventLoops(), Commands: s.eng.Table, Log: s.log, OutputMax: process.OutputLimit(), Script: s.scriptSource, Locate: p.locate,
		Refusals: &s.eng.Refusals,
	})
	s.front.OpenPlainPort(proxyPort{p.node, s})
	s.cfg.AfterAnyChange(func() error { // configure uses the sockets and certificates of the frontend
		if !p.begun() {
			return nil
		}
		return p.configure()
	})
	return p
}

// proxyPort is a proxy.Node as a frontend.ProxyPort. Neither of the two packages imports the other.
type proxyPort struct {
	*proxy.Node
	s *Server
}

// Ready implements frontend.ProxyPort. A node joins the cluster bus after its first load, and learns of no failover until then.
func (p proxyPort) Ready() bool { return p.s.files.Loaded() }

// Welcome implements frontend.ProxyPort.
func (p proxyPort) Welcome(c *netloop.Conn) frontend.LocalClient { return p.Node.Welcome(c) }

var _ proxy.Host = (*frontend.Client)(nil) // the proxy finds its Host by a type assertion, which would fail silently

// scriptSource is proxy.NodeOptions.Script.
func (s *Server) scriptSource(name []byte) []byte {
	if script := s.eng.Scripts.Find(name); script != nil {
		return []byte(script.Text)
	}
	return nil
}

// errors returns the errors that the proxy port has replied itself. They count as the server's. p may be nil.
func (p *plainPort) errors() proxy.ErrorCounts {
	if p == nil {
		return proxy.ErrorCounts{}
	}
	return p.node.Errors()
}

func (p *plainPort) begun() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.address != ""
}

// begin is called when the server listens, before it serves clients.
func (p *plainPort) begin() error {
	s := p.s
	s.cfgMu.RLock()
	defer s.cfgMu.RUnlock()
	if err := p.configure(); err != nil {
		return err
	}
	s.log.Noticef("Proxy port (cluster-plain-port) %d serves clients without cluster support", s.cfg.Int("cluster-plain-port"))
	s.done.Add(1)
	go s.guard(nil, p.follow)
	return nil
}

// configure gives the proxy the present settings. The caller holds the lock of the configuration.
func (p *plainPort) configure() error {
	cfg := p.s.cfg
	address, encryption := p.s.front.Sockets.NodeAccess()
	access := proxy.Access{TLS: encryption, Resolver: p.s.front.Resolver}
	if address == "" {
		return errors.New("cluster-plain-port needs the port for clients that the other nodes use: port, or tls-port with tls-cluster")
	}
	access.Password = cmp.Or(cfg.String("masterauth"), cfg.String("requirepass"))
	if cfg.String("masterauth") != "" {
		access.User = cfg.String("masteruser")
	}
	nodeTimeoutMs := min(cfg.Int("cluster-node-timeout"), plainTimeoutMaxMs)
	if cfg.Bool("repl-fast-failover") {
		nodeTimeoutMs = max(nodeTimeoutMs, fastTimeoutMinMs)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.node.Configure(proxy.NodeSettings{
		Access: access, Address: address, Source: cfg.String("bind-source-addr"), BulkMax: cfg.Int("proto-max-bulk-len"),
		Timeout:    failoverTimeouts*time.Duration(nodeTimeoutMs)*time.Millisecond + electionTime,
		SlowerThan: time.Duration(cfg.Int("slowlog-log-slower-than")) * time.Microsecond, SlowlogMax: int(cfg.Int("slowlog-max-len")),
		CertUsers: cfg.Enum("tls-auth-clients-user") != "off" && encryption != nil, Version: cfg.String("announce-version"),
	})
	if tls := access.TLS != nil; address != p.address || tls != p.tls {
		p.address, p.tls = address, tls
		p.show()
	}
	return nil
}

// certificatesChanged is called when the server has read changed files of certificates. The caller holds the lock of the configuration.
func (p *plainPort) certificatesChanged() {
	if p != nil && p.begun() {
		_ = p.configure() // the ports are as they were
	}
}

// viewChanged says that the node has a newer View. It never waits. Any goroutine.
func (p *plainPort) viewChanged() {
	if p == nil {
		return
	}
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// showEvery is the shortest time between two Views that the proxy is told: operators may move thousands of slots one by one. Meanwhile
// the proxy follows redirections.
const showEvery = 10 * time.Millisecond

// follow tells the proxy new Views until the server ends.
func (p *plainPort) follow() {
	defer p.s.done.Done()
	for {
		select {
		case <-p.s.stop:
			return
		case <-p.changed:
		}
		p.mu.Lock()
		p.show()
		p.mu.Unlock()
		time.Sleep(showEvery)
	}
}

// show tells the proxy the newest View. The caller holds mu.
func (p *plainPort) show() {
	v := p.s.cluster.latest.Load()
	published, numbers := &topology.View{Slots: make([]uint16, slot.Count)}, map[*cluster.Place]uint16{}
	for _, served := range v.Served() {
		m := served.Master
		if numbers[m] == 0 {
			shard := topology.Shard{Name: m.ID.String(), Master: topology.Node{Address: p.addressOf(m, v)}}
			for _, replica := range served.Replicas {
				if address := p.addressOf(replica, v); address != "" {
					shard.Candidates = append(shard.Candidates, address)
				}
			}
			slices.Sort(shard.Candidates)
			published.Shards = append(published.Shards, shard)
			numbers[m] = uint16(len(published.Shards))
		}
		for s := served.First; s <= served.Last; s++ {
			published.Slots[s] = numbers[m]
		}
	}
	for _, n := range v.Known() {
		address := p.addressOf(n, v)
		isCandidate := func(sh topology.Shard) bool { return slices.Contains(sh.Candidates, address) }
		if address != "" && numbers[n] == 0 && !slices.ContainsFunc(published.Shards, isCandidate) {
			published.Spares = append(published.Spares, address)
		}
	}
	slices.Sort(published.Spares)
	p.node.Show(published)
}

// addressOf returns where the proxy reaches a node of a View; "" if the View does not say. The caller holds mu.
func (p *plainPort) addressOf(n *cluster.Place, v *cluster.View) string {
	switch {
	case n.ID == v.Self.ID:
		return p.address
	case n.IP == "" || n.PortFor(p.tls) == 0:
		return ""
	}
	return client.Address(n.IP, n.PortFor(p.tls))
}

// locate implements proxy.NodeOptions.Locate. An address for clients may be out of the nodes' reach.
func (p *plainPort) locate(address string) string {
	v := p.s.eng.View()
	if len(v.Aliased) == 0 {
		return address
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range v.Aliased {
		for _, ipv6 := range [...]bool{false, true} {
			announced := n.For(cluster.Viewer{IPv6: ipv6})
			if port := announced.PortFor(p.tls); address == client.Address(announced.IP, port) || address == client.Address(announced.Hostname, port) {
				return cmp.Or(p.addressOf(n, v), address)
			}
		}
	}
	return address
}
