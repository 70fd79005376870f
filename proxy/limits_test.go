package proxy_test

import (
	"testing"

	"kvorum/proxy"
	"kvorum/server/servertest"
)

// File descriptors are reserved for the backend connections that are not open yet, and only while their server is in the pool.
func TestFileReserveFollowsTheConnections(t *testing.T) {
	one, other := servertest.Start(t), servertest.Start(t)
	r := startRig(t, proxy.PoolOptions{Place: placesOf(one, other)})
	want := func(when string, conns int) {
		t.Helper()
		if have := r.proxy.FilesReserved(); have != 16+conns {
			t.Errorf("%s: %d descriptors are reserved, want 16 and %d for links", when, have, conns)
		}
	}
	want("at the start", 4)
	c := r.client()
	key := c.keyAt(one)
	c.want("GET "+key, "nil")
	want("with one link", 3)
	c.want("HGETALL "+key, "")
	want("with both links to a server", 2)
	r.reload(func(o *proxy.PoolOptions) { o.Place = placesOf(one) })
	want("without the other server", 0)
}
