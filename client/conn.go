package client

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"time"

	"kvorum/resp"
)

const (
	readSize  = 16 << 10 // size of the read buffer of a Conn, in bytes
	sendPiece = 64 << 10 // bytes that the other side has to accept within one time limit
)

// Conn is a connection to a server.
type Conn struct {
	conn           net.Conn
	in             *bufio.Reader
	replies        *resp.ReplyReader
	timeout        time.Duration
	noReplyTimeout bool // replies have no time limit
}

// New returns a Conn over an open connection. timeout limits each wait for bytes of the server, however long the whole
// reply takes, and the sending of each piece (sendPiece) of a request.
func New(conn net.Conn, timeout time.Duration) *Conn {
	c := &Conn{conn: conn, timeout: timeout}
	c.in = bufio.NewReaderSize((*limited)(c), readSize)
	c.replies = resp.NewReplyReader(c.in)
	return c
}

// limited reads from the connection, and gives each wait the time limit.
type limited Conn

func (c *limited) Read(p []byte) (int, error) {
	if !c.noReplyTimeout {
		if err := c.conn.SetReadDeadline(time.Now().Add(c.timeout)); err != nil {
			return 0, err
		}
	}
	return c.conn.Read(p)
}

// SetTimeout changes the time limit of the following exchanges.
func (c *Conn) SetTimeout(timeout time.Duration) { c.timeout = timeout }

// WaitForReplies ends the time limit of replies: the caller closes the connection when it has waited
// long enough. Requests keep their limit.
func (c *Conn) WaitForReplies() {
	c.noReplyTimeout = true
	_ = c.conn.SetReadDeadline(time.Time{}) // the newest reply has left its limit behind; a broken connection fails at its next use, too
}

// Rest returns a reader of everything that the server sends from now on, for data that are no
// replies, such as a snapshot. It has no time limit after WaitForReplies.
func (c *Conn) Rest() io.Reader { return c.in }

// Close ends the connection. Any goroutine may call it.
func (c *Conn) Close() error { return c.conn.Close() }

// Release returns the connection for somebody else to use, without a time limit, and ends the Conn. ok is false, and
// nothing happens, if the connection is encrypted or has sent more than was read.
func (c *Conn) Release() (conn *net.TCPConn, ok bool) {
	if c.in.Buffered() > 0 {
		return nil, false
	}
	if conn, ok = c.conn.(*net.TCPConn); ok {
		_ = conn.SetDeadline(time.Time{}) // a broken connection fails at its next use, too
	}
	return conn, ok
}

// Send sends requests, which are already encoded in the Redis protocol.
func (c *Conn) Send(requests []byte) error {
	for len(requests) > 0 {
		if err := c.conn.SetWriteDeadline(time.Now().Add(c.timeout)); err != nil {
			return err
		}
		n, err := c.conn.Write(requests[:min(len(requests), sendPiece)])
		if err != nil {
			return err
		}
		requests = requests[n:]
	}
	return nil
}

// Read returns the next reply.
func (c *Conn) Read() (resp.Value, error) { return c.replies.Read() }

// Line returns the next line without its line end: a reply that is a status, an error or a number.
// The bytes are valid until the next call of a method.
func (c *Conn) Line() ([]byte, error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	return bytes.TrimRight(line, "\r\n"), nil
}

// Login returns the words of the command that logs in. Without a name the server takes the user default.
func Login(user, password string) []string {
	if user == "" {
		return []string{"AUTH", password}
	}
	return []string{"AUTH", user, password}
}

// Do sends a command and returns its reply.
func (c *Conn) Do(words ...string) (resp.Value, error) {
	if err := c.Send(resp.AppendCommandStrings(nil, words...)); err != nil {
		return resp.Value{}, err
	}
	return c.Read()
}

// Call does what Do does, and returns an error reply as a *ReplyError.
func (c *Conn) Call(words ...string) (resp.Value, error) { return Sender(c.Do).Call(words...) }
