package certs

import (
	"crypto/tls"
	"crypto/x509"
	"time"
)

// End tells when a certificate ends.
type End struct {
	Kind     string // "server", "client" or "ca"
	Serial   string // hexadecimal
	At       time.Time
	Lifetime time.Duration
}

// ends returns one End for the server's own certificate, for the one that it shows to other servers, and
// for the authority that ends first.
func ends(own, shown *tls.Certificate, authorities []*x509.Certificate) []End {
	list := []End{endOf("server", own.Leaf), endOf("client", shown.Leaf)}
	var first *x509.Certificate
	for _, cert := range authorities {
		if first == nil || cert.NotAfter.Before(first.NotAfter) {
			first = cert
		}
	}
	if first != nil {
		list = append(list, endOf("ca", first))
	}
	return list
}

func endOf(kind string, cert *x509.Certificate) End {
	return End{Kind: kind, Serial: cert.SerialNumber.Text(16), At: cert.NotAfter, Lifetime: cert.NotAfter.Sub(cert.NotBefore)}
}
