package backend

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
)

// Server is a server of a pool. All event loops share it, and only Failing changes.
type Server struct {
	Name      string // the server's name in the file; "" in a cluster
	Address   string // HOST:PORT, or the path of a Unix socket
	Title     string // for messages: the name and the address, or only the address if that is the name
	Access    Access
	DB        int  // database that the clients see as 0
	InCluster bool // the server is a node of a cluster

	Health  Health
	Failing atomic.Bool // Health has counted a failure, and wants to hear of the next success
}

// Health counts the failures of a server on all event loops, in order to eject it.
type Health interface {
	// Failed is told of a connection that was refused or has ended, and of a reply that says that the server cannot work. since is when
	// the connection or the request began.
	Failed(since int64)
	// Recovered is told that the server has answered a request while Server.Failing was set.
	Recovered()
}

// IsSocket reports whether an address is the path of a Unix socket.
func IsSocket(address string) bool { return strings.HasPrefix(address, "/") }

// dial makes a connection that is not encrypted. source is its local address, if that can be used; "" for any.
func dial(ctx context.Context, source, address string) (net.Conn, error) {
	if IsSocket(address) {
		var d net.Dialer
		return d.DialContext(ctx, "unix", address)
	}
	return client.Dial(ctx, net.Dialer{}, source, address, func(error) {})
}

// hostOf returns the host of HOST:PORT.
func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address) // "" is right for the path of a Unix socket
	return host
}

// Dial makes a connection for a goroutine, and encrypts it if the server wants that.
func (a *Access) Dial(ctx context.Context, address string) (net.Conn, error) {
	raw, err := dial(ctx, "", address)
	if err == nil && a.TLS != nil && !IsSocket(address) {
		return client.Encrypt(ctx, raw, a.TLS, hostOf(address))
	}
	return raw, err
}

// Connect returns a connection for a goroutine, authenticated. patience limits connecting and each exchange.
func (a *Access) Connect(ctx context.Context, address string, patience time.Duration) (*client.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	raw, err := a.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	conn := client.New(raw, patience)
	if a.Password == "" {
		return conn, nil
	}
	reply, err := conn.Do(client.Login(a.User, a.Password)...)
	if err == nil && reply.IsError() {
		err = errors.New("it refuses the proxy: " + string(reply.Str))
	}
	if err != nil {
		_ = conn.Close() // err says what is wrong
		return nil, err
	}
	return conn, nil
}

// reasonOf returns why a connection to a server failed, in a few words.
func reasonOf(err error) string {
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		return "Connection timed out"
	}
	return logx.Reason(err)
}

// Access is what a connection to a server or a Sentinel needs.
type Access struct {
	User, Password string      // "" for none
	TLS            *tls.Config // nil: connections are not encrypted
}
