//go:build portable

package lab

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/client/topology"
	"kvorum/programs/apply"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/host"
	"kvorum/test/lab/network"
)

// Host is a virtual machine with a disk, and a function in the place of systemctl.
type Host struct {
	*network.Machine
	Name     string
	Provoked string // the user whose ACL denials on this host the test causes on purpose

	lab     *Lab
	root    string
	disk    disk
	pending []apply.Action
	shell   *resolve.Resolver // the network of the test's own connections from this host

	mu       sync.Mutex
	services []*Service
}

func (l *Lab) newHost(name, root string) *Host {
	h := &Host{Machine: l.network.Add(name), Name: name, lab: l, root: filepath.Join(l.dir, root)}
	shell := h.Start()
	l.T.Cleanup(shell.Kill)
	h.shell = resolve.On(shell)
	h.Wipe()
	return h
}

// Path returns where a file of the host really is.
func (h *Host) Path(name string) string { return filepath.Join(h.root, name) }

// Source returns the host's directory from kvorum init.
func (h *Host) Source() string { return h.lab.Path(h.Name) }

// Address returns that of the host's first data server.
func (h *Host) Address() string { return client.Address(h.Name, ServerPort) }

// Services returns the enabled services of some kinds, or of all.
func (h *Host) Services(kinds ...Kind) []*Service {
	h.mu.Lock()
	defer h.mu.Unlock()
	return filter(h.services, func(s *Service) bool { return s.enabled && (kinds == nil || slices.Contains(kinds, s.Kind)) })
}

// Masters returns the servers that take themselves for masters.
func (h *Host) Masters() []*Service { return filter(h.Services(), (*Service).IsMaster) }

// Run runs kvorum host.
func (h *Host) Run(args ...string) error { return h.runTo(h.lab.logOf(h.Name), args) }

func (h *Host) runTo(out io.Writer, args []string) error {
	h.lab.Note("%s: kvorum host %s", h.Name, strings.Join(args, " "))
	p := h.Start()
	p.BeforeWrite = h.lab.toolSends
	defer p.Kill()
	return host.Virtual{Root: h.root, Exec: h.exec, Network: p}.Run(args, out)
}

// Install runs kvorum host install.
func (h *Host) Install() error { return h.Run("install", h.Source()) }

// Boot starts the enabled services, as systemd does.
func (h *Host) Boot() {
	h.lab.Note("%s boots", h.Name)
	h.SetSilent(false)
	for _, s := range h.Services() {
		s.Start()
	}
}

// Shutdown stops all services at once, as systemd does. Then the host is silent until Boot.
func (h *Host) Shutdown() {
	each(h.Services(), (*Service).Stop)
	time.Sleep(time.Millisecond) // the last packets leave
	h.SetSilent(true)
}

// PowerOff makes hosts silent until Boot, and ends their processes. Their disks keep all that was written, also without an fsync.
func PowerOff(hosts ...*Host) {
	for _, h := range hosts {
		h.SetSilent(true)
	}
	Kill(servicesOf(hosts)...)
}

// Wipe replaces the host by an empty one with the same name and address.
func (h *Host) Wipe() {
	Kill(h.services...)
	each(h.services, (*Service).awaitExit)
	h.mu.Lock()
	h.services = nil
	h.mu.Unlock()
	h.SetSilent(false)
	h.lab.Must(errors.Join(os.RemoveAll(h.root), os.MkdirAll(h.Path("etc/systemd/system"), 0o700), os.Mkdir(h.Path("run"), 0o700)))
}

// SetDiskStalled makes all writes and fsyncs wait, or ends that.
func (h *Host) SetDiskStalled(stalled bool) { h.disk.setStalled(stalled) }

// SetDiskFull makes all writes fail with ENOSPC, or ends that.
func (h *Host) SetDiskFull(full bool) { h.disk.full.Store(full) }

func (h *Host) localAdmin() client.Dialer { return h.Dialer(h.Path("etc/kvorum/admin.connection")) }

// Dialer connects from this host with the credentials of a connection file.
func (h *Host) Dialer(file string) (d client.Dialer) {
	c, err := link.ReadFile(file)
	if err == nil {
		d, _, err = c.Dialers()
	}
	if err != nil {
		h.lab.Errorf("%v", err)
	}
	d.Timeout, d.Resolver = askTimeout, h.shell
	return d
}

// exec is systemctl. It leaves out the other command, the check of the configuration: a file that does not start fails the test.
func (h *Host) exec(words ...string) (output string, err error) {
	if words[0] != "systemctl" {
		return "", nil
	}
	var services []*Service
	for _, word := range words {
		if strings.Contains(word, "@") {
			services = append(services, h.service(word))
		}
	}

	switch verb := words[1]; verb {
	case "daemon-reload":
	case "is-active", "is-enabled":
		if len(services) == 0 || !services[0].Running() {
			err = errors.New("inactive")
		}
	case "show":
		if p := services[0].running(); p != nil && p.stopping.Load() {
			output = "deactivating"
		}
	case "enable", "disable":
		if verb == "disable" && slices.Contains(words, "--now") {
			each(services, (*Service).Stop)
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		for _, s := range services {
			s.enabled = verb == "enable"
		}
	case "start":
		each(services, (*Service).Start)
		err = errors.Join(topology.AskAll(services, (*Service).awaitReady)...)
	case "stop":
		each(services, (*Service).Stop)
	case "reload":
		err = services[0].running().proxy.Reload()
	default:
		h.lab.Errorf("the lab does not know %v", words)
	}
	return output, err
}

func (h *Host) service(unit string) *Service {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.services {
		if s.unit == unit {
			return s
		}
	}
	s := h.newService(unit)
	h.services = append(h.services, s)
	return s
}

func servicesOf(hosts []*Host, kinds ...Kind) (all []*Service) {
	for _, h := range hosts {
		all = append(all, h.Services(kinds...)...)
	}
	return all
}
