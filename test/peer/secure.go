package peer

import (
	"strconv"
	"strings"

	"kvorum/certs/certstest"
)

// SecureLines returns the directives with which a server, or a Sentinel, listens only with TLS, at port,
// asks everybody for a certificate, and encrypts all its own connections. a signs its certificate.
func SecureLines(a *certstest.Authority, port int) []string {
	own := a.Both("port" + strconv.Itoa(port))
	return []string{
		"port 0", "tls-port " + strconv.Itoa(port), "tls-cert-file " + own.Cert, "tls-key-file " + own.Key, "tls-ca-cert-file " + a.File,
		"tls-replication yes", "tls-cluster yes",
	}
}

// SecureArgs returns SecureLines as arguments of the command line.
func SecureArgs(a *certstest.Authority, port int) []string { return AsArgs(SecureLines(a, port)) }

// AsArgs returns directives with one value each as arguments of the command line.
func AsArgs(lines []string) (args []string) {
	for _, line := range lines {
		name, value, _ := strings.Cut(line, " ")
		args = append(args, "--"+name, value)
	}
	return args
}
