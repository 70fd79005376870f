package host

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"kvorum/certs"
)

// The CA's files, in the deployment's directory.
const (
	authorityCert = "ca.crt"
	authorityKey  = "ca.key"
)

// certificateDays stays below 825, the most that Apple's clients accept.
const certificateDays = 730

// identity is a host's certificate and key, and the CAs that it trusts, all as PEM.
type identity struct{ ca, cert, key string }

func readIdentity(dir directory) (identity, error) {
	ca, caErr := dir.read(caFile)
	cert, certErr := dir.read(certFile)
	key, keyErr := dir.read(keyFile)
	return identity{ca, cert, key}, errors.Join(caErr, certErr, keyErr)
}

func (i identity) files() []file { return []file{{caFile, i.ca}, {keyFile, i.key}, {certFile, i.cert}} }

// verify checks the certificate as the host's clients and peers will, if they trust ca.
func (i identity) verify(host, ca string) (expires time.Time, err error) {
	pair, err := tls.X509KeyPair([]byte(i.cert), []byte(i.key))
	if err != nil {
		return expires, fmt.Errorf("the certificate of %s: %w", host, err)
	}
	options := x509.VerifyOptions{DNSName: host, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AppendCertsFromPEM([]byte(ca))
	options.Intermediates.AppendCertsFromPEM([]byte(i.cert))
	if _, err := pair.Leaf.Verify(options); err != nil {
		return expires, fmt.Errorf("the certificate of %s: %w", host, err)
	}
	options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if _, err := pair.Leaf.Verify(options); err != nil {
		return expires, fmt.Errorf("the certificate of %s also needs the extended key usage clientAuth, for links between hosts: %w", host, err)
	}
	return pair.Leaf.NotAfter, nil
}

// canFollow checks that a host with this identity can talk to hosts that still have the former kind.
func (i identity) canFollow(former identity, host string) error {
	_, formerErr := former.verify(host, i.ca)
	_, nextErr := i.verify(host, former.ca)
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](errors.Join(formerErr, nextErr)); unknown {
		return fmt.Errorf("the new and the current certificate of %s have different CAs, so updated hosts could not talk to the others. "+
			"Install a ca.crt with both CAs everywhere, then the new certificates, and only then drop the old CA", host)
	}
	return nil
}

// issuer is where the hosts' certificates come from.
type issuer struct {
	ca, key  string // no key if the operator brings the certificates
	supplied string // the directory of --certs

	next authority // in a step of --rotate-ca
}

func openIssuer(dir directory, p *project, supplied string, isNew bool) (issuer, error) {
	if supplied != "" {
		ca, err := os.ReadFile(filepath.Join(supplied, authorityCert))
		return issuer{ca: string(ca), supplied: supplied}, err
	}
	if isNew {
		ca, key, err := certs.NewAuthority("kvorum CA " + p.ID)
		return issuer{ca: string(ca), key: string(key)}, err
	}
	ca, err := dir.read(authorityCert)
	key, keyErr := dir.read(authorityKey)
	if errors.Is(keyErr, fs.ErrNotExist) { // it may be kept offline
		keyErr = nil
	}
	return issuer{ca: ca, key: key}, errors.Join(err, keyErr)
}

func (s issuer) files() []file {
	list := []file{{authorityKey, s.key}, {authorityCert, s.ca}}
	if s.next.Key != "" {
		list = slices.Insert(list, 0, jsonFile(nextAuthorityFile, s.next))
	}
	return slices.DeleteFunc(list, func(f file) bool { return f.Text == "" })
}

// identity returns the identity that a host's directory is to have.
func (s issuer) identity(dir directory, r certRequest) (identity, time.Time, error) {
	former, missing := readIdentity(dir)
	next := identity{s.ca, former.cert, former.key}
	if r.renew || s.supplied != "" {
		cert, key, err := s.issue(r.host, r.furtherNames())
		if err != nil {
			return next, time.Time{}, err
		}
		next.cert, next.key = string(cert), string(key)
	}
	expires, err := next.verify(r.host, next.ca)
	switch {
	case err != nil && next == former:
		err = fmt.Errorf("%w. Replace it with --renew or --certs", err)
	case err == nil && missing == nil:
		err = next.canFollow(former, r.host)
	}
	return next, expires, err
}

func (s issuer) issue(host string, furtherNames []string) (cert, key []byte, err error) {
	if s.supplied != "" {
		cert, certErr := os.ReadFile(filepath.Join(s.supplied, host+".crt"))
		key, keyErr := os.ReadFile(filepath.Join(s.supplied, host+".key"))
		return cert, key, errors.Join(certErr, keyErr)
	}
	if s.key == "" {
		return nil, nil, fmt.Errorf("%s needs a certificate, and there is no %s to sign one. Put it back, or use --certs", host, authorityKey)
	}
	return certs.Issue([]byte(s.ca), []byte(s.key), time.Now().AddDate(0, 0, certificateDays), append([]string{host}, furtherNames...)...)
}
