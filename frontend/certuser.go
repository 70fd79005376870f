package frontend

import (
	"crypto/x509"
	"encoding/asn1"

	"kvorum/acl"
	"kvorum/command"
	"kvorum/netloop"
)

// authenticateByCertificate gives a new client the user that its certificate names, as tls-auth-clients-user says. If the certificate
// names no user that is enabled, the client stays like any other new one, and the ACL log gets an entry. On the client's loop.
//
// COMPAT: tls-user: a client of cluster-plain-port is left out, because other nodes need its password.
func (cl *Client) authenticateByCertificate() {
	if cl.local != nil {
		return
	}
	f := cl.state.f
	user, names := f.certificateUser(cl.Conn)
	switch {
	case user != nil:
		cl.SetUser(user)
		cl.Flags |= command.Authenticated
	case len(names) > 0:
		f.eng.Users.Log.Add(acl.Entry{Reason: acl.DeniedCertificate, Context: "toplevel", User: names[len(names)-1], Client: cl.Describe()}, f.Clock.NowMs())
	}
}

// certificateUser returns the user names in a connection's certificate, and the first of these users that is enabled, or nil.
func (f *Frontend) certificateUser(c *netloop.Conn) (user *acl.User, names []string) {
	field := f.eng.Settings().Config.Enum("tls-auth-clients-user")
	if field == "off" {
		return nil, nil
	}
	cert := c.PeerCertificate()
	if cert == nil {
		return nil, nil
	}
	names = firstCommonName(cert)
	if field == "URI" {
		names = alternativeURIs(cert)
	}
	for _, name := range names {
		if u := f.eng.Users.Enabled(name); u != nil {
			return u, names
		}
	}
	return nil, names
}

var (
	oidCommonName     = asn1.ObjectIdentifier{2, 5, 4, 3}
	oidSubjectAltName = asn1.ObjectIdentifier{2, 5, 29, 17}
)

// firstCommonName returns the first common name of the subject, unless it is empty. Redis and Valkey take this one, while
// Subject.CommonName is the last one.
func firstCommonName(cert *x509.Certificate) []string {
	for _, part := range cert.Subject.Names {
		if !part.Type.Equal(oidCommonName) {
			continue
		}
		if name, _ := part.Value.(string); name != "" {
			return []string{name}
		}
		break
	}
	return nil
}

// alternativeURIs returns the URIs among the subject alternative names, byte for byte: those of cert.URIs are normalized, and so could
// name another user.
func alternativeURIs(cert *x509.Certificate) (uris []string) {
	const tagURI = 6 // RFC 5280, GeneralName
	for _, extension := range cert.Extensions {
		if !extension.Id.Equal(oidSubjectAltName) {
			continue
		}
		var names []asn1.RawValue
		_, err := asn1.Unmarshal(extension.Value, &names)
		if err != nil {
			return nil
		}
		for _, name := range names {
			if name.Class == asn1.ClassContextSpecific && name.Tag == tagURI && !name.IsCompound {
				uris = append(uris, string(name.Bytes))
			}
		}
	}
	return uris
}
