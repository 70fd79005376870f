package proxy_test

import (
	"net"
	"os"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/proxy"
	"kvorum/server/servertest"
)

const (
	notExecuted    = "ERR the command was not executed"
	partlyExecuted = "ERR the command was only partly executed"
	replyLost      = "ERR server "
)

// followingRig returns a Sentinel pool whose Sentinel is down, so that its masters never change.
func followingRig(t *testing.T, masters ...*servertest.Instance) *rig {
	return startRigWithLoops(t, 2, proxy.PoolOptions{Kind: proxy.Sentinels, Sentinels: []string{t.TempDir() + "/s"}, Place: placesOf(masters...)})
}

// halfClosed returns a client that has sent requests in one piece, and has shut down its sending side.
func (r *rig) halfClosed(requests ...string) *talker {
	c := r.client()
	if _, err := c.conn.Write([]byte(strings.Join(requests, "\r\n") + "\r\n")); err != nil {
		r.t.Fatal(err)
	}
	if err := c.conn.(*net.TCPConn).CloseWrite(); err != nil {
		r.t.Fatal(err)
	}
	return c
}

// wantNext reads replies with these beginnings.
func (c *talker) wantNext(replies ...string) {
	c.t.Helper()
	for _, want := range replies {
		if have := c.next(); !strings.HasPrefix(have, want) {
			c.t.Fatalf("have %q, want %q", have, want)
		}
	}
}

func (c *talker) await(request, text string) {
	c.t.Helper()
	wait.For(c.t, text+" in "+request, func() bool { return strings.Contains(c.ask(request), text) })
}

// awaitASecond returns when the requests that were sent before have waited for longer than an abandoned one may.
func (r *rig) awaitASecond() {
	later := r.client()
	wait.For(r.t, "that a second has passed", func() bool { return !strings.Contains(later.ask("CLIENT INFO"), " age=0 ") })
}

func TestOutageDropsOnlyTheRequestsOfClosedClients(t *testing.T) {
	t.Parallel()
	s, address := servertest.Start(t), t.TempDir()+"/m"
	r := followingRig(t, &servertest.Instance{Socket: address})
	connected := r.client()
	connected.send("INCR n")
	r.halfClosed("INCR n", "INCR n").wantNext(notExecuted, "closed")
	r.halfClosed("GET n", "INCR n").wantNext(notExecuted, "closed")
	r.halfClosed("MULTI", "INCR n", "EXEC", "INCR n").wantNext("OK", "QUEUED", notExecuted, "closed")
	r.halfClosed("FLUSHALL", "INCR n").wantNext(notExecuted, "closed")
	r.client().await("INFO proxy", "abandoned_requests:4\r")

	if err := os.Symlink(s.Socket, address); err != nil {
		t.Fatal(err)
	}
	connected.wantNext("1")
	connected.want("GET n", "1")
}

// A client that hangs up behind a series of subscriptions gets all replies, and then the end of the connection.
func TestHalfClosedSeriesOfSubscriptionsIsAnswered(t *testing.T) {
	t.Parallel()
	r := followingRig(t, servertest.Start(t))
	r.halfClosed("SUBSCRIBE a", "SUBSCRIBE b", "UNSUBSCRIBE a b", "PING").wantNext("subscribe", "subscribe", "unsubscribe", "unsubscribe", "PONG", "closed")
}

func TestAbandonedSplitRequestIsPartlyExecuted(t *testing.T) {
	t.Parallel()
	up, down := servertest.Start(t), servertest.Start(t)
	r := followingRig(t, up, down)
	c := r.client()
	kept, dropped := c.keyAt(up), c.keyAt(down)
	down.Dial().Send("SHUTDOWN", "NOSAVE")
	down.AwaitEnd()
	r.halfClosed("MSET "+dropped+" 1 "+kept+" 1").wantNext(partlyExecuted, "closed")
	c.want("GET "+kept, "1")
}

// stalledRig returns a pool whose master does not answer a half-closed client's INCR n, behind which a transaction waits.
func stalledRig(t *testing.T) (r *rig, first *talker, master *servertest.Conn) {
	s := servertest.Start(t, "io-threads 1") // CLIENT KILL visits several loops in turn, and could hit the next connection, too
	r = startRig(t, proxy.PoolOptions{Kind: proxy.Sentinels, Sentinels: []string{t.TempDir() + "/s"}, Place: placesOf(s)})
	r.client().want("SET n 0", "OK")
	master = s.Dial()
	master.Do("CLIENT", "PAUSE", "600000", "WRITE")
	first = r.halfClosed("INCR n", "MULTI", "INCR later", "EXEC")
	r.client().await("INFO proxy", "stalled_connections:1\r")
	return r, first, master
}

func TestSlowMasterGetsTheWritesOfClosedClientsInOrder(t *testing.T) {
	t.Parallel()
	r, first, master := stalledRig(t)
	second := r.halfClosed("INCR n", "GET n", "INCR n")
	r.awaitASecond()
	r.client().want("HELLO 3", "server", "GET n", "0") // another backend connection
	master.Do("CLIENT", "UNPAUSE")
	first.wantNext("1", "OK", "QUEUED", "1", "closed")
	second.wantNext("2", "2", "3", "closed")
}

func TestWritesBehindASilenceAreNotAmbiguous(t *testing.T) {
	t.Parallel()
	r, first, master := stalledRig(t)
	closed, connected := r.halfClosed("INCR n", "INCR n"), r.client()
	connected.send("INCR n")
	r.awaitASecond()
	master.Do("CLIENT", "KILL", "TYPE", "normal")
	first.wantNext(replyLost, "OK", "QUEUED", notExecuted, "closed")
	closed.wantNext(notExecuted, notExecuted, "closed")
	master.Do("CLIENT", "UNPAUSE")
	connected.wantNext("1")
	connected.want("GET later", "nil")
}

func TestBlockedClientStallsNothing(t *testing.T) {
	t.Parallel()
	r := followingRig(t, servertest.Start(t))
	blocked := r.client()
	blocked.want("DEL jobs", "0")
	blocked.send("BLPOP jobs 0")
	r.awaitASecond()
	r.halfClosed("RPUSH jobs a").wantNext("1", "closed")
	blocked.wantNext("jobs a")
}
