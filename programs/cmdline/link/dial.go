package link

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/resp"
)

// sendTimeout is the time limit of sending, long enough never to be reached by a server that lives.
const sendTimeout = 365 * 24 * time.Hour

// LoginError says that a connected server has refused a part of the login. The connection can be
// used nevertheless.
type LoginError struct {
	Command string // AUTH, SELECT 3, HELLO 3 or CLIENT SETNAME
	Reply   error  // a *client.ReplyError
}

// Error returns the message of redis-cli.
func (e *LoginError) Error() string { return e.Command + " failed: " + e.Reply.Error() }

// Unwrap returns the reply.
func (e *LoginError) Unwrap() error { return e.Reply }

// Connect opens a connection without logging in. Errors are *client.ConnectError.
func (t *Target) Connect() (net.Conn, error) {
	d, address := client.Dialer{Network: cmp.Or(t.Network, "tcp"), TLS: t.TLS, Timeout: t.Timeout}, client.Address(t.Host, t.Port)
	if t.Socket != "" {
		d.Network, address = "unix", t.Socket
		if t.TLS != nil && t.TLS.ServerName == "" { // a socket has no name of its own
			d.TLS = t.TLS.Clone()
			d.TLS.ServerName = t.Host
		}
	}
	conn, err := d.Connect(context.Background(), address)
	if err != nil {
		return nil, &client.ConnectError{Address: t.shownAddress(), Err: err}
	}
	return conn, nil
}

// Raw connects, logs in and runs the given commands. It returns the bare connection, on which nothing
// is under way, for callers that read and write sockets themselves.
func (t *Target) Raw(commands [][]string) (net.Conn, error) {
	conn, err := t.Connect()
	if err != nil {
		return nil, err
	}
	c := client.New(conn, sendTimeout)
	c.WaitForReplies()
	err = t.login(c)
	for i := 0; i < len(commands) && err == nil; i++ {
		err = check(c, commands[i][0], commands[i])
	}
	if err != nil {
		_ = conn.Close() // err is the reason
		return nil, err
	}
	return conn, nil
}

// shownAddress is the address in error messages, as redis-cli writes it.
func (t *Target) shownAddress() string {
	if t.Socket != "" {
		return t.Socket
	}
	return t.Host + ":" + strconv.Itoa(t.Port)
}

// Dial connects and logs in: AUTH, SELECT, HELLO and CLIENT SETNAME as far as t asks for them. After a *LoginError
// the connection is open and the rest of the login has been skipped, as redis-cli does it.
func (t *Target) Dial() (*client.Conn, error) {
	conn, err := t.Connect()
	if err != nil {
		return nil, err
	}
	c := client.New(conn, sendTimeout)
	c.WaitForReplies()
	return c, t.login(c)
}

func (t *Target) login(c *client.Conn) error {
	if t.Login {
		err := check(c, "AUTH", client.Login(t.User, t.Password))
		reply, refused := errors.AsType[*client.ReplyError](err)
		needless := refused && t.LoginTry && client.NeedsNoPassword(reply.Text)
		if err != nil && !needless {
			return err
		}
	}
	if t.DB != 0 {
		db := strconv.Itoa(t.DB)
		if err := check(c, "SELECT "+db, []string{"SELECT", db}); err != nil {
			return err
		}
	}
	var hello error
	if t.Proto == 3 {
		hello = check(c, "HELLO 3", []string{"HELLO", "3"})
	}
	if t.Name == "" || hello != nil && !t.ProtoTry {
		return hello
	}
	return cmp.Or(hello, check(c, "CLIENT SETNAME", []string{"CLIENT", "SETNAME", t.Name}))
}

// check sends a command of the login. name is the command in the error, without its password.
func check(c *client.Conn, name string, words []string) error {
	_, err := c.Call(words...)
	if client.IsReply(err) {
		return &LoginError{name, err}
	}
	return err
}

// Reason returns why a connection broke, in the words of redis-cli.
func Reason(err error) string {
	switch {
	case client.IsReply(err):
		return err.Error() // with the command of a LoginError
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "Server closed the connection"
	case errors.Is(err, resp.ErrReply):
		return "Protocol error: " + err.Error()
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "Connection timed out"
	}
	return logx.Reason(err)
}
