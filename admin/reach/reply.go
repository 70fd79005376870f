package reach

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strconv"

	"kvorum/resp"
)

// The dashboard shows the beginning of whatever a server sends, and a reply may have gigabytes. So it reads replies within a
// budget of memory, which counts the elements as well as their bytes:
//
//	a string   ─► whole, while Budget.Whole lasts ─► else its first Budget.Head bytes; the rest is only hashed
//	the reply  ─► up to Budget.Total; the rest is not read at all
//
// Only RESP2 is read: the dashboard never sends HELLO.

// Budget limits the memory of a reply, in bytes.
type Budget struct {
	Total int // all that is kept
	Head  int // kept of each string
	Whole int // all strings together that are kept whole although they are longer than Head
}

const (
	elementBytes = 128 // memory of a resp.Value
	depthMax     = 128 // nesting of arrays
	lineBytesMax = 1 << 20
)

// errSpent says that Budget.Total is used up.
var errSpent = errors.New("the reply is too large")

// Size returns the length of a string of a reply, of which v.Str may be only the beginning.
func Size(v *resp.Value) int {
	if v.Ext != "" {
		return int(v.Int)
	}
	return len(v.Str)
}

// Digest returns a hash of a whole string of a reply, of which v.Str may be only the beginning.
func Digest(v *resp.Value) string {
	if v.Ext != "" {
		return v.Ext
	}
	sum := sha256.Sum256(v.Str)
	return digestText(sum[:])
}

func digestText(sum []byte) string { return hex.EncodeToString(sum[:12]) }

// replyReader reads replies. Of a string that it cuts, Value.Int has the length and Value.Ext the digest.
type replyReader struct {
	in   *bufio.Reader
	left Budget // Total and Whole shrink
}

// value reads a reply. With errSpent it returns the elements that it has read.
func (r *replyReader) value(depth int) (v resp.Value, err error) {
	line, err := r.line()
	if err != nil {
		return v, err
	}
	if len(line) == 0 || depth > depthMax {
		return v, resp.ErrReply
	}
	kind, text := line[0], line[1:]
	if kind == '+' || kind == '-' {
		return resp.Value{Type: kind, Str: bytes.Clone(text)}, r.spend(len(text))
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	switch {
	case err != nil:
	case kind == ':':
		return resp.Value{Type: kind, Int: n}, nil
	case (kind == '$' || kind == '*') && n == -1:
		return resp.Value{Type: kind, Null: true}, nil
	case kind == '$' && n >= 0:
		return r.bulk(n)
	case kind == '*' && n >= 0:
		return r.array(n, depth)
	}
	return v, fmt.Errorf("%w: type %q", resp.ErrReply, kind)
}

func (r *replyReader) spend(size int) error {
	r.left.Total -= size
	if r.left.Total < 0 {
		return errSpent
	}
	return nil
}

func (r *replyReader) array(count int64, depth int) (resp.Value, error) {
	v := resp.Value{Type: '*'}
	for range count {
		if err := r.spend(elementBytes); err != nil {
			return v, err
		}
		element, err := r.value(depth + 1)
		if err == nil || len(element.Elems) > 0 {
			v.Elems = append(v.Elems, element)
		}
		if err != nil {
			return v, err
		}
	}
	return v, nil
}

func (r *replyReader) bulk(size int64) (resp.Value, error) {
	kept := int(min(size, int64(r.left.Head)))
	if size > int64(kept) && size <= int64(r.left.Whole) {
		kept = int(size)
		r.left.Whole -= kept
	}
	if err := r.spend(kept); err != nil {
		return resp.Value{}, err
	}
	v := resp.Value{Type: '$', Str: make([]byte, kept)}
	if _, err := io.ReadFull(r.in, v.Str); err != nil {
		return v, err
	}
	if size > int64(kept) {
		hash := sha256.New()
		hash.Write(v.Str)
		if _, err := io.CopyN(hash, r.in, size-int64(kept)); err != nil {
			return v, err
		}
		v.Int, v.Ext = size, digestText(hash.Sum(nil))
	}
	end, err := r.line()
	if err == nil && len(end) > 0 {
		err = fmt.Errorf("%w: a string is longer than announced", resp.ErrReply)
	}
	return v, err
}

// line returns the next line without its end. The bytes are valid until the next read.
func (r *replyReader) line() ([]byte, error) {
	line, err := r.in.ReadSlice('\n')
	var long []byte
	for err == bufio.ErrBufferFull && len(long) < lineBytesMax {
		long = append(long, line...)
		line, err = r.in.ReadSlice('\n')
	}
	if err == bufio.ErrBufferFull {
		return nil, errSpent
	}
	if err != nil {
		return nil, err
	}
	if long != nil {
		line = append(long, line...)
	}
	text, ok := bytes.CutSuffix(line, []byte("\r\n"))
	if !ok {
		return nil, fmt.Errorf("%w: a line ends without CR LF", resp.ErrReply)
	}
	return text, nil
}
