package proxy_test

import (
	"net"
	"strings"
	"testing"
	"time"

	"kvorum/proxy"
	"kvorum/proxy/place"
)

// One long name stands for the many channels that come and go while a server hangs.
func TestSubscriptionsAtAHungServerAreBounded(t *testing.T) {
	t.Parallel()
	hung, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer hung.Close()
	accept := func(what string) {
		hung.(*net.TCPListener).SetDeadline(time.Now().Add(proxy.WaitTimeout))
		c, err := hung.Accept()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		t.Cleanup(func() { c.Close() })
	}
	server := place.Server{Host: "127.0.0.1", Port: hung.Addr().(*net.TCPAddr).Port, Weight: 1}
	r := startRig(t, proxy.PoolOptions{Timeout: time.Second, Place: place.Options{Servers: []place.Server{server}}})
	r.client().want("SUBSCRIBE lasting", "subscribe") // the reply comes when the proxy has given up waiting for the server
	accept("the first connection")

	r.client().send("SUBSCRIBE " + strings.Repeat("x", 17<<20))
	accept("a new connection, without the backlog")
}
