package engine_test

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/engine/enginetest"
	"kvorum/resp"
	"kvorum/script/library"
)

// scaled is an engine whose commands are measured.
type scaled struct {
	t         *testing.T
	e         *engine.Engine
	w         *engine.Worker
	s         *command.Session
	libraries library.List
	delivered int // replies to blocked clients
}

func (c *scaled) List() library.List        { return c.libraries }
func (c *scaled) Replace(list library.List) { c.libraries = list }

// do runs a command of a session, which must not fail.
func (c *scaled) do(s *command.Session, words ...string) {
	if _, _, out := c.w.Serve(s, resp.AppendCommandStrings(nil, words...), nil); len(out) > 0 && out[0] == '-' {
		c.t.Fatalf("%.3q: %s", words, out)
	}
}

// numbered returns a command that ends in n groups of words, in which # stands for the number of the group.
func numbered(n int, head string, group ...string) []string {
	words := strings.Fields(head)
	for i := range n {
		for _, word := range group {
			words = append(words, strings.ReplaceAll(word, "#", strconv.Itoa(i)))
		}
	}
	return words
}

// wake blocks n clients with a command, and serves them by a push each. In the command, # stands for the number of the client.
func wake(blocking ...string) func(c *scaled, n int) {
	return func(c *scaled, n int) {
		for i := range n {
			c.do(c.e.NewSession(nil), strings.Fields(strings.ReplaceAll(strings.Join(blocking, " "), "#", strconv.Itoa(i)))...)
		}
		for range n {
			c.do(c.s, "RPUSH", "jobs", "job")
		}
		if c.delivered != n {
			c.t.Fatalf("%d of %d clients are served", c.delivered, n)
		}
	}
}

var scalings = []struct {
	name string
	size int
	work func(c *scaled, n int)
}{
	{"libraries", 50, func(c *scaled, n int) {
		for i := range n {
			c.do(c.s, "FUNCTION", "LOAD", fmt.Sprintf("#!lua name=l%d\nredis.register_function('f%[1]d', function() return 1 end)", i))
			c.do(c.s, "FCALL", "f0", "0")
		}
	}},
	{"watched keys", 500, func(c *scaled, n int) { c.do(c.s, numbered(n, "WATCH", "key#")...) }},
	{"key patterns", 500, func(c *scaled, n int) { c.do(c.s, numbered(n, "ACL SETUSER u", "~key#:*")...) }},
	{"channel patterns", 500, func(c *scaled, n int) {
		c.do(c.s, numbered(n, "ACL SETUSER u resetchannels", "&channel#:*")...)
		c.do(c.s, "ACL", "SETUSER", "u", "on")
	}},
	{"errors of an ACL file", 200, func(c *scaled, n int) {
		text := strings.Join(numbered(n, "", "user u# +nosuch\n"), "")
		if _, err := c.e.Users.Load("users", []byte(text), ""); err == nil {
			c.t.Fatal("the file is accepted")
		}
	}},
	{"clients in BLPOP", 250, wake("BLPOP", "jobs", "0")},
	{"clients in BLMOVE", 250, wake("BLMOVE", "jobs", "taken", "LEFT", "RIGHT", "0")},
	{"clients in BLMOVE with a list each", 200, wake("BLMOVE", "jobs", "taken#", "LEFT", "RIGHT", "0")},
	{"prefixes of one client, one by one", 500, func(c *scaled, n int) {
		for i := range n {
			c.do(c.s, "CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", fmt.Sprintf("p%d:", i))
		}
	}},
	{"prefixes of one client", 500, func(c *scaled, n int) { c.do(c.s, numbered(n, "CLIENT TRACKING ON BCAST", "PREFIX", "p#:")...) }},
	{"clients with a prefix", 100, func(c *scaled, n int) {
		sessions := make([]*command.Session, n)
		for i := range sessions {
			sessions[i] = c.e.NewSession(nil)
			c.do(sessions[i], "CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", fmt.Sprintf("p%d:", i))
		}
		for _, s := range sessions {
			c.do(s, "CLIENT", "TRACKING", "OFF")
		}
	}},
}

// Thirty times the size takes thirty times the work, not nine hundred times. Work is CPU time, which does not count what
// other processes do, and only two runs on the same machine are compared.
func TestCostIsLinear(t *testing.T) {
	if testing.Short() {
		t.Skip("builds with checks have other costs")
	}
	const factor, ratioMax, attempts = 30, 200, 5
	table, err := command.NewTable(all.Families()...)
	if err != nil {
		t.Fatal(err)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a small run would end before its first collection
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 30))
	for _, scaling := range scalings {
		t.Run(scaling.name, func(t *testing.T) {
			cost := func(n int) int64 {
				c, ks := &scaled{t: t}, keyspace.New(1)
				defer ks.Close()
				c.e = engine.New(ks, table, clock.New(), engine.Hooks{
					Host: &command.Host{Libraries: c}, Deliver: func(*command.Waiter, []byte) { c.delivered++ },
				})
				defer c.e.Tracking.Close()
				c.w, c.s = c.e.NewWorker(), c.e.NewSession(nil)
				defer c.w.Close()
				runtime.GC()
				before := cpuNs(t)
				scaling.work(c, n)
				return max(cpuNs(t)-before, 1)
			}
			var ratios []int64
			for range attempts {
				ratio := cost(factor*scaling.size) / cost(scaling.size)
				if ratio <= ratioMax {
					t.Logf("ratio %d", ratio)
					return
				}
				ratios = append(ratios, ratio)
			}
			t.Errorf("%d times the size costs %d times as much", factor, ratios)
		})
	}
}

// One push serves all clients that it has elements for before it ends, however many destinations they have, and those who wait there.
func TestPushServesClientsWithManyDestinations(t *testing.T) {
	const count = 1000
	table, err := command.NewTable(all.Families()...)
	if err != nil {
		t.Fatal(err)
	}
	c, ks := &scaled{t: t}, keyspace.New(1)
	defer ks.Close()
	c.e = engine.New(ks, table, clock.New(), engine.Hooks{Deliver: func(*command.Waiter, []byte) { c.delivered++ }})
	c.w, c.s = c.e.NewWorker(), c.e.NewSession(nil)
	defer c.w.Close()
	for i := range count {
		c.do(c.e.NewSession(nil), "BLMOVE", "jobs", fmt.Sprint("taken", i), "LEFT", "RIGHT", "0")
		c.do(c.e.NewSession(nil), "BLPOP", fmt.Sprint("taken", i), "0")
	}
	in := resp.AppendCommandStrings(resp.AppendCommandStrings(nil, numbered(count, "RPUSH jobs", "job#")...), "DBSIZE")
	if _, _, out := c.w.Serve(c.s, in, nil); string(out) != fmt.Sprintf(":%d\r\n:0\r\n", count) || c.delivered != 2*count {
		t.Errorf("replies %q, and %d clients are served", out, c.delivered)
	}
}

func cpuNs(t *testing.T) int64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return usage.Utime.Nano() + usage.Stime.Nano()
}

// ACL DELUSER visits the clients of all event loops only if the user has any.
func TestDeletingAnUnusedUserVisitsNoClients(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	for i, leave := range [][]string{nil, {"RESET"}, {"AUTH", "default", "any"}, {"PING"}} {
		s.Do("ACL", "SETUSER", "u", "on", ">p", "+@all")
		client := s.Engine.NewSession(nil)
		s.Serve(client, resp.AppendCommandStrings(nil, "AUTH", "u", "p"))
		if leave == nil {
			s.Worker.EndSession(client)
		} else {
			s.Serve(client, resp.AppendCommandStrings(nil, leave...))
		}
		admin := s.Engine.NewSession(nil)
		s.Worker.Serve(admin, resp.AppendCommandStrings(nil, "ACL", "DELUSER", "u"), nil)
		if visits, stays := admin.Task != nil, i == 3; visits != stays {
			t.Errorf("after %q: clients are visited: %v", leave, visits)
		}
	}
}
