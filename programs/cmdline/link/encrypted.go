package link

import (
	"kvorum/base/usage"
	"kvorum/certs"
)

// Security has the options for encrypted connections that all programs share.
type Security struct {
	certs.Tool
	On bool // --tls
}

// Apply makes the connections of t encrypted if the options, or the scheme of a URI, say so.
func (s *Security) Apply(t *Target) (err error) {
	if s.On || t.Encrypted {
		t.Encrypted = true
		t.TLS, err = s.Config()
	}
	return err
}

// ServerOptions returns the rows of the options that name a server. of finds the target in the settings of a program.
func ServerOptions[T any](of func(*T) *Target) []usage.Setting[T] {
	return []usage.Setting[T]{
		{Option: usage.Option{Names: []string{"-h"}, Value: "HOST", Help: "server hostname or address (127.0.0.1)", Common: true},
			Set: func(o *T, v string) error { of(o).Host = v; return nil }},
		{Option: usage.Option{Names: []string{"-p"}, Value: "PORT", Help: "server port (6379)", Common: true},
			Set: func(o *T, v string) (err error) { of(o).Port, err = ParsePort(v); return err }},
		{Option: usage.Option{Names: []string{"-s"}, Value: "SOCKET", Help: "Unix socket, instead of host and port", File: true},
			Set: func(o *T, v string) error { of(o).Socket = v; return nil }},
	}
}

// SecurityOptions returns the rows of the options. of finds them in the settings of a program.
func SecurityOptions[T any](of func(*T) *Security) []usage.Setting[T] {
	text := func(name, value, help string, file bool, field func(*Security) *string) usage.Setting[T] {
		return usage.Setting[T]{Option: usage.Option{Names: []string{name}, Value: value, Help: help, File: file},
			Set: func(o *T, v string) error { *field(of(o)) = v; return nil }}
	}
	flag := func(name, help string, field func(*Security) *bool) usage.Setting[T] {
		return usage.Setting[T]{Option: usage.Option{Names: []string{name}, Help: help}, Set: func(o *T, _ string) error { *field(of(o)) = true; return nil }}
	}
	return []usage.Setting[T]{
		flag("--tls", "use TLS; a rediss:// URI does so too", func(s *Security) *bool { return &s.On }),
		text("--cacert", "FILE", "CA bundle (default: system roots)", true, func(s *Security) *string { return &s.CAFile }),
		text("--cacertdir", "DIR", "directory with CA certificates", true, func(s *Security) *string { return &s.CADir }),
		text("--cert", "FILE", "client certificate for mutual TLS", true, func(s *Security) *string { return &s.CertFile }),
		text("--key", "FILE", "private key of that certificate", true, func(s *Security) *string { return &s.KeyFile }),
		text("--sni", "NAME", "server name for TLS SNI", false, func(s *Security) *string { return &s.Name }),
		flag("--insecure", "skip verification of the server certificate", func(s *Security) *bool { return &s.Insecure }),
		text("--tls-ciphers", "LIST", "TLS 1.2 ciphers, separated by colons", false, func(s *Security) *string { return &s.Ciphers }),
		text("--tls-ciphersuites", "LIST", "TLS 1.3 cipher suites, separated by colons; the client offers the others, too", false, func(s *Security) *string { return &s.Ciphersuites }),
	}
}
