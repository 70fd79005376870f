package server_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/server/servertest"
)

// tlsPort lets a server listen with TLS on a free port, and returns the port.
func tlsPort(t testing.TB, admin *servertest.Conn) int {
	t.Helper()
	port := freePort(t)
	admin.Want("+OK", "CONFIG", "SET", "tls-port", strconv.Itoa(port))
	return port
}

// dialTLS connects to a port of this machine. The error is that of the handshake or of the first
// reply: with TLS 1.3 a client learns only there that its certificate is refused.
func dialTLS(t testing.TB, port int, config *tls.Config) (*servertest.Conn, error) {
	t.Helper()
	conn, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port), config)
	if err != nil {
		return nil, err
	}
	c := servertest.NewConn(t, conn)
	c.Send("PING")
	_, err = c.TryRead()
	return c, err
}

func mustDialTLS(t testing.TB, port int, config *tls.Config) *servertest.Conn {
	t.Helper()
	c, err := dialTLS(t, port, config)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// startTLS runs a server with certificates; clients need none.
func startTLS(t testing.TB, a *certstest.Authority, lines ...string) *servertest.Instance {
	return servertest.Start(t, append(tlsLines(a), lines...)...)
}

func tlsLines(a *certstest.Authority) []string {
	server := a.Server("server")
	return []string{"bind 127.0.0.1", "tls-cert-file " + server.Cert, "tls-key-file " + server.Key, "tls-ca-cert-file " + a.File, "tls-auth-clients no"}
}

// A client with TLS is a client like others: it is listed with its addresses, and INFO tells of the
// port. The forms are those of redis-server.
func TestClientsWithTLS(t *testing.T) {
	a := certstest.New(t)
	s := startTLS(t, a)
	admin := s.Dial()
	port := tlsPort(t, admin)
	c := mustDialTLS(t, port, &tls.Config{RootCAs: a.Pool})
	value := strings.Repeat("v", 5<<20)
	c.Want("+OK", "SET", "k", value)
	if have := c.Str("GET", "k"); have != value {
		t.Errorf("GET returned %d bytes", len(have))
	}
	line := c.Str("CLIENT", "INFO")
	if have, want := clientField(line, "addr"), c.LocalAddr().String(); have != want {
		t.Errorf("addr %q, want %q", have, want)
	}
	if have, want := clientField(line, "laddr"), fmt.Sprintf("127.0.0.1:%d", port); have != want {
		t.Errorf("laddr %q, want %q", have, want)
	}
	if have := clientField(line, "flags"); have != "N" {
		t.Errorf("flags %q", have)
	}
	if have, want := admin.Info("listener2"), fmt.Sprintf("name=tls,bind=127.0.0.1,port=%d", port); have != want {
		t.Errorf("listener2 %q, want %q", have, want)
	}
	if have := admin.Info("tcp_port"); have != strconv.Itoa(port) { // there is no other port
		t.Errorf("tcp_port %q, want %d", have, port)
	}
	plain := listenSomewhere(t, admin, "127.0.0.1")
	if have := admin.Info("tcp_port"); have != strconv.Itoa(plain) {
		t.Errorf("tcp_port %q, want %d", have, plain)
	}
	connect(t, "127.0.0.1", plain).Want(":5242880", "STRLEN", "k")
	admin.Want("+OK", "CONFIG", "SET", "tls-port", "0")
	c.Want("+PONG", "PING")
	if _, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
		t.Error("the port is still open")
	}
}

// CONFIG SET gives new connections new certificates and rules, and keeps the open ones. A change
// that fails changes nothing.
func TestCertificatesChangeAtRunTime(t *testing.T) {
	a := certstest.New(t)
	s := startTLS(t, a)
	admin := s.Dial()
	port := tlsPort(t, admin)
	shown := func(c *servertest.Conn) string {
		return c.Conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.CommonName
	}
	trust := &tls.Config{RootCAs: a.Pool}
	old := mustDialTLS(t, port, trust)

	next := a.Server("next")
	const refused = "-ERR CONFIG SET failed (possibly related to argument '%s') - Unable to update TLS configuration. Check server logs."
	admin.Want(fmt.Sprintf(refused, "tls-cert-file"), "CONFIG", "SET", "tls-cert-file", next.Cert) // without its key
	admin.Want(fmt.Sprintf(refused, "tls-protocols"), "CONFIG", "SET", "tls-protocols", "SSLv3")
	if have := shown(mustDialTLS(t, port, trust)); have != "server" {
		t.Errorf("after a refused change the server shows the certificate of %q", have)
	}
	if want := "# Failed to load private key: "; !strings.Contains(s.Log.String(), want) {
		t.Errorf("the log lacks %q:\n%s", want, s.Log.String())
	}
	admin.Want("+OK", "CONFIG", "SET", "tls-cert-file", next.Cert, "tls-key-file", next.Key)
	if have := shown(mustDialTLS(t, port, trust)); have != "next" {
		t.Errorf("the server shows the certificate of %q", have)
	}
	admin.Want("*2\n  \"tls-cert-file\"\n  \""+next.Cert+"\"", "CONFIG", "GET", "tls-cert-file")
	old.Want("+PONG", "PING")

	admin.Want("+OK", "CONFIG", "SET", "tls-protocols", "TLSv1.2")
	if have := mustDialTLS(t, port, trust).Conn.(*tls.Conn).ConnectionState().Version; have != tls.VersionTLS12 {
		t.Errorf("version %x", have)
	}
	old.Want("+PONG", "PING")
}

// tls-auth-clients says who has to show a certificate. One from another authority is never accepted
// where certificates count, nor is one for servers.
func TestCertificatesOfClients(t *testing.T) {
	a, other := certstest.New(t), certstest.New(t)
	s := startTLS(t, a)
	admin := s.Dial()
	port := tlsPort(t, admin)
	shows := map[string][]tls.Certificate{
		"nothing": nil, "a client's": {a.Client("client").TLS}, "a server's": {a.Server("wrong").TLS}, "a stranger's": {other.Client("stranger").TLS},
	}
	for _, test := range []struct {
		rule string
		lets map[string]bool
	}{
		{"no", map[string]bool{"nothing": true, "a client's": true, "a server's": true, "a stranger's": true}},
		{"yes", map[string]bool{"a client's": true}},
		{"optional", map[string]bool{"nothing": true, "a client's": true}},
	} {
		admin.Want("+OK", "CONFIG", "SET", "tls-auth-clients", test.rule)
		for name, chain := range shows {
			// GetClientCertificate shows it even if the server asks for another authority.
			config := &tls.Config{RootCAs: a.Pool, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				if chain == nil {
					return new(tls.Certificate), nil
				}
				return &chain[0], nil
			}}
			if _, err := dialTLS(t, port, config); (err == nil) != test.lets[name] {
				t.Errorf("tls-auth-clients %s, client shows %s certificate: %v", test.rule, name, err)
			}
		}
	}
	const want = "# Error accepting a client connection: "
	await(t, func() bool { return strings.Contains(s.Log.String(), want) })
	if log := s.Log.String(); !strings.Contains(log, fmt.Sprintf(" laddr=127.0.0.1:%d)\n", port)) {
		t.Errorf("the log is\n%s", log)
	}
	await(t, func() bool { return admin.Info("tls_handshakes_failed") == "5" })
}

// A client beyond maxclients is closed after its first request.
func TestMaxclientsWithTLS(t *testing.T) {
	a := certstest.New(t)
	s := startTLS(t, a, "maxclients 2")
	admin := s.Dial()
	port := tlsPort(t, admin)
	c := mustDialTLS(t, port, &tls.Config{RootCAs: a.Pool})
	mustDialTLS(t, port, &tls.Config{RootCAs: a.Pool}).WantClosed()
	c.Want("+PONG", "PING")
	if have := admin.Info("rejected_connections"); have != "1" {
		t.Errorf("%s clients rejected", have)
	}
}

// A server that cannot encrypt does not start, and logs the reason in Redis's words.
func TestStartsWithoutCertificates(t *testing.T) {
	a := certstest.New(t)
	server := a.Server("server")
	files := []string{"--tls-cert-file", server.Cert, "--tls-key-file", server.Key}
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := strconv.Itoa(taken.Addr().(*net.TCPAddr).Port)
	const failed = "Failed to configure TLS. Check logs for more info."
	for _, test := range []struct {
		args []string
		log  []string
	}{
		{nil, []string{"No tls-cert-file configured!", failed}},
		{files[:2], []string{"No tls-key-file configured!", failed}},
		{files, []string{"Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication or tls-auth-clients are enabled!", failed}},
		{append(files, "--tls-auth-clients", "no"), []string{
			"Warning: Could not create server TCP listening socket 127.0.0.1:" + port + ": bind: Address already in use",
			"Failed listening on port " + port + " (tls), aborting.",
		}},
	} {
		p := startProcess(t, shortDir(t), append([]string{"--port", "0", "--bind", "127.0.0.1", "--tls-port", port}, test.args...)...)
		if code := p.exit(t); code != 1 {
			t.Errorf("%v: exit status %d", test.args, code)
		}
		lines := strings.Split(strings.TrimSpace(p.stdout.Text()), "\n")
		for i, want := range test.log {
			if have := lines[max(len(lines)-len(test.log)+i, 0)]; !strings.HasSuffix(have, " # "+want) {
				t.Errorf("%v: have %q, want %q", test.args, have, want)
			}
		}
	}
}

// A client that speaks TLS to a plain port is told so by the end of the connection, and the log by a line.
func TestTLSAtPlainPort(t *testing.T) {
	s := servertest.Start(t, "bind 127.0.0.1")
	port := listenSomewhere(t, s.Dial(), "127.0.0.1")
	if _, err := dialTLS(t, port, &tls.Config{InsecureSkipVerify: true}); err == nil {
		t.Error("the handshake succeeds")
	}
	await(t, func() bool {
		return strings.Contains(s.Log.String(), "# Closed a client that started a TLS handshake on a non-TLS port")
	})
}

// INFO tells when certificates end, and the log warns in time.
func TestCertificatesThatEnd(t *testing.T) {
	a := certstest.New(t)
	s := startTLS(t, a)
	admin := s.Dial()
	if have := admin.Info("tls_server_cert_serial"); have != "" {
		t.Errorf("without TLS there is a serial number: %q", have)
	}
	tlsPort(t, admin)
	for _, kind := range []string{"server", "client", "ca"} {
		if left, err := strconv.Atoi(admin.Info("tls_" + kind + "_cert_expires_in_seconds")); err != nil || left > 3600 || left < 3000 {
			t.Errorf("%s: %d seconds are left, %v", kind, left, err)
		}
	}
	if want := "expires in 0 days, on "; !strings.Contains(s.Log.String(), want) {
		t.Errorf("no %q in\n%s", want, s.Log.String())
	}
	old := a.Expired("old")
	admin.Want("+OK", "CONFIG", "SET", "tls-cert-file", old.Cert, "tls-key-file", old.Key)
	if want := "The certificate of the server "; !strings.Contains(s.Log.String(), want) || !strings.Contains(s.Log.String(), " expired on ") {
		t.Errorf("no %q in\n%s", want, s.Log.String())
	}
}
