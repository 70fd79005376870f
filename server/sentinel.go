package server

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/config"
	sentinelnode "kvorum/nodes/sentinel"
	"kvorum/process"
	"kvorum/rules/sentinel"
)

// A Sentinel is a Server without data. It has the same connections, clients, users, INFO and
// process, but only the commands of all.SentinelTable, and a driver whose machine watches masters.
// Its parts for files with data and for replication exist and never run.

// sentinelDefaults are the directives whose defaults differ in a Sentinel.
const sentinelDefaults = "port 26379\nprotected-mode no\n"

// Kinds of access to a file, as access(2) knows them.
const (
	mayExecute = 1
	mayWrite   = 2
)

// watches reports whether the server is a Sentinel.
func (s *Server) watches() bool { return s.sentinel != nil }

// mode returns the kind of the server, as INFO and the log show it.
func (s *Server) mode() string {
	switch {
	case s.watches():
		return "sentinel"
	case s.cluster != nil:
		return "cluster"
	}
	return "standalone"
}

// machine returns the machine of a Sentinel with what the configuration file says about it, or nil
// if the program is a data server. An error stops the start.
func (b *boot) machine(env environment) (*sentinel.Machine, error) {
	if !b.watches {
		return nil, nil
	}
	m, err := newMachine(b.cfg, b.extra.sentinel, env)
	if err != nil {
		return nil, err
	}
	file, what := b.file, "config"
	if state := sentinel.StateFile(b.extra.sentinel); state != "" {
		file, what = state, "state"
		if !exists(state) {
			file = filepath.Dir(state)
		}
	}
	if file == "" {
		return nil, errors.New("Sentinel needs config file on disk to save state. Exiting...")
	}
	if err := syscall.Access(file, mayWrite); err != nil {
		return nil, fmt.Errorf("Sentinel %s file %s is not writable: %s. Exiting...", what, file, logx.Reason(err))
	}
	return m, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// newMachine returns the machine of a Sentinel. lines are those of its configuration that begin with
// "sentinel".
func newMachine(cfg *config.Config, lines []config.Line, env environment) (*sentinel.Machine, error) {
	port := cfg.Int("port")
	if cfg.Bool("tls-replication") && cfg.Int("tls-port") != 0 {
		port = cfg.Int("tls-port")
	}
	settings := sentinel.Settings{Port: int(port), DenyScripts: true, OwnPass: cfg.String("requirepass")}
	m := sentinel.New("", settings, rand.Uint64())
	m.CheckScripts(func(path string) bool { return syscall.Access(path, mayExecute) == nil })
	m.CheckHosts(env.isLocalIP)
	if path := sentinel.StateFile(lines); path != "" {
		state, err := vfs.ReadLimited(path, config.FileBytesMax)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		if lines, err = sentinel.Recall(lines, string(state)); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return m, m.Load(lines)
}

// NewSentinel does what New does for a Sentinel. lines are those of its configuration that begin
// with "sentinel".
func NewSentinel(cfg *config.Config, file string, log *logx.Logger, lines []config.Line) (*Server, error) {
	table, err := all.SentinelTable()
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	m, err := newMachine(cfg, lines, environment{})
	if err != nil {
		return nil, err
	}
	return newServer(cfg, file, log, table, m, environment{})
}

// watch makes the server a Sentinel.
func (s *Server) watch(m *sentinel.Machine, parts *command.Host) (err error) {
	s.sentinelState = m.StateFile()
	s.sentinel, err = sentinelnode.New(sentinelnode.Options{
		Machine: m, Log: s.log, Clock: s.clock, Guard: s.guard, Exit: s.exit, Save: s.saveSentinel, Resolver: s.front.Resolver,
		TLS:     s.front.Sockets.LinkTLS,
		Publish: func(channel, text string) { s.eng.Bus.Publish([]byte(channel), []byte(text)) },
		Source: func() string {
			s.cfgMu.RLock()
			defer s.cfgMu.RUnlock()
			return s.cfg.String("bind-source-addr")
		},
	})
	if err != nil {
		return fmt.Errorf("server: %w", err)
	}
	parts.Sentinel = s.sentinel
	return nil
}

// exit ends the process for SENTINEL SIMULATE-FAILURE, or only the Sentinel if the process belongs to another program.
func (s *Server) exit(status int) {
	if s.ownsProcess {
		os.Exit(status)
	}
	s.Stop()
}

// saveSentinel writes the state of the Sentinel into its state file or else into the configuration file.
func (s *Server) saveSentinel(lines []config.Lines) error {
	s.rewriteMu.Lock()
	defer s.rewriteMu.Unlock()
	if s.sentinelState != "" {
		return s.writeAnew(s.sentinelState, sentinel.StateText(lines))
	}
	return s.rewriteFile(config.RewriteOptions{Extra: lines, Sentinel: true})
}

// runSentinel serves clients and watches masters until the server stops.
func (s *Server) runSentinel() {
	s.files.SweepConfigTemps()
	s.identify()
	s.eng.PauseBackground(true) // there are no data to maintain
	s.beginServing()
	s.done.Add(1)
	go s.guard(nil, func() {
		defer s.done.Done()
		s.sentinel.Run(s.stop)
	})
	close(s.ready)
	s.process.Ready()
	<-s.stop
}

// identify gives a new Sentinel its run ID, which must be on disk before others learn of it.
func (s *Server) identify() {
	id := ""
	s.sentinel.Read(func(m *sentinel.Machine, _ int64) { id = m.ID() })
	if id == "" {
		id = process.NewID()
		_ = s.sentinel.Change(func(m *sentinel.Machine, _ int64) { m.Identify(id) }) // an error has been logged
	}
	s.log.Noticef("Sentinel ID is %s", id)
}

// sentinelSections are the sections of INFO that a Sentinel has.
func sentinelSections() []section {
	var list []section
	for _, sec := range sections() {
		switch sec.title {
		case "Server", "Clients", "Stats", "CPU":
			list = append(list, sec)
		}
	}
	return append(list, section{title: "Sentinel", byDefault: true, list: (*report).sentinel})
}

// sentinelWarnings are the rows of the section Kvorum that a Sentinel has in its own section. They are absent while all is well.
var sentinelWarnings = []string{"tls_client_auth_missing", "dns_slow"}

// sentinel writes the rows about the masters that the Sentinel watches.
func (r *report) sentinel() {
	running, scripts := 0, r.s.sentinel.PendingScripts()
	for _, script := range scripts {
		if script.Pid != 0 {
			running++
		}
	}
	r.s.sentinel.Read(func(m *sentinel.Machine, nowMs int64) {
		for _, f := range m.InfoLines(nowMs, running, len(scripts)) {
			r.line(f.Name, f.Value)
		}
	})

	for _, f := range kvorumFields {
		if !slices.Contains(sentinelWarnings, f.name) {
			continue
		}
		if v := f.value(r); v != nil {
			r.line(f.name, v)
		}
	}
}
