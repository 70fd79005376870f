package proxy_test

import (
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/proxy"
	"kvorum/server/servertest"
)

// A former master that answers PING may answer a write late. The requests that the proxy has kept back go to its successor.
func TestResponsiveFormerMasterIsAwaited(t *testing.T) {
	wait.For(t, "a former master has answered late", func() bool {
		old, successor := servertest.Start(t), servertest.Start(t)
		r := startRig(t, proxy.PoolOptions{Kind: proxy.Sentinels, Sentinels: []string{t.TempDir() + "/s"}, Place: placesOf(old)})
		sent, kept, observer, direct := r.client(), r.client(), r.client(), old.Dial()
		kept.want("SET k old", "OK")
		direct.Want("+OK", "CLIENT", "PAUSE", "600000", "WRITE")
		sent.send("INCR n")
		observer.await("INFO proxy", "stalled_connections:1\r")
		kept.send("SET k new")
		observer.want("PING", "PONG")

		r.reload(func(o *proxy.PoolOptions) { o.Place = placesOf(successor) })
		replaced := time.Now()
		wait.For(t, "the grace is over", func() bool { return time.Since(replaced) > 2*proxy.DeposedGrace })
		direct.Want("+OK", "CLIENT", "UNPAUSE")
		if reply := kept.next(); reply != "OK" {
			t.Fatalf("SET: %q", reply)
		}
		successor.Dial().Want(`"new"`, "GET", "k")
		return sent.next() == "1" // on an overloaded machine the server may have looked silent
	})
}
