package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"
)

// Files that Create writes.
const (
	CreatedCA   = "ca.crt"   // certificate of the authority, for clients
	CreatedCert = "node.crt" // certificate of the servers, which is also good for clients
	CreatedKey  = "node.key"
)

const (
	createdYears = 10
	serialBits   = 127
)

// Create makes an authority and one certificate for servers on this machine and on hosts, and writes them into a folder.
// The authority's key is thrown away: nobody can sign anything else with it.
func Create(dir string, hosts ...string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	ca, about, err := newCertificate("kvorum authority")
	if err != nil {
		return err
	}
	about.IsCA, about.BasicConstraintsValid, about.KeyUsage = true, true, x509.KeyUsageCertSign
	authority, err := x509.CreateCertificate(rand.Reader, about, about, ca.Public(), ca)
	if err != nil {
		return err
	}
	key, own, err := newCertificate("kvorum")
	if err != nil {
		return err
	}
	own.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	own.DNSNames, own.IPAddresses = append([]string{"localhost"}, hosts...), []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}
	cert, err := x509.CreateCertificate(rand.Reader, own, about, key.Public(), ca)
	if err != nil {
		return err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	for _, file := range []struct {
		name, kind string
		der        []byte
		mode       os.FileMode
	}{{CreatedCA, "CERTIFICATE", authority, 0o644}, {CreatedCert, "CERTIFICATE", cert, 0o644}, {CreatedKey, "PRIVATE KEY", secret, 0o600}} {
		text := pem.EncodeToMemory(&pem.Block{Type: file.kind, Bytes: file.der})
		if err := os.WriteFile(filepath.Join(dir, file.name), text, file.mode); err != nil {
			return err
		}
	}
	return nil
}

// newCertificate returns a new key and what its certificate will say.
func newCertificate(name string) (*ecdsa.PrivateKey, *x509.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), serialBits))
	if err != nil {
		return nil, nil, err
	}
	now := time.Now()
	return key, &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageDigitalSignature,
		NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(createdYears, 0, 0),
	}, nil
}
