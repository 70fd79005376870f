package proxy

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/internal/wait"
	"kvorum/netloop"
	"kvorum/proxy/place"
)

const waitTimeout = 20 * time.Second

// lines is a log that a test can read meanwhile.
type lines struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// fakeServer answers GET KEY with answer(KEY) until the test ends. As servers before Redis 6 it does not know HELLO.
func fakeServer(t *testing.T, answer func(key string) string) place.Server {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				in := bufio.NewReader(c)
				for {
					var lines [5]string // *2 $3 GET $N KEY
					for i := range lines {
						if lines[i], err = in.ReadString('\n'); err != nil {
							return
						}
					}
					reply := "-ERR unknown command `HELLO`, with args beginning with: `3`, \r\n"
					if strings.TrimSpace(lines[2]) != "HELLO" {
						reply = answer(strings.TrimSpace(lines[4]))
					}
					if _, err := io.WriteString(c, reply); err != nil {
						return
					}
				}
			}()
		}
	}()
	return place.Server{Host: "127.0.0.1", Port: ln.Addr().(*net.TCPAddr).Port, Weight: 1}
}

// startProxy runs a proxy with one pool until the end of the test.
func startProxy(t *testing.T, outputMax int64, o PoolOptions) (address string, log *lines) {
	t.Helper()
	log = &lines{}
	o.SlowerThan = -1
	o.Name, o.Listen = "main", netloop.ListenOptions{Network: "tcp", Addr: "127.0.0.1:0", Backlog: 16}
	p, err := New(Options{Pools: []PoolOptions{o}, Log: logx.New(logx.Options{Stdout: log}), Loops: 2, OutputMax: outputMax})
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Listen(); err != nil {
		t.Fatal(err)
	}
	p.Start()
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p.Addresses()[0], log
}

func dialProxy(t testing.TB, address string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		t.Fatal(err)
	}
	return c
}

func get(key string) string { return fmt.Sprintf("*2\r\n$3\r\nGET\r\n$%d\r\n%s\r\n", len(key), key) }

func exchange(t *testing.T, c net.Conn, requests, want string) {
	t.Helper()
	if _, err := io.WriteString(c, requests); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(want))
	if n, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Fatalf("have %.200q and error %v\nwant %.200q", got[:n], err, want)
	}
}

// A client that asks for much and reads nothing is disconnected when the memory for replies is used up. Others are served
// meanwhile.
func TestClientThatDoesNotRead(t *testing.T) {
	long := "$1048576\r\n" + strings.Repeat("x", 1<<20) + "\r\n"
	s := fakeServer(t, func(key string) string {
		if key == "long" {
			return long
		}
		return "+" + key + "\r\n"
	})
	address, log := startProxy(t, 32<<20, PoolOptions{Place: place.Options{Servers: []place.Server{s}}})
	greedy, other := dialProxy(t, address), dialProxy(t, address)
	if _, err := io.WriteString(greedy, strings.Repeat(get("long"), 200)); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the end of the client that does not read", func() bool {
		exchange(t, other, get("short"), "+short\r\n")
		return strings.Contains(log.String(), "does not read its replies")
	})
	for range 50 { // more than the limit in all
		exchange(t, other, get("long"), long)
	}
}

// A reply that has waited in a file passes through the same memory piece by piece, so it leaves little garbage.
func TestClientThatReadsLate(t *testing.T) {
	const size = 64 << 20
	long := fmt.Sprintf("$%d\r\n%s\r\n", size, strings.Repeat("0123456789abcdefg", size/16)[:size])
	s := fakeServer(t, func(string) string { return long })
	address, _ := startProxy(t, 1<<30, PoolOptions{Place: place.Options{Servers: []place.Server{s}}})
	c, got, asker := dialProxy(t, address), make([]byte, len(long)), client.New(dialProxy(t, address), waitTimeout)
	if _, err := io.WriteString(c, get("long")); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "50 MB or more wait in the proxy", func() bool {
		list, err := asker.Do("CLIENT", "LIST")
		return err == nil && regexp.MustCompile(`omem=[56]\d{7} `).Match(list.Str)
	})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err := io.ReadFull(c, got); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if string(got) != long {
		t.Error("the reply has changed on its way")
	}
	if taken := after.TotalAlloc - before.TotalAlloc; taken > size/2 {
		t.Errorf("%d bytes of memory were taken for a reply of %d bytes", taken, size)
	}
}

// Replies that have to wait for an earlier one of another server are limited, too.
func TestRepliesThatWaitAreLimited(t *testing.T) {
	long := "$1048576\r\n" + strings.Repeat("x", 1<<20) + "\r\n"
	release := make(chan struct{})
	hanging := fakeServer(t, func(string) string { <-release; return "+OK\r\n" })
	defer close(release)
	quick := fakeServer(t, func(string) string { return long })
	hanging.Name, quick.Name = "a", "b"
	places := place.Options{Servers: []place.Server{hanging, quick}, Distribution: "modula"}
	address, log := startProxy(t, 32<<20, PoolOptions{Place: places})
	m, err := place.New(places)
	if err != nil {
		t.Fatal(err)
	}
	keys := map[int]string{}
	for i := 0; len(keys) < 2; i++ {
		key := fmt.Sprint(i)
		keys[m.Find([]byte(key))] = key
	}
	c := dialProxy(t, address)
	if _, err := io.WriteString(c, get(keys[0])+strings.Repeat(get(keys[1]), 100)); err != nil {
		t.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, c); n != 0 {
		t.Errorf("%d bytes came before the first reply, error %v", n, err)
	}
	wait.For(t, "the reason in the log", func() bool { return strings.Contains(log.String(), "had to wait for an earlier reply") })
}

// A large request reaches its server whole, and so does what follows it.
func TestRequestsOfEverySize(t *testing.T) {
	s := fakeServer(t, func(key string) string { return fmt.Sprintf(":%d\r\n", len(key)) })
	address, _ := startProxy(t, 1<<30, PoolOptions{Place: place.Options{Servers: []place.Server{s}}})
	c := dialProxy(t, address)
	var requests, want bytes.Buffer
	for _, size := range []int{1, 100, 70_000, 3, 20_000_000, 16 << 10, 1} {
		requests.WriteString(get(strings.Repeat("k", size)))
		fmt.Fprintf(&want, ":%d\r\n", size)
	}
	exchange(t, c, requests.String(), want.String())
}

// A server that answers what nobody asked for, or nonsense, is disconnected, and the requests get an error.
func TestServerThatTalksNonsense(t *testing.T) {
	s := fakeServer(t, func(key string) string {
		switch key {
		case "twice":
			return "+1\r\n+2\r\n"
		case "nonsense":
			return "hello\r\n"
		}
		return "+" + key + "\r\n"
	})
	address, _ := startProxy(t, 1<<30, PoolOptions{Place: place.Options{Servers: []place.Server{s}}})
	c := dialProxy(t, address)
	name := fmt.Sprintf("127.0.0.1:%d", s.Port)
	exchange(t, c, get("nonsense"), "-ERR server "+name+" did not answer, the command may have been executed: resp: invalid reply: type 'h'\r\n")
	exchange(t, c, get("a"), "+a\r\n")
	exchange(t, c, get("twice"), "+1\r\n")
	exchange(t, c, get("b"), "+b\r\n")
}

// A client that asks for the newer protocol works with a server that does not have it.
func TestOldServerAndNewClient(t *testing.T) {
	s := fakeServer(t, func(key string) string { return "+" + key + "\r\n" })
	address, _ := startProxy(t, 1<<30, PoolOptions{Place: place.Options{Servers: []place.Server{s}}})
	c := dialProxy(t, address)
	exchange(t, c, "*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\n", "%7\r\n$6\r\nserver\r\n$5\r\nredis\r\n")
	if _, err := io.ReadFull(c, make([]byte, len("$7\r\nversion\r\n$5\r\n7.2.4\r\n$5\r\nproto\r\n:3\r\n$2\r\nid\r\n:1\r\n$4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n"))); err != nil {
		t.Fatal(err)
	}
	exchange(t, c, get("a"), "+a\r\n")
}

// Steady traffic takes no memory: the only allocations are those of the test itself.
func TestRequestsAllocateNothing(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	request := get("k")
	go func() { // a server that answers every len(request) bytes
		c, err := ln.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		in, out, waiting := make([]byte, 64<<10), bytes.Repeat([]byte("+OK\r\n"), 4<<10), 0
		for {
			n, err := c.Read(in)
			if err != nil {
				return
			}
			waiting += n
			if _, err := c.Write(out[:waiting/len(request)*len("+OK\r\n")]); err != nil {
				return
			}
			waiting %= len(request)
		}
	}()
	s := place.Server{Host: "127.0.0.1", Port: ln.Addr().(*net.TCPAddr).Port, Weight: 1}
	address, _ := startProxy(t, 1<<30, PoolOptions{Place: place.Options{Servers: []place.Server{s}}, Timeout: time.Minute})
	c := dialProxy(t, address)
	const depth, turns = 100, 200
	requests, replies := []byte(strings.Repeat(request, depth)), make([]byte, depth*len("+OK\r\n"))
	turn := func() {
		if _, err := c.Write(requests); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, replies); err != nil {
			t.Fatal(err)
		}
	}
	if n := testing.AllocsPerRun(turns, turn); n > depth/10 {
		t.Errorf("%v allocations for %d requests", n, depth)
	}
}
