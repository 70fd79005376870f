//go:build portable

package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/programs/proxy"
	"kvorum/resp"
	"kvorum/server"
	"kvorum/test/lab/network"
)

// Kind is the program of a service, as the name of its systemd unit begins.
type Kind string

// The kinds of services.
const (
	Server   Kind = "kvorum"
	Sentinel Kind = "kvorum-sentinel"
	Proxy    Kind = "kvorum-proxy"
	Witness  Kind = "witness" // its unit is that of a Server
)

// The ports of kvorum init.
const (
	ServerPort   = 6379
	SentinelPort = 26379
	ProxyPort    = 6629
	AppProxyPort = 6630
)

// cpus gives a data server several event loops, also if it shares its host with another one.
const cpus = 5

// Service is a systemd unit of a host. Unlike systemd, the lab restarts nothing by itself.
type Service struct {
	Host *Host
	Kind Kind
	Port int
	File string // its configuration

	unit    string
	enabled bool
	current atomic.Pointer[instance] // nil before the first start
}

// instance is one run of a service.
type instance struct {
	network *network.Process
	log     *logWriter
	alive   context.Context
	die     context.CancelFunc
	exited  chan struct{} // closed when its files are unlocked

	server *server.Server  // nil for a proxy
	proxy  *proxy.Embedded // nil for the others

	stopping   atomic.Bool
	fsyncsAtNs atomic.Int64 // the Unix time until which its fsyncs wait
	admin      connection   // from its own host, so that no fault of the network disturbs it
}

func (h *Host) newService(unit string) *Service {
	kind, name, _ := strings.Cut(strings.TrimSuffix(unit, ".service"), "@")
	s := &Service{Host: h, Kind: Kind(kind), File: h.Path("etc/kvorum/" + name + ".conf"), unit: unit}
	switch suffix := strings.TrimPrefix(name, Name+"-"); suffix {
	case "sentinel":
		s.Port = SentinelPort
	case "proxy":
		s.Port = ProxyPort
	case "app":
		s.Port = AppProxyPort
	default:
		s.Port, _ = strconv.Atoi(suffix)
	}
	if isWitnessFile(s.File) || isWitnessFile(filepath.Join(h.Source(), name+".conf")) {
		s.Kind = Witness
	}
	if s.Kind == Proxy {
		s.File = strings.TrimSuffix(s.File, ".conf") + ".yml"
	}
	return s
}

func isWitnessFile(path string) bool {
	content, _ := os.ReadFile(path) // it may not be installed yet
	return strings.Contains(string(content), "\nwitness yes\n")
}

// String returns HOST:PORT.
func (s *Service) String() string { return client.Address(s.Host.Name, s.Port) }

// running returns nil if the service has no process.
func (s *Service) running() *instance {
	if p := s.current.Load(); p != nil && p.alive.Err() == nil {
		return p
	}
	return nil
}

// Running reports whether the service has a process.
func (s *Service) Running() bool { return s.running() != nil }

// IsMaster reports whether the service is a running data server that takes itself for a master.
func (s *Service) IsMaster() bool {
	p := s.running()
	return s.Kind == Server && p != nil && !p.server.IsReplica()
}

// Start starts the service unless it runs. It does not wait for the load.
func (s *Service) Start() {
	if s.Running() {
		return
	}
	s.awaitExit()
	l := s.Host.lab
	p := &instance{network: s.Host.Start(), log: l.logOf(s.String()), exited: make(chan struct{})}
	p.alive, p.die = context.WithCancel(context.Background())
	p.admin = connection{address: s.String(), dialer: s.Host.localAdmin}

	var err error
	if s.Kind == Proxy {
		p.proxy, err = proxy.Embed(s.File, p.network, p.log)
	} else {
		p.server, err = server.Embed(s.File, server.EmbedOptions{
			Log: p.log, Sentinel: s.Kind == Sentinel, Network: p.network, Disk: s.Host.disk.mount(p), CPUs: cpus,
		})
	}
	if err != nil {
		l.Errorf("%s does not start: %v", s, err)
		return
	}
	s.current.Store(p)
	go func() {
		defer close(p.exited)
		if err := p.run(); err != nil {
			l.Errorf("%s ends with an error: %v", s, err)
		}
	}()
}

func (p *instance) run() error {
	if p.proxy != nil {
		<-p.alive.Done()
		return p.proxy.Close()
	}
	err := p.server.Run()
	if p.alive.Err() != nil { // a killed server has lost its disk and its sockets
		err = nil
	}
	p.kill()
	return errors.Join(err, p.server.Close())
}

// kill cuts the process off from everything. Its goroutines end a little later.
func (p *instance) kill() {
	p.log.muted.Store(true)
	p.die()
	p.network.Kill()
	if p.server != nil {
		p.server.Stop()
	}
}

func (s *Service) awaitExit() {
	if p := s.current.Load(); p != nil {
		<-p.exited
	}
}

// awaitReady returns when the service would notify systemd.
func (s *Service) awaitReady() error {
	if p := s.running(); p != nil && p.server != nil {
		select {
		case <-p.server.Started():
		case <-p.exited:
		}
	}
	if !s.Running() {
		return fmt.Errorf("%s has failed", s.unit)
	}
	return nil
}

// Kill is kill -9 of services, all in the same instant.
func Kill(services ...*Service) {
	each(services, (*Service).checkDenials)
	for _, s := range services {
		if p := s.running(); p != nil {
			s.Host.lab.Note("kill -9 %s", s)
			p.kill()
		}
	}
}

// Stop sends SIGTERM, and waits for the exit.
func (s *Service) Stop() {
	p := s.running()
	if p == nil {
		return
	}
	s.checkDenials()
	s.Host.lab.Note("SIGTERM %s", s)
	p.stopping.Store(true)
	if p.server == nil {
		p.kill()
	} else {
		p.server.Terminate()
	}
	<-p.exited
}

// SetPaused sends SIGSTOP or SIGCONT.
func (s *Service) SetPaused(paused bool) {
	if paused {
		synctest.Wait() // no goroutine is in the middle of a command, for whose end others would spin
		s.running().network.Pause()
	} else {
		s.running().network.Resume()
	}
}

// DelayFsyncs makes the fsyncs of the running process wait until some time from now.
func (s *Service) DelayFsyncs(d time.Duration) {
	s.running().fsyncsAtNs.Store(time.Now().Add(d).UnixNano())
}

// Configure adds a directive to the installed file, for the next start.
func (s *Service) Configure(format string, args ...any) {
	s.Host.lab.appendLine(s.File, fmt.Sprintf(format, args...))
}

// Call sends a command as the administrator. An error reply is an error.
func (s *Service) Call(words ...string) (resp.Value, error) {
	p := s.running()
	if p == nil {
		return resp.Value{}, fmt.Errorf("%s does not run", s)
	}
	return p.admin.call(words...)
}

// Must is Call for a command that must succeed.
func (s *Service) Must(words ...string) resp.Value {
	s.Host.lab.T.Helper()
	v, err := s.Call(words...)
	if err != nil {
		s.Host.lab.T.Fatalf("%s: %v: %v", s, words, err)
	}
	return v
}

// Info returns INFO.
func (s *Service) Info() nodeinfo.Status {
	s.Host.lab.T.Helper()
	status, err := client.AskStatus(s.Call)
	s.Host.lab.Must(err)
	return status
}

// checkDenials fails the test if the process has denied anything to a user, unless the test has provoked that.
func (s *Service) checkDenials() {
	if s.Kind == Proxy {
		return
	}
	log, _ := s.Call("ACL", "LOG", "128") // a fault may keep it from answering
	for _, entry := range log.Elems {
		if denial := client.Fields(entry); denial["username"] != s.Host.Provoked {
			s.Host.lab.Errorf("%s has denied the user %s: %s %s", s, denial["username"], denial["reason"], denial["object"])
		}
	}
}
