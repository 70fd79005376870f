package loadgen

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"kvorum/base/usage"
	"kvorum/client"
	"kvorum/command"
	"kvorum/programs/cmdline/edit"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/loadgen/drive"
)

// program is a run of the benchmark.
type program struct {
	*options
	in      io.Reader
	out     *bufio.Writer
	errOut  io.Writer
	masters []link.Shard   // the server, or the masters of a cluster
	servers []link.Shard   // those that get the load
	used    drive.Counters // of --sequential, which goes on from test to test
	hello   [][]string
	config  []string // lines about the server for the report
	width   int      // characters in the newest line of progress, which the next one overwrites
}

// Main is the program redis-benchmark: args are the words after the program's name, version is that
// of kvorum. It returns the exit status.
func Main(args []string, version string) int {
	o := &options{conns: 50, requests: 100000, size: 3, depth: 1, decimals: 3, rounds: 5,
		replicas: "no", functions: 10, callKeys: 1, seed: uint64(time.Now().UnixNano())}
	p := &program{options: o, in: os.Stdin, out: bufio.NewWriter(os.Stdout), errOut: os.Stderr}
	err := p.run(args, version)
	if flushErr := p.out.Flush(); err == nil {
		err = flushErr
	}
	if err != nil {
		fmt.Fprintln(p.errOut, link.Redact(err))
		return 1
	}
	return 0
}

func (p *program) run(args []string, version string) error {
	words, err := usage.Take(p.options, sections, args)
	unknown, shown := usage.BadOption(""), usage.Shown("")
	switch {
	case errors.As(err, &shown) && shown == "--help":
		p.printf("%s", Page().Help("All options: kvorum help benchmark."))
		return nil
	case errors.As(err, &shown):
		p.printf("redis-benchmark %s (kvorum %s)\n", command.RedisVersion, version)
		return nil
	case errors.As(err, &unknown) && unknown == "--":
		words = words[1:]
	case errors.As(err, &unknown):
		return fmt.Errorf("Invalid option \"%s\" or option argument missing", string(unknown))
	case err != nil:
		return err
	}
	if err := p.check(words); err != nil {
		return err
	}
	if err := p.aim(); err != nil {
		return err
	}
	if p.last {
		text, err := io.ReadAll(p.in)
		if err != nil {
			return fmt.Errorf("standard input: %w", err)
		}
		words = append(words, string(text))
	}
	if p.tracking {
		p.hello = [][]string{{"CLIENT", "TRACKING", "on"}}
	}
	if p.replicas != "no" {
		p.hello = append(p.hello, []string{"READONLY"})
	}
	if err := p.connect(); err != nil {
		return err
	}
	if p.renew {
		fmt.Fprintln(p.errOut, "WARNING: Keepalive disabled. You probably need 'echo 1 > /proc/sys/net/ipv4/tcp_tw_reuse' for Linux and "+
			"'sudo sysctl -w net.inet.tcp.msl=1000' for Mac OS X in order to use a lot of clients/requests")
	}
	if p.idle {
		return p.wait()
	}
	return p.measure(words)
}

// aim sets the server, and the one to compare with, which has the settings of the first unless its URI has others.
func (p *program) aim() (err error) {
	p.target.LoginTry = !p.link.Login // redis-benchmark does not read REDISCLI_AUTH, so the variable may be meant for another server
	if err := p.link.Resolve(); err != nil {
		return err
	}
	if err := p.link.Aim(&p.target); err != nil || p.compared == "" {
		return err
	}
	other, local := p.target, link.Default()
	other.Host, other.Port, other.Socket = local.Host, local.Port, ""
	switch {
	case strings.HasPrefix(p.compared, "/"):
		other.Socket = p.compared
	case link.IsURI(p.compared):
		other.Encrypted, other.TLS = false, nil
		err = other.ParseURI(p.compared)
	default:
		err = other.ParseURI("redis://" + p.compared)
	}
	if err != nil {
		return fmt.Errorf("--compare: %w", err)
	}
	if other.Encrypted {
		other.TLS, err = p.link.Certs.Config(other.Host)
	}
	p.other = &other
	return err
}

// check finds options that exclude each other.
func (p *program) check(words []string) error {
	if len(words) > 0 && p.tests != nil {
		fmt.Fprintln(p.errOut, "WARNING: Option -t is ignored.")
	}
	switch {
	case len(words) == 0 && p.last:
		return errors.New("-x needs a command")
	case len(words) > 0 && p.mix != nil, p.tests != nil && p.mix != nil:
		return errors.New("--mix names its tests itself: leave -t and the command out")
	case len(words) > 0 && link.IsURI(words[0]):
		return link.ErrStrayURI
	case p.compared != "" && p.cluster:
		return errors.New("--compare and --cluster exclude each other")
	case p.rate > 0 && (p.depth > 1 || p.renew):
		return errors.New("--rate decides when requests are sent: leave -P and -k out")
	case p.rate > 0 && p.limit > 0:
		return errors.New("--rate and --rps exclude each other")
	case p.inOrder && p.skew > 0:
		return errors.New("--sequential and --skew exclude each other")
	case p.replicas != "no" && !p.cluster:
		return errors.New("--rfr needs --cluster")
	}
	return nil
}

func (p *program) printf(format string, args ...any) { fmt.Fprintf(p.out, format, args...) }

// connect finds the servers and what the report says about them.
func (p *program) connect() error {
	p.masters = []link.Shard{{Target: p.target}}
	p.servers = p.masters
	c, err := p.target.Dial()
	if err != nil {
		return err
	}
	defer c.Close()
	if p.cluster {
		if err := p.findNodes(c); err != nil {
			return err
		}
		if p.threads == 0 {
			p.threads = int64(len(p.servers))
		}
		if !p.csv {
			p.printf("Cluster has %d %s nodes:\n\n", len(p.servers), p.nodeKind())
		}
	}
	for i := range p.servers {
		s := &p.servers[i]
		if p.cluster && !p.csv {
			p.printf("%s %d: %s\n", map[bool]string{false: "Master", true: "Replica"}[s.Replica], i, s.Address())
		}
		save, aof, ok := settings(&s.Target)
		switch {
		case !ok:
			fmt.Fprintln(p.errOut, "WARNING: Could not fetch server CONFIG")
		case p.cluster:
			if save == "" {
				save = "NONE"
			}
			p.config = append(p.config, fmt.Sprintf("node [%d] configuration:", i), "  save: "+save, "  appendonly: "+aof)
		default:
			p.config = append(p.config, `host configuration "save": `+save, `host configuration "appendonly": `+aof)
		}
	}
	if p.cluster && !p.csv {
		p.printf("\n")
	}
	return p.out.Flush()
}

// findNodes asks a node of a cluster for the masters, and for the nodes that --rfr chooses.
func (p *program) findNodes(c *client.Conn) (err error) {
	p.masters, err = p.target.Masters(c)
	if err != nil {
		return fmt.Errorf("Failed to fetch cluster configuration from %s: %w", p.target.Address(), err)
	}
	p.servers = slices.DeleteFunc(link.WithReplicas(p.masters), func(s link.Shard) bool {
		return p.replicas == "no" && s.Replica || p.replicas == "yes" && !s.Replica
	})
	switch {
	case p.replicas == "no" && len(p.servers) < 2:
		return fmt.Errorf("Invalid cluster: %d node(s).", len(p.servers))
	case len(p.servers) == 0:
		return errors.New("--rfr yes: CLUSTER SLOTS lists no replica")
	}
	return nil
}

// nodeKind is what the report calls the nodes that get the load.
func (p *program) nodeKind() string {
	return map[string]string{"no": "master", "yes": "replica", "all": "cluster"}[p.replicas]
}

// settings asks a server for what makes writes slower.
func settings(t *link.Target) (save, aof string, ok bool) {
	c, err := t.Dial()
	if err != nil {
		return "", "", false
	}
	defer c.Close()
	var values [2]string
	for i, name := range []string{"save", "appendonly"} {
		value, known, _ := client.AskSetting(c.Do, name) // the report does without the settings
		if !known {
			return "", "", false
		}
		values[i] = value
	}
	return values[0], values[1], true
}

// wait opens connections and waits until one of them breaks.
func (p *program) wait() error {
	p.printf("Creating %d idle connections and waiting forever (Ctrl+C when done)\n", p.conns)
	broken := make(chan error, 1)
	for i := range p.conns {
		c, err := p.servers[i%int64(len(p.servers))].Dial()
		if err != nil {
			return err
		}
		go func() {
			v, err := c.Read()
			if err != nil {
				err = fmt.Errorf("Error: %s", link.Reason(err))
			} else {
				err = fmt.Errorf("Error from server: %s", v.Str)
			}
			select {
			case broken <- err:
			default:
			}
		}()
	}
	p.printf("clients: %d\r", p.conns)
	if err := p.out.Flush(); err != nil {
		return err
	}
	return <-broken
}

// job is a load with its name.
type job struct {
	title string
	mix   []drive.Weighted
	size  int // bytes that the report calls payload

	commands int      // in the sequence of the command line; 0 for tests
	setUp    []string // command for each master before the load; may be nil
}

// add makes a test a part of the job.
func (p *program) add(j *job, t *test, weight int) {
	j.mix = append(j.mix, drive.Weighted{Template: p.template(t), Weight: weight})
	if words := t.setUp(); words != nil {
		j.setUp = words
	}
}

// prepare sends the masters what the job needs.
func (j *job) prepare(masters []link.Shard) error {
	if j.setUp == nil {
		return nil
	}
	for _, m := range masters {
		c, err := m.Raw([][]string{j.setUp})
		if err != nil {
			return err
		}
		_ = c.Close() // the reply has been read
	}
	return nil
}

// jobs returns what is to be measured.
func (p *program) jobs(words []string) ([]job, error) {
	switch {
	case len(words) > 0:
		title := words
		if p.last { // what comes from standard input may be long, or no text
			title = words[:len(words)-1]
		}
		wire, commands, err := p.sequence(words)
		return []job{{title: strings.Join(title, " "), mix: []drive.Weighted{{Template: p.fromWire(wire), Weight: 1}}, size: len(wire), commands: commands}}, err
	case p.mix != nil:
		j := job{size: int(p.size)}
		for _, s := range p.mix {
			t := findTest(s.test)
			p.add(&j, t, s.weight)
			j.title += fmt.Sprintf(" %s:%d", t.title, s.weight)
		}
		j.title = j.title[1:]
		return []job{j}, nil
	}
	var list []job
	for i := range tests {
		if t := &tests[i]; p.chosen(t) {
			j := job{title: t.title, size: int(p.size)}
			p.add(&j, t, 1)
			list = append(list, j)
		}
	}
	return list, nil
}

func (p *program) measure(words []string) error {
	jobs, err := p.jobs(words)
	if err != nil {
		return err
	}
	if p.csv && p.other == nil {
		p.printf("\"test\",\"rps\",\"avg_latency_ms\",\"min_latency_ms\",\"p50_latency_ms\",\"p95_latency_ms\",\"p99_latency_ms\",\"max_latency_ms\"\n")
	}
	for {
		for i := range jobs {
			measure := p.one
			if p.other != nil {
				measure = p.compare
			}
			if err := measure(&jobs[i]); err != nil {
				return err
			}
			if err := p.out.Flush(); err != nil {
				return err
			}
		}
		if !p.csv && len(words) == 0 {
			p.printf("\n")
		}
		if !p.loop {
			return nil
		}
	}
}

// load returns the run of a job on some servers.
func (p *program) load(j *job, servers []link.Shard) *drive.Run {
	return &drive.Run{
		Servers: servers, Cluster: p.cluster, Hello: p.hello, Conns: int(p.conns), Threads: int(p.threads), Depth: int(p.depth),
		Mix: j.mix, Sequence: j.commands, Keys: drive.Keys{Count: uint64(p.keys), InOrder: p.inOrder, Skew: p.skew, Seed: p.seed},
		Requests: p.requests, Duration: p.duration, WarmUp: p.warmUp, Rate: p.rate, Limit: float64(p.limit), Renew: p.renew,
	}
}

// one measures a job and reports it.
func (p *program) one(j *job) error {
	if err := j.prepare(p.masters); err != nil {
		return err
	}
	run := p.load(j, p.servers)
	run.Counters = &p.used
	shown := !p.csv && edit.IsTerminal(os.Stdout) // COMPAT: benchmark-progress: no progress in a pipe
	var rates []float64
	run.Tick = func(now, whole drive.Counts) {
		if shown {
			p.progress(j.title, now, whole)
		}
		if whole.Elapsed-now.Elapsed >= p.warmUp {
			rates = append(rates, perSecond(now))
		}
	}
	r, err := run.Do()
	if err != nil {
		return err
	}
	p.report(j, r, rates)
	return nil
}
