package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvorum/base/logx"
)

// Tool has the options of a command-line program for encrypted connections. "" is an option that was
// not given.
type Tool struct {
	CAFile, CADir     string // authorities that servers must be signed by; none: those of the system
	CertFile, KeyFile string // certificate to show to servers
	Name              string // name to ask servers for (SNI), which their certificates may have instead of their own
	Ciphers           string // cipher list for TLS 1.2 and older
	Ciphersuites      string // cipher suites for TLS 1.3
	Insecure          bool   // any certificate will do
}

// Config returns the settings for connections to servers, for use through client.ConfigFor. hosts are those that the user has named,
// as opposed to discovered ones. The files are read now. If CertFile has lost the usage clientAuth since an earlier call, its former
// certificate serves: see Outgoing.
//
// With CAFile or CADir, only the chain of a server's certificate is checked, as in redis-cli. The system's authorities sign for
// anybody, so with them the name is checked, too: see checkName.
func (t *Tool) Config(hosts ...string) (*tls.Config, error) {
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
	if t.CAFile == "" && t.CADir == "" {
		name := t.Name
		config.VerifyConnection = func(state tls.ConnectionState) error {
			if err := verify(nil, &state); err != nil {
				return err
			}
			return checkName(state.PeerCertificates[0], state.ServerName, name, hosts)
		}
		return config, nil
	}
	trusted, _, err := authorities(&Settings{CAFile: t.CAFile, CADir: t.CADir})
	if err != nil {
		return nil, fmt.Errorf("the CA certificates cannot be read: %s", logx.Reason(err))
	}
	config.VerifyConnection = func(state tls.ConnectionState) error { return verify(trusted, &state) }
	return config, nil
}

// checkName returns an error unless the certificate of the server at host is for that host, or for the SNI name. Clusters and Sentinels
// mostly name their servers by IP address, so the certificate may also be for one of the given hosts, unless host is a name among them.
func checkName(cert *x509.Certificate, host, sni string, given []string) error {
	names := []string{sni, host}
	if _, err := netip.ParseAddr(host); err == nil || host == "" || !slices.Contains(given, host) {
		names = append(names, given...)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	if slices.ContainsFunc(names, func(name string) bool { return cert.VerifyHostname(name) == nil }) {
		return nil
	}
	problem := "the server has no host name to check its certificate against"
	if len(names) > 0 {
		problem = cert.VerifyHostname(names[0]).Error()
	}
	return errors.New(problem + ". If it is the right server, give its name with --sni (in a pool: server_tls_name), or a CA file")
}
