package repl

import (
	"bytes"
	"context"
	"errors"
	"net"
	"time"

	"kvorum/client"
	"kvorum/frontend"
	"kvorum/resp"
)

// How servers get connections to each other.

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

// TurnedAway implements driver.Node.
func (r *Node) TurnedAway(address string) { r.fullMaster.Store(&address) }

// introduction returns the requests that take a connection past the maxclients of the server at an address (frontend/identifypeer.go).
// A replica outside of a group has them only for a master that has turned it away, so that its usual handshake is that of Redis.
func (r *Node) introduction(address string) [][]byte {
	if greeting := r.front.Reserve.Greeting(); greeting != nil {
		return [][]byte{greeting}
	}
	if full := r.fullMaster.Load(); full == nil || *full != address {
		return nil
	}
	r.cfgMu.RLock()
	cfg := r.replConfig()
	r.cfgMu.RUnlock()
	var requests [][]byte
	if auth := cfg.AuthAfter("-NOAUTH"); auth != nil {
		requests = append(requests, resp.AppendCommandStrings(nil, auth...))
	}
	return append(requests, resp.AppendCommandStrings(nil, "REPLCONF", "capa", "psync2"))
}

// greet begins a connection with the introduction, if there is one. A server that is not full executes these requests like any others, and
// its replies do not matter.
func (r *Node) greet(ctx context.Context, conn net.Conn, address string, timeout time.Duration) error {
	requests := r.introduction(address)
	if requests == nil {
		return nil
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	other := client.New(conn, timeout)
	if err := other.Send(bytes.Join(requests, nil)); err != nil {
		return err
	}
	for range requests {
		reply, err := other.Line()
		switch {
		case err != nil:
			return err
		case bytes.HasPrefix(reply, []byte("-DENIED")): // protected mode: the connection ends, and the next request would not tell why
			return errors.New(string(reply))
		case bytes.HasPrefix(reply, []byte(frontend.ErrMaxClients)):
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
