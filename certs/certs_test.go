package certs

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/internal/need"
)

// settings returns settings with which Load succeeds.
func settings(t testing.TB) *Settings {
	a := certstest.New(t)
	server := a.Server("server")
	return &Settings{CertFile: server.Cert, KeyFile: server.Key, CAFile: a.File, Auth: AuthYes}
}

// Each value that cannot be used is refused with the text of Redis, as seen in the log of a
// redis-server 7.0, up to the reason that OpenSSL gives.
func TestRefusedSettings(t *testing.T) {
	good := settings(t)
	other := settings(t)
	text := filepath.Join(t.TempDir(), "text")
	if err := os.WriteFile(text, []byte("no certificate"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(good); err != nil {
		t.Fatal(err)
	}
	const versions = "Invalid tls-protocols specified"
	for _, test := range []struct {
		change func(s *Settings)
		want   string
	}{
		{func(s *Settings) { s.CertFile = "" }, "No tls-cert-file configured!"},
		{func(s *Settings) { s.KeyFile = "" }, "No tls-key-file configured!"},
		{func(s *Settings) { s.CAFile = "" }, "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication or tls-auth-clients are enabled!"},
		{func(s *Settings) { s.CertFile = "/nosuch" }, "Failed to load certificate: /nosuch: No such file or directory"},
		{func(s *Settings) { s.CertFile = text }, "Failed to load certificate: " + text + ": "},
		{func(s *Settings) { s.KeyFile = "/nosuch" }, "Failed to load private key: /nosuch: No such file or directory"},
		{func(s *Settings) { s.KeyFile = text }, "Failed to load private key: " + text + ": "},
		{func(s *Settings) { s.KeyFile = other.KeyFile }, "Failed to load private key: " + other.KeyFile + ": "},
		{func(s *Settings) { s.CAFile = "/nosuch" }, "Failed to configure CA certificate(s) file/directory: No such file or directory"},
		{func(s *Settings) { s.CAFile = text }, "Failed to configure CA certificate(s) file/directory: "},
		{func(s *Settings) { s.Protocols = "SSLv3" }, versions + ". Use a combination of 'TLSv1', 'TLSv1.1', 'TLSv1.2' and 'TLSv1.3'."},
		{func(s *Settings) { s.Protocols = "TLSv1.1 TLSv1.3" }, versions},
		{func(s *Settings) { s.Protocols = " " }, versions},
		{func(s *Settings) { s.Auth, s.Links, s.CAFile = AuthNo, true, "" }, "Either tls-ca-cert-file or "},
		{func(s *Settings) { s.ClientCert, s.ClientKey = good.CertFile, other.KeyFile }, "Failed to load private key: " + other.KeyFile + ": "},
		{func(s *Settings) { s.Ciphers = "DHE-RSA-AES256-SHA" }, "Failed to configure ciphers: DHE-RSA-AES256-SHA"},
		{func(s *Settings) { s.Ciphers = "DEFAULT@SECLEVEL=3" }, "Failed to configure ciphers: DEFAULT@SECLEVEL=3: @SECLEVEL=3 "},
		{func(s *Settings) { s.Ciphersuites = "TLS_AES_128_GCM" }, "Failed to configure ciphersuites: TLS_AES_128_GCM"},
	} {
		s := *good
		test.change(&s)
		if _, err := Load(&s); err == nil || !strings.HasPrefix(err.Error(), test.want) {
			t.Errorf("have %v, want %s", err, test.want)
		}
	}
}

func TestProtocols(t *testing.T) {
	for text, want := range map[string][2]uint16{
		"":                         {tls.VersionTLS12, tls.VersionTLS13},
		"tlsv1.2":                  {tls.VersionTLS12, tls.VersionTLS12},
		"TLSv1.3  TLSv1.1 TLSV1.2": {tls.VersionTLS11, tls.VersionTLS13},
	} {
		if oldest, newest, err := versions(text); err != nil || oldest != want[0] || newest != want[1] {
			t.Errorf("%q: %x to %x, %v", text, oldest, newest, err)
		}
	}
}

// In a directory of authorities only the names count that "openssl rehash" gives; the directory may be
// missing.
func TestDirectoryOfAuthorities(t *testing.T) {
	s := settings(t)
	file := s.CAFile
	s.CAFile, s.CADir = "", filepath.Join(t.TempDir(), "d")
	trusts := func() bool {
		made, err := Load(s)
		if err != nil {
			t.Fatal(err)
		}
		return !made.Server.ClientCAs.Equal(x509.NewCertPool())
	}
	if trusts() {
		t.Error("trusts somebody without a folder")
	}
	if err := os.Mkdir(s.CADir, 0o755); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"authority.pem": false, "0a1b2c3d.0": true} {
		path := filepath.Join(s.CADir, name)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if trusts() != want {
			t.Errorf("%s: trusted %v", name, !want)
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}

// Keys that OpenSSL has encrypted are read with the passphrase, and refused with a reason that says
// what is wrong.
func TestEncryptedKeys(t *testing.T) {
	openssl := need.Program(t, "openssl")
	s := settings(t)
	plain := s.KeyFile
	s.KeyFile = filepath.Join(t.TempDir(), "key")
	for _, how := range []string{"-v2 aes256", "-v2 aes-128-cbc -v2prf hmacWithSHA512", "-v2 aes-192-cbc -v2prf hmacWithSHA1", "-v2 des3", "-scrypt"} {
		args := append([]string{"pkcs8", "-topk8", "-in", plain, "-out", s.KeyFile, "-passout", "pass:right one"}, strings.Fields(how)...)
		if out, err := exec.Command(openssl, args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		for pass, want := range map[string]string{"right one": "", "wrong": "The key cannot be decrypted", "": "The key is encrypted, and tls-key-file-pass is not set"} {
			s.KeyPass = pass
			_, err := Load(s)
			if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
				t.Errorf("%s with %q: %v, want %q", how, pass, err, want)
			}
		}
	}
	args := []string{"ec", "-in", plain, "-out", s.KeyFile, "-aes256", "-passout", "pass:x"}
	if out, err := exec.Command(openssl, args...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if _, err := Load(s); err == nil || !strings.Contains(err.Error(), "openssl pkcs8 -topk8") {
		t.Errorf("old form: %v", err)
	}
}

// A certificate with a negative serial number, which older programs have made, is as good as another.
func TestNegativeSerialNumber(t *testing.T) {
	openssl := need.Program(t, "openssl")
	s := settings(t)
	s.CertFile = filepath.Join(t.TempDir(), "crt")
	if out, err := exec.Command(openssl, "req", "-x509", "-key", s.KeyFile, "-subj", "/CN=x", "-set_serial", "-5", "-out", s.CertFile).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if _, err := Load(s); err != nil {
		t.Error(err)
	}
}
