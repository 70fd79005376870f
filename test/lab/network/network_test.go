package network

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/base/vnet"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, have, want error) {
	t.Helper()
	if !errors.Is(have, want) {
		t.Errorf("have %v, want %v", have, want)
	}
}

func connect(t *testing.T, from, to vnet.Host, address string) (l net.Listener, near, far net.Conn) {
	l, err := to.Listen(net.ListenConfig{}, "tcp", address)
	must(t, err)
	near, err = from.Dial(t.Context(), new(net.Dialer), "tcp", l.Addr().String())
	must(t, err)
	far, err = l.Accept()
	must(t, err)
	t.Cleanup(func() { l.Close(); near.Close(); far.Close() })
	return l, near, far
}

func send(t *testing.T, c net.Conn, text string) {
	_, err := io.WriteString(c, text)
	must(t, err)
}

func readByte(c net.Conn) error {
	_, err := c.Read(make([]byte, 1))
	return err
}

func TestSocketsBehaveAsThoseOfTheSystem(t *testing.T) {
	story := func(t *testing.T, host vnet.Host) {
		l, near, far := connect(t, host, host, "127.0.0.1:0")
		_, err := host.Listen(net.ListenConfig{}, "tcp", l.Addr().String())
		wantError(t, err, syscall.EADDRINUSE)

		must(t, far.SetReadDeadline(time.Now().Add(time.Millisecond)))
		wantError(t, readByte(far), os.ErrDeadlineExceeded)
		must(t, far.SetReadDeadline(time.Time{}))

		// A half-closed connection still gets its reply.
		send(t, near, "?")
		must(t, near.(interface{ CloseWrite() error }).CloseWrite())
		must(t, readByte(far))
		wantError(t, readByte(far), io.EOF)
		send(t, far, "!")
		must(t, readByte(near))
		must(t, l.Close())

		// Closing with unread data resets.
		_, near, far = connect(t, host, host, "127.0.0.1:0")
		send(t, near, "ab")
		must(t, readByte(far))
		must(t, far.Close())
		wantError(t, readByte(far), net.ErrClosed)
		wantError(t, readByte(near), syscall.ECONNRESET)
	}
	story(t, vnet.OS{})
	synctest.Test(t, func(t *testing.T) { story(t, new(Network).Add("a").Start()) })
}

func TestCutLinkIsSilentUntilARetransmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Network
		a, b := n.Add("a"), n.Add("b")
		server := b.Start()
		l, near, far := connect(t, a.Start(), server, b.IP().String()+":1")
		dial := func() error {
			_, err := a.Start().Dial(t.Context(), &net.Dialer{Timeout: 2 * time.Second}, "tcp", l.Addr().String())
			return err
		}

		began := time.Now()
		a.SetCut(b, true)
		send(t, near, "x")
		wantError(t, dial(), context.DeadlineExceeded)
		a.SetCut(b, false)
		must(t, readByte(far))
		if have := time.Since(began).Round(time.Millisecond); have != (200+400+800+1600)*time.Millisecond {
			t.Errorf("the byte has arrived after %v", have)
		}

		server.Kill()
		wantError(t, readByte(near), io.EOF)
		wantError(t, dial(), syscall.ECONNREFUSED)
	})
}

func TestLinkHasALatencyAndSharesItsBandwidth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Network
		a, b := n.Add("a"), n.Add("b")
		a.SetLink(b, Link{Latency: 50 * time.Millisecond, BytesPerSec: 1_000_000})
		began := time.Now()
		wantTime := func(what string, want time.Duration) {
			t.Helper()
			if have := time.Since(began); have < want || have > want+5*time.Millisecond {
				t.Errorf("%s after %v, want %v", what, have, want)
			}
		}
		_, light, lightEnd := connect(t, a.Start(), b.Start(), b.IP().String()+":1")
		wantTime("connected", 100*time.Millisecond)
		_, first, firstEnd := connect(t, a.Start(), b.Start(), b.IP().String()+":2")
		_, second, secondEnd := connect(t, a.Start(), b.Start(), b.IP().String()+":3")

		began = time.Now()
		text := strings.Repeat("1234567", 500_000/7)
		for _, c := range []net.Conn{first, second} {
			send(t, c, text)
			must(t, c.Close())
		}
		send(t, light, "?")
		must(t, readByte(lightEnd))
		wantTime("a byte beside two transfers", 50*time.Millisecond)

		for _, c := range []net.Conn{firstEnd, secondEnd} {
			have, err := io.ReadAll(c)
			must(t, err)
			if string(have) != text {
				t.Errorf("%d bytes have arrived, which differ from the %d that were sent", len(have), len(text))
			}
		}
		wantTime("both transfers", 1050*time.Millisecond)

		// The reset takes a round trip.
		must(t, light.Close())
		send(t, lightEnd, "!")
		time.Sleep(101 * time.Millisecond)
		_, err := io.WriteString(lightEnd, "!")
		wantError(t, err, syscall.EPIPE)
	})
}
