package proxy

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"

	"kvorum/base/logx"
	"kvorum/base/usage"
)

// options are the command line.
type options struct {
	file       string // configuration
	log        string // file of the log; "" for standard error
	level      int64  // as in nutcracker: 0 nothing, 5 what an operator wants to know, 11 everything
	pidFile    string
	background bool
	test       bool   // only check the configuration
	instead    string // not "": only tell what the configuration changes, compared with this one
	statsPort  int64  // 0: there is no statistics port
	statsAddr  string
}

const (
	levelMax     = 11
	levelDefault = 5
	statsDefault = 22222
)

// Nutcracker reads the first of these files if it is given none: the first is its own default, the second Debian's.
var defaultFiles = []string{"conf/nutcracker.yml", "/etc/nutcracker/nutcracker.yml"}

var page = usage.Page{
	Name: "kvorum proxy", Alias: "nutcracker",
	Summary: "many servers behind one address",
	Usage:   []string{"[OPTION]... FILE"},
	About: []string{
		"Clients of the proxy see one server. Each request goes to the server that has its keys.",
		"FILE is the nutcracker.yml of twemproxy, and every key is where twemproxy puts it. A link with the name nutcracker has twemproxy's options, signals and default file.",
	},
	Examples: []usage.Example{
		{Line: "kvorum proxy nutcracker.yml", Does: "Serve all pools of the file"},
		{Line: "kvorum proxy -t nutcracker.yml", Does: "Check the file"},
	},
	SeeAlso: []string{"kvorum-server", "kvorum-cluster"},
}

// Page describes the program.
func Page() *usage.Page { return usage.Describe(page, sections) }

// sections are all options: those of nutcracker, and --instead-of.
var sections = []usage.Group[options]{
	{Title: "Options", Rows: []usage.Setting[options]{
		{Option: usage.Option{Names: []string{"-c", "--conf-file"}, Value: "FILE", Help: "the configuration, another way to name it", File: true},
			Set: func(o *options, v string) error { o.file = v; return nil }},
		{Option: usage.Option{Names: []string{"-t", "--test-conf"}, Help: "only check the configuration", Common: true},
			Set: usage.Flag(func(o *options) { o.test = true })},
		{Option: usage.Option{Names: []string{"--instead-of"}, Value: "OLD", Help: "only tell how many keys FILE looks for on other servers than the file OLD", File: true},
			Set: func(o *options, v string) error { o.instead = v; return nil }},
		{Option: usage.Option{Names: []string{"-d", "--daemonize"}, Help: "run in the background", Common: true},
			Set: usage.Flag(func(o *options) { o.background = true })},
		{Option: usage.Option{Names: []string{"-o", "--output"}, Value: "FILE", Help: "write the log to a file instead of standard error", Common: true, File: true},
			Set: func(o *options, v string) error { o.log = v; return nil }},
		{Option: usage.Option{Names: []string{"-v", "--verbose"}, Value: "LEVEL", Help: "how much is logged: 0 nothing to 11 everything (5)"},
			Set: func(o *options, v string) (err error) { o.level, err = usage.Number(v); return err }},
		{Option: usage.Option{Names: []string{"-p", "--pid-file"}, Value: "FILE", Help: "write the process ID to a file", File: true},
			Set: func(o *options, v string) error { o.pidFile = v; return nil }},
		{Option: usage.Option{Names: []string{"-m", "--mbuf-size"}, Value: "BYTES", Help: "no effect: buffers grow and shrink by themselves"},
			Set: func(_ *options, v string) error { _, err := usage.Number(v); return err }},
		{Option: usage.Option{Names: []string{"-s", "--stats-port"}, Value: "PORT", Help: "tell twemproxy's statistics, in JSON, to everybody who connects to this port", Common: true},
			Set: func(o *options, v string) (err error) {
				if o.statsPort, err = usage.Number(v); err == nil && (o.statsPort < 1 || o.statsPort > math.MaxUint16) {
					err = &usage.BadValue{Option: "-s", Problem: v + " is not a port"}
				}
				return err
			}},
		{Option: usage.Option{Names: []string{"-a", "--stats-addr"}, Value: "ADDRESS", Help: "listen for -s on this address only"},
			Set: func(o *options, v string) error { o.statsAddr = v; return nil }},
		{Option: usage.Option{Names: []string{"-i", "--stats-interval"}, Value: "MS", Help: "no effect: the statistics are always those of now"},
			Set: func(_ *options, v string) error { _, err := usage.Number(v); return err }},
	}},
	{Title: "About", Rows: []usage.Setting[options]{
		{Option: usage.Option{Names: []string{"-V", "--version"}, Help: "print the version"}, Set: func(*options, string) error { return usage.Shown("--version") }},
		{Option: usage.Option{Names: []string{"-h", "-?", "--help"}, Help: "print a short help"}, Set: func(*options, string) error { return usage.Shown("--help") }},
	}},
}

// parse reads the command line. name is how the operator called the program: under the name nutcracker it has a statistics
// port also if nothing is said about it.
func parse(name string, args []string) (*options, error) {
	o := &options{level: levelDefault}
	if strings.HasSuffix(name, page.Alias) {
		o.statsPort = statsDefault
	}
	rest, err := usage.Take(o, sections, spread(args))
	if err != nil {
		return nil, err
	}
	if len(rest) > 1 || len(rest) == 1 && o.file != "" {
		return nil, fmt.Errorf("%q is one file too many: all pools stand in one file", rest[len(rest)-1])
	}
	if len(rest) == 1 {
		o.file = rest[0]
	}
	if o.file == "" {
		for _, name := range defaultFiles {
			if _, err := os.Stat(name); err == nil {
				o.file = name
				return o, nil
			}
		}
		return nil, errors.New("which file? Name the configuration: kvorum proxy FILE")
	}
	return o, nil
}

// spread writes each option and its value as words of their own, as nutcracker's users need not do: -dc FILE, -cFILE
// and --conf-file=FILE mean what they mean there.
func spread(args []string) (words []string) {
	for i, arg := range args {
		name, value, hasValue := strings.Cut(arg, "=")
		switch {
		case i > 0 && len(words) > 0 && takesValue(words[len(words)-1]):
			words = append(words, arg)
		case strings.HasPrefix(arg, "--") && hasValue:
			words = append(words, name, value)
		case len(arg) > 2 && arg[0] == '-' && arg[1] != '-':
			for j := 1; j < len(arg); j++ {
				letter := "-" + arg[j:j+1]
				if words = append(words, letter); takesValue(letter) && j+1 < len(arg) {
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
