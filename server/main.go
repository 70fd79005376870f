package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/term"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/config"
	"kvorum/persist/datadir"
	"kvorum/process"
	"kvorum/process/configfile"
)

// Release is the newest release of kvorum. The Makefile reads this line for the package and the image, and make reference copies the
// number to the charts.
const Release = "0.6.0"

// Version is kvorum's own version; the Makefile sets it for releases.
var Version = Release

// RedisVersion is the version of Redis that kvorum is compatible with.
const RedisVersion = command.RedisVersion

// VersionLine returns what --version prints.
func VersionLine() string {
	return fmt.Sprintf("Redis server v=%s sha=00000000:0 malloc=kvorum bits=64 build=%s kvorum=%s %s/%s",
		RedisVersion, "0", Version, runtime.GOOS, runtime.GOARCH)
}

// Main is the program redis-server: args are the words after the program's name. It returns the
// exit status.
func Main(args []string) int { return Start(args, slices.Contains(args, "--sentinel"), nil) }

// MainSentinel is the program redis-sentinel.
func MainSentinel(args []string) int { return Start(args, true, nil) }

// Start runs a data server, or a Sentinel if watches is true. complete may be nil; otherwise it is called when the
// configuration has been read and before any port is open, and may add lines to the configuration with load.
func Start(args []string, watches bool, complete func(cfg *config.Config, load func(lines string) error) error) int {
	args = process.OwnArgs(args)
	words := config.SplitAssignments(args)
	if status, done := answerOption(words); done {
		return status
	}
	role := logx.RoleChild
	if watches {
		role = logx.RoleSentinel
	}
	b := &boot{args: args, watches: watches, complete: complete, log: logx.New(logx.Options{Role: role})}
	b.supervisor.Log = b.log
	if len(words) > 0 && words[0] == "--check-config" {
		b.args, b.complete = words[1:], nil // completing may write files and wait for other servers
		return b.checkConfig()
	}
	status, err := b.start()
	if err != nil {
		b.reportFailure(err)
		process.DelayRestart()
	}
	return status
}

// answerOption handles options such as --version that do not start a server. done is false if
// args start one.
func answerOption(args []string) (status int, done bool) {
	if len(args) == 0 {
		return 0, false
	}
	switch args[0] {
	case "-v", "--version":
		fmt.Println(VersionLine())
		return 0, true
	case "-h", "--help":
		fmt.Fprint(os.Stderr, serverUsage)
		return 1, true // as Redis
	case "--test-memory":
		return process.TestMemory(args[1:], os.Stdout, os.Stderr), true
	case "--check-system":
		return process.CheckSystem(os.Stdout), true
	}
	return 0, false
}

// boot is a server that is starting and may not have its configuration yet.
type boot struct {
	args       []string
	watches    bool   // the program is a Sentinel
	dir        string // working directory at the start
	stdin      []byte // text from standard input; nil if it was not read
	cfg        *config.Config
	file       string // absolute path of the configuration file; "" without one
	log        *logx.Logger
	supervisor process.Supervisor
	daemon     *process.Daemon // nil, except in a process that was started to run in the background
	extra      extraLines
	complete   func(cfg *config.Config, load func(lines string) error) error // see Start; may be nil
}

// start runs the server, or starts the process that does so in the background, and returns the
// exit status. The caller gives an error to reportFailure.
func (b *boot) start() (status int, err error) {
	if b.daemon, err = process.Child(); err != nil {
		return 1, err
	}
	if err := b.load(b.args); err != nil {
		return 1, err
	}
	b.supervisor.Mode = b.cfg.Enum("supervised")
	if b.daemon == nil {
		if !b.watches {
			process.WarnOfSystem(b.log)
		}
		b.supervisor.Begin()
		if b.cfg.Bool("daemonize") && !b.supervisor.Active {
			return process.Spawn(b.dir, b.stdin)
		}
	}
	if !b.watches {
		b.awaitPredecessor()
	}
	machine, err := b.machine(environment{})
	if err != nil {
		return 1, err
	}
	s, err := newServer(b.cfg, b.file, b.log, b.extra.table, machine, environment{ownsProcess: true})
	if err != nil {
		return 1, err
	}
	s.source = configSource{b.dir, config.ParseArgs(config.SplitAssignments(b.args)), b.stdin}
	if !filepath.IsAbs(s.executable) {
		s.executable = filepath.Join(b.dir, s.executable)
	}
	process.OpenSyslog(b.cfg, b.log)
	if err := s.AdoptUsers(b.extra.users); err != nil {
		return 1, err
	}
	p := &program{s}
	s.process = process.New(process.Options{
		Program: p, Version: Version, RedisVersion: RedisVersion, Log: b.log, Config: b.cfg, ConfigMu: &s.cfgMu,
		Args: b.args, Supervisor: &b.supervisor, Daemon: b.daemon,
	})
	p.banner(s.process.Name(), len(b.args) > 0)
	s.process.Begin()
	p.logo()
	s.process.WarnOfLimits()
	s.warnOfAddressSpace()
	s.process.Guard(nil, func() { err = s.Run() })
	if err != nil {
		s.process.End()
		s.exitLock.Release() // the process may stay for DelayRestart
		return 1, err
	}
	return 0, nil
}

// awaitPredecessor waits for a server that has closed its port, but still writes to the data directory.
func (b *boot) awaitPredecessor() {
	dir := b.cfg.String("dir")
	announce := func() { b.log.Noticef("Waiting for a server that is exiting to complete its files in %s", dir) }
	if !datadir.AwaitExits(dir, datadir.ExitWait, announce) {
		b.log.Warningf("That server has not exited within %.0f seconds. Starting anyway.", datadir.ExitWait.Seconds())
	}
}

// warn logs a warning about the configuration. A process in the background is silent: its parent
// has read the same configuration and logged the warning.
func (b *boot) warn(text string) {
	if b.daemon == nil {
		b.log.Warningf("%s", text)
	}
}

// reportFailure says why the start has failed: mistakes in the configuration on standard error,
// everything else in the log. If the log is a file, standard error gets the reason, too: a terminal
// or the journal of systemd is where an operator looks first. A process in the background, which has
// no standard error, gives the reason to its parent.
func (b *boot) reportFailure(err error) {
	reason := err.Error()
	var logged *logx.LoggedError
	if errors.As(err, &logged) {
		reason = strings.TrimPrefix(logged.Reason, "Warning: ")
	}
	if b.daemon != nil {
		defer b.daemon.Fail(reason)
	}
	if le, ok := err.(*config.LoadError); ok {
		fmt.Fprint(os.Stderr, le.Report(RedisVersion))
		return
	}
	b.log.Warningf("%s", err)
	if b.log.Path() != "" {
		fmt.Fprintf(os.Stderr, "kvorum: %s\n", reason)
	}
}

const serverUsage = `Usage: kvorum server [/path/to/redis.conf] [options] [-]
       kvorum server - (read config from stdin)
       kvorum server -v or --version
       kvorum server -h or --help
       kvorum server --test-memory <megabytes>
       kvorum server --check-system
       kvorum server --check-config FILE [options] (test a configuration without a start)

Examples:
       kvorum server (run the server with default conf)
       echo 'maxmemory 128mb' | kvorum server -
       kvorum server /etc/redis/6379.conf
       kvorum server --port 7777
       kvorum server --port 7777 --replicaof 127.0.0.1 8888
       kvorum server /etc/myredis.conf --loglevel verbose -
       kvorum server /etc/myredis.conf --loglevel verbose

Sentinel mode:
       kvorum sentinel /etc/sentinel.conf
       kvorum server /etc/sentinel.conf --sentinel
`

// load reads the configuration that the arguments name, and begins to write to its log file.
func (b *boot) load(args []string) error {
	if err := b.read(args); err != nil {
		return err
	}
	if level, ok := logx.ParseLevel(b.cfg.Enum("loglevel")); ok {
		b.log.SetLevel(level)
	}
	b.log.SetFormat(b.cfg.Enum("log-format"), b.cfg.Enum("log-timestamp-format"))
	b.log.SetPath(b.cfg.String("logfile"))
	if err := b.log.Probe(); err != nil {
		return &config.LoadError{Problem: "Can't open the log file: " + logx.Reason(err)}
	}
	return nil
}

// read reads the configuration that the arguments name.
func (b *boot) read(args []string) error {
	dir, err := os.Getwd()
	if err != nil { // the system also names a directory that the user may not look into, as after sudo -u
		dir, err = syscall.Getwd()
	}
	if err != nil {
		return fmt.Errorf("Fatal error, can't find the working directory: %s", logx.Reason(err))
	}
	b.dir = dir
	b.cfg = config.New(config.Options{Dir: dir, Chdir: chdir, Warn: b.warn})
	cl := config.ParseArgs(config.SplitAssignments(args))
	var text []byte
	if cl.File != "" {
		if b.file, err = filepath.Abs(cl.File); err != nil {
			return err
		}
		if text, err = vfs.ReadLimited(b.file, config.FileBytesMax); err != nil {
			return configfile.CannotOpen(b.file, err)
		}
	}
	if cl.Stdin {
		from := os.Stdin
		if b.daemon != nil {
			from = b.daemon.Stdin
		} else {
			b.log.Noticef("Reading config from stdin")
		}
		if b.stdin, err = vfs.ReadAllLimited(from, config.FileBytesMax); err != nil {
			return fmt.Errorf("Fatal error, can't read standard input: %s", logx.Reason(err))
		}
	}
	return b.parse(cl.Text(text, b.stdin))
}

// parse loads the text of a configuration into b.cfg.
func (b *boot) parse(text []byte) (err error) {
	if b.watches {
		if err := b.cfg.Load([]byte(sentinelDefaults), config.Loader{}); err != nil {
			return err
		}
	}
	table := commandTable
	if b.watches {
		table = all.SentinelTable
	}
	if b.extra.table, err = table(); err != nil {
		return fmt.Errorf("server: %w", err)
	}
	loader := config.Loader{Include: new(configfile.Includes).Read, Extra: b.extra.take, Sentinel: b.watches}
	if err := b.cfg.Load(text, loader); err != nil {
		return err
	}
	if b.complete != nil {
		if err := b.complete(b.cfg, func(lines string) error { return b.cfg.Load([]byte(lines), loader) }); err != nil {
			return err
		}
	}
	return b.extra.check(b.log)
}

func chdir(path string) (string, error) {
	if err := os.Chdir(path); err != nil {
		return "", errors.New(logx.Reason(err))
	}
	return os.Getwd()
}

// banner logs the name and version of the program, like Redis.
func (p *program) banner(name string, configured bool) {
	// COMPAT: server-identity: the log names kvorum.
	p.s.log.Noticef("oO0OoO0OoO0Oo kvorum is starting oO0OoO0OoO0Oo")
	p.s.log.Noticef("kvorum version=%s, redis_version=%s, bits=64, pid=%d, just started", Version, RedisVersion, os.Getpid())
	if configured {
		p.s.log.Noticef("Configuration loaded")
	} else {
		p.s.log.Warningf("Warning: no config file specified, using the default config. In order to specify a config file use %s /path/to/redis.conf", name)
	}
	if _, _, ok := p.s.cfg.ReplicaOf(); ok && !p.s.watches() {
		p.s.log.SetRole(logx.RoleReplica)
	} else if !p.s.watches() {
		p.s.log.SetRole(logx.RoleMaster)
	}
	p.s.log.Noticef("monotonic clock: %s", clockName(&p.s.clock))
	p.s.logIneffective()
}

// logo prints the logo if the configuration asks for it or if standard output is a terminal.
// Otherwise it logs one line with the same facts.
func (p *program) logo() {
	port := mainPort(p.s.cfg)
	quiet := p.s.cfg.String("logfile") != "" || p.s.cfg.Bool("syslog-enabled") || !term.IsTerminal(int(os.Stdout.Fd()))
	if quiet && !p.s.cfg.Bool("always-show-logo") {
		p.s.log.Noticef("Running mode=%s, port=%d.", p.s.mode(), port)
		return
	}
	p.s.log.Raw(logx.LevelNotice, fmt.Sprintf(logoText, Version, RedisVersion, len(p.s.front.Loops()), port, os.Getpid()))
}

const logoText = `
      |  .  .
   ___|_/  /     kvorum %s, compatible with Redis %s
  /   | \ /
  \___|  V       Event loops: %d
      |  |       Port: %d
   ---+--+---    PID: %d

`
