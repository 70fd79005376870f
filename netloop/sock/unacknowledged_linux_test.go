//kvorum:also race portable

package sock_test

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/netloop/sock"
)

func TestUnacknowledged(t *testing.T) {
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
	wait.For(t, "bytes beyond the peer's window", func() bool {
		_ = conn.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
		_, _ = conn.Write(chunk) // times out when the buffers are full
		bytes, _ := sock.Unacknowledged(tls.Client(conn, nil))
		return bytes > 0
	})
	go func() { _, _ = io.Copy(io.Discard, peer) }() // ends with the connection
	wait.For(t, "their acknowledgement", func() bool {
		bytes, known := sock.Unacknowledged(conn)
		return known && bytes == 0
	})
}
