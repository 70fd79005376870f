package proxy

import (
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"kvorum/base/logx"
	"kvorum/base/usage"

	"kvorum/programs/proxy/coordinator"
	"kvorum/programs/proxy/member"
)

// Start scripts of operators call codis-proxy with its options. This file has these options, and what they do.

// isCodisProxy reports whether the operator has called the program by the name codis-proxy.
func isCodisProxy(name string) bool { return strings.HasSuffix(name, "codis-proxy") }

// codisOptions are the part of the command line that only a proxy for Codis has.
type codisOptions struct {
	member.Addresses
	member.Overrides

	on        bool   // the proxy is one for Codis
	newest    string // name of the last of these options on the command line; "" if there is none
	slotsFile string // value of --fillslots
	source    string // name of the option that says where the slots come from; "" if there is none
	authOf    string // name of the option whose coordinator the user and password are for
	dailyLog  string // the log of each day is this path, a dot and the date

	cpus, cpusMax, openFiles int64 // 0: the option is not given
}

const codisTitle = "For Codis"

// codisSection has the options of codis-proxy.
var codisSection = usage.Group[options]{Title: codisTitle, Rows: []usage.Setting[options]{
	codisRow("--config", "FILE", "the proxy.toml, whatever its name ends in", func(o *options, v string) error { o.file, o.codis.on = v, true; return nil }),
	sourceRow("--dashboard", "HOST:PORT", "ask this codis-dashboard to add the proxy", func(c *codisOptions, v string) error { return setAddress(&c.Dashboard, v) }),
	coordinatorRow(coordinator.ZooKeeper, "ADDRESSES", "ask the dashboard that this ZooKeeper names; separate addresses with commas"),
	authRow(coordinator.ZooKeeper),
	coordinatorRow(coordinator.Etcd, "ADDRESSES", "ask the dashboard that this etcd names"),
	authRow(coordinator.Etcd),
	coordinatorRow(coordinator.Filesystem, "DIR", "ask the dashboard whose coordinator_addr is this directory"),
	sourceRow("--fillslots", "FILE", "serve the slots of this JSON file, without a dashboard", func(c *codisOptions, v string) error { c.slotsFile = v; return nil }),
	codisRow("--host-admin", "HOST:PORT", "address by which the dashboard reaches admin_addr", func(o *options, v string) error { return setAddress(&o.codis.HostAdmin, v) }),
	codisRow("--host-proxy", "HOST:PORT", "address by which clients reach proxy_addr", func(o *options, v string) error { return setAddress(&o.codis.HostProxy, v) }),
	codisRow("--product_name", "NAME", "instead of product_name of the file", func(o *options, v string) error { o.codis.Product = v; return nil }),
	codisRow("--product_auth", "PASSWORD", "instead of product_auth of the file", func(o *options, v string) error { o.codis.ProductAuth = v; return nil }),
	codisRow("--session_auth", "PASSWORD", "instead of session_auth of the file", func(o *options, v string) error { o.codis.SessionAuth = v; return nil }),
	codisRow("-l --log", "FILE", "write the log of each day to FILE.YYYY-MM-DD", func(o *options, v string) error { o.codis.dailyLog = v; return nil }),
	codisRow("--log-level", "LEVEL", "log level: ERROR, WARN, INFO or DEBUG (INFO)", func(o *options, v string) error {
		level, known := member.LevelCalled(v)
		if !known {
			return &usage.BadValue{Problem: v + " is none of ERROR, WARN, INFO and DEBUG"}
		}
		o.level = numberOf(level)
		return nil
	}),
	codisRow("--pidfile", "FILE", "write the process ID to a file", func(o *options, v string) error { o.pidFile = v; return nil }),
	countRow("--ncpu", "raise a --max-ncpu below N to N; no effect by itself", func(c *codisOptions) *int64 { return &c.cpus }),
	countRow("--max-ncpu", "use at most N CPUs (all)", func(c *codisOptions) *int64 { return &c.cpusMax }),
	countRow("--ulimit", "do not start unless the process may have N files open", func(c *codisOptions) *int64 { return &c.openFiles }),
	{Option: usage.Option{Names: []string{"--default-config"}, Help: "print a proxy.toml with the defaults"},
		Set: func(*options, string) error { return usage.Shown("--default-config") }},
}}

// codisRow returns an option with a value, which must not be empty. names has blanks between the spellings.
func codisRow(names, value, help string, set func(o *options, v string) error) usage.Setting[options] {
	option := usage.Option{Names: strings.Fields(names), Value: value, Help: help, File: value == "FILE" || value == "DIR"}
	return usage.Setting[options]{Option: option, Set: func(o *options, v string) error {
		o.codis.newest = option.Names[len(option.Names)-1]
		return usage.NotEmpty(set)(o, v)
	}}
}

// sourceRow returns one of the options that say where the slots come from.
func sourceRow(name, value, help string, set func(c *codisOptions, v string) error) usage.Setting[options] {
	return codisRow(name, value, help, func(o *options, v string) error {
		if other := o.codis.source; other != "" && other != name {
			return fmt.Errorf("%s and %s exclude each other", other, name)
		}
		o.codis.source = name
		return set(&o.codis, v)
	})
}

func coordinatorRow(kind, value, help string) usage.Setting[options] {
	return sourceRow("--"+kind, value, help, func(c *codisOptions, v string) error {
		c.Coordinator.Kind, c.Coordinator.Addresses = kind, v
		return nil
	})
}

func authRow(kind string) usage.Setting[options] {
	return codisRow("--"+kind+"-auth", "USER:PASSWORD", "credentials for --"+kind, func(o *options, v string) error {
		if !coordinator.IsAuth(v) {
			return &usage.BadValue{Problem: "the value is not USER:PASSWORD"}
		}
		if other := o.codis.authOf; other != "" && other != "--"+kind {
			return errors.New("--zookeeper-auth and --etcd-auth exclude each other")
		}
		o.codis.authOf, o.codis.Coordinator.Auth = "--"+kind, v
		return nil
	})
}

func countRow(name, help string, field func(c *codisOptions) *int64) usage.Setting[options] {
	return codisRow(name, "N", help, func(o *options, v string) (err error) {
		*field(&o.codis), err = numberIn(v, 1, math.MaxInt32)
		return err
	})
}

// setAddress reads HOST:PORT.
func setAddress(to *string, text string) error {
	if _, _, err := net.SplitHostPort(text); err != nil {
		return &usage.BadValue{Problem: text + " is not HOST:PORT"}
	}
	*to = text
	return nil
}

// checkCodis returns an error if the options for Codis do not fit each other, or the rest of the command line.
func (o *options) checkCodis() error {
	switch c := &o.codis; {
	case !c.on && c.newest != "":
		return fmt.Errorf("%s is for Codis, whose file ends in .toml or is named by --config", c.newest)
	case o.instead != "" && (c.on || isTOML(o.instead)):
		return errors.New("--instead-of compares files of twemproxy: with Codis the dashboard says where the keys are")
	case c.authOf != "" && c.authOf != c.source:
		return fmt.Errorf("%s-auth needs %[1]s", c.authOf)
	case c.dailyLog != "" && o.log != "":
		return errors.New("--log and --output exclude each other")
	case strings.HasSuffix(c.dailyLog, "/"):
		return errors.New("--log names a directory: add the name of a file")
	}
	return nil
}

// useMachine checks the limit of open files, and limits the processors.
func (c *codisOptions) useMachine() error {
	if c.cpusMax > 0 {
		runtime.GOMAXPROCS(min(int(max(c.cpus, c.cpusMax)), runtime.GOMAXPROCS(0)))
	}
	var limit syscall.Rlimit // the runtime raises the soft limit to the hard one
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err == nil && uint64(limit.Max) < uint64(c.openFiles) {
		return fmt.Errorf("--ulimit asks for %d open files, but the process may have only %d", c.openFiles, limit.Max)
	}
	return nil
}

// logOfDay returns the path of the log for the day of a moment.
func (c *codisOptions) logOfDay(moment time.Time) string {
	return c.dailyLog + "." + moment.Format(time.DateOnly)
}

// beginDailyLog makes the directory of the log, and gives the log another file each day.
func (c *codisOptions) beginDailyLog(log *logx.Logger) {
	_ = os.MkdirAll(filepath.Dir(c.dailyLog), 0o777) // Logger.Probe tells if the file cannot be made
	log.SetPath(c.logOfDay(time.Now()))
	go func() {
		for moment := range time.Tick(time.Second) {
			if path := c.logOfDay(moment); path != log.Path() {
				log.SetPath(path)
				logCrashes(log)
			}
		}
	}()
}
