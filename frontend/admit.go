package frontend

import (
	"strings"

	"kvorum/netloop"
)

// Replies to clients that are not let in.
const (
	errMaxClients = ErrMaxClients + "\r\n"

	errProtected = "-DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the default user. " +
		"In this mode connections are only accepted from the loopback interface. " +
		"If you want to connect from external computers to Redis you may adopt one of the following solutions: " +
		"1) Just disable protected mode sending the command 'CONFIG SET protected-mode no' from the loopback interface " +
		"by connecting to Redis from the same host the server is running, however MAKE SURE Redis is not publicly accessible " +
		"from internet if you do so. Use CONFIG REWRITE to make this change permanent. " +
		"2) Alternatively you can just disable the protected mode by editing the Redis configuration file, " +
		"and setting the protected mode option to 'no', and then restarting the server. " +
		"3) If you started the server manually just for testing, restart it with the '--protected-mode no' option. " +
		"4) Set up an authentication password for the default user. " +
		"NOTE: You only need to do one of the above things in order for the server to start accepting connections from the outside.\r\n"
)

// admit counts a new connection, or returns the error reply for a client that is refused.
// COMPAT: accept-order: a connection counts until the loop that serves it has heard of its end.
func (f *Frontend) admit(c *netloop.Conn) string {
	if f.clients.Add(1) > f.maxClients.Load() {
		f.clients.Add(-1)
		return errMaxClients
	}
	if f.isProtectedFrom(c) {
		f.clients.Add(-1)
		return errProtected
	}
	return ""
}

// isProtectedFrom reports whether protected mode keeps a connection out.
func (f *Frontend) isProtectedFrom(c *netloop.Conn) bool {
	return f.protected.Load() && f.eng.Users.NeedsNoPassword() && !c.Unix() && !c.RemoteIP().IsLoopback()
}

// logAccepted logs that a client has connected.
func (f *Frontend) logAccepted(c *netloop.Conn) {
	if c.Unix() {
		f.Log.Verbosef("Accepted connection to %s", f.Sockets.unix.Addr())
		return
	}
	ip, addr := c.RemoteIP().String(), c.RemoteAddr()
	f.Log.Verbosef("Accepted %s:%s", ip, addr[strings.LastIndexByte(addr, ':')+1:])
}
