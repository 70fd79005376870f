package client

import (
	"errors"
	"net"
	"slices"
	"strings"

	"kvorum/base/logx"
	"kvorum/resp"
)

// ReplyError is an error reply of a server. The connection can still be used. Callers that name the server wrap it.
type ReplyError struct {
	Text string // the reply without its minus sign
}

// Error returns the reply.
func (e *ReplyError) Error() string { return e.Text }

// ErrorOf returns the first of the replies that is an error as a *ReplyError, or nil.
func ErrorOf(replies ...resp.Value) error {
	for i := range replies {
		if replies[i].IsError() {
			return &ReplyError{string(replies[i].Str)}
		}
	}
	return nil
}

// IsReply reports whether err is an error reply that begins with one of the prefixes, or any error reply if there are no prefixes.
func IsReply(err error, prefixes ...string) bool {
	reply, ok := errors.AsType[*ReplyError](err)
	if !ok || len(prefixes) == 0 {
		return ok
	}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(reply.Text, prefix) })
}

// NeedsNoPassword reports whether an error reply to AUTH says that the default user has no password.
func NeedsNoPassword(reply string) bool {
	return strings.HasPrefix(reply, "ERR AUTH <password> called without any password") ||
		strings.HasPrefix(reply, "ERR Client sent AUTH, but no password is set") // before Redis 6
}

// IsTimeout reports whether err says that a time limit has passed.
func IsTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

// Reason returns why connecting or an exchange has failed, in the words of the C library. A failed lookup is named as such.
func Reason(err error) string {
	if IsTimeout(err) && !errors.As(err, new(*net.DNSError)) {
		return "Connection timed out"
	}
	return logx.Reason(err)
}

// handshakeError marks an error of the TLS handshake, and keeps its text.
type handshakeError struct{ error }

func (e handshakeError) Unwrap() error { return e.error }

// ConnectError is an error of Dialer.Connect in the words of redis-cli, for the programs that imitate it.
type ConnectError struct {
	Address string // the server as the user has named it
	Err     error
}

// Handshake reports whether the server was reached, and TLS has failed.
func (e *ConnectError) Handshake() bool { return errors.As(e.Err, new(handshakeError)) }

// Error returns the message of redis-cli.
func (e *ConnectError) Error() string {
	if e.Handshake() {
		return "Could not negotiate a TLS connection: " + logx.Reason(e.Err)
	}
	reason := Reason(e.Err)
	if errors.As(e.Err, new(*net.DNSError)) {
		reason = ErrNoName.Error()
	}
	return "Could not connect to Redis at " + e.Address + ": " + reason
}
