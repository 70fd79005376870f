package proxy_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/proxy"
	"kvorum/server/servertest"
)

// Hundreds of workers that all get a job, and then block again, need no new backend connections.
func TestWorkersKeepTheirBackendConnections(t *testing.T) {
	const count = 100
	s := servertest.Start(t)
	r, direct := startRig(t, proxy.PoolOptions{Place: placesOf(s)}), talkTo(t, s)
	var workers []*talker
	for range count {
		workers = append(workers, r.client())
		workers[len(workers)-1].want("PING", "PONG")
	}
	connectionsAfterAJobEach := func() string {
		for _, w := range workers {
			w.send("BLPOP jobs 0")
		}
		wait.For(t, "blocked workers", func() bool {
			return strings.Contains(direct.ask("INFO clients"), fmt.Sprint("blocked_clients:", count))
		})
		direct.want("RPUSH jobs"+strings.Repeat(" x", count), fmt.Sprint(count))
		for _, w := range workers {
			if job := w.next(); job != "jobs x" {
				t.Fatalf("a worker has got %q", job)
			}
		}
		return regexp.MustCompile(`total_connections_received:\d+`).FindString(direct.ask("INFO stats"))
	}
	if first, second := connectionsAfterAJobEach(), connectionsAfterAJobEach(); first == "" || second != first {
		t.Errorf("%s, and then %s", first, second)
	}
}

// Messages that arrive together reach many subscribers once, in their order and in each one's protocol. PUBLISH counts those of patterns.
func TestBurstReachesManySubscribers(t *testing.T) {
	const count, messages = 40, 200
	s := servertest.Start(t)
	r, direct := startRig(t, proxy.PoolOptions{Place: placesOf(s)}), talkTo(t, s)
	var subscribers []*talker
	for i := range count {
		c := r.client()
		c.ask(fmt.Sprint("HELLO ", 2+i%2))
		c.want("PSUBSCRIBE news*", "psubscribe")
		subscribers = append(subscribers, c)
	}
	message := func(i int) string { return fmt.Sprint("news", i/70, " ", i, strings.Repeat("x", i%3*100)) }
	direct.want("MULTI", "OK")
	for i := range messages {
		direct.want("PUBLISH "+message(i), "QUEUED")
	}
	direct.want("EXEC", "1 1")
	for n, c := range subscribers {
		for i := range messages {
			v, err := c.in.Read()
			if err != nil || v.Type != "*>"[n%2] || textsOf(v) != "pmessage news* "+message(i) {
				t.Fatalf("subscriber %d, message %d: %c %q, %v", n, i, v.Type, textsOf(v), err)
			}
		}
	}
	for _, c := range subscribers[1:] {
		c.want("PUNSUBSCRIBE", "punsubscribe")
	}
	r.client().want("PUBLISH news x", "1", "PUBLISH other x", "0")
	subscribers[1].want("PSUBSCRIBE news*", "psubscribe")
	r.client().want("PUBLISH news x", "2", "PUBLISH other x", "0")
}
