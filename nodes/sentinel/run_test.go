package sentinel

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/command"
	"kvorum/config"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	rules "kvorum/rules/sentinel"
)

// waitTimeout is the longest wait of a test for one condition; a test that reaches it fails.
const waitTimeout = 2 * time.Minute

// ring runs a Driver around a puppet.
type ring struct {
	t       *testing.T
	d       *Driver
	m       *puppet
	events  chan rules.Event // what the machine got
	notices chan string
	exits   chan int
}

// startDriver runs a Driver until the end of the test. begin is called on the machine before
// anything else.
func startDriver(t *testing.T, o Options, begin func(m *puppet)) *ring {
	t.Helper()
	r := &ring{t: t, m: &puppet{timing: rules.DefaultTiming()}, events: make(chan rules.Event, 100),
		notices: make(chan string, 100), exits: make(chan int, 1)}
	begin(r.m)
	answer := r.m.step
	r.m.step = func(nowMs int64, e rules.Event) {
		if got, ok := e.(*rules.Received); ok { // the machine borrows the value of a Received
			kept := *got
			kept.Value.Str = slices.Clone(got.Value.Str)
			e = &kept
		}
		r.events <- e
		if answer != nil {
			answer(nowMs, e)
		}
	}
	if o.Log == nil {
		o.Log = logx.New(logx.Options{Stdout: io.Discard})
	}
	o.Clock = clock.New()
	o.Publish = func(channel, text string) { r.notices <- channel + " " + text }
	o.Exit = func(status int) { r.exits <- status }
	if o.Save == nil {
		o.Save = func([]config.Lines) error { return nil }
	}
	d, err := newDriver(o, r.m)
	if err != nil {
		t.Fatal(err)
	}
	r.d = d
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() { d.Run(stop); close(ended) }()
	t.Cleanup(func() { close(stop); take(t, ended) })
	return r
}

// take returns the next element of a channel.
func take[T any](t *testing.T, from <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-from:
	case <-time.After(waitTimeout):
		t.Fatal("nothing came")
	}
	return v
}

// listen returns the connections that are made to a free port.
func listen(t *testing.T) (port int, conns <-chan net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	accepted := make(chan net.Conn, 10)
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			accepted <- c
		}
	}()
	t.Cleanup(func() { ln.Close() })
	return ln.Addr().(*net.TCPAddr).Port, accepted
}

// Requests of one round leave in one write, replies come back in order, and the end of the
// connection is told once.
func TestLinkCarriesRequestsAndReplies(t *testing.T) {
	port, conns := listen(t)
	r := startDriver(t, Options{}, func(m *puppet) {
		m.wants(rules.Dial{Link: 1, Host: "127.0.0.1", Port: port, TimeoutMs: waitTimeout.Milliseconds()})
		m.step = func(_ int64, e rules.Event) {
			if up, ok := e.(rules.LinkUp); ok {
				m.sends(up.Link, "PING", "INFO")
			}
		}
	})
	if up := take(t, r.events); up != (rules.LinkUp{Link: 1, Local: "127.0.0.1", Remote: "127.0.0.1"}) {
		t.Fatalf("event %#v", up)
	}
	server := take(t, conns)
	defer server.Close()
	want := "*1\r\n$4\r\nPING\r\n*1\r\n$4\r\nINFO\r\n"
	buf := make([]byte, 1000)
	if n, err := server.Read(buf); string(buf[:n]) != want {
		t.Fatalf("first read %q, %v", buf[:n], err)
	}
	info := strings.Repeat("field:value\r\n", 20000)
	for _, part := range []string{"+PO", "NG\r\n$260000\r\n", info[:100000], info[100000:] + "\r\n"} {
		if _, err := io.WriteString(server, part); err != nil {
			t.Fatal(err)
		}
	}
	for _, text := range []string{"PONG", info} {
		if e, ok := take(t, r.events).(*rules.Received); !ok || e.Link != 1 || string(e.Value.Str) != text {
			t.Fatalf("got %.100v, want %.20q", e, text)
		}
	}
	server.Close()
	if down, ok := take(t, r.events).(rules.LinkDown); !ok || down.Link != 1 || down.Reason == "" {
		t.Fatalf("event %#v", down)
	}
}

func TestRefusedAndBrokenLinksEnd(t *testing.T) {
	port, conns := listen(t)
	closed, release, err := child.ReservePort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = release() })
	wait := waitTimeout.Milliseconds()
	r := startDriver(t, Options{}, func(m *puppet) {
		m.wants(rules.Dial{Link: 1, Host: "127.0.0.1", Port: closed, TimeoutMs: wait})
	})
	if down, ok := take(t, r.events).(rules.LinkDown); !ok || !strings.Contains(down.Reason, "refused") {
		t.Fatalf("event %#v", down)
	}
	r.d.change(func(*rules.Machine, int64) {
		r.m.wants(rules.Dial{Link: 2, Host: "127.0.0.1", Port: port, TimeoutMs: wait})
	}, nil)
	take(t, r.events)
	server := take(t, conns)
	defer server.Close()
	if _, err := io.WriteString(server, "HTTP/1.1 400\r\n"); err != nil {
		t.Fatal(err)
	}
	if down, ok := take(t, r.events).(rules.LinkDown); !ok || down.Link != 2 || !strings.Contains(down.Reason, "invalid reply") {
		t.Fatalf("event %#v", down)
	}
	if _, err := server.Read(make([]byte, 1)); err == nil {
		t.Fatal("the connection is still open")
	}
}

func TestHangUpClosesWithoutAnEvent(t *testing.T) {
	port, conns := listen(t)
	r := startDriver(t, Options{}, func(m *puppet) {
		m.wants(rules.Dial{Link: 1, Host: "127.0.0.1", Port: port, TimeoutMs: waitTimeout.Milliseconds()})
	})
	take(t, r.events)
	r.d.Apply(func(*rules.Machine, int64) {
		r.m.out = append(r.m.out, rules.Output{Link: 1, Ends: true, Do: rules.HangUp{Link: 1}})
		r.m.sends(1, "PING")
	})
	if _, err := take(t, conns).Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Fatalf("read: %v, want the end", err)
	}
	r.d.net.Shutdown(context.Background())
	if len(r.events) != 0 {
		t.Fatalf("event %#v", <-r.events)
	}
}

// While the disk is slow the machine is read, changed and ticked. Only Change waits.
func TestOnlyChangeWaitsForTheDisk(t *testing.T) {
	saves, results := make(chan []config.Lines), make(chan error)
	r := startDriver(t, Options{Save: func(lines []config.Lines) error {
		saves <- lines
		return <-results
	}}, func(*puppet) {})
	changed := make(chan error)
	go func() {
		changed <- r.d.Change(func(*rules.Machine, int64) { r.m.state = 7 })
	}()
	if lines := take(t, saves); lines[0].Lines[0] != "7" {
		t.Fatalf("saved %v", lines)
	}
	ticks := func() (n int) {
		r.d.Read(func(*rules.Machine, int64) { n = len(r.m.ticks) })
		return n
	}
	for before := ticks(); ticks() < before+3; {
		r.d.Apply(func(*rules.Machine, int64) {})
	}
	select {
	case err := <-changed:
		t.Fatalf("Change returned %v before the state was on disk", err)
	default:
	}
	failure := errors.New("disk full")
	results <- failure
	if err := take(t, changed); err != failure {
		t.Fatalf("Change returned %v", err)
	}
	take(t, saves) // the state is saved again without being asked
	results <- nil
	if err := r.d.Change(func(*rules.Machine, int64) {}); err != nil {
		t.Fatal(err)
	}
}

func TestExitFollowsTheNotices(t *testing.T) {
	r := startDriver(t, Options{}, func(m *puppet) {
		m.wants(rules.Notice{Level: logx.LevelWarning, Type: "+elected-leader", Text: "master m"},
			rules.Notice{Level: logx.LevelWarning, Text: "crash", LogOnly: true}, rules.Notice{Level: logx.LevelDebug, Type: "+debug"}, rules.Exit{})
	})
	if got := take(t, r.exits); got != exitStatus {
		t.Errorf("status %d", got)
	}
	if got := take(t, r.notices); got != "+elected-leader master m" || len(r.notices) != 0 {
		t.Errorf("published %q and %d more", got, len(r.notices))
	}
}

// A script that asks for it is run again; other failures are reported and forgotten.
func TestScripts(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		return path
	}
	again := write("again", `echo "$@" >> `+dir+`/calls; [ $(wc -l < `+dir+`/calls) = 3 ] || exit 1`)
	fails, hangs := write("fails", "exit 3"), write("hangs", "exec sleep 1000")
	missing := filepath.Join(dir, "missing")
	run := func(r *ring, path string, args ...string) {
		r.d.change(func(*rules.Machine, int64) { r.m.wants(rules.Script{Path: path, Args: args}) }, nil)
	}
	r := startDriver(t, Options{}, func(m *puppet) { m.timing.ScriptRetryDelay = 1 })
	run(r, again, "+sdown", "master m")
	wait.For(t, "no scripts", func() bool { return len(r.d.PendingScripts()) == 0 })
	if calls, err := os.ReadFile(dir + "/calls"); string(calls) != strings.Repeat("+sdown master m\n", 3) {
		t.Errorf("calls %q, %v", calls, err)
	}
	for path, want := range map[string]string{fails: " 0 3", missing: " 0 2"} {
		run(r, path)
		if got := take(t, r.notices); got != "-script-error "+path+want {
			t.Errorf("published %q", got)
		}
	}
	r = startDriver(t, Options{}, func(m *puppet) { m.timing.ScriptMaxRuntime = 1 })
	run(r, hangs)
	if got := take(t, r.notices); !strings.HasPrefix(got, "-script-timeout "+hangs+" ") {
		t.Errorf("published %q", got)
	}
	var pending []command.SentinelScript
	wait.For(t, "the end of the killed script", func() bool {
		pending = r.d.PendingScripts()
		return len(pending) != 1 || pending[0].Pid == 0
	})
	if len(pending) != 1 || pending[0].Retries != 1 || pending[0].TimeMs < 20000 || !slices.Equal(pending[0].Args, []string{hangs}) {
		t.Errorf("pending %+v", pending)
	}
}

// Processes start in the order in which the scripts were asked for, so that notifications do not
// change places.
func TestScriptsStartInOrder(t *testing.T) {
	path := filepath.Join(t.TempDir(), "hangs")
	if err := os.WriteFile(path, []byte("#!/bin/sh\nexec sleep 1000\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var started []string
	log := logx.New(logx.Options{Stdout: io.Discard, Copy: func(_ logx.Level, message string) {
		if pid, ok := strings.CutPrefix(message, "+script-child "); ok {
			mu.Lock()
			started = append(started, pid)
			mu.Unlock()
		}
	}})
	r := startDriver(t, Options{Log: log}, func(m *puppet) {
		m.timing.ScriptMaxRuntime = waitTimeout.Milliseconds()
		m.wants(slices.Repeat([]rules.Action{rules.Script{Path: path}}, scriptsRunningMax)...)
	})
	wait.For(t, "all processes", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(started) == scriptsRunningMax
	})
	for i, s := range r.d.PendingScripts() {
		if pid := strconv.Itoa(s.Pid); pid != started[i] {
			t.Errorf("process %d of %v belongs to script %s", i, started, pid)
		}
	}
	r.d.Apply(func(*rules.Machine, int64) { r.m.timing.ScriptMaxRuntime = 0 })
	wait.For(t, "the end of all processes", func() bool {
		return !slices.ContainsFunc(r.d.PendingScripts(), func(s command.SentinelScript) bool { return s.Pid != 0 })
	})
}

// A slow name server costs the first connection its time, but not those to names known from before.
func TestNamesAreRememberedWhileNobodyResolvesThem(t *testing.T) {
	var mu sync.Mutex
	answers := []string{"10.0.0.1"}
	block := make(chan struct{})
	calls := make(chan string, 10)
	var n names
	n.init(func(_ context.Context, host string) (found []netip.Addr, err error) {
		calls <- host
		mu.Lock()
		defer mu.Unlock()
		if answers == nil {
			<-block
			return nil, errors.New("no answer")
		}
		for _, a := range answers {
			found = append(found, netip.MustParseAddr(a))
		}
		return found, nil
	}, func(run func()) { go run() })
	find := func(host, want string, wait time.Duration) {
		t.Helper()
		if ip, err := n.find(host, time.Now().Add(wait)); ip != want || (err == nil) != (want != "") {
			t.Fatalf("%s is %q, %v; want %q", host, ip, err, want)
		}
	}
	answer := func(ips ...string) { mu.Lock(); answers = ips; mu.Unlock() }
	find("127.0.0.1", "127.0.0.1", 0)
	find("::1", "::1", 0)
	find("db", "10.0.0.1", waitTimeout)
	answer("10.0.0.2", "10.0.0.1")
	find("db", "10.0.0.1", waitTimeout) // the name still has this address
	answer("10.0.0.3")
	find("db", "10.0.0.3", waitTimeout)
	answer()
	find("db", "10.0.0.3", 2*time.Millisecond)
	find("db", "10.0.0.3", 2*time.Millisecond)
	find("other", "", time.Millisecond)
	close(block)
	if len(calls) > 5 {
		t.Errorf("%d lookups, want one at a time per name", len(calls))
	}
}
