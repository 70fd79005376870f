// Package member makes a proxy a member of a deployment of Codis, in the place of a codis-proxy.
//
//	codis-dashboard, codis-admin ── admin port ──► Member ── slots ──► proxy.Proxy
//	Sentinels ── masters of the groups ──────────►   ├──► ZooKeeper or etcd: where the dashboard is; the entry for Jodis
//	                                                 └──► metrics: HTTP, InfluxDB, statsd
//
// Who may call what: Read; Listen after the proxy's Listen; Start after the proxy's Start; Leave before its listeners close.
//
// The package must not serve the clients of the proxy.
package member

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/logx"
	"kvorum/client/resolve"
	"kvorum/netloop"
	"kvorum/process"
	"kvorum/programs/proxy/coordinator"
	"kvorum/proxy"
	"kvorum/proxy/codis"
)

// adminReserve is how many file descriptors the admin port leaves free.
const adminReserve = 8

// Addresses are what the command line gives a Member.
type Addresses struct {
	Dashboard            string              // HOST:PORT of the dashboard that is asked to add the proxy, or ""
	Coordinator          coordinator.Options // without Dashboard: the store that names the dashboard; its Kind is "" if there is none
	HostAdmin, HostProxy string              // addresses that others are told, instead of the addresses on which the proxy listens
}

// Options are what the program gives a Member.
type Options struct {
	Addresses
	Slots    []*codis.Slot // not nil: the proxy goes online with these slots, which ReadSlots has returned
	Version  string
	Log      *logx.Logger
	Shutdown func() // ends the program
}

// Member is what a proxy has beside its pool.
type Member struct {
	Options
	file  atomic.Pointer[File]
	proxy *proxy.Proxy
	model codis.Proxy
	auth  string // what callers of the admin port must know

	listener net.Listener
	server   *http.Server
	ctx      context.Context
	leave    context.CancelFunc
	left     sync.WaitGroup // the goroutine that keeps the entry for Jodis

	filling   sync.Mutex // held while slots change
	sentinels sentinels
	meter     meter
}

// Listen opens the admin port of a proxy that listens.
func Listen(f *File, p *proxy.Proxy, o Options) (m *Member, err error) {
	m = &Member{Options: o, proxy: p}
	m.file.Store(f)
	if m.listener, err = net.Listen("tcp", f.Admin); err != nil {
		return nil, fmt.Errorf("admin_addr: %w", err)
	}
	address, admin := p.Addresses()[0], m.listener.Addr().String()
	m.model = codis.Proxy{
		Token: codis.Token(f.Product, address, admin), StartTime: time.Now().Round(0).String(), Network: f.Network, Product: f.Product, Pid: os.Getpid(),
		System: codis.OurSystem + o.Version + " " + runtime.GOOS + " " + runtime.GOARCH, Datacenter: f.Datacenter,
	}
	m.model.Dir, _ = os.Getwd()         // the directory is only shown, and may be empty
	m.model.Hostname, _ = os.Hostname() // the name is only shown, and may be empty
	if m.model.Admin, err = announced(admin, o.HostAdmin); err == nil {
		m.model.Address, err = announced(address, o.HostProxy)
	}
	if err != nil {
		return nil, errors.Join(err, m.listener.Close())
	}
	if f.JodisAddress != "" {
		m.model.JodisPath = "/jodis/" + f.Product + "/proxy-" + m.model.Token
		if f.JodisCompatible {
			m.model.JodisPath = "/zk/codis/db_" + f.Product + "/proxy/" + m.model.Token
		}
	}
	m.auth = codis.Auth(f.Product, f.ProductAuth, m.model.Token)
	m.ctx, m.leave = context.WithCancel(context.Background())
	p.CallItself(m.model.Admin)
	return m, nil
}

// announced returns the address that others are told of a listener: given, or the listener's own with an IP address of this machine.
func announced(listens, given string) (string, error) {
	host, port, err := net.SplitHostPort(listens)
	if given != "" || err != nil || !net.ParseIP(host).IsUnspecified() { // the path of a Unix socket has no port
		return cmp.Or(given, listens), nil
	}
	name, _ := os.Hostname()                                     // without a name the interfaces tell an address
	ips, _ := resolve.Default.Lookup(context.Background(), name) // if the name has no address, the interfaces tell one
	networks, _ := net.InterfaceAddrs()                          // without any address the error below says what to do
	for _, n := range networks {
		if network, ok := n.(*net.IPNet); ok {
			ip, _ := netip.AddrFromSlice(network.IP) // an invalid address is not global
			ips = append(ips, ip.Unmap())
		}
	}
	for _, ip := range ips {
		if ip.IsGlobalUnicast() {
			return net.JoinHostPort(ip.String(), port), nil
		}
	}
	return "", fmt.Errorf("this machine has no IP address that others could be told for %s: name one with --host-admin and --host-proxy", listens)
}

// Start begins to serve the admin port, to ask the dashboard for slots, and to report.
func (m *Member) Start() {
	m.server = &http.Server{Handler: m.routes(), ReadHeaderTimeout: time.Minute}
	go func() { _ = m.server.Serve(netloop.KeepReserve(m.listener, adminReserve)) }() // Serve returns when Leave is called
	m.Log.Noticef("The admin port is %s, and the token %s", m.model.Admin, m.model.Token)
	go m.measure()
	m.startReports()
	switch {
	case m.Dashboard != "" || m.Coordinator.Kind != "":
		go m.askDashboard()
	case m.Slots != nil:
		if m.fill(m.Slots) == nil { // the slots are checked, so an error means that the proxy ends
			m.proxy.GoOnline()
		}
	default:
		m.Log.Noticef("Clients are rejected until a dashboard has added the proxy: codis-admin --dashboard=HOST:PORT --create-proxy --addr=%s", m.model.Admin)
	}
	if m.model.JodisPath != "" {
		m.left.Go(m.register)
	}
}

// askDashboard asks the dashboard to add the proxy, until it does.
func (m *Member) askDashboard() {
	for logged := ""; ; {
		dashboard, err := m.findDashboard()
		if err == nil {
			err = dashboard.Online(m.ctx, m.model.Product, m.model.Admin)
		}
		if err == nil || m.ctx.Err() != nil {
			return
		}
		if err.Error() != logged {
			logged = err.Error()
			m.Log.Warningf("The proxy has not been added, and keeps asking: %s", logged)
		}
		process.Pause(m.ctx, time.Second)
	}
}

// findDashboard returns the dashboard of the command line, or the one that has its entry in the coordinator now.
func (m *Member) findDashboard() (codis.Dashboard, error) {
	if m.Dashboard != "" {
		return codis.Dashboard(m.Dashboard), nil
	}
	path := "/codis3/" + m.model.Product + "/topom"
	text, err := coordinator.Read(m.Coordinator, path)
	if err != nil {
		return "", fmt.Errorf("the dashboard's entry %s cannot be read: %w", path, err)
	}
	var entry struct {
		Admin codis.Dashboard `json:"admin_addr"`
	}
	if json.Unmarshal(text, &entry) != nil || entry.Admin == "" {
		return "", fmt.Errorf("the dashboard's entry %s has no admin_addr: %.100q", path, text)
	}
	return entry.Admin, nil
}

// register keeps the entry for Jodis from the moment at which the proxy is online.
func (m *Member) register() {
	select {
	case <-m.ctx.Done():
		return
	case <-m.proxy.Online():
	}
	p := &m.model
	data, _ := json.MarshalIndent(map[string]string{"addr": p.Address, "admin": p.Admin, "start": p.StartTime, "token": p.Token, "state": "online"}, "", "    ") // texts have a JSON
	coordinator.Keep(m.ctx, m.file.Load().jodis(), p.JodisPath, data, m.Log)
}

// Reload has the proxy follow another file. After an error nothing has changed.
func (m *Member) Reload(f *File) error {
	err := m.file.Load().CanBecome(f)
	if err == nil {
		err = m.proxy.Reload([]proxy.PoolOptions{f.Pool()})
	}
	if err == nil {
		m.file.Store(f)
	}
	return err
}

// Leave deletes the entry for Jodis, and closes the admin port when its callers have their replies.
func (m *Member) Leave() {
	m.leave()
	m.left.Wait()
	limit, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_ = m.server.Shutdown(limit) // the process ends anyway
}
