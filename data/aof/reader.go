package aof

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"

	"kvorum/resp"
)

// Errors of a Reader.
var (
	// ErrTruncated means that the file ends in the middle of a command.
	ErrTruncated = errors.New("aof: unexpected end of file")
	// ErrFormat means that the bytes at Offset are not a command.
	ErrFormat = errors.New("aof: bad file format")
)

// annotationMax is the length of the longest annotation line (#...), its line end included.
const annotationMax = 1024

// timestampMark begins an annotation line that contains a Unix time.
var timestampMark = []byte("#TS:")

// readSize is the size of a Reader's buffer, in bytes; the buffer grows for longer commands.
const readSize = 1 << 20

// Reader reads the commands of an AOF file. It accepts only the form of the Redis protocol in which
// servers write commands. Between commands there may be annotation lines, which begin with '#'.
type Reader struct {
	r    io.Reader
	buf  []byte
	from int   // start of the next command in buf
	to   int   // end of the bytes in buf
	off  int64 // offset of buf[from] in the file
	end  bool  // the whole file has been read
	args [][]byte
	// Timestamp is the Unix time in seconds of the newest annotation read, or 0 before the first
	// one.
	Timestamp int64
	// OnPosition, unless it is nil, is called with each annotation about the replication position, and with the offset in the
	// file at which this line begins.
	OnPosition func(p Position, at int64)
}

// NewReader returns a Reader of r, whose next byte is at offset in its file.
func NewReader(r io.Reader, offset int64) *Reader {
	return &Reader{r: r, buf: make([]byte, readSize), off: offset}
}

// Reset makes r read b, which is borrowed, like a whole file. It allocates nothing.
func (r *Reader) Reset(b []byte) { *r = Reader{buf: b, to: len(b), end: true, args: r.args} }

// Offset returns where the last command or annotation ends in the file.
func (r *Reader) Offset() int64 { return r.off }

// Next returns the words of the next command and its bytes, both borrowed until the next call.
// Errors: io.EOF at the end of the file, ErrTruncated, ErrFormat, or the error of a read. After an
// error Offset is still the end of the last whole command.
func (r *Reader) Next() (args [][]byte, raw []byte, err error) {
	for {
		b := r.buf[r.from:r.to]
		n, err := r.parse(b)
		switch {
		case err != nil:
			return nil, nil, fmt.Errorf("%w at offset %d", err, r.off)
		case n > 0:
			r.from += n
			r.off += int64(n)
			if b[0] == '#' {
				r.annotate(b[:n])
				continue
			}
			return r.args, b[:n], nil
		case r.end && len(b) == 0:
			return nil, nil, io.EOF
		case r.end:
			return nil, nil, fmt.Errorf("%w at offset %d", ErrTruncated, r.off)
		}
		if err := r.fill(); err != nil {
			return nil, nil, err
		}
	}
}

// annotate handles an annotation line.
func (r *Reader) annotate(line []byte) {
	if rest, ok := bytes.CutPrefix(line, timestampMark); ok {
		if ts, ok := number(bytes.TrimRight(rest, "\r\n")); ok {
			r.Timestamp = ts
		}
	} else if p, ok := parsePosition(line); ok && r.OnPosition != nil {
		r.OnPosition(p, r.off-int64(len(line)))
	}
}

// fill reads more of the file into the buffer, and makes the buffer longer if it is full.
func (r *Reader) fill() error {
	if r.from > 0 && (r.from == r.to || r.to == len(r.buf)) {
		copy(r.buf, r.buf[r.from:r.to])
		r.to -= r.from
		r.from = 0
	}
	if r.to == len(r.buf) {
		grown := make([]byte, 2*len(r.buf))
		r.to = copy(grown, r.buf[r.from:r.to])
		r.buf, r.from = grown, 0
	}
	n, err := r.r.Read(r.buf[r.to:])
	r.to += n
	if errors.Is(err, io.EOF) {
		r.end = true
		return nil
	}
	return err
}

// parse returns the size of the command or annotation at the start of b, or 0 if b contains only a
// part of it. The words of a command are then in r.args.
func (r *Reader) parse(b []byte) (size int, err error) {
	if len(b) == 0 {
		return 0, nil
	}
	if b[0] == '#' {
		end := bytes.IndexByte(b[:min(len(b), annotationMax)], '\n') + 1
		if end == 0 && len(b) >= annotationMax {
			return 0, ErrFormat
		}
		return end, nil
	}
	count, at, err := header(b, '*')
	if at == 0 || err != nil {
		return 0, err
	}
	if count < 1 {
		return 0, ErrFormat
	}
	r.args = r.args[:0]
	for range count {
		n, used, err := header(b[at:], '$')
		if used == 0 || err != nil {
			return 0, err
		}
		at += used
		if n < 0 {
			return 0, ErrFormat
		}
		if int64(len(b)-at) < n+2 {
			return 0, nil
		}
		end := at + int(n)
		r.args = append(r.args, b[at:end:end])
		if b[end] != '\r' || b[end+1] != '\n' {
			return 0, ErrFormat
		}
		at = end + 2
	}
	return at, nil
}

// headerMax is the length of the longest line with a count or a length, its line end included.
const headerMax = 32

// header reads a line that consists of mark and a number. size is 0 if the line is not complete.
func header(b []byte, mark byte) (n int64, size int, err error) {
	if len(b) == 0 {
		return 0, 0, nil
	}
	if b[0] != mark {
		return 0, 0, ErrFormat
	}
	end := bytes.IndexByte(b[:min(len(b), headerMax)], '\n')
	if end < 0 {
		if len(b) >= headerMax {
			err = ErrFormat
		}
		return 0, 0, err
	}
	line := b[1:end]
	if len(line) == 0 || line[len(line)-1] != '\r' {
		return 0, 0, ErrFormat
	}
	n, ok := number(line[:len(line)-1])
	if !ok {
		return 0, 0, ErrFormat
	}
	return n, end + 1, nil
}

// number reads an integer in the only form in which servers write it: no plus sign, no leading
// zeros.
func number(b []byte) (n int64, ok bool) {
	negative := len(b) > 0 && b[0] == '-'
	if negative {
		b = b[1:]
	}
	const digitsMax = 18
	if len(b) == 0 || len(b) > digitsMax || b[0] == '0' && (len(b) > 1 || negative) {
		return 0, false
	}
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	if negative {
		n = -n
	}
	return n, true
}

// AppendTimestamp appends the annotation line for a Unix time in seconds.
func AppendTimestamp(dst []byte, unix int64) []byte {
	return fmt.Appendf(dst, "%s%d\r\n", timestampMark, unix)
}

// AppendSelect appends the command that selects the database of the commands behind it.
func AppendSelect(dst []byte, db int) []byte {
	return resp.AppendCommandStrings(dst, "SELECT", strconv.Itoa(db))
}
