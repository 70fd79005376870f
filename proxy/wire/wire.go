// Package wire reads and writes single RESP replies as the bytes that are sent. The proxy passes replies on without decoding them, and
// its packages use these functions where they have to look at one, or make one.
//
// A reply that is passed in must be complete and well-formed; package order has checked those of servers. Results borrow from it.
package wire

import (
	"bytes"
	"iter"
	"slices"

	"kvorum/base/ascii"
	"kvorum/resp"
)

// Words returns texts as the arguments of a request.
func Words(texts ...string) [][]byte {
	args := make([][]byte, len(texts))
	for i, t := range texts {
		args[i] = []byte(t)
	}
	return args
}

// Each yields the replies that lie one behind the other in b.
func Each(b []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := b; len(rest) > 0; {
			var c resp.ReplyCutter
			n, ended, _ := c.Next(rest) // order.ConnQueue has checked the replies
			if !ended || !yield(rest[:n:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// Cut returns what Each yields.
func Cut(b []byte) [][]byte { return slices.Collect(Each(b)) }

// Elements returns the elements of a reply that is an array, a set or a map; nil for any other reply.
func Elements(reply []byte) [][]byte {
	if reply[0] != '*' && reply[0] != '~' && reply[0] != '%' {
		return nil
	}
	return Cut(reply[bytes.IndexByte(reply, '\n')+1:])
}

// Text returns the text of a reply that is a string, a status or a number.
func Text(reply []byte) []byte {
	line := bytes.IndexByte(reply, '\n') + 1
	switch {
	case IsNull(reply):
		return nil
	case reply[0] == '$':
		return reply[line : len(reply)-2]
	case reply[0] == '=':
		return reply[min(line+len("txt:"), len(reply)-2) : len(reply)-2]
	}
	return reply[1:max(line-2, 1)]
}

// IsNull reports whether a reply is the null of either protocol.
func IsNull(reply []byte) bool {
	return reply[0] == '_' || (reply[0] == '$' || reply[0] == '*') && reply[1] == '-'
}

// IsError reports whether a reply is an error.
func IsError(reply []byte) bool { return reply[0] == '-' }

// Line returns a status or an error, whose text begins with + or -, as it is sent.
func Line(line string) []byte { return append(resp.AppendLine(nil, line), "\r\n"...) }

// Invalidation returns the keys of a message of CLIENT TRACKING. all says that the message is about all keys.
func Invalidation(v *resp.Value) (keys []resp.Value, all, ok bool) {
	if v.Type != '>' || len(v.Elems) != 2 || !ascii.EqualFold(v.Elems[0].Str, "invalidate") {
		return nil, false, false
	}
	return v.Elems[1].Elems, v.Elems[1].Null, true
}
