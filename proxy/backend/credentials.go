package backend

import (
	"bytes"
	"cmp"

	"kvorum/acl"
	"kvorum/client"
	"kvorum/proxy/wire"
)

// Credentials are a user and a password. The user "" is the one that AUTH with a password alone means; without a password, too, they
// stand for a client that has not authenticated.
type Credentials struct{ User, Password string }

// Name returns the name of the user.
func (c Credentials) Name() string { return cmp.Or(c.User, acl.DefaultName) }

// Login is credentials that the servers have accepted. Clients with the same credentials share it, and so their connections.
type Login struct {
	Credentials
	Checked int64 // when a server has accepted them last
	// DeniedNodeID says that the user is known to lack the permission for CLUSTER MYID.
	DeniedNodeID bool
	IsProbe      bool // its connections only find out whether a password is needed
}

// Credentials returns how the connection authenticates.
func (k *Conn) Credentials() Credentials {
	if k.Kind.Login != nil {
		return k.Kind.Login.Credentials
	}
	return Credentials{k.Backend.Server.Access.User, k.Backend.Server.Access.Password}
}

// rejectsCredentials reports whether a reply in the handshake of a connection says that its credentials are not valid, or that it needs some.
func rejectsCredentials(reply []byte) bool {
	return wire.IsWrongPassword(reply) || bytes.HasPrefix(reply, []byte("-NOAUTH"))
}

// needsNoPassword reports whether a reply to AUTH says that the user default has no password any more: the connection works without one.
func needsNoPassword(reply []byte) bool {
	text, isError := bytes.CutPrefix(reply, []byte("-"))
	return isError && client.NeedsNoPassword(string(text))
}
