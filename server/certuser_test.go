package server_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"net/url"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/server/servertest"
)

// With tls-auth-clients-user a verified certificate stands for the password of the user that it names.
func TestCertificateNamesTheUser(t *testing.T) {
	a := certstest.New(t)
	admin := startTLS(t, a, "tls-auth-clients optional", "tls-auth-clients-user CN").Dial()
	port := tlsPort(t, admin)
	for _, user := range []string{"app on", "urn:app on", "former off"} {
		admin.Want("+OK", append(strings.Fields("ACL SETUSER "+user), ">secret", "+acl|whoami")...)
	}
	admin.Want("+OK", "CONFIG", "SET", "requirepass", "secret")
	with := func(certs ...tls.Certificate) *servertest.Conn {
		return mustDialTLS(t, port, &tls.Config{RootCAs: a.Pool, Certificates: certs})
	}
	const nobody = "-NOAUTH Authentication required."
	app := a.Client("app").TLS
	c := with(app)
	c.Want(`"app"`, "ACL", "WHOAMI")
	c.Want("-NOPERM User app has no permissions to run the 'set' command", "SET", "k", "v")
	c.Want("+RESET", "RESET")
	c.Want(nobody, "ACL", "WHOAMI")
	with().Want(nobody, "ACL", "WHOAMI")
	with(a.Client("former").TLS).Want(nobody, "ACL", "WHOAMI")
	if log := admin.Do("ACL", "LOG", "1"); !strings.Contains(log, `"tls-cert"`) || !strings.Contains(log, `"former"`) {
		t.Errorf("ACL LOG: %s", log)
	}

	admin.Want("+OK", "CONFIG", "SET", "tls-auth-clients-user", "uri")
	if got := admin.Do("CONFIG", "GET", "tls-auth-clients-user"); !strings.Contains(got, "URI") {
		t.Errorf("CONFIG GET: %s", got)
	}
	with(app).Want(nobody, "ACL", "WHOAMI")
	with(a.Client("urn:app").TLS).Want(`"urn:app"`, "ACL", "WHOAMI")

	admin.Want("+OK", "CONFIG", "SET", "tls-auth-clients-user", "CN", "tls-auth-clients", "no")
	with(app).Want(nobody, "ACL", "WHOAMI")
}

// As in Redis and Valkey, the first of several common names counts, and a URI counts as it is spelled.
func TestCertificateNamesAreTakenLiterally(t *testing.T) {
	a := certstest.New(t)
	admin := startTLS(t, a, "tls-auth-clients yes").Dial()
	port := tlsPort(t, admin)
	for _, user := range []string{"alice", "admin", "spiffe://a/b", "SPIFFE://a/b"} {
		admin.Want("+OK", "ACL", "SETUSER", user, "on", ">secret", "+acl|whoami")
	}
	cert := a.ClientWith(func(about *x509.Certificate) {
		commonName := asn1.ObjectIdentifier{2, 5, 4, 3}
		about.Subject.ExtraNames = []pkix.AttributeTypeAndValue{{Type: commonName, Value: "alice"}, {Type: commonName, Value: "admin"}}
		about.DNSNames, about.URIs = []string{"admin"}, []*url.URL{{Scheme: "SPIFFE", Host: "a", Path: "/b"}}
	})
	for field, user := range map[string]string{"CN": `"alice"`, "URI": `"SPIFFE://a/b"`} {
		admin.Want("+OK", "CONFIG", "SET", "tls-auth-clients-user", field)
		mustDialTLS(t, port, &tls.Config{RootCAs: a.Pool, Certificates: []tls.Certificate{cert}}).Want(user, "ACL", "WHOAMI")
	}
}
