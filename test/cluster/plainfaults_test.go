package cluster

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// How the port cluster-plain-port fails. Of three masters the keys b, c and a belong to the first, second and third.

// send sends requests without waiting for their replies.
func (p plainClient) send(requests ...string) {
	p.t.Helper()
	var pipeline []byte
	for _, request := range requests {
		pipeline = append(pipeline, encoded(request)...)
	}
	if err := p.Send(pipeline); err != nil {
		p.t.Fatal(err)
	}
}

// wantNext fails the test unless the next reply or message ends with a text.
func (p plainClient) wantNext(end string) {
	p.t.Helper()
	if have := p.next(); !strings.HasSuffix(have, end+" ") {
		p.t.Fatalf("have %.200s, want the end %s", have, end)
	}
}

// Subscribers at masters and replicas get the messages of a publisher once and in the order of their channels, whichever other master hangs.
func TestPlainPortMessagesWhileAMasterHangs(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kkk", "k", "--cluster-node-timeout", "600000")
	for i, hanging := range c.Masters {
		healthy, prefix := c.Masters[(i+1)%3], fmt.Sprint("round", i)
		var subscribers []plainClient
		sent, publisher := 0, dialPlain(t, healthy)
		since := map[plainClient]int{} // the first message that a subscriber must get
		subscribe := func(n *Node) {
			p := dialPlain(t, n)
			p.want("PSUBSCRIBE " + prefix + "* => *3 $10 psubscribe")
			subscribers, since[p] = append(subscribers, p), sent
		}
		exchange := func() {
			var pipeline []string
			for k := range 30 {
				pipeline = append(pipeline, fmt.Sprintf("PUBLISH %s{%c} %d", prefix, "abc"[k%3], sent+k))
			}
			publisher.send(pipeline...)
			for range pipeline {
				if have := publisher.next(); have[0] != ':' {
					t.Fatalf("PUBLISH: %s", have)
				}
			}
			for _, p := range subscribers {
				next := map[string]int{prefix + "{a}": sent, prefix + "{b}": sent + 1, prefix + "{c}": sent + 2}
				for missing := len(pipeline); missing > 0; {
					message := p.next()
					words := strings.Fields(message) // the last three are the channel, a length and the text
					channel := words[max(len(words)-3, 0)]
					number, err := strconv.Atoi(words[len(words)-1])
					if err == nil && number < since[p] {
						continue // published before the client subscribed, through another master, and still on the cluster bus then
					}
					if err != nil || number != next[channel] {
						t.Fatalf("have %s, want message %d", message, next[channel])
					}
					next[channel] += 3
					missing--
				}
			}
			sent += len(pipeline)
		}
		subscribe(c.Replicas[0])
		subscribe(c.Masters[(i+2)%3])
		exchange()
		if err := hanging.Pause(); err != nil {
			t.Fatal(err)
		}
		healthy.Must("WAIT", "9", "50") // afterwards the last reply of the paused master no longer vouches for it
		exchange()
		if i == 1 { // once is enough: SUBSCRIBE waits two seconds for the silent master
			subscribe(healthy)
			exchange()
		}
		if err := hanging.Resume(); err != nil {
			t.Fatal(err)
		}
		subscribe(hanging)
		exchange()
	}
}

// A worker and a reader notice nothing of a master that falls silent and is replaced.
func TestPlainPortOutlastsAFailover(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kkk", "k", "--cluster-node-timeout", "600000")
	worker, reader, writer := dialPlain(t, c.Masters[1]), dialPlain(t, c.Masters[1]), dialPlain(t, c.Masters[2])
	reader.want("SET b 1 => +OK\nWAIT 1 0 => :1")
	worker.send("BRPOP {b}jobs {b}more 0")
	c.Until("that the worker is blocked", func() bool { return strings.Contains(c.Masters[0].Ask("INFO", "clients"), "blocked_clients:1\r") })
	if err := c.Masters[0].Pause(); err != nil {
		t.Fatal(err)
	}
	defer c.Masters[0].Resume()
	reader.send("GET b")
	writer.send("MULTI", "RPUSH {b}more job", "EXEC") // needs a new connection, which the silent master never answers
	writer.wantNext("+OK")
	writer.wantNext("+QUEUED")
	c.Replicas[0].Must("CLUSTER", "FAILOVER", "TAKEOVER")
	reader.wantNext("$1 1")
	writer.wantNext("*1 :1")
	worker.wantNext("{b}more $3 job")
}

// A silent master is missed after up to one and a half node timeouts, and the election takes its time, too. No request gives up earlier.
func TestPlainPortWaitsLongerThanAFailoverTakes(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "")
	p := dialPlain(t, c.Masters[0])
	p.want("SET a 1 => +OK")
	c.MissSoon()
	if err := c.Masters[1].Pause(); err != nil {
		t.Fatal(err)
	}
	defer c.Masters[1].Resume()
	begun := time.Now()
	p.want("GET a => -")
	if waited, failover := time.Since(begun), soon*time.Millisecond*3/2+2*time.Second; waited < failover {
		t.Errorf("the request has waited for %v, and a failover may take %v", waited, failover)
	}
}

// The plain port executes the requests of a client that is gone, and disconnects a subscriber that does not read.
func TestPlainPortWithClientsThatDoNotRead(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "", "--cluster-databases", "2", "--client-output-buffer-limit", "pubsub 2mb 0 0")
	const clients = 10
	for range clients {
		p := dialPlain(t, c.Masters[0])
		p.send(slices.Concat(slices.Repeat([]string{"INCR b"}, 20), []string{"SELECT 1", "INCR a", "DBSIZE", "MULTI", "INCR a", "EXEC", "INCR a"})...)
		if err := p.Close(); err != nil {
			t.Fatal(err)
		}
	}
	p, idler := dialPlain(t, c.Masters[0]), dialPlain(t, c.Masters[0])
	p.want("SELECT 1 => +OK")
	c.Until("that all requests are executed", func() bool { return p.ask("GET a") == fmt.Sprint("$2 ", 3*clients, " ") })

	idler.want("SUBSCRIBE news => *3")
	message := "PUBLISH news " + strings.Repeat("x", 64<<10)
	for range 400 { // less than the default limit
		p.ask(message)
		if !strings.Contains(p.ask("CLIENT LIST"), "flags=P") {
			return
		}
	}
	c.Until("that the subscriber is disconnected", func() bool { return !strings.Contains(p.ask("CLIENT LIST"), "flags=P") })
}

// A client whose write is at a master that dies is disconnected, as by that master itself: workers exit on an error reply.
func TestPlainPortClosesWhenAReplyIsLost(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "")
	p, dying := dialPlain(t, c.Masters[0]), c.Masters[1]
	p.want("INCR a => :1")
	dying.Must("CLIENT", "PAUSE", "600000", "WRITE")
	p.send("INCR a")
	c.Until("that the master holds the write back", func() bool { return strings.Contains(dying.Ask("INFO", "clients"), "blocked_clients:1") })
	if err := dying.Kill(); err != nil {
		t.Fatal(err)
	}
	if v, err := p.Read(); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("have %q and error %v, want the end of the connection", v.Str, err)
	}
}
