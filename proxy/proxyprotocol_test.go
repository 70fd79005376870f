package proxy

import (
	"crypto/tls"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/certs"
	"kvorum/client"
	"kvorum/proxy/place"
)

// balancer is the socket under a TLS client. It sends a header before the client's first bytes: the pieces of the header one by one,
// and the last piece in one write with the ClientHello.
type balancer struct {
	net.Conn
	pieces  []string
	between func() // called after each piece but the last
}

func (b *balancer) Write(hello []byte) (int, error) {
	for ; len(b.pieces) > 1; b.pieces = b.pieces[1:] {
		if _, err := io.WriteString(b.Conn, b.pieces[0]); err != nil {
			return 0, err
		}
		b.between()
	}
	_, err := io.WriteString(b.Conn, strings.Join(b.pieces, "")+string(hello))
	b.pieces = nil
	return len(hello), err
}

// With TLS, the header of the PROXY protocol comes in plain text before the handshake.
func TestHeaderBeforeTLS(t *testing.T) {
	dir := t.TempDir()
	if err := certs.Create(dir); err != nil {
		t.Fatal(err)
	}
	rules, err := certs.Load(&certs.Settings{CertFile: filepath.Join(dir, certs.CreatedCert), KeyFile: filepath.Join(dir, certs.CreatedKey)})
	if err != nil {
		t.Fatal(err)
	}
	trust, err := (&certs.Tool{CAFile: filepath.Join(dir, certs.CreatedCA)}).Config()
	if err != nil {
		t.Fatal(err)
	}
	server := fakeServer(t, func(key string) string { return "+" + key + "\r\n" })
	address, _ := startProxy(t, 1<<30, PoolOptions{
		Place: place.Options{Servers: []place.Server{server}}, Clients: ClientOptions{TLS: rules.Server, ProxyProtocol: true},
	})
	var other *client.Conn
	connect := func(pieces ...string) *client.Conn {
		between := func() { // the proxy serves others while it waits for the rest of a header
			if v, err := other.Do("GET", "k"); err != nil || string(v.Str) != "k" {
				t.Fatalf("GET: %q, error %v", v.Str, err)
			}
		}
		return client.New(tls.Client(&balancer{dialProxy(t, address), pieces, between}, trust), waitTimeout)
	}
	other = connect("PROXY UNKNOWN\r\n")

	const signature, refused = "\r\n\r\n\x00\r\nQUIT\n", ""
	const ends = "\xc0\x00\x02\x07\xc0\x00\x02\x02\x04\xd2\x18\xeb"
	for _, c := range []struct{ header, want string }{
		{"PROXY TCP4 192.0.2.1 192.0.2.2 56324 6379\r\n", " addr=192.0.2.1:56324 "},
		{"PROXY TCP6 2001:db8::1 2001:db8::2 4000 6379\r\n", " addr=[2001:db8::1]:4000 "},
		{"PROXY UNKNOWN\r\n", " addr=127.0.0.1:"},
		{signature + "\x21\x11\x00\x0c" + ends, " addr=192.0.2.7:1234 "},
		{signature + "\x21\x11\x01\x0f" + ends + "\x04\x01\x00" + strings.Repeat("\x00", 256), " addr=192.0.2.7:1234 "},
		{signature + "\x20\x00\x00\x00", " addr=127.0.0.1:"},
		{signature + "\x21\x11\x00\x02ab", refused},
		{signature + "\x31\x11\x00\x0c" + ends, refused},
		{"PROXY TCP4 here there 1 2\r\n", refused},
		{"PROXY TCP4 " + strings.Repeat("1", 100), refused},
		{"", refused},
	} {
		half := len(c.header) / 2
		for _, pieces := range [][]string{{c.header}, {c.header, ""}, {c.header[:half], c.header[half:]}, strings.Split(c.header, "")} {
			v, err := connect(pieces...).Do("CLIENT", "INFO")
			timeout, _ := err.(net.Error)
			if (err != nil) != (c.want == refused) || timeout != nil && timeout.Timeout() || !strings.Contains(string(v.Str), c.want) {
				t.Errorf("%q: have %q and error %v, want %q", pieces, v.Str, err, c.want)
			}
		}
	}
}
