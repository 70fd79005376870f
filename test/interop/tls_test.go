package interop

import (
	"crypto/tls"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/internal/need"
	"kvorum/test/peer"
)

// startTLS runs a server whose only port is encrypted, and which asks clients for a certificate.
func startTLS(t *testing.T, a *certstest.Authority, how func(testing.TB, ...string) *peer.Server) *site {
	t.Helper()
	port, server := peer.ReservePort(t), a.Server("server")
	srv := how(t, "--bind", "127.0.0.1", "--port", "0", "--tls-port", strconv.Itoa(port),
		"--tls-cert-file", server.Cert, "--tls-key-file", server.Key, "--tls-ca-cert-file", a.File)
	client := a.Client("client")
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	return &site{
		srv: srv, port: port, tls: &tls.Config{RootCAs: a.Pool, Certificates: []tls.Certificate{client.TLS}},
		pem: &pemTexts{read(a.File), read(client.Cert), read(client.Key)},
	}
}

// The program of each library sees no difference to a real server over encrypted connections.
func TestLibrariesWithTLS(t *testing.T) {
	t.Parallel()
	for _, p := range programs {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			a := certstest.New(t)
			theirs, ours := startTLS(t, a, peer.StartOracle), startTLS(t, a, peer.StartKvorum)
			lacks := lacking(t, []*site{theirs, ours})
			want, got := &recorder{TB: t, site: theirs}, &recorder{TB: t, site: ours}
			p.run(want, lacks)
			p.run(got, lacks)
			if !theirs.srv.AtLeast("7.2.0") {
				inWordsOf72(want.lines)
			}
			t.Logf("%d lines", len(want.lines))
			compare(t, theirs.srv, ours.srv, want.lines, got.lines)
		})
	}
}

// redis-cli --tls, which uses OpenSSL, can send and get a large value. Without a certificate it gets
// no reply.
func TestRedisCliWithTLS(t *testing.T) {
	bin := need.Program(t, "redis-cli")
	a := certstest.New(t)
	s := startTLS(t, a, peer.StartKvorum)
	client := a.Client("cli")
	run := func(input string, args ...string) string {
		cmd := exec.Command(bin, append([]string{"-p", strconv.Itoa(s.port), "--tls", "--cacert", a.File}, args...)...)
		cmd.Stdin = strings.NewReader(input)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Logf("%q: %v", args, err)
		}
		return strings.TrimSuffix(string(out), "\n")
	}
	value := strings.Repeat("0123456789", 500_000)
	if out := run(value, "--cert", client.Cert, "--key", client.Key, "-x", "SET", "k"); out != "OK" {
		t.Errorf("SET: %s", out)
	}
	if out := run("", "--cert", client.Cert, "--key", client.Key, "GET", "k"); out != value {
		t.Errorf("GET: %d bytes: %.100s", len(out), out)
	}
	if out := run("", "PING"); !strings.HasPrefix(out, "Error: ") {
		t.Errorf("without a certificate: %s", out)
	}
}
