package frontend

import (
	"kvorum/acl"
	"kvorum/command"
)

// authenticateByCertificate gives a new client the user that its certificate names, as tls-auth-clients-user says. If the certificate
// names no user that is enabled, the client stays like any other new one, and the ACL log gets an entry. On the client's loop.
//
// COMPAT: tls-user: a client of cluster-plain-port is left out, because other nodes need its password.
func (cl *Client) authenticateByCertificate() {
	f := cl.state.f
	field := f.eng.Settings().Config.Enum("tls-auth-clients-user")
	if field == "off" || cl.guest != nil {
		return
	}
	cert := cl.Conn.PeerCertificate()
	if cert == nil {
		return
	}
	var names []string
	if field == "uri" {
		for _, uri := range cert.URIs {
			names = append(names, uri.String())
		}
	} else if cert.Subject.CommonName != "" {
		names = append(names, cert.Subject.CommonName)
	}
	for _, name := range names {
		if u := f.eng.Users.Enabled(name); u != nil {
			cl.SetUser(u)
			cl.Flags |= command.Authenticated
			return
		}
	}
	if len(names) > 0 {
		f.eng.Users.Log.Add(acl.Entry{Reason: acl.DeniedCertificate, Context: "toplevel", User: names[len(names)-1], Client: cl.Describe()}, f.Clock.NowMs())
	}
}
