package engine_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/aof"
	"kvorum/data/rdb"
	"kvorum/engine"
	"kvorum/internal/need"
	"kvorum/internal/seed"
)

// What could break: commands, made of a snapshot, that do not make the data of its cut.
// They are executed by another engine, and what clients see there is compared with what
// they saw at the cut.

// base is a sink that makes commands.
type base struct {
	commands rdb.Commander
	out      []byte
	db       int
}

// Keys implements snapshot.Sink.
func (b *base) Keys(db int, frames []byte, _ bool) error {
	if db != b.db {
		b.db = db
		b.out = aof.AppendSelect(b.out, db)
	}
	b.out = b.commands.Append(b.out, frames)
	return nil
}

// replay executes commands as a loader does.
func replay(t *testing.T, e *engine.Engine, in []byte) {
	t.Helper()
	w, s := e.NewLoader(false), e.NewInternal()
	defer w.Close()
	r := aof.NewReader(bytes.NewReader(in), 0)
	for {
		args, _, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := w.Do(s, args...); got[0] == '-' {
			t.Fatalf("%.200q: %s", args, got)
		}
	}
}

// bulks returns the bulk strings of a reply.
func bulks(reply string) (out []string) {
	for reply != "" {
		line, rest, _ := strings.Cut(reply, "\r\n")
		if line[0] == '$' && line != "$-1" {
			var n int
			fmt.Sscan(line[1:], &n)
			out = append(out, rest[:n])
			rest = rest[n+2:]
		}
		reply = rest
	}
	return out
}

// facts is what clients see of all keys.
func facts(e *engine.Engine, w *engine.Worker) map[string]string {
	s := e.NewSession(nil)
	s.Flags |= command.Authenticated
	ask := func(args ...string) string {
		var list [][]byte
		for _, a := range args {
			list = append(list, []byte(a))
		}
		return string(w.Do(s, list...))
	}
	fields := []string{}
	for i := range 100 {
		fields = append(fields, fmt.Sprintf("e%d", i))
	}
	out := make(map[string]string)
	for db := range 3 {
		ask("SELECT", fmt.Sprint(db))
		for _, k := range bulks(ask("KEYS", "*")) {
			all := ask("TYPE", k) + ask("PEXPIRETIME", k)
			switch ask("TYPE", k) {
			case "+string\r\n":
				all += brief(ask("GET", k))
			case "+list\r\n":
				all += brief(ask("LRANGE", k, "0", "-1"))
			case "+set\r\n":
				all += sorted(bulks(ask("SMEMBERS", k)), 1)
			case "+zset\r\n":
				all += brief(ask("ZRANGE", k, "0", "-1", "WITHSCORES"))
			case "+hash\r\n":
				all += sorted(bulks(ask("HGETALL", k)), 2)
				all += ask(append([]string{"HPEXPIRETIME", k, "FIELDS", "100"}, fields...)...)
			case "+stream\r\n":
				info := bulks(ask("XINFO", "STREAM", k))
				all += fmt.Sprint(info[slices.Index(info, "last-generated-id"):][:4])
				all += brief(ask("XRANGE", k, "-", "+")) + groupFacts(ask, k)
			}
			out[fmt.Sprintf("%d/%s", db, k)] = all
		}
	}
	return out
}

// sorted returns words, of which so many belong together, in an order of their own.
func sorted(words []string, width int) string {
	var all []string
	for ; len(words) > 0; words = words[width:] {
		all = append(all, strings.Join(words[:width], "="))
	}
	slices.Sort(all)
	return brief(strings.Join(all, " "))
}

// groupFacts is what clients see of the groups of a stream.
func groupFacts(ask func(...string) string, k string) (out string) {
	for i := range 3 {
		g := fmt.Sprintf("g%d", i)
		reply := ask("XPENDING", k, g, "-", "+", "100000")
		if reply[0] == '-' {
			continue
		}
		out += g + ":" + reply
	}
	return out
}

func TestSnapshotAsCommands(t *testing.T) {
	need.Long(t)
	seed := seed.Of(t)
	for round := range uint64(4) {
		m := clock.NewManual(1_700_000_000_000)
		now := m.Clock()
		e := newEngine(t, now)
		w, s := e.NewWorker(), e.NewSession(nil)
		g := &chatter{r: rand.New(rand.NewPCG(seed, round)), keys: 1 + int(round)*3, big: []int{100, 2000}[round%2]}
		step := func(n int) {
			for range n {
				w.Do(s, g.line(now.NowMs())...)
				m.Advance(int64(g.r.IntN(20) / 19))
			}
		}
		step(3000)
		want := facts(e, w)
		got := &base{}
		done := make(chan error, 1)
		e.Exclusive(func() {
			one, err := e.BeginSnapshot(&form)
			if err != nil {
				t.Fatal(err)
			}
			go func() { done <- one.Run(got) }()
		})
		at := now.NowMs()
		for more := true; more; {
			step(g.r.IntN(40))
			_, more = e.Snapshots()[0].Step(g.r.IntN(4 << 10))
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		w.Close()

		then := newEngine(t, clock.NewManual(at).Clock())
		replay(t, then, got.out)
		w = then.NewWorker()
		have := facts(then, w)
		w.Close()
		for name, value := range want {
			if have[name] != value {
				t.Fatalf("round %d: %s is\n%.3000q, was\n%.3000q", round, name, have[name], value)
			}
		}
		if len(have) != len(want) {
			t.Fatalf("round %d: %d keys, there were %d", round, len(have), len(want))
		}
	}
}
