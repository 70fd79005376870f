//go:build linux

package load

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// KeyKind is the algorithm of a certificate's key.
type KeyKind uint8

// The kinds of keys.
const (
	RSA   KeyKind = iota // 2048 bits
	ECDSA                // P-256
)

func (k KeyKind) generate() (crypto.Signer, error) {
	if k == RSA {
		return rsa.GenerateKey(rand.Reader, 2048)
	}
	return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
}

// WriteCertificate writes a certificate that is signed with its own key.
func WriteCertificate(certFile, keyFile string, kind KeyKind) error {
	key, err := kind.generate()
	if err != nil {
		return err
	}
	about := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, about, about, key.Public(), key)
	if err != nil {
		return err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600),
		os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600))
}

// DialTLS opens an encrypted connection.
func DialTLS(addr string) (net.Conn, error) {
	return tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true})
}

// Storm opens encrypted connections all at once, and returns how many of them get the reply to a PING within the timeout.
func Storm(addr string, count int, timeout time.Duration) int {
	config := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}} // the same work for all servers
	deadline := time.Now().Add(timeout)
	dial := func(addr string) (net.Conn, error) {
		c, err := tls.DialWithDialer(&net.Dialer{Deadline: deadline}, "tcp", addr, config)
		if err != nil {
			return nil, err
		}
		return c, c.SetDeadline(deadline)
	}
	var served atomic.Int64
	var running sync.WaitGroup
	for range count {
		running.Go(func() {
			if c, err := greet(dial, addr); err == nil {
				served.Add(1)
				time.Sleep(time.Until(deadline))
				_ = c.Close() // it has been counted
			}
		})
	}
	running.Wait()
	return int(served.Load())
}
