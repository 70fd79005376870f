package cli

import (
	"errors"
	"fmt"
	"time"

	"kvorum/base/usage"
	"kvorum/programs/cli/keyscan"
	"kvorum/programs/cli/probe"
	"kvorum/programs/cli/tool"
	"kvorum/programs/cli/transfer"
	"kvorum/programs/cmdline/link"
)

// mode is what the program does instead of sending commands.
type mode func(p *program, t *tool.Tool) error

// pipeTimeoutDefault is how long --pipe waits for a reply unless --pipe-timeout says otherwise.
const pipeTimeoutDefault = 30 * time.Second

// hotKeysDefault is the number of keys that --hotkeys prints.
const hotKeysDefault = 16

// special runs a mode and returns the exit status.
func (p *program) special() int {
	t := &tool.Tool{Target: p.target, Cluster: p.cluster, Out: p.out, Err: p.errOut, Format: p.style.Format, Interval: p.interval}
	err := p.mode(p, t)
	switch {
	case err == nil:
		return 0
	case errors.Is(err, transfer.ErrReplies):
		return 1
	}
	return p.fail(err)
}

// start returns the effect of an option that chooses a mode.
func start(m mode) func(*options, string) error { return usage.Flag(func(o *options) { o.mode = m }) }

var keyRows = []row{
	{Option: usage.Option{Names: []string{"--scan"}, Help: "print the names of all keys", Common: true},
		Set: start(func(p *program, t *tool.Tool) error { return keyscan.Scan(t, p.keys) })},
	{Option: usage.Option{Names: []string{"--bigkeys"}, Help: "find the keys with the most elements", Common: true},
		Set: start(func(p *program, t *tool.Tool) error { return keyscan.BigKeys(t, p.keys) })},
	{Option: usage.Option{Names: []string{"--memkeys"}, Help: "find the keys that take the most memory"},
		Set: start(func(p *program, t *tool.Tool) error { return keyscan.MemKeys(t, p.keys, p.samples) })},
	{Option: usage.Option{Names: []string{"--memkeys-samples"}, Value: "N", Help: "the same, sampling N elements of each key"},
		Set: func(o *options, v string) (err error) {
			o.mode = func(p *program, t *tool.Tool) error { return keyscan.MemKeys(t, p.keys, p.samples) }
			o.samples, err = usage.Number(v)
			return err
		}},
	{Option: usage.Option{Names: []string{"--keystats"}, Help: "the largest keys and how sizes are distributed"},
		Set: start(func(p *program, t *tool.Tool) error { return keyscan.KeyStats(t, p.keys, p.samples, p.top) })},
	{Option: usage.Option{Names: []string{"--keystats-samples"}, Value: "N", Help: "the same, sampling N elements of each key"},
		Set: func(o *options, v string) (err error) {
			o.mode = func(p *program, t *tool.Tool) error { return keyscan.KeyStats(t, p.keys, p.samples, p.top) }
			o.samples, err = usage.Number(v)
			return err
		}},
	{Option: usage.Option{Names: []string{"--top"}, Value: "N", Help: "number of keys that --keystats prints (10)"},
		Set: func(o *options, v string) (err error) { o.top, err = usage.Number(v); return err }},
	{Option: usage.Option{Names: []string{"--hotkeys"}, Help: "find hot keys: by their LFU counters, or else by monitoring for -i seconds (5)"},
		Set: start(func(p *program, t *tool.Tool) error { return keyscan.HotKeys(t, p.keys, hotKeysDefault) })},
	{Option: usage.Option{Names: []string{"--hotkeys-count"}, Value: "N", Help: "the same, printing N keys (16)"},
		Set: func(o *options, v string) error {
			n, err := usage.Number(v)
			if err == nil && n < 1 {
				err = &usage.BadValue{Problem: "at least one key must be printed"}
			}
			o.mode = func(p *program, t *tool.Tool) error { return keyscan.HotKeys(t, p.keys, int(n)) }
			return err
		}},
	{Option: usage.Option{Names: []string{"--pattern"}, Value: "PATTERN", Help: "only keys that match, such as 'user:*'"},
		Set: func(o *options, v string) error { o.keys.Pattern = v; return nil }},
	{Option: usage.Option{Names: []string{"--quoted-pattern"}, Value: "PATTERN", Help: `the same, with quotes and escapes: '"\x00*"'`},
		Set: func(o *options, v string) error {
			text, ok := unquote(v)
			if !ok {
				return errors.New("Invalid quoted string specified for --quoted-pattern.")
			}
			o.keys.Pattern = text
			return nil
		}},
	{Option: usage.Option{Names: []string{"--count"}, Value: "N", Help: "COUNT of each SCAN"},
		Set: func(o *options, v string) (err error) { o.keys.Count, err = usage.Number(v); return err }},
	{Option: usage.Option{Names: []string{"--cursor"}, Value: "CURSOR", Help: "resume an interrupted scan"},
		Set: func(o *options, v string) error { o.keys.Cursor = v; return nil }},
}

var probeRows = []row{
	{Option: usage.Option{Names: []string{"--stat"}, Help: "print server statistics every second", Common: true},
		Set: start(func(_ *program, t *tool.Tool) error { return probe.Stat(t) })},
	{Option: usage.Option{Names: []string{"--latency"}, Help: "measure latency", Common: true},
		Set: start(func(_ *program, t *tool.Tool) error { return probe.Latency(t, false) })},
	{Option: usage.Option{Names: []string{"--latency-history"}, Help: "the same, with a new line every 15 seconds"},
		Set: start(func(_ *program, t *tool.Tool) error { return probe.Latency(t, true) })},
	{Option: usage.Option{Names: []string{"--latency-dist"}, Help: "the same as a spectrum, for terminals with 256 colours"},
		Set: start(func(p *program, t *tool.Tool) error { return probe.LatencyDist(t, p.mono) })},
	{Option: usage.Option{Names: []string{"--mono"}, Help: "make the spectrum gray"}, Set: usage.Flag(func(o *options) { o.mono = true })},
	{Option: usage.Option{Names: []string{"--intrinsic-latency"}, Value: "SECONDS", Help: "measure the intrinsic latency of this machine; needs no server"},
		Set: func(o *options, v string) error {
			n, err := usage.Number(v)
			o.mode = func(_ *program, t *tool.Tool) error { return probe.Intrinsic(t, n) }
			return err
		}},
	{Option: usage.Option{Names: []string{"--lru-test"}, Value: "KEYS", Help: "simulate a cache workload on KEYS keys and count hits; writes to the server"},
		Set: func(o *options, v string) error {
			n, err := usage.Number(v)
			o.mode = func(_ *program, t *tool.Tool) error { return probe.LRU(t, n) }
			return err
		}},
}

var dataRows = []row{
	{Option: usage.Option{Names: []string{"--pipe"}, Help: "send requests in the Redis protocol from standard input", Common: true},
		Set: start(func(p *program, t *tool.Tool) error { return transfer.Pipe(t, p.in, p.pipeTimeout) })},
	{Option: usage.Option{Names: []string{"--pipe-timeout"}, Value: "SECONDS", Help: "how long to wait for a reply after the last request (30); 0 means forever"},
		Set: func(o *options, v string) (err error) { o.pipeTimeout, err = usage.Seconds(v); return err }},
	{Option: usage.Option{Names: []string{"--rdb"}, Value: "FILE", Help: "save the server's data in an RDB file; - is standard output", File: true, Common: true},
		Set: func(o *options, v string) error { return o.snapshot(v, false) }},
	{Option: usage.Option{Names: []string{"--functions-rdb"}, Value: "FILE", Help: "the same with functions only", File: true},
		Set: func(o *options, v string) error { return o.snapshot(v, true) }},
	{Option: usage.Option{Names: []string{"--replica", "--slave"}, Help: "print the replication stream"},
		Set: start(func(_ *program, t *tool.Tool) error { return transfer.Replica(t) })},
}

// snapshot makes the program save the data in a file.
func (o *options) snapshot(file string, functions bool) error {
	o.snapshots = append(o.snapshots, functions)
	if len(o.snapshots) > 1 && o.snapshots[0] != functions {
		return errors.New("Option --functions-rdb and --rdb are mutually exclusive.")
	}
	o.mode = func(_ *program, t *tool.Tool) error { return transfer.RDB(t, file, functions) }
	return nil
}

var scriptRows = []row{
	{Option: usage.Option{Names: []string{"--eval"}, Value: "FILE", Help: "run a Lua script: --eval FILE KEY... , ARGUMENT...", File: true},
		Set: func(o *options, v string) error { o.script = v; return nil }},
	{Option: usage.Option{Names: []string{"--ldb"}, Help: "run it in the Lua debugger; changes are rolled back"},
		Set: usage.Flag(func(o *options) { o.debug = "yes" })},
	{Option: usage.Option{Names: []string{"--ldb-sync-mode"}, Help: "the same, but the server blocks and changes are kept"},
		Set: usage.Flag(func(o *options) { o.debug = "sync" })},
}

// hiddenRows are options of Redis and Valkey that are refused, and options for tests of the client itself.
var hiddenRows = []row{
	link.Unsupported[options]("kvorum has no vector sets", "--vset-recall", "--vset-recall-count", "--vset-recall-ef", "--vset-recall-ele"),
	link.NoMultipath[options](),
	{Option: usage.Option{Names: []string{"--test_hint"}, Value: "LINE"}, Set: func(o *options, v string) error {
		o.mode = func(p *program, t *tool.Tool) error {
			t.Printf("%s\n", p.table().Hint(v))
			return nil
		}
		return nil
	}},
	{Option: usage.Option{Names: []string{"--test_hint_file"}, Value: "FILE"}, Set: func(o *options, v string) error {
		o.mode = func(p *program, t *tool.Tool) error { return p.checkHints(t, v) }
		return nil
	}},
}

var errHints = fmt.Errorf("some hints differ")
