package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"kvorum/base/logx"
)

// Tool has the options of a command-line program for encrypted connections. "" is an option that was
// not given.
type Tool struct {
	CAFile, CADir     string // authorities that servers must be signed by; none: those of the system
	CertFile, KeyFile string // certificate to show to servers
	Name              string // name to ask the server for (SNI)
	Ciphers           string // cipher list for TLS 1.2 and older
	Ciphersuites      string // cipher suites for TLS 1.3
	Insecure          bool   // any certificate will do
}

// Config returns the settings for connections to servers. The files are read now. As in redis-cli, the
// certificate of a server is checked for its chain, not for the name of the host. If CertFile has lost the usage
// clientAuth since an earlier call, its former certificate serves: see Outgoing.
func (t *Tool) Config() (*tls.Config, error) {
	config := &tls.Config{ServerName: t.Name, InsecureSkipVerify: true} // VerifyConnection does the rest
	var err error
	if config.CipherSuites, _, err = cipherList(t.Ciphers); err != nil {
		return nil, err
	}
	if _, err := leftOutSuites(t.Ciphersuites, tls.VersionTLS13); err != nil {
		return nil, err
	}
	if (t.CertFile == "") != (t.KeyFile == "") {
		return nil, errors.New("a certificate needs its key, and a key its certificate")
	}
	if t.CertFile != "" {
		pair, err := keyPair(t.CertFile, t.KeyFile, "")
		if err != nil {
			return nil, err
		}
		config.GetClientCertificate = renew(t.CertFile, &pair).present
	}
	if t.Insecure {
		return config, nil
	}
	var trusted *x509.CertPool // nil: the authorities of the system
	if t.CAFile != "" || t.CADir != "" {
		if trusted, _, err = authorities(&Settings{CAFile: t.CAFile, CADir: t.CADir}); err != nil {
			return nil, fmt.Errorf("the CA certificates cannot be read: %s", logx.Reason(err))
		}
	}
	config.VerifyConnection = func(state tls.ConnectionState) error { return verify(trusted, &state) }
	return config, nil
}
