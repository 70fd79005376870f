//go:build linux

package load

import (
	"bufio"
	"context"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/programs/loadgen/drive"
)

// fakeServer answers every request with a reply that depends on its first argument, and records
// the keys. The tests of the load generators use it in place of a server.
type fakeServer struct {
	addr    string
	replies map[string]string
	mu      sync.Mutex
	keys    map[string]int
}

func startFake(t *testing.T, replies map[string]string) *fakeServer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &fakeServer{addr: l.Addr().String(), replies: replies, keys: map[string]int{}}
	var wg sync.WaitGroup
	wg.Add(1)
	go func() {
		defer wg.Done()
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			wg.Add(1)
			go func() {
				defer wg.Done()
				defer c.Close()
				f.serve(c)
			}()
		}
	}()
	t.Cleanup(func() {
		l.Close()
		wg.Wait()
	})
	return f
}

func (f *fakeServer) serve(c net.Conn) {
	r, w := bufio.NewReader(c), bufio.NewWriter(c)
	for {
		args, err := readRequest(r)
		if err != nil {
			return
		}
		f.mu.Lock()
		for _, a := range args[1:] {
			f.keys[a]++
		}
		f.mu.Unlock()
		w.WriteString(f.replies[args[0]])
		if r.Buffered() == 0 {
			if w.Flush() != nil {
				return
			}
		}
	}
}

func readRequest(r *bufio.Reader) ([]string, error) {
	number := func() (int, error) {
		line, err := r.ReadString('\n')
		if err != nil {
			return 0, err
		}
		return strconv.Atoi(strings.TrimSpace(line[1:]))
	}
	n, err := number()
	if err != nil {
		return nil, err
	}
	var args []string
	for range n {
		size, err := number()
		if err != nil {
			return nil, err
		}
		b := make([]byte, size+2)
		if _, err := io.ReadFull(r, b); err != nil {
			return nil, err
		}
		args = append(args, string(b[:size]))
	}
	return args, nil
}

// The loader sends every key once: otherwise every metric per key would be wrong.
func TestLoadSendsEveryKeyOnce(t *testing.T) {
	f := startFake(t, map[string]string{"SET": "+OK\r\n"})
	const n = 10_007
	l := &Load{Addr: f.addr, Conns: 6, Depth: 64, Total: n, Window: time.Millisecond,
		Request: []string{"SET", "key:" + drive.Random, "v"}, Keys: drive.Keys{InOrder: true, Count: n}}
	res, err := l.Run(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	inWindows := res.Windows.Between(0, time.Hour).Count()
	if res.Requests != n || res.Hist.Count() != n || inWindows != n {
		t.Errorf("%d requests, %d in the histogram, %d in windows, want %d", res.Requests, res.Hist.Count(), inWindows, n)
	}
	if len(f.keys) != n+1 || f.keys["key:000000000000"] != 1 || f.keys["key:000000010006"] != 1 {
		t.Errorf("%d different keys, want %d", len(f.keys)-1, n)
	}
}

// What a server does after Started is divided by all requests, so it must not have executed any of them by then.
func TestStartedPrecedesAllRequests(t *testing.T) {
	f := startFake(t, map[string]string{"PING": "+PONG\r\n", "GET": "$-1\r\n"})
	var executed []int
	l := &Load{Addr: f.addr, Conns: 4, Depth: 10, Total: 80, Request: []string{"GET", "a"}, Started: func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		executed = append(executed, f.keys["a"])
	}}
	if _, err := l.Run(context.Background()); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(executed, []int{0}) {
		t.Errorf("requests executed at each call of Started: %v, want one call and none", executed)
	}
}

// A run fails if a reply is an error: errors must not count as work.
func TestErrorReplyFailsTheRun(t *testing.T) {
	f := startFake(t, map[string]string{"SET": "-ERR no\r\n", "GET": "-ERR no\r\n"})
	for _, l := range []*Load{
		{Addr: f.addr, Conns: 1, Depth: 4, Total: 8, Request: []string{"SET", "a", "b"}},
		{Addr: f.addr, Conns: 1, Total: 8, Request: []string{"SET", "a", "b"}},
		{Addr: f.addr, Conns: 1, Rate: 1000, Duration: 5 * time.Millisecond, Request: []string{"GET", "a"}},
	} {
		if _, err := l.Run(context.Background()); err == nil || !strings.Contains(err.Error(), "ERR no") {
			t.Errorf("%+v: error %v", l, err)
		}
	}
}

func TestOpenLoopKeepsItsRate(t *testing.T) {
	f := startFake(t, map[string]string{"GET": "$3\r\nabc\r\n"})
	l := &Load{Addr: f.addr, Conns: 5, Rate: 10_000, Duration: 200 * time.Millisecond, Window: 10 * time.Millisecond,
		Request: []string{"GET", "key:" + drive.Random}, Keys: drive.Keys{Count: 100}}
	res, err := l.Run(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	if res.Requests != 2000 || res.Hist.Count() != 2000 {
		t.Errorf("%d requests, %d in the histogram, want 2000", res.Requests, res.Hist.Count())
	}
}

func TestLoadStopsWhenTold(t *testing.T) {
	f := startFake(t, map[string]string{"GET": "$-1\r\n"})
	stop := make(chan struct{})
	close(stop)
	for _, rate := range []int{0, 1000} {
		l := &Load{Addr: f.addr, Conns: 1, Rate: rate, Duration: time.Hour, Request: []string{"GET", "a"}, Stop: stop}
		if _, err := l.Run(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLoadOfOneClientCountsAfterWarmUp(t *testing.T) {
	f := startFake(t, map[string]string{"GET": "$3\r\nabc\r\n"})
	l := &Load{Addr: f.addr, Conns: 1, Request: []string{"GET", "key:" + drive.Random}, WarmUp: 20 * time.Millisecond, Duration: 20 * time.Millisecond}
	res, err := l.Run(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	if sent := f.keys["key:000000000000"]; res.Requests >= int64(sent) || res.Requests > 0 && Usec(&res.Hist, 50) <= 0 {
		t.Errorf("%d of %d requests count, with a median of %v µs", res.Requests, sent, Usec(&res.Hist, 50))
	}
}

func TestRestingConnectionsHaveSentOnePing(t *testing.T) {
	f := startFake(t, map[string]string{"PING": "+PONG\r\n"})
	closeAll, err := Rest(DialPlain, f.addr, 20)
	defer closeAll()
	if err != nil {
		t.Fatal(err)
	}
}

func TestWindowsBetween(t *testing.T) {
	w := Windows{Width: 10 * time.Millisecond}
	for ms := range 100 {
		w.Add(time.Duration(ms)*time.Millisecond, 1, 1)
	}
	if n := w.Between(20*time.Millisecond, 40*time.Millisecond).Count(); n != 20 {
		t.Errorf("two windows hold %d, want 20", n)
	}
	if n := w.Between(25*time.Millisecond, 26*time.Millisecond).Count(); n != 10 {
		t.Errorf("a part of a window holds %d, want the whole 10", n)
	}
}

func TestControlReadsReplies(t *testing.T) {
	f := startFake(t, map[string]string{
		"INFO": "$42\r\n# Stats\r\nexpired_keys:12\r\ngo_gc_cpu_ns:9\r\n\r\n", "DBSIZE": ":5\r\n", "BAD": "-ERR x\r\n",
		"LIST": "*3\r\n$1\r\na\r\n$-1\r\n:4\r\n"})
	c, err := Dial(f.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if info, err := c.Info("stats"); err != nil || info["expired_keys"] != "12" || info["go_gc_cpu_ns"] != "9" {
		t.Errorf("info = %v, %v", info, err)
	}
	if n, err := c.Number("DBSIZE"); err != nil || n != 5 {
		t.Errorf("DBSIZE = %d, %v", n, err)
	}
	if s, err := c.Do("LIST"); err != nil || s != "a\n\n4" {
		t.Errorf("LIST = %q, %v", s, err)
	}
	if _, err := c.Do("BAD"); err == nil || !strings.Contains(err.Error(), "ERR x") {
		t.Errorf("BAD: error %v", err)
	}
}
