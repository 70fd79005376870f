package repl

import (
	"bytes"
	"context"
	"errors"
	"net"
	"time"

	"kvorum/client"
	"kvorum/frontend"
)

// How the members of a group get connections to each other.

// Connect connects to another server and authenticates there as a replica does. A refused AUTH shows in the reply to the next
// request: a server that wants no password refuses AUTH, too. With strict a wrong password is an error, as it is for the replication link.
func (r *Node) Connect(ctx context.Context, host string, port int, timeout time.Duration, strict bool) (*client.Conn, error) {
	conn, err := r.Dial(ctx, host, port, timeout)
	if err != nil {
		return nil, err
	}
	other := client.New(conn, timeout)
	if err := r.authenticate(other, strict); err != nil {
		other.Close()
		return nil, err
	}
	return other, nil
}

// greet begins a connection of a member with the request that takes it past the other server's maxclients (frontend/reserve.go).
// A server that has room executes the request like any other, and its reply does not matter.
func (r *Node) greet(ctx context.Context, conn net.Conn, timeout time.Duration) error {
	greeting := r.front.Reserve.Greeting()
	if greeting == nil {
		return nil
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	other := client.New(conn, timeout)
	if err := other.Send(greeting); err != nil {
		return err
	}
	reply, err := other.Line()
	switch {
	case err != nil:
		return err
	case bytes.HasPrefix(reply, []byte("-DENIED")): // protected mode: the connection ends, and the next request would not tell why
		return errors.New(string(reply))
	case bytes.HasPrefix(reply, []byte(frontend.ErrMaxClients)):
		if _, err := other.Line(); err != nil { // only a member of the same group goes on, with OK
			return errors.New(frontend.ErrMaxClients)
		}
	}
	return conn.SetDeadline(time.Time{})
}

// authenticate sends AUTH if this server has credentials for the other one. Without strict it returns errors of the connection only.
func (r *Node) authenticate(other *client.Conn, strict bool) error {
	r.cfgMu.RLock()
	cfg := r.replConfig()
	r.cfgMu.RUnlock()
	auth := cfg.Auth()
	if cfg.GroupPassword != "" {
		reply, err := other.Do("PING")
		if err != nil {
			return err
		}
		auth = cfg.AuthAfter(reply.Text())
	}
	if auth == nil {
		return nil
	}
	reply, err := other.Do(auth...)
	if err == nil && strict && bytes.HasPrefix(reply.Str, []byte("WRONGPASS")) {
		return errors.New("WRONGPASS: check masterauth and masteruser")
	}
	return err
}

// groupPassword returns requirepass if it stands in for masterauth, else "". The configuration is locked, or the server does not
// run yet.
//
// COMPAT: min-sync-replicas: Redis never sends requirepass to another server.
func (r *Node) groupPassword() string {
	if r.cfg.Int("min-sync-replicas") == 0 {
		return ""
	}
	return r.ownPassword()
}

// ownPassword returns requirepass if the server has no credentials for other servers, else "".
func (r *Node) ownPassword() string {
	if r.cfg.String("masterauth") != "" || r.cfg.String("masteruser") != "" {
		return ""
	}
	return r.cfg.String("requirepass")
}
