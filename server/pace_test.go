package server_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/certs/certstest"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// laggard is a master with a replica that acknowledges one byte at a time, far behind the end of the stream.
type laggard struct {
	*servertest.Instance
	c     *servertest.Conn
	acked atomic.Int64
}

func startLaggard(t *testing.T, lines ...string) *laggard {
	l := &laggard{Instance: servertest.Start(t, append(lines, noSyncDelay, "repl-lag-target 1", "io-threads 2")...)}
	l.c = l.Dial()
	r := dialReplica(t, l.Instance, fmt.Sprintf("ip-address 127.0.0.1 listening-port %d capa eof capa psync2", freePort(t)))
	fmt.Fprint(r.conn, "PSYNC ? -1\r\n")
	r.expect("+FULLRESYNC")
	r.begin()
	r.payload()
	r.online()
	l.c.Want("+OK", "SET", "large", strings.Repeat("x", 100_000))
	var replica sync.WaitGroup
	replica.Go(func() { _, _ = io.Copy(io.Discard, r.in) }) // ends with the connection
	replica.Go(func() {
		defer r.conn.Close()
		for tick := time.Tick(20 * time.Millisecond); t.Context().Err() == nil; <-tick {
			r.ack(int(l.acked.Add(1)))
		}
	})
	t.Cleanup(replica.Wait)
	wait.For(t, "a write is paced", func() bool {
		l.c.Want("+OK", "SET", "k", "v")
		return l.c.Info("repl_paced_writes") != "0"
	})
	return l
}

// delays sends requests as one pipeline, and returns how often they were paced.
func (l *laggard) delays(t *testing.T, requests string) string {
	l.c.Want("+OK", "CONFIG", "RESETSTAT")
	var pipeline []byte
	for request := range strings.SplitSeq(requests, ";") {
		pipeline = resp.AppendCommandStrings(pipeline, strings.Fields(request)...)
	}
	l.c.Write(pipeline)
	for request := range strings.SplitSeq(requests, ";") {
		if reply := l.c.Read(); reply.Type == '-' {
			t.Fatalf("%s: %s", request, reply.Str)
		}
	}
	return l.c.Info("repl_paced_writes")
}

func TestPacingDelaysOnlyWritesAndAPipelineOnce(t *testing.T) {
	t.Parallel()
	l := startLaggard(t)
	for _, writes := range []string{strings.Repeat("INCR n;", 100) + "GET n", "MULTI; INCR n; EXEC", "EVAL return(redis.call('incr','n')) 0"} {
		// On an overloaded machine the replica may seem stalled for a moment, and pace nobody.
		wait.For(t, "it waits once: "+writes, func() bool { return l.delays(t, writes) == "1" })
	}
	if n := l.delays(t, "GET n; PING; INFO; PUBLISH news x; EVAL_RO return(1) 0; MULTI; GET n; EXEC; MULTI; INCR n; DISCARD"); n != "0" {
		t.Errorf("requests that write nothing were delayed %s times", n)
	}
	_, text, _ := strings.Cut(l.c.Info("replica_lag0"), "seconds=")
	if seconds, _ := strconv.ParseFloat(text, 64); seconds < 0.5 {
		t.Errorf("INFO shows a lag of %q", text)
	}
	l.c.Want("+OK", "CONFIG", "SET", "repl-lag-target", "0")
	wait.For(t, "pacing ends", func() bool { return l.delays(t, "INCR n") == "0" })
}

func TestPacedWriteOfAClientThatTimesOutIsDropped(t *testing.T) {
	t.Parallel()
	l := startLaggard(t)
	wait.For(t, "a write is dropped", func() bool {
		l.c.Want("+OK", "SET", "k", strings.Repeat("v", 1000))
		gone := l.Dial()
		gone.Want("+PONG", "PING")
		gone.Send("DEL", "k")
		_ = gone.Conn.SetReadDeadline(time.Now().Add(400 * time.Millisecond)) // the connection is open
		_, _ = gone.Conn.Read(make([]byte, 1))                                // a reply makes this attempt fail below
		gone.Close()
		awaitInfo(t, l.c, "connected_clients", "1")
		awaitInfo(t, l.c, "blocked_clients", "0")
		return l.c.Do("EXISTS", "k") == ":1"
	})
}

func TestPacedWriteOfAHalfClosedClientRuns(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	l := startLaggard(t, tlsLines(ca)...)
	port := tlsPort(t, l.c)
	dials := map[string]func() *servertest.Conn{
		"TCP": l.Dial,
		"TLS": func() *servertest.Conn { return mustDialTLS(t, port, &tls.Config{RootCAs: ca.Pool}) }, // ends with an alert, and no FIN
	}
	for name, dial := range dials {
		wait.For(t, "a paced write is answered over "+name, func() bool {
			l.c.Want("+OK", "SET", "k", strings.Repeat("v", 1000))
			l.c.Want("+OK", "CONFIG", "RESETSTAT")
			c := dial()
			defer c.Close()
			c.Want("+PONG", "PING")
			c.Write([]byte("DEL k\r\nEXISTS k\r\n"))
			if err := c.Conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
				t.Fatal(err)
			}
			replies, err := io.ReadAll(c.Conn)
			return err == nil && string(replies) == ":1\r\n:0\r\n" && l.c.Info("repl_paced_writes") == "1"
		})
	}
}

func TestShutdownWaitsWhileAReplicaCatchesUp(t *testing.T) {
	t.Parallel()
	l := startLaggard(t, "shutdown-timeout 4", "repl-ping-replica-period 1000")
	stopper := l.Dial()
	stopper.Send("SHUTDOWN", "NOSAVE")
	wait.For(t, "the shutdown begins", func() bool { return strings.Contains(l.Log.String(), "Waiting while it catches up") })
	pastTimeout := l.acked.Load() + 250 // five seconds
	wait.For(t, "the replica advances", func() bool { return l.acked.Load() > pastTimeout })
	l.c.Want("+OK", "SHUTDOWN", "ABORT")
	if reply := stopper.Read(); reply.Type != '-' {
		t.Errorf("the aborted shutdown replies %s", reply.Str)
	}
}
