package tools

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/client"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// publicServer is a cluster of one node, whose certificate one of the system's authorities has signed. It announces an IP address.
type publicServer struct {
	admin    *peer.Conn
	port, ca string
	env      []string // only Linux takes the system's authorities from variables
}

func startPublicServer(t *testing.T, name string) publicServer {
	t.Helper()
	a := certstest.New(t)
	own := a.ServerAt(name)
	s := publicServer{port: strconv.Itoa(peer.ReservePort(t)), ca: a.File, env: []string{"SSL_CERT_FILE=" + a.File, "SSL_CERT_DIR=" + t.TempDir()}}
	admin, err := peer.StartKvorum(t, "--bind", "127.0.0.1", "--tls-port", s.port, "--tls-cert-file", own.Cert, "--tls-key-file", own.Key,
		"--tls-ca-cert-file", a.File, "--tls-auth-clients", "no", "--tls-cluster", "yes", "--cluster-enabled", "yes",
		"--cluster-port", strconv.Itoa(peer.ReservePort(t)), "--cluster-announce-ip", "127.0.0.1").Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(admin.Close)
	s.admin = admin
	s.must(t, "ACL", "SETUSER", "shop", "on", ">sesame", "~*", "&*", "+@all")
	s.must(t, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	wait.For(t, "the cluster is up", func() bool { return strings.Contains(s.must(t, "CLUSTER", "INFO"), "cluster_state:ok") })
	return s
}

func (s publicServer) must(t *testing.T, words ...string) string {
	t.Helper()
	v, err := s.admin.Do(words...)
	if err != nil || v.IsError() {
		t.Fatalf("%q: %s, error %v", words, v.Str, err)
	}
	return string(v.Str)
}

func (s publicServer) gotPassword(t *testing.T) bool {
	t.Helper()
	return strings.Contains(s.must(t, "INFO", "commandstats"), "cmdstat_auth")
}

// Anybody can get a certificate from the system's authorities, so its name decides whether a server gets the password.
func TestToolsCheckTheNameOfAPublicCertificate(t *testing.T) {
	t.Parallel()
	right, wrong := startPublicServer(t, "localhost"), startPublicServer(t, "other.example")
	for _, line := range []string{"cli -u URI OPTION GET k", "benchmark -u URI OPTION --cluster -n 1 -c 1 -t get", "cluster check URI OPTION", "status URI OPTION"} {
		for _, c := range []struct {
			server  publicServer
			option  string
			trusted bool
		}{
			{right, "", true}, {wrong, "", false}, {wrong, "--sni third.example", false},
			{wrong, "--sni other.example", true}, {wrong, "--cacert " + wrong.ca, true}, {wrong, "--insecure", true},
		} {
			s := c.server
			s.must(t, "CONFIG", "RESETSTAT")
			words := strings.NewReplacer("URI", "rediss://shop:sesame@localhost:"+s.port, "OPTION", c.option).Replace(line)
			var r result
			refused := false
			wait.For(t, words+" gets through a handshake in time", func() bool {
				r = (&call{name: "kvorum", ours: true, args: strings.Fields(words), env: s.env}).run(t)
				refused = strings.Contains(r.out+r.err, "--sni")
				return refused || s.gotPassword(t)
			})
			if s.gotPassword(t) != c.trusted || refused == c.trusted {
				t.Errorf("%s: trust is expected to be %v: %+v", words, c.trusted, r)
			}
		}
	}
}

// The proxy discovers the node under its IP address, which no certificate has.
func TestProxyChecksTheNameOfAPublicCertificate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, directive string
		trusted         bool
	}{{"localhost", "", true}, {"other.example", "", false}, {"other.example", "server_tls_name: other.example", true}} {
		s, dir := startPublicServer(t, c.name), t.TempDir()
		file, log, address := filepath.Join(dir, "pool.yml"), filepath.Join(dir, "log"), client.Address("127.0.0.1", peer.ReservePort(t))
		pool := fmt.Sprintf("pool:\n  listen: %s\n  redis: true\n  cluster: true\n  server_tls: true\n  redis_user: shop\n  redis_auth: sesame\n  %s\n"+
			"  servers: localhost:%s\n", address, c.directive, s.port)
		if err := os.WriteFile(file, []byte(pool), 0o600); err != nil {
			t.Fatal(err)
		}
		args := []string{"proxy", file, "-o", log, "--stats-addr", "127.0.0.1", "--stats-port", strconv.Itoa(peer.ReservePort(t))}
		proxy := (&call{name: "kvorum", ours: true, args: args, env: s.env}).command(t)
		if err := proxy.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = proxy.Wait() }) // the end of the test has killed it
		wait.For(t, "the proxy serves or refuses the node", func() bool {
			if !c.trusted {
				text, _ := os.ReadFile(log) // it may not exist yet
				return strings.Contains(string(text), "server_tls_name")
			}
			conn, err := client.Dialer{Password: "sesame", Timeout: limit}.Dial(t.Context(), address)
			if err != nil {
				return false
			}
			defer conn.Close()
			_, err = conn.Call("SET", "k", "v")
			return err == nil
		})
		if s.gotPassword(t) != c.trusted {
			t.Errorf("%+v: the password has gone another way", c)
		}
	}
}
