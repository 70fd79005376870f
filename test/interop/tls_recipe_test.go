package interop

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/redis/go-redis/v9"

	"kvorum/internal/need"
	"kvorum/test/peer"
)

// ioredisTLSPing prints the reply to a PING over mutual TLS. Its arguments are the host, the port and the certificates' directory.
const ioredisTLSPing = `
const { Redis } = require('ioredis');
const [host, port, dir] = process.argv.slice(1);
const read = (name) => require('fs').readFileSync(dir + '/' + name);
const tls = { ca: read('ca.crt'), cert: read('server.crt'), key: read('server.key'), rejectUnauthorized: true };
const client = new Redis({ host, port: Number(port), tls, retryStrategy: null });
client.ping().then((reply) => process.stdout.write(reply)).finally(() => client.disconnect());
`

// runCertificateRecipe runs the openssl block of the security page, and returns the directory with its files.
func runCertificateRecipe(t *testing.T) string {
	t.Helper()
	need.Program(t, "openssl")
	page, err := os.ReadFile("../../docs/ops/security.md")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)```sh\n(openssl .*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatal("the page has no block that begins with openssl")
	}

	// The block runs on this system, so sudo does nothing: test/pages covers the installation.
	cmd := exec.Command("sh", "-ec", "sudo() { :; }\n"+string(block[1]))
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return cmd.Dir
}

// Libraries that verify the server's name accept the manual's certificate, by hostname and by IP address.
func TestCertificateRecipeOfTheManual(t *testing.T) {
	t.Parallel()
	dir := runCertificateRecipe(t)
	ca, cert, key := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "server.crt"), filepath.Join(dir, "server.key")
	port := strconv.Itoa(peer.ReservePort(t))
	peer.StartKvorum(t, "--bind", "127.0.0.1", "-::1", "--port", "0", "--tls-port", port, "--tls-auth-clients", "yes",
		"--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", ca)

	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	if text, err := os.ReadFile(ca); err != nil || !roots.AppendCertsFromPEM(text) {
		t.Fatalf("no certificate in %s: %v", ca, err)
	}

	for _, host := range []string{"localhost", "127.0.0.1"} {
		t.Run("go-redis/"+host, func(t *testing.T) {
			client := redis.NewClient(&redis.Options{
				Addr:      net.JoinHostPort(host, port),
				TLSConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}},
			})
			defer client.Close()
			if err := client.Ping(t.Context()).Err(); err != nil {
				t.Error(err)
			}
		})
		t.Run("ioredis/"+host, func(t *testing.T) {
			cmd := exec.Command(node(t), "--no-warnings", "--input-type=commonjs", "-e", ioredisTLSPing, host, port, dir)
			cmd.Dir = "node"
			if out, err := cmd.CombinedOutput(); err != nil || string(out) != "PONG" {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
