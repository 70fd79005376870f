package server_test

import (
	"crypto/tls"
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

	admin.Want("+OK", "CONFIG", "SET", "tls-auth-clients-user", "URI")
	with(app).Want(nobody, "ACL", "WHOAMI")
	with(a.Client("urn:app").TLS).Want(`"urn:app"`, "ACL", "WHOAMI")

	admin.Want("+OK", "CONFIG", "SET", "tls-auth-clients-user", "CN", "tls-auth-clients", "no")
	with(app).Want(nobody, "ACL", "WHOAMI")
}
