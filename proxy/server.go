package proxy

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"kvorum/base/logx"

	"kvorum/client"
	"kvorum/proxy/place"
)

// serverKey tells the servers of a pool apart.
type serverKey struct {
	name    string // the server's name in the file; "" in a cluster
	address string // HOST:PORT, or the path of a Unix socket
}

// server is a server of a pool. All event loops share it.
type server struct {
	serverKey
	pool   *Pool
	title  string // for messages: the name and the address, or only the address if that is the name
	access Access
	db     int // PoolOptions.DB

	inCluster bool // the server is a node of a cluster

	failing atomic.Bool // failures is not 0
	// Pool.mu guards the fields below.
	failures int       // failures in a row
	failedAt int64     // netloop.Server.Mono at the newest failure
	ejected  bool      // the server gets no requests until it answers again
	reported bool      // the server gets no requests, because another proxy has ejected it
	ejectAt  time.Time // when the server was ejected last
}

func newServer(pool *Pool, o *PoolOptions, key serverKey) *server {
	s := &server{serverKey: key, pool: pool, title: key.address, access: o.Access, db: o.DB, inCluster: o.Kind == Cluster}
	if key.name != "" && key.name != key.address {
		s.title = key.name + " (" + key.address + ")"
	}
	return s
}

// addressOf returns the address of a server of the file.
func addressOf(s place.Server) string {
	if isSocket(s.Host) {
		return s.Host
	}
	return client.Address(s.Host, s.Port)
}

// isSocket reports whether an address is the path of a Unix socket.
func isSocket(address string) bool { return strings.HasPrefix(address, "/") }

// dial makes a connection that is not encrypted. source is its local address, if that can be used; "" for any.
func dial(ctx context.Context, source, address string) (net.Conn, error) {
	if isSocket(address) {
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

// dial makes a connection for a goroutine, and encrypts it if the server wants that.
func (a *Access) dial(ctx context.Context, address string) (net.Conn, error) {
	raw, err := dial(ctx, "", address)
	if err == nil && a.TLS != nil && !isSocket(address) {
		return client.Encrypt(ctx, raw, a.TLS, hostOf(address))
	}
	return raw, err
}

// Connect returns a connection for a goroutine, logged in. patience limits connecting and each exchange.
func (a *Access) Connect(ctx context.Context, address string, patience time.Duration) (*client.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	raw, err := a.dial(ctx, address)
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
