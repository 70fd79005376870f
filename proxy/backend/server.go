package backend

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"kvorum/client"
	"kvorum/client/resolve"
)

// Server is a server of a pool. All event loops share it, and only the fields from Failing on change.
type Server struct {
	Name      string // the server's name in the file; "" in a cluster
	Address   string // HOST:PORT, or the path of a Unix socket
	Title     string // for messages: the name and the address, or only the address if that is the name
	Access    Access
	DB        int  // database that the clients see as 0
	InCluster bool // the server is a node of a cluster

	Health   Health
	Failing  atomic.Bool // Health has counted a failure, and wants to hear of the next success
	checking atomic.Bool // see Conn.suspectServer
	open     openBackends
	dataset  knownDataset

	reachedAt atomic.Int64 // when a connection has last become ready
}

// ReachedSince reports whether a connection of any event loop has become ready after a time.
func (s *Server) ReachedSince(at int64) bool { return s.reachedAt.Load() > at }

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
func (a *Access) dial(ctx context.Context, source, address string) (net.Conn, error) {
	if IsSocket(address) {
		return client.Dialer{Resolver: a.Resolver}.Connect(ctx, address)
	}
	return client.DialOn(ctx, a.Resolver, resolve.Options{}, source, address, func(error) {})
}

// hostOf returns the host of HOST:PORT.
func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address) // "" is right for the path of a Unix socket
	return host
}

// dialer returns the settings for a server. Connections to Unix sockets are never encrypted.
func (a *Access) dialer(address string, timeout time.Duration) client.Dialer {
	d := client.Dialer{User: a.User, Password: a.Password, Timeout: timeout, Resolver: a.Resolver}
	if !IsSocket(address) {
		d.TLS = a.TLS
	}
	return d
}

// Dial makes a connection for a goroutine, and encrypts it if the server wants that.
func (a *Access) Dial(ctx context.Context, address string) (net.Conn, error) {
	return a.dialer(address, 0).Connect(ctx, address)
}

// Connect returns a connection for a goroutine, authenticated. timeout limits connecting and each exchange.
func (a *Access) Connect(ctx context.Context, address string, timeout time.Duration) (*client.Conn, error) {
	conn, err := a.dialer(address, timeout).Dial(ctx, address)
	if client.IsReply(err) {
		return nil, errors.New("it refuses the proxy: " + err.Error()) // not wrapped: client.Reason would drop the beginning
	}
	return conn, err
}

// Access is what a connection to a server or a Sentinel needs.
type Access struct {
	User, Password string      // "" for none
	TLS            *tls.Config // nil: connections are not encrypted

	Resolver *resolve.Resolver // the network and its host names; nil for the operating system's
}
