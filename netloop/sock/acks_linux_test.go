//kvorum:also race portable

package sock_test

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/netloop/sock"
)

// A process that reads nothing must not look like a lost host.
func TestNoAckIsAwaitedAtAFullWindow(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	conn, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	peer, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()

	chunk := make([]byte, 1<<20)
	wait.For(t, "a full window", func() bool {
		_ = conn.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
		written, _ := conn.Write(chunk) // times out when the buffers are full
		return written == 0
	})
	wait.For(t, "the acknowledgement of what has fitted", func() bool {
		acks := sock.AcksOf(tls.Client(conn, nil))
		return acks.Known && !acks.Awaited && acks.RoundTrip > 0
	})
}
