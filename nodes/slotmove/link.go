package slotmove

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/command"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
)

// targetConn is a connection to the target of a move.
//
// First the source waits for each reply. While a goroutine is in listen the source sends commands without waiting: an
// error ends the connection, the machine gets the answers to messages, and all other replies do not matter.
type targetConn struct {
	conn    net.Conn
	client  *client.Conn
	timeout time.Duration
	limited time.Duration // time within which the target has to accept what is sent; 0: timeout

	ended chan struct{} // closed when no more answers will come
	err   error         // why the connection has ended; valid when ended is closed
}

// refusal returns an error reply with its minus sign, as Valkey's messages have it. It wraps a *client.ReplyError.
func refusal(text string) error { return fmt.Errorf("-%w", &client.ReplyError{Text: text}) }

// dial connects to a node and logs in. It calls loggingIn, if this is not nil, before it sends a password.
func (m *Mover) dial(ctx context.Context, target bus.ID, loggingIn func()) (*targetConn, error) {
	var to cluster.Address
	m.Node.Read(func(c *cluster.Machine, _ int64, _ cluster.ServerView) {
		if n := c.Find(target[:]); n != nil {
			to = c.AddressOf(n)
		}
	})
	if to.IP == "" || to.Port == 0 {
		return nil, errors.New("Unable to connect to target node: target node not found")
	}
	timeout := time.Duration(m.TimeoutMs()) * time.Millisecond
	conn, err := m.Dial(ctx, to.IP, to.Port, timeout)
	if err != nil {
		return nil, fmt.Errorf("Unable to connect to target node: %s", logx.Reason(err))
	}
	l := &targetConn{conn: conn, client: client.New(conn, timeout), timeout: timeout, ended: make(chan struct{})}
	user, password := m.Login()
	if password == "" {
		return l, nil
	}
	if loggingIn != nil {
		loggingIn()
	}
	if err := l.request(client.Login(user, password)...); err != nil {
		l.close()
		return nil, fmt.Errorf("Failed to AUTH to target node: %w", err)
	}
	return l, nil
}

// status sends a request and returns its status reply.
func (l *targetConn) status(words ...string) (string, error) {
	v, err := l.client.Do(words...)
	switch {
	case err != nil:
		return "", errors.New(logx.Reason(err))
	case v.IsError():
		return "", refusal(string(v.Str))
	}
	return string(v.Str), nil
}

// request sends a request and returns its error.
func (l *targetConn) request(words ...string) error {
	_, err := l.status(words...)
	return err
}

// use selects a database, and reports whether the other node has it.
func (l *targetConn) use(db int) (there bool, err error) {
	err = l.request("SELECT", strconv.Itoa(db))
	if client.IsReply(err) && slices.Contains(noDatabase, err.Error()) {
		return false, nil
	}
	return err == nil, err
}

// noDatabase are the replies to SELECT of nodes that do not have the database.
var noDatabase = []string{command.ErrBadDB, command.ErrClusterSelect}

// listen reads replies until the connection ends, and returns why. It calls answered for each answer to a message.
func (l *targetConn) listen(answered func(text string)) error {
	l.err = l.read(bufio.NewReader(l.client.Rest()), answered)
	l.close() // whoever sends shall not wait any more
	close(l.ended)
	return l.err
}

// read reads replies until the connection ends or an error comes.
func (l *targetConn) read(in *bufio.Reader, answered func(text string)) error {
	for {
		line, err := in.ReadSlice('\n')
		if err != nil || len(line) < 3 {
			return errLost
		}
		text := line[1 : len(line)-2]
		switch line[0] {
		case '-':
			return refusal(string(text))
		case '+':
			if string(text) != "OK" && string(text) != "QUEUED" {
				answered(string(text))
			}
		case '$', '=':
			n, err := strconv.Atoi(string(text))
			if err != nil {
				return errLost
			}
			if n >= 0 {
				if _, err := io.CopyN(io.Discard, in, int64(n)+2); err != nil {
					return errLost
				}
			}
		}
	}
}

// errStalled says that the target has not accepted everything within the time of limit.
var errStalled = errors.New("the target is slow")

// send sends commands. After errStalled rest is what is still to be sent.
func (l *targetConn) send(b []byte) (rest []byte, err error) {
	for len(b) > 0 {
		limit := l.timeout
		if l.limited > 0 {
			limit = l.limited
		}
		_ = l.conn.SetWriteDeadline(time.Now().Add(limit)) // an error comes again with the write
		n, err := l.conn.Write(b[:min(len(b), outBytes)])
		b = b[n:]
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded) && l.limited > 0:
			return b, errStalled
		case err != nil:
			return nil, l.reason()
		}
	}
	return nil, nil
}

// reason returns why the connection has failed, as the target says if it does.
func (l *targetConn) reason() error {
	select {
	case <-l.ended:
		return l.err
	case <-time.After(time.Second):
		return errLost
	}
}

// limit shortens the time in which the target has to accept what is sent; 0: the usual time.
func (l *targetConn) limit(d time.Duration) { l.limited = d }

func (l *targetConn) close() { _ = l.conn.Close() } // nothing more is to be sent
