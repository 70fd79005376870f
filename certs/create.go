package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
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

// Create makes an authority and one certificate for servers on this machine and on hosts, and writes them into a directory.
// The authority's key is thrown away: nobody can sign anything else with it.
func Create(dir string, hosts ...string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	ca, caKey, err := NewAuthority("kvorum authority")
	if err != nil {
		return err
	}
	cert, key, err := Issue(ca, caKey, time.Now().AddDate(createdYears, 0, 0), hosts...)
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, CreatedCA), ca, 0o644), os.WriteFile(filepath.Join(dir, CreatedCert), cert, 0o644),
		os.WriteFile(filepath.Join(dir, CreatedKey), key, 0o600))
}

// NewAuthority returns the certificate and the key of a new CA as PEM. It is valid for ten years.
func NewAuthority(name string) (cert, key []byte, err error) {
	secret, about, err := newCertificate(name)
	if err != nil {
		return nil, nil, err
	}
	about.IsCA, about.BasicConstraintsValid, about.KeyUsage = true, true, x509.KeyUsageCertSign
	return sign(about, secret, about, secret)
}

// Issue returns a certificate and its key as PEM, for a server that is also a client. It is valid for localhost and for hosts, which are
// names or IP addresses, until expires or the CA's own expiry.
func Issue(caCert, caKey []byte, expires time.Time, hosts ...string) (cert, key []byte, err error) {
	ca, err := tls.X509KeyPair(caCert, caKey)
	if err != nil {
		return nil, nil, fmt.Errorf("the CA cannot sign: %w", err)
	}
	secret, about, err := newCertificate("kvorum")
	if err != nil {
		return nil, nil, err
	}
	about.NotAfter = slices.MinFunc([]time.Time{expires, ca.Leaf.NotAfter}, time.Time.Compare)
	about.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	for _, host := range append([]string{"localhost", "127.0.0.1", "::1"}, hosts...) {
		if ip := net.ParseIP(host); ip != nil {
			about.IPAddresses = append(about.IPAddresses, ip)
		} else {
			about.DNSNames = append(about.DNSNames, host)
		}
	}
	return sign(about, secret, ca.Leaf, ca.PrivateKey)
}

func sign(about *x509.Certificate, secret *ecdsa.PrivateKey, ca *x509.Certificate, caKey any) (cert, key []byte, err error) {
	cert, err = x509.CreateCertificate(rand.Reader, about, ca, secret.Public(), caKey)
	if err != nil {
		return nil, nil, err
	}
	key, err = x509.MarshalPKCS8PrivateKey(secret)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), err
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
