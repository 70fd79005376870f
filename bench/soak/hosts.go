//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"kvorum/bench/steady"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/internal/child"
	"kvorum/programs/cmdline/link"
	"kvorum/resp"
)

// The deployment of kvorum init sentinel --sync on this machine: a server and a Sentinel on each of three loopback addresses, with their
// users and TLS. Three things differ from the files of init: the ports are free ones, the paths lead into a temporary directory, and the
// backlog on disk is smaller.

const (
	deploymentName = "soak"
	startTimeout   = 2 * time.Minute

	// smallBacklog is full within the first window. The 2 GB of init would still be filling up in the last one, which is no aging.
	smallBacklog = "repl-backlog-disk-size 128mb"

	// The default ports of init.
	serverPort, sentinelPort = "6379", "26379"
)

var (
	hostNames    = []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
	defaultPorts = regexp.MustCompile(`\b(6379|26379|9121|9122)\b`) // the last two are for metrics
	backlogLine  = regexp.MustCompile(`(?m)^repl-backlog-disk-size .*$`)
	dirLine      = regexp.MustCompile(`(?m)^dir (.*)$`)
	logLine      = regexp.MustCompile(`(?m)^logfile .*$`)
)

// localProcess is a server or Sentinel that this program has started.
type localProcess struct {
	*child.Process
	dir    string // has its data and its log
	output child.Log
}

// localHosts are the three hosts.
type localHosts struct {
	binary    string
	root      string                   // the temporary directory
	ports     map[string]string        // by the default port
	processes map[string]*localProcess // by address
}

// start returns when the deployment has settled. The load logs in as the user app.
func (h *localHosts) start(ctx context.Context) (*steady.Deployment, error) {
	if err := h.runInit(ctx); err != nil {
		return nil, err
	}
	for _, name := range []string{"admin.connection", "app.connection"} {
		if err := rewrite(h.path(name), h.movePorts); err != nil {
			return nil, err
		}
	}
	connection, err := link.ReadFile(h.path("admin.connection"))
	if err != nil {
		return nil, err
	}
	admin, _, err := connection.Dialers()
	if err != nil {
		return nil, err
	}
	admin.Timeout = startTimeout

	// As kvorum host install does, this promotes the first server. The Sentinels start afterwards, so they never miss a master.
	all := topology.Deployment{MasterName: deploymentName}
	for _, host := range hostNames {
		p, err := h.startProcess(ctx, admin, "server", host, serverPort, serverPort)
		if err != nil {
			return nil, err
		}
		all.Servers = append(all.Servers, p)
	}
	if _, err := all.Servers[0].Do.Call("REPLICAOF", "NO", "ONE"); err != nil {
		return nil, err
	}
	master := h.processes[all.Servers[0].Name]
	settled := func() error { return topology.Settled(all) }
	if err := master.Await(ctx, startTimeout, settled); err != nil {
		return nil, err
	}
	for _, host := range hostNames {
		p, err := h.startProcess(ctx, admin, "sentinel", host, "sentinel", sentinelPort)
		if err != nil {
			return nil, err
		}
		all.Sentinels = append(all.Sentinels, p)
	}
	if err := master.Await(ctx, startTimeout, settled); err != nil {
		return nil, err
	}

	d, err := discover(ctx, h.path("app.connection"), "")
	if err == nil && len(d.Processes()) != len(h.processes) {
		err = fmt.Errorf("of %d processes, only these were discovered: %v", len(h.processes), d.Processes())
	}
	return d, err
}

// path returns a path in the directory that init has written.
func (h *localHosts) path(names ...string) string {
	return filepath.Join(h.root, deploymentName, filepath.Join(names...))
}

// runInit writes the files, and reserves the ports.
func (h *localHosts) runInit(ctx context.Context) (err error) {
	h.ports = map[string]string{}
	for _, port := range []string{serverPort, sentinelPort, "9121", "9122"} {
		free, _, err := child.ReservePort() // until this program ends
		if err != nil {
			return err
		}
		h.ports[port] = strconv.Itoa(free)
	}
	h.root, err = os.MkdirTemp("", "kvorum-soak-")
	if err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, h.binary, "init", "sentinel", h.path(), "--sync", "--hosts", strings.Join(hostNames, ",")).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s init: %w\n%s", h.binary, err, out)
	}
	return nil
}

func (h *localHosts) movePorts(text string) string {
	return defaultPorts.ReplaceAllStringFunc(text, func(port string) string { return h.ports[port] })
}

// rewrite changes the text of a file.
func rewrite(path string, change func(string) string) error {
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(change(string(old))), 0o600)
}

// startProcess starts a program of a host with the configuration file that has a suffix, and connects to it at one of the default ports.
func (h *localHosts) startProcess(ctx context.Context, admin client.Dialer, program, host, suffix, port string) (topology.Process, error) {
	address, conf := net.JoinHostPort(host, h.ports[port]), h.path(host, deploymentName+"-"+suffix+".conf")
	p := &localProcess{}
	err := rewrite(conf, func(text string) string {
		text = strings.NewReplacer("/etc/kvorum", h.path(host), "/var/lib/kvorum", h.path(host, "data")).Replace(h.movePorts(text))
		p.dir = dirLine.FindStringSubmatch(text)[1]
		text = logLine.ReplaceAllLiteralString(text, "logfile "+p.logFile())
		return backlogLine.ReplaceAllLiteralString(text, smallBacklog)
	})
	if err == nil {
		err = os.MkdirAll(p.dir, 0o700)
	}
	if err != nil {
		return topology.Process{}, err
	}

	cmd := exec.Command(h.binary, program, conf)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // an interrupt at the terminal reaches only this program
	p.Process, err = child.Start(cmd, &p.output)
	if err != nil {
		return topology.Process{}, err
	}
	h.processes[address] = p
	do := func(words ...string) (reply resp.Value, err error) {
		c, err := admin.Dial(ctx, address)
		if err != nil {
			return reply, err
		}
		defer c.Close()
		return c.Do(words...)
	}
	return topology.Process{Name: address, Do: do}, p.Await(ctx, startTimeout, func() error {
		_, err := do("PING")
		return err
	})
}

func (p *localProcess) logFile() string { return filepath.Join(p.dir, "log") }

// printLogs prints the end of each log, and what the processes have printed.
func (h *localHosts) printLogs() {
	const tailBytes = 1000
	for address, p := range h.processes {
		log, _ := os.ReadFile(p.logFile()) // a process that has not started has none
		fmt.Fprintf(os.Stderr, "== %s\n%s%s\n", address, log[max(len(log)-tailBytes, 0):], p.output.Tail())
	}
}

// remove ends the processes, and deletes their files.
func (h *localHosts) remove() {
	for _, p := range h.processes {
		_ = p.Kill() // fails if the process has ended
	}
	if err := os.RemoveAll(h.root); err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
	}
}
