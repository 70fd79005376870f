package resp

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
)

// ErrReply is wrapped by the errors that ReplyReader.Read returns for input that is not a reply
// or exceeds a limit. The stream cannot be used any further.
var ErrReply = errors.New("resp: invalid reply")

const (
	replyDepthMax   = 144     // deepest nesting of aggregates: a JSON document has 127 levels, and lies in a few more
	replyLineMax    = 1 << 20 // most bytes of one line
	replyChunkSize  = 1 << 16 // bytes of a string that are reserved before they have arrived
	replyElemsFirst = 64      // elements of an aggregate that are reserved before they have arrived
	replyBufSize    = 16 << 10
)

// ReplyReader reads replies, RESP2 and RESP3 alike, from a connection to a server. It is for
// tools and tests: every Value is newly allocated. The memory follows the bytes that have
// arrived, never an announced length. Streamed aggregates and strings ("*?") are refused, because
// Redis does not send them.
type ReplyReader struct {
	r *bufio.Reader // nil if the reply is cut out of in (ReplyParser)
	// MaxBulk limits the bytes of one string, MaxElems the elements of one aggregate.
	// NewReplyReader sets both to what a server with default settings can send.
	MaxBulk  int64
	MaxElems int64

	in        []byte  // input of a ReplyParser
	at        int     // bytes of in that belong to what has been read
	need      int     // length that in must have before the reply can be read; 0 if unknown
	elemStore []Value // memory for the elements of a ReplyParser's replies, used up to its length
}

// ReplyParser cuts replies out of input bytes, for connections that an event loop reads. It accepts
// what a ReplyReader accepts.
type ReplyParser struct{ r ReplyReader }

var (
	errPartial  = errors.New("resp: the reply is not complete") // ReplyParser's input ends before the reply does
	errLongLine = fmt.Errorf("%w: line longer than %d bytes", ErrReply, replyLineMax)
)

// NewReplyParser returns a parser that refuses strings of more than maxBulk bytes.
func NewReplyParser(maxBulk int64) *ReplyParser {
	return &ReplyParser{ReplyReader{MaxBulk: maxBulk, MaxElems: 1 << 32}}
}

// Next returns the first reply in the input and its length n. v is borrowed until the next call: its
// strings are slices of the input, and its elements lie in memory of the parser. n is 0 if the reply has not arrived whole. need is then how many bytes
// the input must have before another call can succeed, 0 if unknown; that call begins with the
// first byte again. Errors wrap ErrReply.
func (p *ReplyParser) Next(in []byte) (v Value, n, need int, err error) {
	p.r.in, p.r.at, p.r.need, p.r.elemStore = in, 0, 0, p.r.elemStore[:0]
	v, err = p.r.value(0)
	n, need = p.r.at, p.r.need
	p.r.in = nil
	if err == nil {
		return v, n, 0, nil
	}
	if errors.Is(err, errPartial) {
		return Value{}, 0, need, nil
	}
	return Value{}, 0, 0, err
}

// NewReplyReader returns a reader of the replies in r. It may read more of r than it returns.
func NewReplyReader(r io.Reader) *ReplyReader {
	return &ReplyReader{r: bufio.NewReaderSize(r, replyBufSize), MaxBulk: 1 << 32, MaxElems: 1 << 32}
}

// Buffered returns the number of bytes that were read from the connection and not used yet: 0
// means that the next Read has to wait for the server.
func (r *ReplyReader) Buffered() int { return r.r.Buffered() }

// Read returns the next reply, pushes included. Errors: io.EOF between two replies,
// io.ErrUnexpectedEOF within a reply, ErrReply, or the error of the underlying reader.
func (r *ReplyReader) Read() (Value, error) {
	if _, err := r.r.Peek(1); err != nil {
		return Value{}, err
	}
	v, err := r.value(0)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return v, err
}

func (r *ReplyReader) value(depth int) (v Value, err error) {
	if depth > replyDepthMax {
		return v, fmt.Errorf("%w: nested deeper than %d", ErrReply, replyDepthMax)
	}
	line, err := r.line()
	if err != nil {
		return v, err
	}
	if len(line) == 0 {
		return v, fmt.Errorf("%w: empty line", ErrReply)
	}
	v.Type, line = line[0], line[1:]
	switch v.Type {
	case '+', '-', '(':
		v.Str = line
	case ',':
		v.Str = line
		if v.Float, err = strconv.ParseFloat(string(line), 64); err != nil && !errors.Is(err, strconv.ErrRange) {
			return v, fmt.Errorf("%w: double %q", ErrReply, line)
		}
		err = nil
	case ':':
		v.Int, err = replyInt(line)
	case '_':
		v.Null = true
		if len(line) != 0 {
			err = fmt.Errorf("%w: null with %q", ErrReply, line)
		}
	case '#':
		if len(line) != 1 || line[0] != 't' && line[0] != 'f' {
			return v, fmt.Errorf("%w: boolean %q", ErrReply, line)
		}
		if line[0] == 't' {
			v.Int = 1
		}
	case '$', '!', '=':
		err = r.str(&v, line)
	case '*', '~', '>', '%':
		v.Elems, v.Null, err = r.elems(v.Type, line, depth)
	case '|':
		var attrs []Value
		if attrs, _, err = r.elems('|', line, depth); err != nil {
			return v, err
		}
		// A reply may have several groups of attributes; the limit of depth bounds their number.
		if v, err = r.value(depth + 1); err == nil {
			v.Attrs = append(attrs, v.Attrs...)
		}
	default:
		err = fmt.Errorf("%w: type %q", ErrReply, v.Type)
	}
	return v, err
}

// elems reads the elements of an aggregate; count is the number in its header.
func (r *ReplyReader) elems(kind byte, count []byte, depth int) (elems []Value, null bool, err error) {
	n, err := replyInt(count)
	if err != nil {
		return nil, false, err
	}
	if n == -1 && kind == '*' {
		return nil, true, nil
	}
	if n < 0 || n > r.MaxElems {
		return nil, false, fmt.Errorf("%w: %d elements", ErrReply, n)
	}
	if kind == '%' || kind == '|' {
		n *= 2
	}
	elems = r.allocElems(int(min(n, replyElemsFirst)))
	for range n {
		v, err := r.value(depth + 1)
		if err != nil {
			return nil, false, err
		}
		elems = append(elems, v)
	}
	return elems, false, nil
}

// allocElems returns memory for n elements.
func (r *ReplyReader) allocElems(n int) []Value {
	if r.r != nil {
		return make([]Value, 0, n)
	}
	if cap(r.elemStore)-len(r.elemStore) < n {
		r.elemStore = make([]Value, 0, max(n, replyElemsFirst)) // elements that were read before keep the old memory
	}
	from := len(r.elemStore)
	r.elemStore = r.elemStore[:from+n]
	return r.elemStore[from : from : from+n]
}

// str reads the bytes of a string; size is the number in its header.
func (r *ReplyReader) str(v *Value, size []byte) error {
	n, err := replyInt(size)
	if err != nil {
		return err
	}
	if n == -1 && v.Type == '$' {
		v.Null = true
		return nil
	}
	if n < 0 || n > r.MaxBulk {
		return fmt.Errorf("%w: string of %d bytes", ErrReply, n)
	}
	n += 2
	s, err := r.take(n)
	if err != nil {
		return err
	}
	if s[n-2] != '\r' || s[n-1] != '\n' {
		return fmt.Errorf("%w: string of %d bytes ends with %q", ErrReply, n-2, s[n-2:])
	}
	v.Str = s[:n-2]
	if v.Type == '=' {
		if len(v.Str) < 4 || v.Str[3] != ':' {
			return fmt.Errorf("%w: verbatim string without format", ErrReply)
		}
		v.Ext, v.Str = string(v.Str[:3]), v.Str[4:]
	}
	return nil
}

// take reads n bytes.
func (r *ReplyReader) take(n int64) ([]byte, error) {
	if r.r == nil {
		from, end := r.at, int64(r.at)+n
		if int64(len(r.in)) < end {
			r.need = int(end)
			return nil, errPartial
		}
		r.at = int(end)
		return r.in[from:end:end], nil
	}
	s := make([]byte, 0, min(n, replyChunkSize))
	for int64(len(s)) < n {
		from := len(s)
		s = append(s, make([]byte, min(n-int64(from), int64(max(from, replyChunkSize))))...)
		if _, err := io.ReadFull(r.r, s[from:]); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// line reads a line and returns its text without the end.
func (r *ReplyReader) line() ([]byte, error) {
	line, err := r.wholeLine()
	if err != nil {
		return nil, err
	}
	text, ok := bytes.CutSuffix(line, []byte("\r\n"))
	if !ok {
		return nil, fmt.Errorf("%w: line ends without \\r\\n", ErrReply)
	}
	return text, nil
}

// wholeLine reads up to the next "\n".
func (r *ReplyReader) wholeLine() ([]byte, error) {
	if r.r == nil {
		rest := r.in[r.at:]
		size := bytes.IndexByte(rest, '\n') + 1
		if size == 0 && len(rest) <= replyLineMax {
			return nil, errPartial
		}
		if size == 0 || size > replyLineMax+replyBufSize {
			return nil, errLongLine
		}
		r.at += size
		return rest[:size:size], nil
	}
	var line []byte
	for {
		part, err := r.r.ReadSlice('\n')
		line = append(line, part...)
		if err == nil {
			return line, nil
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return nil, err
		}
		if len(line) > replyLineMax {
			return nil, errLongLine
		}
	}
}

func replyInt(b []byte) (int64, error) {
	if v, ok := parseInt(b); ok {
		return v, nil
	}
	// Some servers write "+1" or "-0"; the meaning is clear.
	v, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: number %q", ErrReply, b)
	}
	return v, nil
}
