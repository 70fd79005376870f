package proxy

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// wantClosed fails the test unless the connection ends without a further reply.
func (c client) wantClosed() {
	c.T.Helper()
	wait.For(c.T, "the end of the connection", c.Arrived)
	if data, closed, err := c.Drain(); len(data) > 0 || !closed {
		c.T.Errorf("have %q and error %v, want the end of the connection", data, err)
	}
}

// blockedWorkers are blocking commands of all kinds. In each text, @ stands for a hash tag of the master that fails, and # for one of
// another master.
var blockedWorkers = []struct{ request, feed, reply string }{
	{"BLPOP @a 0", "RPUSH @a x", "[@a x]"},
	{"BRPOP @b @c 3000", "RPUSH @c x", "[@c x]"},
	{"BLMPOP 3000 1 @d LEFT", "RPUSH @d x", "[@d [x]]"},
	{"BLMOVE @e @e2 LEFT LEFT 0", "RPUSH @e x", "x"},
	{"BRPOPLPUSH @f @f2 3000", "RPUSH @f x", "x"},
	{"BZPOPMIN @g 0", "ZADD @g 1 x", "[@g x 1]"},
	{"BZPOPMAX @h 0", "ZADD @h 1 x", "[@h x 1]"},
	{"BZMPOP 0 1 @i MIN", "ZADD @i 1 x", "[@i [[x 1]]]"},
	{"XREAD BLOCK 0 STREAMS @j $", "XADD @j 1-1 f x", "[[@j [[1-1 [f x]]]]]"},
	{"XREADGROUP GROUP g idle BLOCK 3000000 STREAMS @k >", "XADD @k 1-1 f x", "[[@k [[1-1 [f x]]]]]"},
}

// Blocked clients outlast a master that is killed or hangs, also when the failover takes longer than the pool's timeout.
func TestBlockedClientsSurviveAFailover(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*peer.Server) error{"killed": (*peer.Server).Kill, "hanging": (*peer.Server).Pause} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.Start(t, "kk", "k", "--cluster-node-timeout", "600000")
			d := behindCluster(t, c)
			old, successor, observer := c.Masters[0], c.Replicas[0], d.client(t)
			observer.AwaitIs("EXISTS a b", "0")
			fill := strings.NewReplacer("@", "{b}", "#", "{a}").Replace
			direct := clientOn(t, connect(t, old.Sock()))
			for _, line := range []string{"XGROUP CREATE @k g $ MKSTREAM", "XGROUP CREATE @s g $ MKSTREAM", "XADD @s 1-1 f x",
				"XREADGROUP GROUP g busy STREAMS @s >", "RPUSH @taken x", "RPUSH @ready x"} {
				direct.Ask(fill(line))
			}
			direct.Want("WAIT 1 0", "1")
			block := func(request string) client {
				worker := d.client(t)
				worker.Say(fill(request))
				return worker
			}
			var workers []client
			for _, w := range blockedWorkers {
				workers = append(workers, block(w.request))
			}
			mover, consumer := block("BLMOVE @m @taken LEFT LEFT 0"), block("XREADGROUP GROUP g busy BLOCK 0 STREAMS @s >")
			leaver := d.client(t)
			leaver.Want("CLIENT SETNAME leaver", "OK")
			leaver.Say(fill("BLPOP @left 0"))
			d.awaitWaitingAtServers(t, len(workers)+3)

			must(t, fail(old.Server))
			observer.Want(fill("GET @key"), "-ERR ") // the pool's timeout is over
			empty, emptyCrossPlace := block("BLPOP @none 0.01"), block("BLPOP @none #none 0.01")
			brief := block("BLPOP @ready 0.01") // only a master can say whether the list is empty
			late, both, other := block("BLPOP @late 0"), block("BLPOP @both #both 0"), block("BLPOP @other #other 0")
			c.Masters[1].Must("RPUSH", fill("#other"), "x")
			other.WantNext(fill("[#other x]"))
			leaver.Close()
			wait.For(t, "the proxy has let the client go", func() bool { return !strings.Contains(observer.Ask("CLIENT LIST"), "name=leaver") })

			successor.Must("CLUSTER", "FAILOVER", "TAKEOVER")
			feed := func(line string) {
				wait.For(t, "the new master takes "+line, func() bool {
					v, err := successor.Do(strings.Fields(fill(line))...)
					return err == nil && !v.IsError()
				})
			}
			for i, w := range blockedWorkers {
				feed(w.feed)
				workers[i].WantNext(fill(w.reply))
			}
			for _, key := range []string{"@left", "@late", "@both"} {
				feed("RPUSH " + key + " x")
			}
			empty.WantNext("nil")
			emptyCrossPlace.WantNext("nil")
			brief.WantNext(fill("[@ready x]"))
			late.WantNext(fill("[@late x]"))
			both.WantNext(fill("[@both x]"))
			observer.AwaitIs(fill("LLEN @left"), "1")
			mover.wantClosed() // they may have got an element, and have to look
			consumer.wantClosed()
			if name == "hanging" {
				must(t, old.Resume())
			}
		})
	}
}

// With fixed servers a blocked client outlasts the restart of its server, which gets what is left of the timeout.
func TestBlockedClientKeepsItsDeadline(t *testing.T) {
	t.Parallel()
	all := []*peer.Server{peer.StartOracle(t, "--save", "", "--slowlog-log-slower-than", "0")}
	d := &deployment{masters: all}
	d.sock, d.log = start(t, pool{servers: all})
	worker, reader := d.client(t), d.client(t)
	worker.Say("BLPOP jobs 3000")
	reader.Say("XREAD BLOCK 0 STREAMS s $")
	d.awaitWaitingAtServers(t, 2)
	must(t, all[0].Kill())
	awaitLog(t, d.log, "no connection to server")
	must(t, all[0].StartAgain())
	direct := clientOn(t, connect(t, all[0].Sock()))
	direct.Want("XADD s 1-1 f x", "1-1") // perhaps before the reader is back
	reader.WantNext("[[s [[1-1 [f x]]]]]")
	direct.Want("RPUSH jobs x", "1")
	worker.WantNext("[jobs x]")
	if log := direct.Ask("SLOWLOG GET 100"); !regexp.MustCompile(`\[BLPOP jobs 2\d{3}(\.\d+)?\]`).MatchString(log) {
		t.Errorf("the server has not got a shorter timeout: %s", log)
	}
}

// A server that rejects the pool's password is no reason to wait.
func TestBlockingCommandWithAWrongPassword(t *testing.T) {
	t.Parallel()
	all := servers(t, 2)
	sock, _ := start(t, pool{all, []string{"redis_auth: old", "hash: murmur"}})
	c := clientOn(t, connect(t, sock))
	c.Want("AUTH old", "OK")
	one, other := c.crossPlaceKeys("l")
	for _, keys := range []string{one, fmt.Sprint(one, " ", other)} {
		c.Want("BLPOP "+keys+" 0", "-ERR no connection to server")
	}
}
