// Package proxy is the program kvorum proxy: it reads nutcracker.yml, or Codis's proxy.toml, and serves its pools by package kvorum/proxy.
//
// SIGTERM lets the requests under way finish (drain.go); after SIGUSR2 a new process takes over (successor.go).
//
// Main may be called once. The program has an event loop for every second processor: the rest is for the servers' and
// the kernel's work. It must not decide where a key is.
package proxy

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"kvorum/base/logx"
	"kvorum/base/usage"
	"kvorum/certs"
	"kvorum/netloop"

	"kvorum/metrics"
	"kvorum/process"
	"kvorum/programs/proxy/member"
	"kvorum/proxy"
	"kvorum/proxy/codis"
)

// Main runs the program and returns the exit status. name is how the operator called it.
func Main(name string, args []string, version string, out, problems io.Writer) int {
	o, err := parse(name, args)
	shown, unknown := usage.Shown(""), usage.BadOption("")
	switch {
	case errors.As(err, &shown):
		show(shown, name, version, out, problems)
		return 0
	case errors.As(err, &unknown):
		err = fmt.Errorf("there is no option %q, or its value is missing", string(unknown))
	}
	lineage, lineageErr := process.NewLineage()
	if err == nil {
		err = lineageErr
	}
	var daemon *process.Daemon
	if err == nil {
		daemon, err = process.Child()
	}
	if err == nil {
		o.version = version
		err = o.run(name, daemon, lineage, out, problems)
	}
	if err == nil {
		return 0
	}
	o.printFailure(name, err, problems)
	if daemon != nil {
		daemon.Fail(err.Error())
	}
	if lineage != nil {
		lineage.Fail(err.Error())
	}
	return 1
}

// run checks the configuration, and serves clients until a signal ends the program.
func (o *options) run(name string, daemon *process.Daemon, lineage *process.Lineage, out, problems io.Writer) error {
	list, err := o.read()
	if err != nil {
		return err
	}
	if o.instead != "" {
		return o.printChanges(list, out)
	}
	var slots []*codis.Slot
	if o.codis.slotsFile != "" {
		if slots, err = readFile(o.codis.slotsFile, member.ReadSlots); err != nil {
			return err
		}
	}
	if err := o.codis.useMachine(); err != nil {
		return err
	}
	if o.test {
		for _, line := range append(databaseWarnings(list), certs.UsageWarnings()...) {
			fmt.Fprintln(problems, line)
		}
		fmt.Fprintf(problems, "%s: configuration file '%s' syntax is ok\n", name, o.file)
		return nil
	}
	if o.background && daemon == nil && lineage.Predecessor == nil {
		dir, err := os.Getwd()
		if err != nil {
			return err
		}
		_, err = process.Spawn(dir, nil)
		return err
	}
	log := logx.New(logx.Options{Path: o.log, Level: levelOf(o.level), Stdout: problems})
	if o.codis.dailyLog != "" {
		o.codis.beginDailyLog(log)
	}
	if err := log.Probe(); err != nil {
		return fmt.Errorf("%s: %w", log.Path(), err)
	}
	logUnused(list, log)
	for _, line := range append(databaseWarnings(list), certs.UsageWarnings()...) {
		log.Warningf("%s", line)
	}
	signals := make(chan os.Signal, 4)
	logCrashes(log)
	signal.Ignore(syscall.SIGPIPE)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGTTIN, syscall.SIGTTOU)
	process.LimitHeap()
	p, err := proxy.New(proxy.Options{
		Pools: list, Log: log, Loops: loopCount(), IOUring: o.ring,
		OutputMax: process.OutputLimit(), InputMax: process.BufferLimit(inputMax, inputShare),
		Usage: func() (user, system time.Duration, resident int64) {
			user, system = process.ProcessorTimes()
			return user, system, process.ResidentBytes()
		},
	})
	if err != nil {
		return err
	}
	r := &running{options: o, proxy: p, log: log, signals: signals, lineage: lineage, slots: slots, received: make(chan struct{})}
	if err := r.start(); err != nil {
		return err
	}
	if daemon != nil {
		daemon.Ready()
	}
	return r.serve()
}

// running is the program from the moment at which it has its proxy.
type running struct {
	*options
	proxy    *proxy.Proxy
	log      *logx.Logger
	signals  chan os.Signal
	lineage  *process.Lineage
	received chan struct{} // closed when no earlier process sends clients any more
	leaving  atomic.Bool   // SIGTERM has come

	scriptsSent map[string]bool // see proxy.Proxy.Scripts

	member *member.Member // nil unless the proxy is one of Codis
	slots  []*codis.Slot  // the slots of --fillslots; nil without this option

	stats       net.Listener   // nil without a statistics port
	statsServed sync.WaitGroup // the goroutine of the statistics port

	metricsSocket net.Listener     // nil without --metrics-port
	metrics       *metrics.Service // nil without --metrics-port
}

// start opens the sockets, or takes those of the process that this one replaces, and begins to serve clients.
func (r *running) start() (err error) {
	predecessor := r.lineage.Predecessor
	if predecessor != nil {
		if err := r.inherit(predecessor); err != nil {
			return err
		}
	}
	if err := r.proxy.Listen(); err != nil {
		return err
	}
	if r.stats == nil {
		if r.stats, err = r.listenStats(); err != nil {
			return err
		}
	}
	if r.metricsSocket == nil {
		if r.metricsSocket, err = r.listenMetrics(); err != nil {
			return err
		}
	}
	if r.codisFile != nil {
		o := member.Options{Addresses: r.codis.Addresses, Slots: r.slots, Version: r.version, Log: r.log, Shutdown: func() { r.signals <- syscall.SIGTERM }}
		if r.member, err = member.Listen(r.codisFile, r.proxy, o); err != nil {
			return err
		}
	}
	if err := r.lineage.Claim(r.pidFile, r.log); err != nil {
		return err
	}
	r.proxy.Start()
	if r.member != nil {
		r.member.Start()
	}
	if r.stats != nil {
		r.statsServed.Go(func() { serveStats(netloop.KeepReserve(r.stats, sideReserve), r.proxy) })
	}
	r.serveMetrics()
	r.lineage.Ready()
	if predecessor != nil {
		go r.receiveClients(predecessor)
	} else {
		close(r.received)
	}
	return nil
}

// serve follows signals until one ends the proxy, or another process has taken over.
func (r *running) serve() error {
	for {
		s := <-r.signals
		noteSignal(s, r.log)
		switch s {
		case syscall.SIGHUP:
		case syscall.SIGUSR1:
			r.reload()
		case syscall.SIGUSR2:
			if r.member != nil {
				r.log.Warningf("A proxy for Codis starts no successor: restart the proxies one after the other")
			} else if successor := r.startSuccessor(); successor != nil {
				return r.retire(successor)
			}
		case syscall.SIGTTIN:
			r.level = min(r.level+1, levelMax)
			r.log.SetLevel(levelOf(r.level))
		case syscall.SIGTTOU:
			r.level = max(r.level-1, 0)
			r.log.SetLevel(levelOf(r.level))
		case syscall.SIGTERM:
			return r.end(r.announceEnd())
		default:
			return r.end(s)
		}
	}
}

// end ends the proxy: after SIGTERM when the requests under way have their replies, after SIGINT at once.
func (r *running) end(s os.Signal) error {
	if r.member != nil {
		r.member.Leave()
	}
	r.proxy.CloseListeners()
	r.closeStats()
	r.closeMetrics()
	r.log.Noticef("The proxy is shutting down: %s", s)
	if s == syscall.SIGTERM {
		r.drain(nil)
	}
	if r.pidFile != "" {
		defer os.Remove(r.pidFile)
	}
	return r.proxy.Close()
}

// retire ends the proxy of a process that has been replaced. The first process of a program in the foreground stays as the supervisor.
func (r *running) retire(successor *process.Successor) error {
	r.drain(successor)
	r.statsServed.Wait()
	r.drainMetrics()
	r.closeMetrics()
	if err := r.proxy.Close(); err != nil {
		r.log.Warningf("Process %d: %v", os.Getpid(), err)
	}
	r.log.Noticef("Process %d serves no clients any more", os.Getpid())
	if k := r.lineage.Forwarder; k != nil {
		return k.Wait(r.signals)
	}
	return nil
}

// loopCount returns the number of event loops. Servers and clients on the same machine need processors, too.
func loopCount() int { return max(runtime.GOMAXPROCS(0)/2, 1) }

// A request may have inputMax bytes, as in Redis, but only 1/inputShare of the memory: it is copied on its way to a server.
const (
	inputMax   = 1 << 30
	inputShare = 4
)

// sideReserve is how many file descriptors the ports for statistics and metrics leave free.
const sideReserve = 8

// reload reads the configuration again. If it has a mistake, the proxy goes on as it is.
func (r *running) reload() {
	list, err := r.read()
	if err == nil && r.member != nil {
		err = r.member.Reload(r.codisFile)
	} else if err == nil {
		err = r.proxy.Reload(list)
	}
	if err != nil {
		r.log.Warningf("Reload failed. The pools stay as they are: %v", err)
		return
	}
	logUnused(list, r.log)
	for _, line := range certs.UsageWarnings() {
		r.log.Warningf("%s", line)
	}
	r.log.Noticef("Reload: the file %s has been read again", r.file)
}

// printChanges prints what would happen if a proxy that runs with another file got these pools.
func (o *options) printChanges(list []proxy.PoolOptions, out io.Writer) error {
	before, err := readPools(o.instead)
	if err != nil {
		return err
	}
	lines, err := proxy.Changes(before, list)
	if len(lines) == 0 && err == nil {
		lines = append(lines, "every key stays on its server")
	}
	for _, line := range lines {
		fmt.Fprintln(out, line)
	}
	return err
}
