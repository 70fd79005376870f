package topology

import (
	"context"
	"errors"
	"io"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/resp"
)

// retryAfter is how long urgent rounds leave a source alone that has failed.
const retryAfter = 100 * time.Millisecond

// source is a server or a Sentinel that is asked questions, one at a time.
type source struct {
	f       *Follower
	kind    string // for messages, such as "Sentinel"; "" keeps the problems of the source out of the log
	address string
	dial    func(ctx context.Context, address string) (*client.Conn, error)
	ctx     context.Context
	close   context.CancelFunc // ends the connection; an open question is never answered

	// While the source is busy, these fields belong to the goroutine of the question.
	conn    *client.Conn
	unwatch func() bool // after this call the end of ctx no longer closes conn

	busy       bool
	askedAt    time.Time
	answeredAt time.Time
	failedAt   time.Time
	problem    string // why the newest question has failed; "" if it has not
}

func (f *Follower) newSource(kind, address string, dial func(context.Context, string) (*client.Conn, error)) *source {
	s := &source{f: f, kind: kind, address: address, dial: dial}
	s.ctx, s.close = context.WithCancel(f.ctx)
	return s
}

// ask runs question on a goroutine of its own, with a connection to a source that is not busy. Then the owner runs
// answered, which must pass the error, or one of its own, to s.note.
func ask[T any](s *source, question func(*client.Conn) (T, error), answered func(T, error)) {
	s.busy, s.askedAt = true, time.Now()
	go func() {
		var answer T
		exchange := func(c *client.Conn) (err error) {
			answer, err = question(c)
			return err
		}
		reused := s.conn != nil
		err := s.use(exchange)
		if err != nil && reused && !client.IsTimeout(err) { // servers close idle connections, and all of them in a failover
			err = s.use(exchange)
		}
		s.f.post(func() {
			s.busy = false
			if s.ctx.Err() == nil {
				answered(answer, err)
			}
		})
	}()
}

// use runs an exchange on the connection, which is made if there is none, and closed after an error.
func (s *source) use(exchange func(*client.Conn) error) error {
	if s.conn == nil {
		c, err := s.dial(s.ctx, s.address)
		if err != nil {
			return err
		}
		s.conn, s.unwatch = c, closeWith(s.ctx, c)
	}
	err := exchange(s.conn)
	if err != nil {
		s.hangUp()
	}
	return err
}

// hangUp closes the connection, so that the next question makes a new one and looks up the host again.
func (s *source) hangUp() {
	if s.conn != nil {
		s.unwatch()
		_ = s.conn.Close() // nothing is left to send
		s.conn = nil
	}
}

// closeWith closes a connection when ctx ends, unless stop is called first.
func closeWith(ctx context.Context, c *client.Conn) (stop func() bool) {
	return context.AfterFunc(ctx, func() { _ = c.Close() }) // nothing is left to send
}

// note records how the newest question has ended, and reports whether it was answered. Of the failures in a row only
// the first one is logged.
func (s *source) note(err error) bool {
	failed := s.problem != ""
	if err != nil {
		s.problem, s.failedAt = reason(err), time.Now()
		if !failed && s.kind != "" {
			s.f.logf(logx.LevelWarning, "%s", s.trouble())
		}
		return false
	}
	if failed && s.kind != "" {
		s.f.logf(logx.LevelNotice, "%s %s answers again", s.kind, s.address)
	}
	s.problem, s.answeredAt = "", time.Now()
	return true
}

// mayAsk reports whether a round may ask the source.
func (s *source) mayAsk(urgent bool) bool {
	return !s.busy && (!urgent || !within(s.failedAt, retryAfter))
}

// fresh reports whether the newest question that has ended was answered, and not long ago.
func (s *source) fresh() bool { return s.problem == "" && within(s.answeredAt, freshFor) }

// trouble returns the name of a source that is not fresh, and what is wrong with it.
func (s *source) trouble() string {
	if s.problem == "" {
		return s.kind + " " + s.address + ": no reply"
	}
	return s.kind + " " + s.address + ": " + s.problem
}

// Exchange sends commands together and returns their replies, which may be error replies.
func Exchange(c *client.Conn, commands ...[]string) ([]resp.Value, error) {
	var requests []byte
	for _, words := range commands {
		requests = resp.AppendCommandStrings(requests, words...)
	}
	if err := c.Send(requests); err != nil {
		return nil, err
	}
	replies := make([]resp.Value, len(commands))
	for i := range replies {
		var err error
		if replies[i], err = c.Read(); err != nil {
			return nil, err
		}
	}
	return replies, nil
}

// reason returns why a question has failed, in a few words.
func reason(err error) string {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "Connection closed by the server"
	}
	return client.Reason(err)
}
