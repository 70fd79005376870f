package up

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"kvorum/base/logx"
	"kvorum/certs"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/netloop"
	"kvorum/process"
	"kvorum/proxy"
	"kvorum/proxy/place"
)

// A master with replicas gets one address that follows the master, for programs that know neither Sentinels nor failovers. It is a proxy
// with a pool of one server, which runs in this process. The pool asks the Sentinels for the master; without Sentinels it is told what
// the nodes say about their roles. Clients authenticate as users of the servers, so the address lets in whoever the master does.

const (
	// Files of the proxy in the directory of a deployment.
	addressFile = "proxy.address" // the file has the address of the proxy while it runs
	proxyLog    = "proxy.log"

	// proxyTimeout is how long a request waits for a master: longer than a failover takes, or the restart of a killed node.
	proxyTimeout = 30 * time.Second
	// syncProxyTimeout also outlasts min-sync-restart-wait, which follows such a restart while another member is down.
	syncProxyTimeout = time.Minute
)

// masterProxy is the proxy behind the address that follows the master.
type masterProxy struct {
	*proxy.Proxy
	pool proxy.PoolOptions
}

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
	p := &masterProxy{}
	pool, err := r.proxyPool(r.d.Port+plainOffset, r.succession.master)
	if err != nil {
		return nil, err
	}
	log, err := openLog(filepath.Join(r.dir, proxyLog))
	if err != nil {
		return nil, err
	}
	const inputMax, inputShare = 1 << 30, 4 // as in kvorum proxy
	p.Proxy, err = proxy.New(proxy.Options{
		Pools: []proxy.PoolOptions{pool}, Log: logx.New(logx.Options{Stdout: log}), Loops: 1,
		OutputMax: process.OutputLimit(), InputMax: process.BufferLimit(inputMax, inputShare),
	})
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}
	if err := p.Listen(); err != nil {
		return nil, errors.Join(err, p.Close(), log.Close())
	}
	p.Start()
	p.pool = pool
	r.proxy = p
	r.showMaster()
	_ = os.WriteFile(address, []byte(pool.Listen.Addr), 0o644) // without this file, status does not name the address
	return func() {
		_, _, _ = p.Close(), os.Remove(address), log.Close() // the program is about to end, and the next start removes the file, too
	}, nil
}

// proxyPool returns the pool of a proxy that listens on a port. master is the port of the present master.
func (r *run) proxyPool(port, master int) (proxy.PoolOptions, error) {
	const backlog, slowlogMax = 511, 128 // the defaults of a server
	trust := r.nodes[0].health.trust
	o := proxy.PoolOptions{
		Name: masterName, Kind: proxy.Sentinels, Timeout: proxyTimeout, SlowerThan: 10 * time.Millisecond, SlowlogMax: slowlogMax, CloseOnLoss: true,
		Listen:         netloop.ListenOptions{Network: "tcp", Addr: client.Address(host, port), Backlog: backlog},
		Place:          place.Options{Servers: []place.Server{{Name: masterName, Host: host, Port: master, Weight: 1}}},
		Clients:        proxy.ClientOptions{ServerUsers: true, CheckEachLogin: true},
		Access:         proxy.Access{TLS: trust, Password: r.nodeAt(master).health.accepted},
		SentinelAccess: proxy.Access{TLS: trust, Password: r.sentinelPassword()},
	}
	if r.d.Sync {
		o.Timeout = syncProxyTimeout
	}
	for _, n := range r.nodes {
		if n.role == isSentinel {
			o.Sentinels = append(o.Sentinels, client.Address(host, n.port))
		}
	}
	if !r.d.TLS {
		return o, nil
	}
	certDir := filepath.Join(r.dir, tlsDir)
	loaded, err := certs.Load(&certs.Settings{CertFile: filepath.Join(certDir, certs.CreatedCert), KeyFile: filepath.Join(certDir, certs.CreatedKey)})
	if err == nil {
		o.Clients.TLS = loaded.Server
	}
	return o, err
}

// followPassword gives the proxy the password that the master has now. The proxy needs it for its own connections, such as those for
// Pub/Sub.
func (r *run) followPassword() {
	p := r.proxy
	if p == nil {
		return
	}
	master := r.nodeAt(r.succession.master)
	if r.d.Kind == sentinel {
		master = r.nodeAt(r.masterByReplicaCount())
	}
	if !master.servesAsMaster() || !master.health.admitted {
		return
	}
	password := master.health.accepted
	if password == p.pool.Access.Password {
		return
	}
	p.pool.Access.Password = password
	if err := p.Reload([]proxy.PoolOptions{p.pool}); err != nil {
		r.event("the master endpoint cannot use the new password: %v", err)
	} else {
		r.showMaster()
	}
}

// showMaster tells the proxy of a deployment without Sentinels its master.
func (r *run) showMaster() {
	if r.proxy == nil || r.d.Kind != replication {
		return
	}
	master := topology.Node{Address: client.Address(host, r.succession.master)}
	r.proxy.Show(&topology.View{Shards: []topology.Shard{{Name: masterName, Master: master}}})
}

// proxyOf returns the address that follows the master of a running deployment, or "".
func proxyOf(dir string) string {
	address, _ := os.ReadFile(filepath.Join(dir, addressFile)) // without the file there is no proxy
	return string(address)
}
