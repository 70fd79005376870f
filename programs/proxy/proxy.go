// Package proxy is the program kvorum proxy: it reads nutcracker.yml and serves its pools by package route.
//
// Main may be called once. The program has an event loop for every second processor: the rest is for the servers' and
// the kernel's work. It must not decide where a key is.
package proxy

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"kvorum/base/logx"
	"kvorum/base/usage"

	"kvorum/process"
	"kvorum/route"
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
	var daemon *process.Daemon
	if err == nil {
		daemon, err = process.Child()
	}
	if err == nil {
		err = o.run(name, daemon, out, problems)
	}
	if err == nil {
		return 0
	}
	o.tellFailure(name, err, problems)
	if daemon != nil {
		daemon.Fail(err.Error())
	}
	return 1
}

// run checks the configuration, and serves clients until a signal ends the program.
func (o *options) run(name string, daemon *process.Daemon, out, problems io.Writer) error {
	list, err := readPools(o.file)
	if err != nil {
		return err
	}
	if o.instead != "" {
		return o.tellChanges(list, out)
	}
	if o.test {
		fmt.Fprintf(problems, "%s: configuration file '%s' syntax is ok\n", name, o.file)
		return nil
	}
	if o.background && daemon == nil {
		dir, err := os.Getwd()
		if err != nil {
			return err
		}
		_, err = process.Spawn(dir, nil)
		return err
	}
	log := logx.New(logx.Options{Path: o.log, Level: levelOf(o.level), Stdout: problems})
	if err := log.Probe(); err != nil {
		return fmt.Errorf("%s: %w", o.log, err)
	}
	tellUnused(list, log)
	signals := make(chan os.Signal, 4)
	logCrashes(log)
	signal.Ignore(syscall.SIGPIPE, syscall.SIGUSR2)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGTTIN, syscall.SIGTTOU)
	p, err := route.New(route.Options{Pools: list, Log: log, Loops: loopCount(), OutputMax: outputMax()})
	if err != nil {
		return err
	}
	if err := p.Listen(); err != nil {
		return err
	}
	statistics, err := o.listenStats()
	if err != nil {
		return err
	}
	if o.pidFile != "" {
		if err := os.WriteFile(o.pidFile, fmt.Appendf(nil, "%d\n", os.Getpid()), 0o644); err != nil {
			return err
		}
		defer os.Remove(o.pidFile)
	}
	p.Start()
	if statistics != nil {
		go serveStats(statistics, p)
		defer statistics.Close()
	}
	if daemon != nil {
		daemon.Ready()
	}
	for s := range signals {
		switch noteSignal(s, log); s {
		case syscall.SIGHUP:
		case syscall.SIGUSR1:
			o.reload(p, log)
		case syscall.SIGTTIN:
			o.level = min(o.level+1, levelMax)
		case syscall.SIGTTOU:
			o.level = max(o.level-1, 0)
		default:
			log.Noticef("The proxy ends: %s", s)
			return p.Close()
		}
		log.SetLevel(levelOf(o.level))
	}
	return nil
}

// loopCount returns the number of event loops. Servers and clients on the same machine need processors, too.
func loopCount() int { return max(runtime.GOMAXPROCS(0)/2, 1) }

// outputMax returns how many bytes of replies may wait for slow clients: a quarter of the memory.
func outputMax() int64 {
	const least = 256 << 20
	return max(process.AvailableMemory()/4, least)
}

// reload reads the configuration again. If it has a mistake, the proxy goes on as it is.
func (o *options) reload(p *route.Proxy, log *logx.Logger) {
	list, err := readPools(o.file)
	if err == nil {
		err = p.Reload(list)
	}
	if err != nil {
		log.Warningf("The pools stay as they are: %v", err)
		return
	}
	tellUnused(list, log)
	log.Noticef("The file %s has been read again", o.file)
}

// tellChanges prints what would happen if a proxy that runs with another file got these pools.
func (o *options) tellChanges(list []route.PoolOptions, out io.Writer) error {
	before, err := readPools(o.instead)
	if err != nil {
		return err
	}
	lines, err := route.Changes(before, list)
	if len(lines) == 0 && err == nil {
		lines = append(lines, "every key stays on its server")
	}
	for _, line := range lines {
		fmt.Fprintln(out, line)
	}
	return err
}
