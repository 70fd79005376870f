package server

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"kvorum/config"
	"kvorum/frontend"
	"kvorum/netloop"
	"kvorum/process"
)

// program implements process.Program: it is the server as package process sees it.
type program struct{ s *Server }

// The server's sections of a crash report. Each one waits only a short time for locks, which may
// be held for ever after a crash, and says so when it gives up.

const sectionWait = 200 * time.Millisecond // longest wait for one section of INFO

// CrashSections implements process.Program. It must be called by the loop that crashed, if there
// is one: this loop reads the data of its own clients, because no function posted to it will run
// any more.
func (p *program) CrashSections(crashed *netloop.Loop) []process.CrashSection {
	list := []process.CrashSection{
		{Heading: "INFO OUTPUT", Text: p.crashInfoText},
		{Heading: "CLIENT LIST OUTPUT", Text: func() string { return p.s.front.CrashClients(crashed) }},
	}
	if crashed != nil {
		if cl := frontend.Serving(crashed); cl != nil {
			list = append(list, process.CrashSection{Heading: "CURRENT CLIENT INFO", Text: func() string { return cl.Describe() + "\n" }})
		}
	}
	return append(list, process.CrashSection{Heading: "CONFIG DEBUG OUTPUT", Text: p.crashConfig})
}

// crashInfoText returns INFO, section by section. Some stats can only be read while all loops
// are stopped, and after a crash this may be impossible.
func (p *program) crashInfoText() string {
	var text strings.Builder
	timeout := sectionWait
	for _, sec := range p.s.sections() {
		name := strings.ToLower(sec.title)
		part := make(chan string, 1)
		go func() {
			defer func() {
				if recover() != nil {
					part <- "# " + sec.title + "\n(failed)\n"
				}
			}()
			section, _ := p.s.reports.Info(func(section string, _, _ bool) bool { return section == name }, false)
			part <- section
		}()
		select {
		case t := <-part:
			text.WriteString(strings.ReplaceAll(t, "\r\n", "\n"))
		case <-time.After(timeout):
			timeout = sectionWait / 10 // the lock will not be released: wait less for the other sections
			text.WriteString("# " + sec.title + "\n(not available: a lock is held)\n")
		}
		text.WriteByte('\n')
	}
	return text.String()
}

// crashConfig returns the directives that were set, without secrets.
func (p *program) crashConfig() string {
	if !p.s.cfgMu.TryRLock() {
		return "(the configuration is being changed)\n"
	}
	defer p.s.cfgMu.RUnlock()
	var text strings.Builder
	for _, pair := range p.s.cfg.Given() {
		fmt.Fprintf(&text, "%s: %s\n", pair.Name, pair.Text)
	}
	return text.String()
}

// guard runs a goroutine of the server; l is the event loop if it is a loop's goroutine, else
// nil. A panic ends in a crash report if the server has the process for itself.
func (s *Server) guard(l *netloop.Loop, run func()) { s.process.Guard(l, run) }

// Loops implements process.Program.
func (p *program) Loops() []*netloop.Loop { return p.s.front.Loops() }

// IsReplica implements process.Program.
func (p *program) IsReplica() bool { return p.s.eng.IsReplica() }

// Stopped implements process.Program.
func (p *program) Stopped() <-chan struct{} { return p.s.stop }

// ShutDown implements process.Program. A signal ends the server even if no replica takes over,
// because whoever sent the signal will soon kill the process.
func (p *program) ShutDown(flags int64) bool { return p.s.shutdown.shutDownBySignal(flags) }

// Abandon implements process.Program.
func (p *program) Abandon() { p.s.files.RemoveTemps() }

// mainPort returns the port, or tls-port if there is only that one.
func mainPort(cfg *config.Config) int64 {
	if port := cfg.Int("port"); port != 0 {
		return port
	}
	return cfg.Int("tls-port")
}

// Title implements process.Program.
func (p *program) Title(name string) string {
	cfg := p.s.cfg
	bind, unix := "*", cfg.String("unixsocket")
	if addrs := cfg.Bind(); len(addrs) > 0 {
		bind = addrs[0]
	}
	port, tlsPort := cfg.Int("port"), cfg.Int("tls-port")
	listen := "unixsocket:" + unix
	if main := mainPort(cfg); main != 0 {
		listen = fmt.Sprintf("%s:%d", bind, main)
	}
	file := p.s.file
	if file == "" {
		file = "-"
	}
	serverMode := ""
	switch {
	case p.s.watches():
		serverMode = "[sentinel]"
	case p.s.cluster != nil:
		serverMode = "[cluster]"
	}
	values := map[string]string{
		"title": name, "listen-addr": listen, "server-mode": serverMode, "config-file": file,
		"port": strconv.FormatInt(port, 10), "tls-port": strconv.FormatInt(tlsPort, 10), "unixsocket": unix,
	}
	title, ok := config.ExpandTitle(cfg.String("proc-title-template"), func(variable string) (string, bool) {
		v, known := values[variable]
		return v, known
	})
	if !ok {
		return name // cannot happen: the template was checked when it was set
	}
	return title
}
