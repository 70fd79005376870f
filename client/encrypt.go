package client

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"sync/atomic"
	"time"
)

// closeMax is how long Close waits until the socket takes the message that an encrypted connection ends.
const closeMax = 10 * time.Millisecond

// ConfigFor returns a copy of config for one connection to host. Without a ServerName, it asks for host (SNI), if that is a name.
// Its VerifyConnection finds host in the state's ServerName, where crypto/tls has only what it has sent, and so never an address.
func ConfigFor(config *tls.Config, host string) *tls.Config {
	config = config.Clone()
	_, isIPv4 := ParseIPv4(host)
	if _, err := netip.ParseAddr(host); err != nil && !isIPv4 && config.ServerName == "" {
		config.ServerName = host
	}
	if verify := config.VerifyConnection; verify != nil {
		config.VerifyConnection = func(state tls.ConnectionState) error {
			state.ServerName = host
			return verify(state)
		}
	}
	return config
}

// Encrypt encrypts conn, which was made to host. It gives up when ctx ends. After an error conn is
// closed.
func Encrypt(ctx context.Context, conn net.Conn, config *tls.Config, host string) (net.Conn, error) {
	under := &transport{Conn: conn}
	return under.shake(ctx, tls.Client(under, ConfigFor(config, host)))
}

// EncryptAccepted encrypts conn, which another server has made. It gives up when ctx ends. After an
// error conn is closed.
func EncryptAccepted(ctx context.Context, conn net.Conn, config *tls.Config) (net.Conn, error) {
	under := &transport{Conn: conn}
	return under.shake(ctx, tls.Server(under, config))
}

// SwapSocket puts another connection below one that Encrypt has returned, and returns the former one. No read or write may be under way.
func SwapSocket(conn, socket net.Conn) (former net.Conn) {
	under := conn.(*encrypted).under
	former, under.Conn = under.Conn, socket
	return former
}

// transport is the connection below an encrypted one.
type transport struct {
	net.Conn
	closing atomic.Bool // Close was called: nothing may wait for long any more
}

// NetConn returns the connection below, as the method of tls.Conn does.
func (t *transport) NetConn() net.Conn { return t.Conn }

// SetWriteDeadline implements net.Conn. Package crypto/tls would wait for five seconds at the end of a
// connection.
func (t *transport) SetWriteDeadline(at time.Time) error {
	if t.closing.Load() {
		at = time.Now().Add(closeMax)
	}
	return t.Conn.SetWriteDeadline(at)
}

func (t *transport) shake(ctx context.Context, conn *tls.Conn) (net.Conn, error) {
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = t.Conn.Close() // err says what is wrong
		return nil, err
	}
	return &encrypted{conn, t}, nil
}

// encrypted is a connection with TLS that Close does not wait for.
type encrypted struct {
	*tls.Conn
	under *transport
}

// Close ends the connection. Any goroutine may call it.
func (e *encrypted) Close() error {
	e.under.closing.Store(true)
	return e.Conn.Close()
}
