//go:build portable

package lab

import (
	"context"
	"sync"

	"kvorum/client"
	"kvorum/resp"
)

// connection stays open between commands, because a TLS handshake costs as much CPU time as a second of an idle server.
type connection struct {
	address string
	dialer  func() client.Dialer

	mu   sync.Mutex
	conn *client.Conn
}

// call connects when necessary, also if the server has closed the connection since the last command.
func (c *connection) call(words ...string) (v resp.Value, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		fresh := c.conn == nil
		if fresh {
			c.conn, err = c.dialer().Dial(context.Background(), c.address)
			if err != nil {
				return v, err
			}
		}
		v, err = c.conn.Call(words...)
		if err == nil || client.IsReply(err) {
			return v, err
		}
		c.conn.Close()
		c.conn = nil
		if fresh || client.IsTimeout(err) {
			return v, err
		}
	}
}
