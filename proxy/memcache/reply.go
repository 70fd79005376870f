package memcache

import (
	"bytes"
	"errors"
	"fmt"
	"math"
)

const (
	valueBegin = "VALUE "
	valuesEnd  = "END\r\n"
)

var errBadReply = errors.New("the server does not speak the protocol of memcached")

// Cutter finds the ends of the replies of one connection, which may come in pieces of any size. The zero value is ready.
type Cutter struct {
	inValue bool // the first line of a value has been consumed, but not the line end behind its data
	left    int  // bytes of the value's data that are still to come
}

// Next consumes the input up to the end of the current reply, and reports whether the reply has ended. A line is consumed only when it is
// whole. kind is the [Kind] of the request. After an error the connection is of no use.
func (c *Cutter) Next(in []byte, kind uint16) (consumed int, ended bool, err error) {
	for {
		if c.inValue {
			n := min(c.left, len(in)-consumed)
			c.left -= n
			consumed += n
			if len(in)-consumed < len("\r\n") {
				return consumed, false, nil
			}
			if string(in[consumed:consumed+2]) != "\r\n" {
				return consumed, false, errBadReply
			}
			consumed, c.inValue = consumed+2, false
		}
		rest := in[consumed:min(len(in), consumed+LineMax)]
		line := rest[:bytes.IndexByte(rest, '\n')+1]
		switch {
		case len(line) == 0 && len(rest) < LineMax:
			return consumed, false, nil
		case !bytes.HasSuffix(line, []byte("\r\n")):
			return consumed, false, errBadReply
		case endsReply(line[:len(line)-2], Kind(kind)):
			return consumed + len(line), true, nil
		}
		c.left, c.inValue = dataSize(line)
		if !c.inValue || Kind(kind) > GetAndTouch {
			return consumed, false, fmt.Errorf("the server has sent the unexpected reply %.80q", line[:len(line)-2])
		}
		consumed += len(line)
	}
}

// endsReply reports whether a line is the last one of a reply to a command of a kind.
func endsReply(line []byte, kind Kind) bool {
	first, _ := word(line)
	switch string(first) {
	case "END":
		return kind <= GetAndTouch
	case "STORED", "NOT_STORED", "EXISTS":
		return kind == Store
	case "NOT_FOUND":
		return kind == Store || kind == Change
	case "DELETED", "TOUCHED":
		return kind == Change
	case "VERSION":
		return kind == Version
	case "SERVER_ERROR":
		return true
	case "ERROR", "CLIENT_ERROR": // a server that has not understood a line takes its data for further requests, and answers those too
		return kind != Store
	}
	if kind != Change {
		return false
	}
	_, ok := number(first, math.MaxUint64)
	return ok
}

// dataSize returns SIZE of a line VALUE KEY FLAGS SIZE [VERSION]\r\n.
func dataSize(line []byte) (size int, ok bool) {
	rest, ok := bytes.CutPrefix(line[:len(line)-2], []byte(valueBegin))
	if !ok {
		return 0, false
	}
	var w []byte
	for range 3 {
		w, rest = word(rest)
	}
	n, ok := number(w, math.MaxInt32)
	return int(n), ok
}

// valueSize returns the size of the value, with its first line, at the front of a reply that Cutter has accepted; 0 if the last line of
// the reply is there.
func valueSize(reply []byte) int {
	line := reply[:bytes.IndexByte(reply, '\n')+1]
	if size, ok := dataSize(line); ok {
		return len(line) + size + len("\r\n")
	}
	return 0
}

// Merge appends the reply to a request with many keys to dst, which is empty. answers are the replies to the parts of the request, as
// Cutter has accepted them or ServerError has made them; Merge shortens the slices. order has the number of the part for each key. If a
// part has failed, its error is the whole reply.
//
// As in twemproxy, each key takes the next value of its part: behind a key that does not exist, the values of this part come earlier.
func Merge(dst []byte, answers [][]byte, order []uint16) []byte {
	for _, part := range order {
		n := valueSize(answers[part])
		dst = append(dst, answers[part][:n]...)
		answers[part] = answers[part][n:]
	}
	for _, rest := range answers {
		switch {
		case valueSize(rest) > 0:
			return append(dst[:0], ServerError("a server has sent more values than it was asked for")...)
		case string(rest) != valuesEnd:
			return append(dst[:0], rest...)
		}
	}
	return append(dst, valuesEnd...)
}

// ServerError returns the reply that tells a client of a failure. The text is one line.
func ServerError(text string) []byte { return []byte("SERVER_ERROR " + text + "\r\n") }
