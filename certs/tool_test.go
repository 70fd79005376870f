package certs

import (
	"crypto/x509"
	"net"
	"testing"
)

func TestCertificateNeedsAGivenNameOrItsOwn(t *testing.T) {
	cert := &x509.Certificate{DNSNames: []string{"db.example", "*.nodes.example"}, IPAddresses: []net.IP{net.IPv4(192, 0, 2, 1)}}
	for _, c := range []struct {
		host, sni string
		given     []string
		ok        bool
	}{
		{"db.example", "", []string{"db.example"}, true},
		{"192.0.2.1", "", []string{"192.0.2.1"}, true},
		{"other.example", "", []string{"other.example"}, false},
		{"other.example", "", []string{"other.example", "db.example"}, false},
		{"192.0.2.2", "", []string{"192.0.2.2"}, false},
		{"192.0.2.2", "db.example", []string{"192.0.2.2"}, true},
		{"192.0.2.2", "other.example", []string{"192.0.2.2"}, false},
		// Discovered servers.
		{"192.0.2.2", "", []string{"db.example"}, true},
		{"a.internal", "", []string{"db.example"}, true},
		{"a.nodes.example", "other.example", []string{"other.example"}, true},
		{"192.0.2.2", "", []string{"other.example"}, false},
		// Unix sockets.
		{"", "", []string{""}, false},
		{"", "", []string{"", "db.example"}, true},
	} {
		if err := checkName(cert, c.host, c.sni, c.given); (err == nil) != c.ok {
			t.Errorf("%+v: error %v", c, err)
		}
	}
}
