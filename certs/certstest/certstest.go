// Package certstest makes certificates for tests: each test has an authority of its own, which
// signs the certificates of its servers and clients. The files lie in a directory of the test.
//
// Only tests may import this package.
package certstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Authority signs certificates.
type Authority struct {
	File string         // certificate of the authority, in PEM form
	Pool *x509.CertPool // holds the certificate of the authority

	t    testing.TB
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	host string // the only name in the certificates that it signs; "" for the loopback addresses
}

// Pair is a certificate with its key, in files and in memory.
type Pair struct {
	Cert, Key string // files in PEM form
	TLS       tls.Certificate
}

// New makes an authority.
func New(t testing.TB) *Authority {
	t.Helper()
	a := &Authority{t: t, dir: t.TempDir(), Pool: x509.NewCertPool()}
	about := template("authority")
	about.IsCA, about.BasicConstraintsValid, about.KeyUsage = true, true, x509.KeyUsageCertSign
	der := a.sign(about)
	a.File = a.write("authority.crt", "CERTIFICATE", der)
	a.Pool.AddCert(a.cert)
	return a
}

// Below makes an authority whose certificate a has signed.
func (a *Authority) Below(name string) *Authority {
	a.t.Helper()
	below := *a
	about := template(name)
	about.IsCA, about.BasicConstraintsValid, about.KeyUsage = true, true, x509.KeyUsageCertSign
	below.File = a.write(name+".crt", "CERTIFICATE", below.sign(about))
	below.Pool = x509.NewCertPool()
	below.Pool.AddCert(below.cert)
	return &below
}

// Server makes a certificate for a server on the loopback addresses.
func (a *Authority) Server(name string) Pair {
	return a.pair(name, time.Hour, x509.ExtKeyUsageServerAuth)
}

// ServerAt makes a certificate that is valid for one host name, and for no address.
func (a *Authority) ServerAt(host string) Pair {
	issuer := *a
	issuer.host = host
	return issuer.Server(host)
}

// Client makes a certificate for a client.
func (a *Authority) Client(name string) Pair {
	return a.pair(name, time.Hour, x509.ExtKeyUsageClientAuth)
}

// ClientWith makes a certificate for a client, in memory only, after change has changed what it says.
func (a *Authority) ClientWith(change func(about *x509.Certificate)) tls.Certificate {
	a.t.Helper()
	about, issuer := template(""), *a
	about.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	change(about)
	der := issuer.sign(about)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: issuer.key}
}

// Both makes a certificate for a server that is also a client of other servers.
func (a *Authority) Both(name string) Pair {
	return a.pair(name, time.Hour, x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
}

// Expired makes a certificate like that of Both whose time is over.
func (a *Authority) Expired(name string) Pair {
	return a.pair(name, -time.Minute, x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)
}

// Replace puts another certificate and its key in place of those of a name, as a renewal does.
func (a *Authority) Replace(name string, by Pair) {
	a.t.Helper()
	for from, to := range map[string]string{by.Cert: name + ".crt", by.Key: name + ".key"} {
		if err := os.Rename(from, filepath.Join(a.dir, to)); err != nil {
			a.t.Fatal(err)
		}
	}
}

// pair makes a certificate for some purposes that ends after a time.
func (a *Authority) pair(name string, life time.Duration, purposes ...x509.ExtKeyUsage) Pair {
	a.t.Helper()
	about := template(name)
	about.NotAfter = time.Now().Add(life)
	about.ExtKeyUsage = purposes
	about.DNSNames = []string{"localhost"}
	about.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}
	if a.host != "" {
		about.DNSNames, about.IPAddresses = []string{a.host}, nil
	}
	if uri, err := url.Parse(name); err == nil && uri.Scheme == "urn" { // such a name is also an alternative name
		about.URIs = []*url.URL{uri}
	}
	issuer := *a
	der := issuer.sign(about)
	secret, err := x509.MarshalPKCS8PrivateKey(issuer.key)
	if err != nil {
		a.t.Fatal(err)
	}
	return Pair{
		Cert: a.write(name+".crt", "CERTIFICATE", der), Key: a.write(name+".key", "PRIVATE KEY", secret),
		TLS: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: issuer.key},
	}
}

// sign makes a key and a certificate for it, which become those of a. The first one signs itself.
func (a *Authority) sign(about *x509.Certificate) []byte {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	if a.key == nil {
		a.cert, a.key = about, key
	}
	der, err := x509.CreateCertificate(rand.Reader, about, a.cert, key.Public(), a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	if a.cert, err = x509.ParseCertificate(der); err != nil {
		a.t.Fatal(err)
	}
	a.key = key
	return der
}

func template(name string) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: now.Add(-time.Hour), NotAfter: now.Add(time.Hour), KeyUsage: x509.KeyUsageDigitalSignature,
	}
}

func (a *Authority) write(name, kind string, der []byte) string {
	a.t.Helper()
	path := filepath.Join(a.dir, name)
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		a.t.Fatal(err)
	}
	return path
}
