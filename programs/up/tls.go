package up

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"kvorum/certs"
)

// With --tls a deployment has an authority of its own and one certificate for all nodes, in a directory
// beside those of the nodes. Nodes ask each other for it; clients need none.

const tlsDir = "tls"

// tlsArgs returns the directives by which a node uses nothing but TLS. Paths are arguments, so that a
// deployment still works after somebody has moved it.
func tlsArgs(dir string, s *spec) []string {
	file := func(name string) string { return filepath.Join(dir, tlsDir, name) }
	return []string{
		"--port", "0", "--tls-port", s.name(), "--tls-ca-cert-file", file(certs.CreatedCA), "--tls-cert-file", file(certs.CreatedCert),
		"--tls-key-file", file(certs.CreatedKey), "--tls-auth-clients", "optional", "--tls-replication", "yes", "--tls-cluster", "yes",
	}
}

// proxyTLS returns the lines by which the proxy uses nothing but TLS. Paths begin in the proxy's directory, in which it runs.
func proxyTLS() []string {
	file := func(name string) string { return filepath.Join("..", tlsDir, name) }
	return []string{
		"  tls_cert_file: " + file(certs.CreatedCert), "  tls_key_file: " + file(certs.CreatedKey),
		"  server_tls: true", "  server_tls_ca_cert_file: " + file(certs.CreatedCA),
	}
}

// trust returns the settings for connections to the nodes; nil if they are not encrypted.
func (d *deployment) trust(dir string) (*tls.Config, error) {
	if !d.TLS {
		return nil, nil
	}
	path := filepath.Join(dir, tlsDir, certs.CreatedCA)
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	authorities := x509.NewCertPool()
	if !authorities.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no certificate", path)
	}
	return &tls.Config{RootCAs: authorities, ServerName: host}, nil
}

// connectTLS says how programs reach an encrypted deployment.
func (d *deployment) connectTLS(dir, auth string) string {
	ca, port, option, tail := filepath.Join(dir, tlsDir, certs.CreatedCA), d.Port, "", ""
	python, node := fmt.Sprintf("redis.Redis(host=%q, port=%d", host, port), fmt.Sprintf("new Redis({ host: '%s', port: %d, ", host, port)
	switch d.Kind {
	case clustered:
		option = "-c "
		python = fmt.Sprintf("redis.cluster.RedisCluster(host=%q, port=%d", host, port)
		node, tail = fmt.Sprintf("new Redis.Cluster([{ host: '%s', port: %d }], { redisOptions: { ", host, port), " }"
	case sentinel:
		port += sentinelOffset
		python = fmt.Sprintf("redis.sentinel.Sentinel([(%q, %d)], sentinel_kwargs=dict(ssl=True, ssl_ca_certs=CA)", host, port)
		node = fmt.Sprintf("new Redis({ sentinels: [{ host: '%s', port: %d }], name: '%s', enableTLSForSentinelMode: true, sentinelTLS: { ca }, ", host, port, masterName)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "  %-11s %s cli %s--tls --cacert %s -p %d%s\n", "shell", os.Args[0], option, ca, port, auth)
	fmt.Fprintf(&b, "  %-11s CA = %q\n%14s%s, ssl=True, ssl_ca_certs=CA)\n", "Python", ca, "", python)
	fmt.Fprintf(&b, "  %-11s const ca = fs.readFileSync('%s')\n%14s%stls: { ca } }%s)   // ioredis\n", "Node.js", ca, "", node, tail)
	fmt.Fprintf(&b, "  %-11s enable TLS, with the CA certificate %s\n", "others", ca)
	return b.String()
}
