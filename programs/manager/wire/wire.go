// Package wire connects the manager of clusters with servers. Its errors name the server.
//
//	Login ─► Dial ─► Conn ─┬─ Do, Text, Info   one request, one reply
//	                       └─ Snapshot         all data of the server
//
// A Conn belongs to one goroutine. Every wait has a limit, except the wait for a snapshot.
package wire

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/programs/cli/link"
	"kvorum/resp"
	"kvorum/rules/repl"
)

const (
	DialMost   = 5 * time.Second  // longest wait for a connection
	AnswerMost = 30 * time.Second // longest wait for a reply
)

// Login is how a server lets somebody in.
type Login struct {
	User, Password string
	On             bool        // the server wants a password
	TLS            *tls.Config // nil for a plain connection
	Name           string      // name of the connection in CLIENT LIST; "" for none
}

// Conn is a connection to a server.
type Conn struct {
	*client.Conn
	Address string // HOST:PORT, or the path of a socket
}

// ReplyError is an error reply of a server.
type ReplyError struct{ Address, Text string }

// Error names the server and its reply in the words of redis-cli.
func (e *ReplyError) Error() string {
	return fmt.Sprintf("Node %s replied with error:\n%s", e.Address, e.Text)
}

// Dial connects to a server and logs in. With port 0, host is the path of a Unix socket.
func Dial(host string, port int, l Login) (*Conn, error) {
	c := &Conn{Address: host}
	to := link.Target{Timeout: DialMost, TLS: l.TLS}
	if port == 0 {
		to.Socket = host
	} else {
		c.Address = host + ":" + strconv.Itoa(port)
		to.Host, to.Port = strings.Trim(host, "[]"), port
	}
	conn, err := to.Connect()
	if err != nil {
		return nil, err
	}
	c.Conn = client.New(conn, AnswerMost)
	if l.On {
		_, err = c.Do(client.Login(l.User, l.Password)...)
	}
	if err == nil && l.Name != "" {
		_, err = c.Do(client.SetName(l.Name)...)
		if reply, ok := errors.AsType[*ReplyError](err); ok && !client.TurnsAway(reply.Text) {
			err = nil // the connection works without a name
		}
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close ends the connection. Closing a connection that was never opened does nothing.
func (c *Conn) Close() {
	if c != nil {
		_ = c.Conn.Close() // nothing is sent any more
	}
}

// Do sends a command. An error reply becomes a *ReplyError.
func (c *Conn) Do(words ...string) (resp.Value, error) {
	v, err := c.Conn.Do(words...)
	return v, c.Failed(&v, err)
}

// Failed returns what is wrong with a reply. v may be nil if err is not.
func (c *Conn) Failed(v *resp.Value, err error) error {
	if err != nil {
		return fmt.Errorf("Node %s does not answer: %s", c.Address, logx.Reason(err))
	}
	if v.IsError() {
		return &ReplyError{c.Address, string(v.Str)}
	}
	return nil
}

// Text sends a command and returns the text of its reply.
func (c *Conn) Text(words ...string) (string, error) {
	v, err := c.Do(words...)
	return string(v.Str), err
}

// Info returns a field of INFO, "" if there is none.
func (c *Conn) Info(field string) (string, error) {
	text, err := c.Text("INFO")
	return client.ParseInfo(text)[field], err
}

// Snapshot asks for all data of the server by SYNC or PSYNC.
func (c *Conn) Snapshot(request string) (*client.Snapshot, error) {
	// Only Valkey knows the version: without it, Valkey 9 refuses to send TTLs of fields.
	var refused *ReplyError
	if _, err := c.Do("REPLCONF", "version", repl.ValkeyVersion); err != nil && !errors.As(err, &refused) {
		return nil, err
	}
	if err := c.Send([]byte(request)); err != nil {
		return nil, c.Failed(nil, err)
	}
	c.WaitForReplies() // saving may take long
	s, err := c.Conn.Snapshot()
	var line client.UnexpectedLine
	if errors.As(err, &line) {
		return nil, &ReplyError{c.Address, strings.TrimPrefix(string(line), "-")}
	}
	if err != nil {
		return nil, c.Failed(nil, err)
	}
	return s, nil
}
