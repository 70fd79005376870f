package up

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvorum/base/logx"
	"kvorum/certs"
	"kvorum/client"
	"kvorum/netloop"
	"kvorum/process"
	"kvorum/route"
	"kvorum/route/place"
	"kvorum/route/view"
)

// A master with replicas gets one address that follows the master, for programs that know neither Sentinels nor failovers. It is a proxy
// with a pool of one server, which runs in this process. The pool asks the Sentinels for the master; without Sentinels it is told what
// the nodes say about their roles. Clients authenticate as users of the servers, so the address lets in whoever the master does.

const (
	// Files of the proxy in the folder of a deployment.
	addressFile = "proxy.address" // the file has the address of the proxy while it runs
	proxyLog    = "proxy.log"

	// proxyTimeout is how long a request waits for a master: longer than a failover takes, or the restart of a killed node.
	proxyTimeout = 30 * time.Second
)

// masterProxy is the proxy behind the address that follows the master.
type masterProxy struct {
	*route.Proxy
	pool   route.PoolOptions
	master int           // without Sentinels: port of the node that gets the requests
	claims map[int]claim // by the ports of the other nodes
}

// claim says when a node that calls itself a master gets the requests in place of the present one.
type claim uint8

const (
	noClaim    claim = iota // never: it has been a master beside the present one, so it has old data
	whenEnded               // when the present master has ended or is a replica: one look has seen both as masters, at different moments
	whenSilent              // also when the present master does not answer: it was a replica when that one last answered
)

// openProxy starts the proxy of a deployment with one master and replicas, and returns what ends it. A deployment works without the
// proxy, so nothing that goes wrong here keeps it from running.
func (r *run) openProxy() (end func()) {
	if r.d.Kind != replication && r.d.Kind != sentinel {
		return func() {}
	}
	end, err := r.startProxy()
	if err != nil {
		r.say("The master endpoint is disabled: %v.", err)
		return func() {}
	}
	return end
}

func (r *run) startProxy() (end func(), err error) {
	address := filepath.Join(r.dir, addressFile)
	if err := os.Remove(address); err != nil && !errors.Is(err, fs.ErrNotExist) { // a program that was killed has left its file
		return nil, err
	}
	p := &masterProxy{master: r.mostFollowed(), claims: map[int]claim{}}
	pool, err := r.proxyPool(r.d.Port+plainOffset, p.master)
	if err != nil {
		return nil, err
	}
	log, err := openLog(filepath.Join(r.dir, proxyLog))
	if err != nil {
		return nil, err
	}
	const inputMax, inputShare = 1 << 30, 4 // as in kvorum proxy
	p.Proxy, err = route.New(route.Options{
		Pools: []route.PoolOptions{pool}, Log: logx.New(logx.Options{Stdout: log}), Loops: 1,
		OutputMax: process.OutputLimit(), InputMax: process.BufferLimit(inputMax, inputShare),
	})
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	if err := p.Listen(); err != nil {
		return nil, errors.Join(err, p.Close(), log.Close())
	}
	p.Start()
	if r.d.Kind == replication {
		p.show()
	}
	p.pool = pool
	r.proxy = p
	r.followMaster()
	_ = os.WriteFile(address, []byte(pool.Listen.Addr), 0o644) // without this file, status does not name the address
	return func() {
		_, _, _ = p.Close(), os.Remove(address), log.Close() // the program is about to end, and the next start removes the file, too
	}, nil
}

// proxyPool returns the pool of a proxy that listens on a port. master is the port of the present master.
func (r *run) proxyPool(port, master int) (route.PoolOptions, error) {
	const backlog, slowlogMax = 511, 128 // the defaults of a server
	trust := r.nodes[0].health.trust
	o := route.PoolOptions{
		Name: masterName, Kind: route.Sentinels, Timeout: proxyTimeout, SlowerThan: 10 * time.Millisecond, SlowlogMax: slowlogMax, CloseOnLoss: true,
		Listen:  netloop.ListenOptions{Network: "tcp", Addr: client.Address(host, port), Backlog: backlog},
		Place:   place.Options{Servers: []place.Server{{Name: masterName, Host: host, Port: master, Weight: 1}}},
		Clients: route.ClientOptions{ServerUsers: true, CheckEachLogin: true},
		Access:  route.Access{TLS: trust, Password: r.nodes[master-r.d.Port].health.password}, SentinelAccess: route.Access{TLS: trust},
	}
	for _, n := range r.nodes {
		if n.role == isSentinel {
			o.Sentinels = append(o.Sentinels, client.Address(host, n.port))
		}
	}
	if !r.d.TLS {
		return o, nil
	}
	folder := filepath.Join(r.dir, tlsFolder)
	loaded, err := certs.Load(&certs.Settings{CertFile: filepath.Join(folder, certs.CreatedCert), KeyFile: filepath.Join(folder, certs.CreatedKey)})
	if err == nil {
		o.Clients.TLS = loaded.Server
	}
	return o, err
}

// servesAsMaster reports whether the node has answered the newest look as a master that has its data.
func (n *node) servesAsMaster() bool {
	return n.hasData() && !silent(&n.seen) && !n.seen.loading && n.seen.master == 0
}

// mostFollowed returns the port of the master with the most replicas. After a failover by hand there may be two masters.
func (r *run) mostFollowed() (port int) {
	replicas := map[int]int{}
	for _, n := range r.nodes {
		replicas[n.seen.master]++
	}
	port, most := r.d.Port, -1
	for _, n := range r.nodes {
		if n.servesAsMaster() && replicas[n.port] > most {
			port, most = n.port, replicas[n.port]
		}
	}
	return port
}

// followMaster tells the proxy of a deployment without Sentinels when the newest look has found another master. The proxy stays with its
// node for as long as this is a master, and then turns to a replica that is promoted afterwards, to the master that its node follows, or
// to the one that has got its replicas. A replica that was detached earlier lacks the later writes.
func (r *run) followMaster() {
	p := r.proxy
	if p == nil || r.d.Kind != replication {
		return
	}
	present := r.nodes[p.master-r.d.Port]
	for _, n := range r.nodes {
		if n.seen.master != 0 {
			p.claims[n.port] = whenSilent
		} else if n.servesAsMaster() && present.servesAsMaster() && p.claims[n.port] > noClaim {
			p.claims[n.port]--
		}
	}
	if present.servesAsMaster() {
		return
	}
	next, needed := 0, whenSilent
	if present.ended() || present.seen.master != 0 {
		needed = whenEnded
	}
	isFollowed := func(master *node) bool {
		return slices.ContainsFunc(r.nodes, func(n *node) bool { return n.seen.master == master.port })
	}
	for _, n := range r.nodes {
		hasItsReplicas := present.ended() && isFollowed(n) && !isFollowed(present)
		if n.servesAsMaster() && (n.port == present.seen.master || next == 0 && (p.claims[n.port] >= needed || hasItsReplicas)) {
			next = n.port
		}
	}
	if next != 0 {
		p.master = next
		delete(p.claims, next)
		p.show()
	}
}

// followPassword gives the proxy the password that the master has now. The proxy needs it for its own connections, such as those for
// Pub/Sub.
func (r *run) followPassword() {
	p := r.proxy
	if p == nil {
		return
	}
	master := r.nodes[p.master-r.d.Port]
	if r.d.Kind == sentinel {
		master = r.nodes[r.mostFollowed()-r.d.Port]
	}
	if !master.servesAsMaster() {
		return
	}
	password := master.health.password
	if password == p.pool.Access.Password {
		return
	}
	p.pool.Access.Password = password
	if err := p.Reload([]route.PoolOptions{p.pool}); err != nil {
		r.event("the master endpoint cannot use the new password: %v", err)
	} else if r.d.Kind == replication {
		p.show()
	}
}

// show tells the pool its master.
func (p *masterProxy) show() {
	p.Show(&view.View{Shards: []view.Shard{{Name: masterName, Master: view.Node{Address: client.Address(host, p.master)}}}})
}

// proxyOf returns the address that follows the master of a running deployment, or "".
func proxyOf(dir string) string {
	address, _ := os.ReadFile(filepath.Join(dir, addressFile)) // without the file there is no proxy
	return string(address)
}
