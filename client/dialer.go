package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"time"

	"kvorum/client/resolve"
	"kvorum/resp"
)

// AuthMode says when a Dialer sends AUTH, and which refusals it accepts.
type AuthMode uint8

// The modes of authentication.
const (
	AuthIfSet    AuthMode = iota // if there is a password; every refusal is an error
	AuthAlways                   // also with an empty password; every refusal is an error
	AuthOptional                 // if there is a password; a server that has none is accepted
)

// Dialer says how to connect to servers and authenticate. It is copied, not shared.
type Dialer struct {
	User, Password string // "" for the default user, and for no password
	Auth           AuthMode
	TLS            *tls.Config   // nil for plain connections. Without a ServerName, SNI has the host's name
	Name           string        // name of the connection in CLIENT LIST; "" for none
	Network        string        // tcp, tcp4, tcp6 or unix; "" is unix for an address that begins with a slash, else tcp
	Timeout        time.Duration // limit for connecting with the TLS handshake, and in Dial for each later wait

	Resolver *resolve.Resolver // the network and its host names; nil for the operating system's
}

// Authenticates reports whether d sends AUTH.
func (d Dialer) Authenticates() bool { return d.Password != "" || d.Auth == AuthAlways }

// Dial connects to HOST:PORT or a Unix socket, and greets the server. d.Timeout must be positive. ctx limits only the connecting.
// Errors: those of Connect and of Greet.
func (d Dialer) Dial(ctx context.Context, address string) (*Conn, error) {
	conn, err := d.Connect(ctx, address)
	if err != nil {
		return nil, err
	}
	c := New(conn, d.Timeout)
	if err := d.Greet(c.Call); err != nil {
		_ = c.Close() // err says what is wrong
		return nil, err
	}
	return c, nil
}

// Connect is the first half of Dial: it opens the connection and completes the TLS handshake. A Timeout of 0 sets no limit.
// The Timeout begins after the process's first lookup of a host name: a tool has no second attempt, and no last address.
// Errors are those of packages net and crypto/tls.
func (d Dialer) Connect(ctx context.Context, address string) (net.Conn, error) {
	if d.Timeout > 0 {
		if d.Network != "unix" {
			d.Resolver.AwaitFirst(ctx, resolve.HostOf(address))
		}
		limited, cancel := context.WithTimeout(ctx, d.Timeout)
		defer cancel()
		ctx = limited
	}
	network := d.Network
	if network == "" {
		network = "tcp"
		if strings.HasPrefix(address, "/") {
			network = "unix"
		}
	}
	conn, err := d.Resolver.DialContext(ctx, network, address)
	if err != nil || d.TLS == nil {
		return conn, err
	}
	conn, err = Encrypt(ctx, conn, d.TLS, resolve.HostOf(address))
	if err != nil {
		return nil, handshakeError{err}
	}
	return conn, nil
}

// Greet is the second half of Dial: it authenticates, and names the connection. call sends a command as Conn.Call does, and Greet
// returns its errors as they are.
func (d Dialer) Greet(call Sender) error {
	if d.Authenticates() {
		_, err := call(Login(d.User, d.Password)...)
		reply, refused := errors.AsType[*ReplyError](err)
		if refused && d.Auth == AuthOptional && NeedsNoPassword(reply.Text) {
			err = nil
		}
		if IsReply(err, "WRONGPASS", "ERR invalid password") && d.Name != "" {
			_, _ = call(SetName(d.Name)...) // though refused, it tells the server that the login was not an application's
		}
		if err != nil {
			return err
		}
	}
	if d.Name == "" {
		return nil
	}
	_, err := call(SetName(d.Name)...)
	if reply, refused := errors.AsType[*ReplyError](err); refused && !TurnsAway(reply.Text) {
		return nil // the connection works without a name, or the next command gets the same error
	}
	return err
}

// CallOrAuth does what Call does on a connection that was not greeted. If the server demands authentication and d has a password, it
// authenticates and repeats the command. authenticated reports that the server has accepted the password in this call.
func (d Dialer) CallOrAuth(c *Conn, words ...string) (v resp.Value, authenticated bool, err error) {
	v, err = c.Call(words...)
	if d.Password == "" || !IsReply(err, "NOAUTH") {
		return v, false, err
	}
	v, err = c.Call(Login(d.User, d.Password)...)
	if err != nil {
		return v, false, err
	}
	v, err = c.Call(words...)
	return v, true, err
}
