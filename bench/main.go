//go:build linux

// Command bench measures kvorum and its peers, and writes the tables of docs/benchmarks.md and the chart of the README.
//
//	make bench BENCHFLAGS='-list'
//	make bench BENCHFLAGS='-run ^tls$ -earlier OLD_BINARY -page='
//
// A section (sections.go) is one table. Its function starts servers and calls compare (compare.go), which measures them in turn and
// makes a row of each metric. The table replaces the text between its markers as soon as it is complete (page.go), and the chart
// (chart.go) and the READMEs' table of failures (readme.go) are made from the page. A section that fails or times out keeps its old
// table, and the others still run.
//
// Packages load and steady send requests, package launch starts servers, and package proc reads what they use.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/proc"
)

const published = "docs/benchmarks.md"

// options are the flags.
type options struct {
	ours, earlier string
	peers         string
	etcd          string
	nutcracker    string
	jsonModule    string
	bloomModule   string
	page          string
	rounds        int
	timeout       time.Duration
	quick, list   bool
	sections      []section
	rowFilter     *regexp.Regexp
}

func main() {
	// Load generators spin, and goroutines that take samples must not have to wait for them.
	runtime.GOMAXPROCS(runtime.NumCPU() + 4)
	o, err := parseFlags(os.Args[1:])
	if spec := os.Getenv(trialVariable); err == nil && spec != "" {
		err = o.executeTrial(spec)
	} else if err == nil {
		err = o.execute()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func parseFlags(args []string) (*options, error) {
	cache, _ := os.UserCacheDir() // without one, the peers are reported as missing
	o, flags := &options{}, flag.NewFlagSet("bench", flag.ExitOnError)
	flags.StringVar(&o.ours, "ours", "bin/kvorum", "the `binary` to measure")
	flags.StringVar(&o.earlier, "earlier", "", "an older kvorum `binary` that takes part in all rounds; the ratio to it is only printed")
	flags.StringVar(&o.peers, "peers", filepath.Join(cache, "kvorum", "peers"), "the `directory` of make peers")
	flags.StringVar(&o.etcd, "etcd", "etcd", "the `binary` of etcd")
	flags.StringVar(&o.nutcracker, "nutcracker", "/usr/sbin/nutcracker", "the `binary` of twemproxy")
	flags.StringVar(&o.jsonModule, "json-module", "", "the library `file` of valkey-json")
	flags.StringVar(&o.bloomModule, "bloom-module", "", "the library `file` of RedisBloom")
	flags.StringVar(&o.page, "page", published, "the `file` that gets the tables, with the chart next to it; empty: only print")
	flags.IntVar(&o.rounds, "rounds", 0, "rounds of each repeated measurement (0: its own number)")
	flags.DurationVar(&o.timeout, "timeout", 0, "time limit of each section (0: a multiple of its usual duration)")
	flags.BoolVar(&o.quick, "quick", false, "try the tool with tiny sizes and one round; never writes "+published)
	flags.BoolVar(&o.list, "list", false, "list the sections and exit")
	only := flags.String("run", "", "`regexp` of the sections to measure")
	skip := flags.String("skip", "^$", "`regexp` of the sections to leave out")
	rows := flags.String("patterns", "", "`regexp` of the rows to measure in the tables of patterns, which are then only printed")
	_ = flags.Parse(args) // exits after an error
	if flags.NArg() > 0 || o.rounds < 0 || o.timeout < 0 {
		return nil, errors.New("expected only flags, and no negative numbers: see -help")
	}
	if o.quick {
		o.rounds = cmp.Or(o.rounds, 1)
		if o.page == published {
			o.page = ""
		}
	}
	wanted, errRun := regexp.Compile(*only)
	skipped, errSkip := regexp.Compile(*skip)
	rowFilter, errRows := regexp.Compile(*rows)
	if err := errors.Join(errRun, errSkip, errRows); err != nil {
		return nil, err
	}
	o.rowFilter = rowFilter
	if *rows != "" {
		o.page = ""
	}
	o.sections = slices.DeleteFunc(slices.Clone(sections), func(s section) bool { return !wanted.MatchString(s.name) || skipped.MatchString(s.name) })
	if len(o.sections) == 0 {
		return nil, errors.New("no section is selected: see -list")
	}
	return o, nil
}

func (o *options) execute() error {
	if o.list {
		listSections(o.sections)
		return nil
	}
	for _, program := range []string{o.ours, cmp.Or(o.earlier, o.ours), o.peer("Redis").Binary, o.peer("Valkey").Binary, "redis-benchmark"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w (make deps peers build provides the programs)", err)
		}
	}
	if _, err := os.Stat(cmp.Or(o.page, ".")); err != nil {
		return err
	}
	if err := launch.RaiseFileLimit(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	machine := launch.Facts(o.ours, o.peer("Redis"), o.peer("Valkey"))
	fmt.Println(machine)
	var failed []string
	for _, s := range o.sections {
		if ctx.Err() != nil {
			failed = append(failed, s.name)
		} else if err := o.update(ctx, s, machine); err != nil {
			fmt.Printf("FAILED %s: %v\n", s.name, err)
			failed = append(failed, s.name)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("not measured: %s", strings.Join(failed, ", "))
	}
	return nil
}

// update measures a section and writes its table.
func (o *options) update(ctx context.Context, s section, machine string) error {
	if s.needsEthernet() {
		return updateOverEthernet(ctx, s)
	}
	fmt.Printf("\n## %s\n", s.name)
	foreign, err := proc.BeginForeign()
	if err != nil {
		return err
	}
	began := time.Now()
	rows, err := measureSection(ctx, o, s)
	share, _ := foreign.Share() // only a hint, for which no table is given up
	fmt.Printf("%s took %.0f s; other programs used %.0f %% of a core\n", s.name, time.Since(began).Seconds(), max(share, 0))
	if err != nil || o.page == "" {
		return err
	}
	if err := publish(o.page, s.name, rows, machine); err != nil {
		return err
	}
	if s.name == failoverName && o.page == published {
		return updateReadmes(o.page)
	}
	return nil
}

// peer returns Redis or Valkey.
func (o *options) peer(name string) launch.Program {
	lower := strings.ToLower(name)
	return launch.Program{Name: name, Binary: filepath.Join(o.peers, lower, "bin", lower+"-server")}
}
