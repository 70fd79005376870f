package topology

// The tests of this package play servers over pipes, with the clock of testing/synctest: time passes only while every
// goroutine waits, so the tests can say exactly how soon a view is published. Real servers are in test/topology.

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
)

// timeLimit is that of all connections.
const timeLimit = 20 * time.Second

// server returns the reply to a command, whose words are joined by spaces; "" means that it hangs.
type server func(command string) string

func hangs(string) string { return "" }

// late returns a server that answers after a delay. The delay is the test's input, and passes on synctest's virtual clock: it takes no
// real time, and puts the answers in the same order on every machine.
func late(delay time.Duration, s server) server {
	return func(command string) string {
		time.Sleep(delay)
		return s(command)
	}
}

// world has the servers of a test, and a Follower.
type world struct {
	*Follower
	t *testing.T

	mu      sync.Mutex // guards the fields below
	servers map[string]server
	conns   map[net.Conn]string // address of each connection
	hearing map[net.Conn]bool   // connections that have subscribed
	counts  map[string]int      // how often each command was sent
	views   []*View
	log     strings.Builder
}

// play runs a test in a world without servers. It fails if a goroutine outlives the context of the Follower.
func play(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		test(&world{t: t, servers: map[string]server{}, conns: map[net.Conn]string{}, hearing: map[net.Conn]bool{}, counts: map[string]int{}})
	})
}

func (w *world) follow(how func(context.Context, Options) *Follower, o Options) {
	o.DialServer, o.DialSentinel = w.dial, w.dial
	o.Log, o.Title = logx.New(logx.Options{Stdout: w}), "Pool test"
	o.Changed = func(v *View) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.views = append(w.views, v)
	}
	w.Follower = how(w.t.Context(), o)
	synctest.Wait()
}

// Write takes a line of the log.
func (w *world) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.Write(line)
}

// set puts a server at addresses; nil ends the server there.
func (w *world) set(s server, addresses ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, address := range addresses {
		w.servers[address] = s
		for conn, at := range w.conns {
			if at == address && s == nil {
				conn.Close()
			}
		}
	}
}

func (w *world) dial(_ context.Context, address string) (*client.Conn, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.servers[address] == nil {
		return nil, syscall.ECONNREFUSED
	}
	ours, theirs := net.Pipe()
	w.conns[theirs] = address
	go w.serve(theirs, address)
	return client.New(ours, timeLimit), nil
}

func (w *world) serve(conn net.Conn, address string) {
	requests := client.New(conn, timeLimit)
	requests.WaitForReplies()
	for {
		v, err := requests.Read()
		var words []string
		for _, word := range v.Elems {
			words = append(words, string(word.Str))
		}
		command := strings.Join(words, " ")
		w.mu.Lock()
		s := w.servers[address]
		w.counts[command]++
		w.hearing[conn] = strings.HasPrefix(command, "SUBSCRIBE")
		w.mu.Unlock()
		if err != nil || s == nil {
			return
		}
		if reply := s(command); reply != "" {
			_, _ = conn.Write([]byte(reply)) // the next Read fails, too
		}
	}
}

// announce sends an event to the subscribers of a Sentinel.
func (w *world) announce(address, event string) {
	w.mu.Lock()
	for conn, at := range w.conns {
		if at == address && w.hearing[conn] {
			_, _ = conn.Write([]byte(texts("message", event, "details"))) // the subscriber may have left
		}
	}
	w.mu.Unlock()
	synctest.Wait()
}

// pass lets the time of the test pass.
func (w *world) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// keepPolling calls PollNow ten times in each millisecond of a time.
func (w *world) keepPolling(d time.Duration) {
	for range 10 * d.Milliseconds() {
		w.PollNow()
		w.pass(time.Millisecond / 10)
	}
}

// expect compares the newest view with a text: the shards, separated by commas, each with its name, its master, its
// replicas and its ranges of slots.
func (w *world) expect(want string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	have := "no view"
	if len(w.views) > 0 {
		have = describe(w.views[len(w.views)-1])
	}
	if have != want {
		w.t.Fatalf("have %q, want %q\n%s", have, want, &w.log)
	}
}

func describe(v *View) string {
	var shards []string
	for i, s := range v.Shards {
		text := s.Name + "=" + s.Master.Address
		for _, r := range s.Replicas {
			text += fmt.Sprintf(" %s~%v", r.Address, r.Lag)
		}
		for at, index := range v.Slots {
			if int(index) != i+1 {
				continue
			}
			if at == 0 || v.Slots[at-1] != index {
				text += fmt.Sprint(" ", at)
			}
			if at == len(v.Slots)-1 || v.Slots[at+1] != index {
				text += fmt.Sprint("-", at)
			}
		}
		shards = append(shards, text)
	}
	return strings.Join(shards, ", ")
}

func (w *world) expectProblem(want string) {
	w.t.Helper()
	if have := w.Problem(); have != want {
		w.t.Fatalf("the problem is %q, want %q", have, want)
	}
}

func (w *world) expectViews(count int) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.views) != count {
		w.t.Fatalf("%d views were told, want %d\n%s", len(w.views), count, &w.log)
	}
}

func (w *world) expectLoggedOnce(text string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if count := strings.Count(w.log.String(), "Pool test: "+text); count != 1 {
		w.t.Fatalf("the log has %q %d times:\n%s", text, count, &w.log)
	}
}

// sent returns how often a command was sent since the previous call.
func (w *world) sent(command string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer clear(w.counts)
	return w.counts[command]
}

func bulk(text string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(text), text) }

func array(replies ...string) string {
	return fmt.Sprintf("*%d\r\n%s", len(replies), strings.Join(replies, ""))
}

func texts(words ...string) string {
	var replies []string
	for _, word := range words {
		replies = append(replies, bulk(word))
	}
	return array(replies...)
}

// always returns a server that has one reply for all commands.
func always(reply string) server { return func(string) string { return reply } }
