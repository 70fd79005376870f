// Package wire is package client with the error messages of redis-cli --cluster, which name the server.
//
//	Dial ─► Conn ─┬─ Do         one request, one reply
//	              ├─ Save       a snapshot on the server's own disk
//	              └─ Sync       all data of the server
//
// A Conn belongs to one goroutine. Every wait has a limit, except the wait for a snapshot.
package wire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/replica"
	"kvorum/process"
	"kvorum/resp"
)

const (
	DialMax   = 5 * time.Second  // longest wait for a connection
	AnswerMax = 30 * time.Second // longest wait for a reply
)

// Conn is a connection to a server.
type Conn struct {
	*client.Conn
	Address string // HOST:PORT, or the path of a socket
	IP      string // to which the host has led; "" for a socket
}

// Replied returns an error reply of the server at an address in the words of redis-cli. It wraps a *client.ReplyError.
func Replied(address, text string) error {
	return fmt.Errorf("Node %s replied with error:\n%w", address, &client.ReplyError{Text: text})
}

// Dial connects to a server and authenticates. With port 0, host is the path of a Unix socket. Without d.Timeout the limits are
// DialMax and AnswerMax.
func Dial(host string, port int, d client.Dialer) (*Conn, error) {
	c := &Conn{Address: host + ":" + strconv.Itoa(port)}
	address := client.Address(strings.Trim(host, "[]"), port)
	shown := strings.Trim(host, "[]") + ":" + strconv.Itoa(port)
	if port == 0 {
		d.Network, c.Address, address, shown = "unix", host, host, host
	}
	answerLimit := cmp.Or(d.Timeout, AnswerMax)
	d.Timeout = cmp.Or(d.Timeout, DialMax)
	conn, err := d.Connect(context.Background(), address)
	if err != nil {
		return nil, &client.ConnectError{Address: shown, Err: err}
	}
	c.IP, _, _ = net.SplitHostPort(conn.RemoteAddr().String())
	c.Conn = client.New(conn, answerLimit)
	if err := d.Greet(c.Do); err != nil {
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

// Do sends a command. An error reply becomes the error of Replied.
func (c *Conn) Do(words ...string) (resp.Value, error) {
	v, err := c.Conn.Do(words...)
	return v, c.Failed(&v, err)
}

// ErrNoAnswer says that an open connection has broken or timed out, as when its node restarts.
var ErrNoAnswer = errors.New("does not answer")

// Failed returns what is wrong with a reply. v may be nil if err is not.
func (c *Conn) Failed(v *resp.Value, err error) error {
	if err != nil {
		return fmt.Errorf("Node %s %w: %s", c.Address, ErrNoAnswer, logx.Reason(err))
	}
	if v.IsError() {
		return Replied(c.Address, string(v.Str))
	}
	return nil
}

// Sync asks for all data of the server.
func (c *Conn) Sync(r replica.Request) (replica.Start, error) {
	s, err := replica.Sync(c.Conn, r)
	if reply, ok := errors.AsType[*client.ReplyError](err); ok {
		return s, Replied(c.Address, reply.Text)
	}
	return s, c.Failed(&resp.Value{}, err)
}

// Save has the server write a snapshot that begins after the call, and waits for its end. A running snapshot or rewrite only delays it.
func (c *Conn) Save() (failed bool, err error) {
	var info nodeinfo.Status
	begun := false
	for range process.Polls(context.Background(), 20*time.Millisecond, process.Forever) {
		if !begun {
			_, err := c.Do("BGSAVE")
			busy := client.IsReply(err) && (strings.Contains(err.Error(), "in progress") || strings.Contains(err.Error(), "right now"))
			if err != nil && !busy {
				return false, err
			}
			begun = !busy
		}
		info, err = client.AskStatus(c.Do, "persistence")
		if err != nil || (begun && !info.Persistence.Saving) {
			break
		}
	}
	return info.Persistence.SaveFailed, err
}
