// Package certs makes the settings of package crypto/tls from what the tls-* directives say. It
// reads the files of certificates and keys; it opens no connection and logs nothing. Any goroutine
// may call it.
//
//	Settings ─► Load ─► Rules.Server  connections of clients
//	                    Rules.Peer    connections that other nodes of a cluster make
//	                    Rules.Client  connections that the server makes
//	                    Rules.Ends    when certificates end
//	                    Rules.Doubts  settings that come to something else than they say
//
// Certificates are checked for their chain and purpose, not for the name of a host.
//
// Error texts are those of Redis's log as far as Redis has one; the reason behind the last colon is
// Go's. Nothing that this package returns has a key or a passphrase in its text.
package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/base/vfs"
)

// Auth says whether clients have to show a certificate. The numbers are those of the directive
// tls-auth-clients.
type Auth int64

// The values of tls-auth-clients.
const (
	AuthNo       Auth = iota // clients are not asked
	AuthYes                  // every client needs a valid certificate
	AuthOptional             // a client may have none, but not an invalid one
)

// Settings are the values of the directives whose names their comments say. "" is a directive that
// is not set.
type Settings struct {
	CertFile      string        // tls-cert-file
	KeyFile       string        // tls-key-file
	KeyPass       string        // tls-key-file-pass
	ClientCert    string        // tls-client-cert-file
	ClientKey     string        // tls-client-key-file
	ClientKeyPass string        // tls-client-key-file-pass
	CAFile        string        // tls-ca-cert-file
	CADir         string        // tls-ca-cert-dir
	Auth          Auth          // tls-auth-clients
	Links         bool          // tls-replication or tls-cluster: other servers need certificates, too
	Protocols     string        // tls-protocols
	Ciphers       string        // tls-ciphers
	Ciphersuites  string        // tls-ciphersuites
	Sessions      bool          // tls-session-caching
	SessionAge    time.Duration // tls-session-cache-timeout

	Former *Outgoing // of the Rules that are being replaced; nil at the start
}

// Rules are what the settings come to. Nobody may change them.
type Rules struct {
	Server, Peer, Client *tls.Config
	Outgoing             *Outgoing // what Client presents
	Ends                 []End
	Doubts               []string // warnings for the log, each a sentence
}

// Load makes the rules for new connections. The files are read now: changes on the disk count at the
// next call.
// COMPAT: tls-choices: package crypto/tls has fewer ciphers than OpenSSL, and no gaps between versions.
func Load(s *Settings) (*Rules, error) {
	switch {
	case s.CertFile == "":
		return nil, errors.New("No tls-cert-file configured!")
	case s.KeyFile == "":
		return nil, errors.New("No tls-key-file configured!")
	case (s.Auth != AuthNo || s.Links) && s.CAFile == "" && s.CADir == "":
		return nil, errors.New("Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication or tls-auth-clients are enabled!")
	}
	base := tls.Config{
		DynamicRecordSizingDisabled: true, // dynamic sizes would cut the first replies of a connection into small records
		SessionTicketsDisabled:      !s.Sessions,
	}
	var err error
	if base.MinVersion, base.MaxVersion, err = versions(s.Protocols); err != nil {
		return nil, err
	}
	doubts, err := chooseCiphers(&base, s)
	if err != nil {
		return nil, err
	}
	own, err := keyPair(s.CertFile, s.KeyFile, s.KeyPass)
	if err != nil {
		return nil, err
	}
	shown := own
	if s.ClientCert != "" && s.ClientKey != "" {
		if shown, err = keyPair(s.ClientCert, s.ClientKey, s.ClientKeyPass); err != nil {
			return nil, err
		}
	}
	trusted, list, err := authorities(s)
	if err != nil {
		return nil, fmt.Errorf("Failed to configure CA certificate(s) file/directory: %s", logx.Reason(err))
	}
	addIssuers(&own, list)
	addIssuers(&shown, list)
	rules := &Rules{Server: base.Clone(), Peer: base.Clone(), Client: base.Clone(), Doubts: doubts}
	for _, config := range []*tls.Config{rules.Server, rules.Peer} {
		config.Certificates = []tls.Certificate{own}
		config.ClientCAs = trusted
		config.ClientAuth = tls.RequireAndVerifyClientCert
		limitSessions(config, s.SessionAge)
	}
	rules.Server.ClientAuth = [...]tls.ClientAuthType{tls.NoClientCert, tls.RequireAndVerifyClientCert, tls.VerifyClientCertIfGiven}[s.Auth]
	rules.Outgoing = newOutgoing(&shown, s.Former)
	rules.Client.GetClientCertificate = rules.Outgoing.present
	rules.Client.InsecureSkipVerify = true // only the check of the name is left out: see verify
	rules.Client.VerifyConnection = func(state tls.ConnectionState) error { return verify(trusted, &state) }
	rules.Ends = ends(&own, &shown, list)
	return rules, nil
}

// chooseCiphers takes the directives tls-ciphers and tls-ciphersuites over, and returns warnings about words that
// do not have the effect that their writer expects.
func chooseCiphers(config *tls.Config, s *Settings) (doubts []string, err error) {
	var unknown []string
	if config.CipherSuites, unknown, err = cipherList(s.Ciphers); err != nil {
		return nil, err
	}
	if len(unknown) > 0 {
		doubts = append(doubts, fmt.Sprintf("tls-ciphers: unknown cipher or cipher group %s. The rest of the list applies.", strings.Join(unknown, " or ")))
	}
	extra, err := leftOutSuites(s.Ciphersuites, config.MaxVersion)
	if err != nil {
		return nil, err
	}
	if len(extra) > 0 {
		doubts = append(doubts, fmt.Sprintf("tls-ciphersuites: clients can use %s, too. This server cannot disable TLS 1.3 cipher suites, which are all secure.", strings.Join(extra, " and ")))
	}
	return doubts, nil
}

// addIssuers completes a certificate whose file has no other one with those that have issued it, as OpenSSL does:
// clients may know only the authority at the end of the chain. They are taken from the list of authorities. The
// authority that has signed itself is left out, since a client that trusts it has it.
func addIssuers(pair *tls.Certificate, authorities []*x509.Certificate) {
	if len(pair.Certificate) != 1 {
		return
	}
	chain := [][]byte{pair.Certificate[0]}
	for last := pair.Leaf; len(chain) <= len(authorities); {
		i := slices.IndexFunc(authorities, func(issuer *x509.Certificate) bool {
			return bytes.Equal(issuer.RawSubject, last.RawIssuer) && !bytes.Equal(issuer.RawSubject, issuer.RawIssuer) && last.CheckSignatureFrom(issuer) == nil
		})
		if i < 0 {
			break
		}
		last = authorities[i]
		chain = append(chain, last.Raw)
	}
	pair.Certificate = chain
}

// verify checks the certificate of a server.
func verify(trusted *x509.CertPool, state *tls.ConnectionState) error {
	others := x509.NewCertPool()
	for _, cert := range state.PeerCertificates[1:] {
		others.AddCert(cert)
	}
	_, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: trusted, Intermediates: others})
	return err
}

// protocols are the words of tls-protocols in lower case, the oldest version first.
var protocols = [...]string{"tlsv1", "tlsv1.1", "tlsv1.2", "tlsv1.3"}

// versions returns the oldest and the newest version that tls-protocols allows.
func versions(text string) (oldest, newest uint16, err error) {
	if text == "" {
		return tls.VersionTLS12, tls.VersionTLS13, nil
	}
	var allowed [len(protocols)]bool
	for _, word := range strings.Fields(text) {
		known := false
		for i, name := range protocols {
			if strings.EqualFold(word, name) {
				allowed[i], known = true, true
			}
		}
		if !known {
			return 0, 0, errors.New("Invalid tls-protocols specified. Use a combination of 'TLSv1', 'TLSv1.1', 'TLSv1.2' and 'TLSv1.3'.")
		}
	}
	for i, yes := range allowed {
		version := tls.VersionTLS10 + uint16(i)
		switch {
		case !yes:
		case oldest == 0:
			oldest, newest = version, version
		case version != newest+1:
			return 0, 0, errors.New("Invalid tls-protocols specified: a version between two others cannot be left out")
		default:
			newest = version
		}
	}
	if oldest == 0 {
		return 0, 0, errors.New("Invalid tls-protocols specified: no version is left")
	}
	return oldest, newest, nil
}

// fileBytesMax is the size limit of a file with certificates or a key. A bundle of all public CAs has 200 KB.
const fileBytesMax = 16 << 20

// keyPair reads a certificate, with its chain, and its key.
func keyPair(certFile, keyFile, pass string) (pair tls.Certificate, err error) {
	chain, err := vfs.ReadLimited(certFile, fileBytesMax)
	if err == nil && !x509.NewCertPool().AppendCertsFromPEM(chain) {
		err = errors.New("no certificate in PEM form")
	}
	if err != nil {
		return pair, fmt.Errorf("Failed to load certificate: %s: %s", certFile, logx.Reason(err))
	}
	key, err := readKey(keyFile, pass)
	if err == nil {
		pair, err = tls.X509KeyPair(chain, key)
	}
	if err != nil {
		return pair, fmt.Errorf("Failed to load private key: %s: %s", keyFile, logx.Reason(err))
	}
	return pair, nil
}

// readKey returns the key of a file in PEM form, decrypted if it is encrypted.
func readKey(file, pass string) ([]byte, error) {
	text, err := vfs.ReadLimited(file, fileBytesMax)
	if err != nil {
		return nil, err
	}
	for rest := text; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return text, nil // crypto/tls says what is missing
		}
		switch {
		case block.Type == "ENCRYPTED PRIVATE KEY":
			if pass == "" {
				return nil, errors.New("the key is encrypted, and tls-key-file-pass is not set")
			}
			der, err := decryptKey(block.Bytes, pass)
			if err != nil {
				return nil, err
			}
			return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
		case block.Headers["DEK-Info"] != "":
			return nil, errors.New(`the key is encrypted in a legacy format that cannot be read: convert it with "openssl pkcs8 -topk8"`)
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			return text, nil
		}
	}
}

// hashedName matches the names that "openssl rehash" gives to the certificates in a directory. Like
// OpenSSL this package looks at no others.
var hashedName = regexp.MustCompile(`^[0-9a-f]{8}\.[0-9]+$`)

// authorities reads the certificates that those of clients and other servers must be signed with. The
// pool is never nil, because crypto/tls would take the authorities of the system then.
func authorities(s *Settings) (pool *x509.CertPool, list []*x509.Certificate, err error) {
	pool = x509.NewCertPool()
	add := func(file string) (found int, err error) {
		text, err := vfs.ReadLimited(file, fileBytesMax)
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			if block.Type != "CERTIFICATE" {
				continue
			}
			if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
				pool.AddCert(cert)
				list = append(list, cert)
				found++
			}
		}
		return found, err
	}
	if s.CAFile != "" {
		found, err := add(s.CAFile)
		if err == nil && found == 0 {
			err = fmt.Errorf("%s: no certificate in PEM form", s.CAFile)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if s.CADir == "" {
		return pool, list, nil
	}
	entries, err := os.ReadDir(s.CADir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, err
	}
	for _, entry := range entries {
		if !hashedName.MatchString(entry.Name()) {
			continue
		}
		if _, err := add(filepath.Join(s.CADir, entry.Name())); err != nil { // a file without certificates is skipped, as OpenSSL does
			return nil, nil, err
		}
	}
	return pool, list, nil
}
