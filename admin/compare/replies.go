package compare

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"io"
	"slices"

	"kvorum/admin/wire"
	"kvorum/base/num"
	"kvorum/client"
	"kvorum/resp"
)

// replies reads RESP2 replies part by part. Unlike a resp.Value, that takes no memory for each element.
//
// The first error stays in err, and later calls return zero values.
type replies struct {
	conn    *wire.Conn
	err     error
	bytes   int64  // about how many were read
	scratch []byte // the result of text

	line   []byte // the first line of the next part, if peeked is set
	peeked bool
}

const (
	chunkBytes     = 64 << 10 // longer strings are hashed in chunks
	stringBytesMax = 1 << 32
	partOverhead   = 8 // bytes of RESP around an element
)

// peek returns the first line of the next part, and leaves it to be read. The line is not empty.
func (r *replies) peek() []byte {
	if r.err == nil && !r.peeked {
		var err error
		r.line, err = r.conn.Line()
		if err != nil {
			r.err = r.conn.Failed(nil, err)
		} else if len(r.line) == 0 {
			r.unexpected()
		}
		r.peeked = true
		r.bytes += partOverhead
	}
	if r.err != nil {
		return []byte("*0")
	}
	return r.line
}

func (r *replies) take() []byte {
	line := r.peek()
	r.peeked = false
	return line
}

func (r *replies) unexpected() {
	if r.err == nil {
		r.err = fmt.Errorf("Node %s sends a reply of an unexpected form", r.conn.Address)
	}
}

// refusal takes the next reply if it is an error, and returns it.
func (r *replies) refusal() *client.ReplyError {
	if r.peek()[0] != '-' {
		return nil
	}
	return &client.ReplyError{Text: string(r.take()[1:])}
}

// head reads a line with a number, which is of a kind such as '*'.
func (r *replies) head(kind byte) int64 {
	line := r.take()
	n, ok := num.ParseInt64(line[1:])
	if line[0] != kind || !ok || kind == '$' && n > stringBytesMax {
		r.unexpected()
		return 0
	}
	return n
}

// array returns the number of elements that follow; 0 for null.
func (r *replies) array() int64 { return max(r.head('*'), 0) }

// arrayOf begins an array that must have a number of elements.
func (r *replies) arrayOf(elements int64) {
	if r.array() != elements {
		r.unexpected()
	}
}

func (r *replies) number() int64 { return r.head(':') }

// text reads a string or a status; nil for null. The bytes are valid until the next call of a method.
func (r *replies) text() []byte {
	if r.peek()[0] == '+' {
		return r.take()[1:]
	}
	return r.body(r.head('$'))
}

// body reads the bytes of a string whose head was read, with their line end.
func (r *replies) body(size int64) []byte {
	if size < 0 {
		return nil
	}
	return r.fill(size + int64(len("\r\n")))[:size]
}

func (r *replies) fill(size int64) []byte {
	r.scratch = slices.Grow(r.scratch[:0], int(size))[:size]
	if r.err == nil {
		if _, err := io.ReadFull(r.conn.Rest(), r.scratch); err != nil {
			r.err = r.conn.Failed(nil, err)
		}
	}
	r.bytes += size
	return r.scratch
}

// digest reads a part of any kind and size. A status equals a string with its text.
func (r *replies) digest() digest {
	switch r.peek()[0] {
	case '*':
		count := r.array()
		return r.sequence(digest(count), count)
	case '$':
		return r.digestOfString(r.head('$'))
	}
	return digestOf(r.take()[1:])
}

// sequence reads some parts, and appends them to a sequence.
func (r *replies) sequence(d digest, count int64) digest {
	for ; count > 0 && r.err == nil; count-- {
		d = d.then(r.digest())
	}
	return d
}

func (r *replies) digestOfString(size int64) digest {
	if size < 0 {
		return 0
	}
	var hash maphash.Hash
	if size <= chunkBytes {
		return digestOf(r.body(size))
	}
	hash.SetSeed(seed)
	for ; size > chunkBytes && r.err == nil; size -= chunkBytes {
		_, _ = hash.Write(r.fill(chunkBytes)) // it never fails
	}
	_, _ = hash.Write(r.body(min(size, chunkBytes)))
	return digest(hash.Sum64())
}

// value reads a whole reply that is small.
func (r *replies) value() (v resp.Value) {
	v.Type = r.peek()[0]
	switch v.Type {
	case '*':
		for count := r.array(); count > 0 && r.err == nil; count-- {
			v.Elems = append(v.Elems, r.value())
		}
	case ':':
		v.Int = r.number()
	default:
		v.Str = bytes.Clone(r.text())
	}
	return v
}
