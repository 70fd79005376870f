package proxy

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"

	"kvorum/base/logx"
	"kvorum/base/usage"
	"kvorum/netloop"
	"kvorum/programs/proxy/member"
)

// options are the command line.
type options struct {
	file       string // configuration; "" only for Codis, whose defaults hold then
	log        string // file of the log; "" for standard error
	level      int64  // nutcracker's log level: 0 nothing, 5 what an operator wants to know, 11 everything
	pidFile    string
	background bool
	test       bool   // only check the configuration
	instead    string // not "": only tell what the configuration changes, compared with this one
	statsPort  int64  // 0: there is no statistics port
	statsAddr  string
	ring       netloop.IOUring

	metricsPort int64 // 0: there is no port for Prometheus
	metricsAddr string
	version     string // version of the program

	codis     codisOptions
	codisFile *member.File // the newest reading of a proxy.toml

	takeoverWait  int64 // seconds for which clients may stay with a process that has been replaced
	shutdownDelay int64 // seconds for which the proxy goes on after SIGTERM
}

const (
	levelMax     = 11
	levelDefault = 5
	statsDefault = 22222
	mbufMin      = 512
	mbufMax      = 16 << 20
)

// Nutcracker reads the first of these files if it is given none: the first is its own default, the second Debian's.
var defaultFiles = []string{"conf/nutcracker.yml", "/etc/nutcracker/nutcracker.yml"}

var page = usage.Page{
	Name: "kvorum proxy", Alias: "nutcracker",
	Summary: "sharding proxy: many servers behind one address",
	Usage:   []string{"[OPTION]... FILE"},
	About: []string{
		"Clients of the proxy see one server. Each request goes to the server that has its keys.",
		"FILE is the nutcracker.yml of twemproxy, and every key is where twemproxy puts it. A link with the name nutcracker has twemproxy's options, signals and default file.",
		"A FILE whose name ends in .toml is the proxy.toml of Codis: the program then serves as one more codis-proxy. A link with the name codis-proxy has the options of that program.",
	},
	Examples: []usage.Example{
		{Line: "kvorum proxy nutcracker.yml", Does: "Serve all pools of the file"},
		{Line: "kvorum proxy -t nutcracker.yml", Does: "Check the file"},
	},
	SeeAlso: []string{"kvorum-server", "kvorum-cluster"},
}

// Page describes the program.
func Page() *usage.Page { return usage.Describe(page, sections) }

// sections are all options: those of nutcracker, --instead-of, --takeover-wait, --shutdown-delay, --io-uring, the two for metrics, and those for Codis.
//
// COMPAT: proxy-program: texts and two signals differ from those of nutcracker.
var sections = []usage.Group[options]{
	{Title: "Options", Rows: []usage.Setting[options]{
		{Option: usage.Option{Names: []string{"-c", "--conf-file"}, Value: "FILE", Help: "the configuration, another way to name it", File: true},
			Set: func(o *options, v string) error { o.file = v; return nil }},
		{Option: usage.Option{Names: []string{"-t", "--test-conf"}, Help: "only check the configuration", Common: true},
			Set: usage.Flag(func(o *options) { o.test = true })},
		{Option: usage.Option{Names: []string{"--instead-of"}, Value: "OLD", Help: "only report how many keys hash to other servers with FILE than with the file OLD", File: true},
			Set: func(o *options, v string) error { o.instead = v; return nil }},
		{Option: usage.Option{Names: []string{"-d", "--daemonize"}, Help: "run in the background", Common: true},
			Set: usage.Flag(func(o *options) { o.background = true })},
		{Option: usage.Option{Names: []string{"-o", "--output"}, Value: "FILE", Help: "write the log to a file instead of standard error", Common: true, File: true},
			Set: func(o *options, v string) error { o.log = v; return nil }},
		{Option: usage.Option{Names: []string{"-v", "--verbose"}, Value: "LEVEL", Help: "log level: 0 nothing to 11 everything (5)"},
			Set: func(o *options, v string) (err error) {
				o.level, err = numberIn(v, 0, math.MaxInt64)
				o.level = min(o.level, levelMax)
				return err
			}},
		{Option: usage.Option{Names: []string{"-p", "--pid-file"}, Value: "FILE", Help: "write the process ID to a file", File: true},
			Set: func(o *options, v string) error { o.pidFile = v; return nil }},
		{Option: usage.Option{Names: []string{"--takeover-wait"}, Value: "SECONDS", Help: "after SIGUSR2, how long clients that cannot go to the new process stay connected (30)"},
			Set: func(o *options, v string) (err error) {
				o.takeoverWait, err = numberIn(v, 0, math.MaxInt32)
				return err
			}},
		{Option: usage.Option{Names: []string{"--shutdown-delay"}, Value: "SECONDS", Help: "after SIGTERM, how long the proxy keeps serving while /ready of --metrics-port fails, so that load balancers remove it (0)"},
			Set: func(o *options, v string) (err error) {
				o.shutdownDelay, err = numberIn(v, 0, math.MaxInt32)
				return err
			}},
		{Option: usage.Option{Names: []string{"--io-uring"}, Value: "MODE", Help: "batch socket reads and writes with io_uring: yes, no, or auto, which is no under a seccomp filter (auto)"},
			Set: func(o *options, v string) error {
				mode, ok := netloop.ParseIOUring(v)
				if !ok {
					return &usage.BadValue{Problem: v + " is none of yes, no and auto"}
				}
				o.ring = mode
				return nil
			}},
		{Option: usage.Option{Names: []string{"-m", "--mbuf-size"}, Value: "BYTES", Help: "no effect: buffers grow and shrink by themselves"},
			Set: func(_ *options, v string) error { _, err := numberIn(v, mbufMin, mbufMax); return err }},
		{Option: usage.Option{Names: []string{"-s", "--stats-port"}, Value: "PORT", Help: "serve twemproxy's statistics as JSON on this port", Common: true},
			Set: func(o *options, v string) (err error) {
				if o.statsPort, err = usage.Number(v); err == nil && (o.statsPort < 1 || o.statsPort > math.MaxUint16) {
					err = &usage.BadValue{Option: "-s", Problem: v + " is not a port"}
				}
				return err
			}},
		{Option: usage.Option{Names: []string{"-a", "--stats-addr"}, Value: "ADDRESS", Help: "listen for -s on this address only"},
			Set: func(o *options, v string) error { o.statsAddr = v; return nil }},
		{Option: usage.Option{Names: []string{"-i", "--stats-interval"}, Value: "MS", Help: "no effect: the statistics are always current"},
			Set: func(_ *options, v string) error { _, err := numberIn(v, 0, math.MaxInt64); return err }},
		{Option: usage.Option{Names: []string{"--metrics-port"}, Value: "PORT", Help: "serve Prometheus metrics at /metrics on this port; 0: none"},
			Set: func(o *options, v string) (err error) {
				o.metricsPort, err = numberIn(v, 0, math.MaxUint16)
				return err
			}},
		{Option: usage.Option{Names: []string{"--metrics-bind"}, Value: "ADDRESS", Help: "listen for --metrics-port on this address only"},
			Set: func(o *options, v string) error { o.metricsAddr = v; return nil }},
	}},
	codisSection,
	{Title: "About", Rows: []usage.Setting[options]{
		{Option: usage.Option{Names: []string{"-D", "--describe-stats"}, Help: "print what the counters of the statistics port mean"},
			Set: func(*options, string) error { return usage.Shown("--describe-stats") }},
		{Option: usage.Option{Names: []string{"-V", "--version"}, Help: "print the version"}, Set: func(*options, string) error { return usage.Shown("--version") }},
		{Option: usage.Option{Names: []string{"-h", "-?", "--help"}, Help: "print a short help"}, Set: func(*options, string) error { return usage.Shown("--help") }},
	}},
}

// numberIn reads a whole number within bounds.
func numberIn(text string, lowest, highest int64) (int64, error) {
	n, err := usage.Number(text)
	switch {
	case err == nil && n < lowest:
		err = &usage.BadValue{Problem: fmt.Sprintf("%d is less than %d", n, lowest)}
	case err == nil && n > highest:
		err = &usage.BadValue{Problem: fmt.Sprintf("%d is more than %d", n, highest)}
	}
	return n, err
}

// parse reads the command line. name is how the operator called the program: under the name nutcracker it has a statistics
// port and Debian's files also if nothing is said about them.
func parse(name string, args []string) (*options, error) {
	o := &options{level: levelDefault, takeoverWait: takeoverWaitDefault, ring: netloop.IOUringAuto}
	if isNutcracker(name) {
		o.statsPort = statsDefault
	}
	rest, err := usage.TakeAll(o, sections, spread(args))
	if err != nil {
		return nil, err
	}
	if len(rest) > 1 || len(rest) == 1 && o.file != "" {
		return nil, fmt.Errorf("%q is one file too many: all pools belong in one file", rest[len(rest)-1])
	}
	if o.metricsAddr != "" && o.metricsPort == 0 {
		return nil, errors.New("--metrics-bind needs --metrics-port")
	}
	if len(rest) == 1 {
		o.file = rest[0]
	}
	o.codis.on = o.codis.on || isCodisProxy(name) || isTOML(o.file)
	for _, file := range defaultFiles {
		if o.file != "" || o.codis.on {
			break
		}
		if _, err := os.Stat(file); err == nil {
			o.file = file
		}
	}
	if o.file == "" && !o.codis.on {
		return nil, errors.New("which file? Name the configuration: kvorum proxy FILE")
	}
	if err := o.checkCodis(); err != nil {
		return nil, err
	}
	if isNutcracker(name) {
		o.useDebianFiles("/")
	}
	return o, nil
}

// spread writes each option and its value as words of their own, as nutcracker's users need not do: -dc FILE, -cFILE,
// --conf-file=FILE and --conf FILE mean what they mean there.
func spread(args []string) (words []string) {
	for i, arg := range args {
		name, value, hasValue := strings.Cut(arg, "=")
		switch {
		case i > 0 && len(words) > 0 && takesValue(words[len(words)-1]):
			words = append(words, arg)
		case strings.HasPrefix(arg, "--") && hasValue:
			words = append(words, completed(name), value)
		case strings.HasPrefix(arg, "--"):
			words = append(words, completed(arg))
		case len(arg) > 2 && arg[0] == '-' && arg[1] != '-':
			for j := 1; j < len(arg); j++ {
				letter := "-" + arg[j:j+1]
				words = append(words, letter)
				if takesValue(letter) && j+1 < len(arg) {
					words = append(words, arg[j+1:])
					break
				}
			}
		default:
			words = append(words, arg)
		}
	}
	return words
}

// completed returns the only option that begins with a text, or the text if no option or several do. The options for Codis count only if no
// other one begins so: --conf and --pid mean what they mean to nutcracker.
func completed(begin string) string {
	var found, forCodis []string
	for _, group := range sections {
		for _, row := range group.Rows {
			for _, name := range row.Names {
				switch {
				case !strings.HasPrefix(name, begin):
				case group.Title == codisTitle:
					forCodis = append(forCodis, name)
				default:
					found = append(found, name)
				}
			}
		}
	}
	if found == nil {
		found = forCodis
	}
	if len(found) != 1 {
		return begin
	}
	return found[0]
}

// takesValue reports whether a value must follow an option.
func takesValue(option string) bool {
	for _, group := range sections {
		for _, row := range group.Rows {
			for _, name := range row.Names {
				if name == option {
					return row.Value != ""
				}
			}
		}
	}
	return false
}

// levelOf returns the level of the log for nutcracker's number.
func levelOf(n int64) logx.Level {
	switch {
	case n < 1:
		return logx.LevelNothing
	case n < levelDefault:
		return logx.LevelWarning
	case n == levelDefault:
		return logx.LevelNotice
	case n == levelDefault+1:
		return logx.LevelVerbose
	}
	return logx.LevelDebug
}

// numberOf returns the smallest of nutcracker's numbers for a level of the log.
func numberOf(level logx.Level) (n int64) {
	for levelOf(n) > level {
		n++
	}
	return n
}
