package relay

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// peer is one end of a relayed connection.
type peer struct {
	net.Conn
	t *testing.T
}

func newPeer(t *testing.T, conn net.Conn, err error) peer {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(time.Minute)) // only ends a test that hangs
	return peer{conn, t}
}

func listen(t *testing.T, address string) net.Listener {
	t.Helper()
	listener, err := net.Listen(networkOf(address), address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

func start(t *testing.T, options Options) (*Relay, net.Listener) {
	t.Parallel()
	target := listen(t, "127.0.0.1:0")
	return Start(t, target.Addr().String(), options), target
}

func dial(t *testing.T, r *Relay) peer {
	conn, err := net.Dial(networkOf(r.Address()), r.Address())
	return newPeer(t, conn, err)
}

// connect returns both ends of a connection that has carried a byte in each direction.
func connect(t *testing.T, r *Relay, target net.Listener) (client, server peer) {
	t.Helper()
	client = dial(t, r)
	conn, err := target.Accept()
	server = newPeer(t, conn, err)
	client.sendTo(server, "?")
	server.sendTo(client, "!")
	return client, server
}

func (p peer) sendTo(other peer, text string) {
	p.t.Helper()
	io.WriteString(p, text)
	have := make([]byte, len(text))
	if _, err := io.ReadFull(other, have); err != nil || string(have) != text {
		p.t.Fatalf("have %q (%v), want %q", have, err, text)
	}
}

// wantRest reads up to the end of the stream.
func (p peer) wantRest(want string) {
	p.t.Helper()
	if have, err := io.ReadAll(p); err != nil || string(have) != want {
		p.t.Fatalf("have %d bytes %.20q (%v), want %d bytes %.20q", len(have), have, err, len(want), want)
	}
}

func TestAllBytesArriveBeforeTheClose(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			r, target := start(t, Options{Delay: delay})
			client, server := connect(t, r, target)
			text := strings.Repeat("0123456789", 1<<18)
			go func() {
				io.WriteString(server, text)
				server.Close()
			}()
			client.wantRest(text)
		})
	}
}

func TestUnixSockets(t *testing.T) {
	dir, err := os.MkdirTemp("", "kv") // short enough for the path of a Unix socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	target := listen(t, filepath.Join(dir, "target"))
	client, server := connect(t, Start(t, target.Addr().String(), Options{Socket: filepath.Join(dir, "relay")}), target)
	client.Close()
	server.wantRest("")
}

func TestCutClosesBothSidesOfOpenConnections(t *testing.T) {
	r, target := start(t, Options{})
	client, server := connect(t, r, target)
	r.Cut()
	client.wantRest("")
	server.wantRest("")
	connect(t, r, target)
}

func TestRefuseAffectsOnlyNewConnections(t *testing.T) {
	r, target := start(t, Options{})
	client, server := connect(t, r, target)
	r.Refuse(true)
	dial(t, r).wantRest("")
	client.sendTo(server, "still open")

	r.Refuse(false)
	other := listen(t, "127.0.0.1:0") // the first target has the refused connection in its backlog
	r.SetTarget(other.Addr().String())
	connect(t, r, other)
	client.sendTo(server, "still to the first target")
}

func TestUnreachableTargetClosesTheClient(t *testing.T) {
	dial(t, Start(t, filepath.Join(t.TempDir(), "none"), Options{})).wantRest("")
}

func TestHiddenCloseShowsOnlyAfterACut(t *testing.T) {
	r, target := start(t, Options{})
	client, server := connect(t, r, target)
	r.HideCloses()
	server.Close()
	client.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the client has noticed the close: %v", err)
	}
	client.SetReadDeadline(time.Now().Add(time.Minute))
	r.Cut()
	client.wantRest("")
}

func TestDelayAppliesToEachDirection(t *testing.T) {
	const delay = 20 * time.Millisecond
	r, target := start(t, Options{Delay: delay})
	began := time.Now()
	connect(t, r, target)
	if took := time.Since(began); took < 2*delay {
		t.Errorf("a round trip took %v", took)
	}
}

func TestCopierEndsItsDirection(t *testing.T) {
	r, target := start(t, Options{Copiers: func() (requests, replies Copier) {
		return nil, func(to, from net.Conn) { io.CopyN(to, from, 4) }
	}})
	client, server := connect(t, r, target)
	io.WriteString(server, "abcdef")
	client.wantRest("abc")
}

func TestEndOfTheTestClosesConnections(t *testing.T) {
	target := listen(t, "127.0.0.1:0")
	var client peer
	t.Run("owner", func(owner *testing.T) {
		client, _ = connect(t, Start(owner, target.Addr().String(), Options{}), target)
	})
	client.wantRest("")
}
