package client

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"
)

// Snapshot is all data of a server as an RDB file, which is read once. If the connection breaks before its end,
// the last Read returns io.ErrUnexpectedEOF.
type Snapshot struct {
	io.Reader
	Size  int64  // number of bytes; -1: the server marks the end
	Begun string // line by which PSYNC begins: "+FULLRESYNC ID OFFSET"; "" after SYNC
}

// UnexpectedLine is a reply to SYNC or PSYNC behind which no data follow, such as an error.
type UnexpectedLine string

// Error implements error.
func (l UnexpectedLine) Error() string {
	return fmt.Sprintf("unexpected reply to a request for all data: %q", string(l))
}

// Snapshot reads the reply to SYNC or PSYNC, which have been sent, up to the data. Rest has what follows them.
func (c *Conn) Snapshot() (*Snapshot, error) {
	s := &Snapshot{}
	for {
		line, err := c.Line()
		switch {
		case err != nil:
			return nil, err
		case len(line) == 0:
			continue // the server still prepares the data
		case line[0] == '+':
			s.Begun = string(line)
			continue
		}
		if mark, ok := bytes.CutPrefix(line, []byte("$EOF:")); ok && len(mark) > 0 {
			s.Reader, s.Size = UntilMark(c.in, bytes.Clone(mark)), -1
			return s, nil
		}
		s.Size, err = strconv.ParseInt(string(line[1:]), 10, 64)
		if line[0] != '$' || err != nil || s.Size < 0 {
			return nil, UnexpectedLine(line)
		}
		s.Reader = &exactly{c.in, s.Size}
		return s, nil
	}
}

// exactly reads a known number of bytes.
type exactly struct {
	in   io.Reader
	left int64
}

func (r *exactly) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	n, err := r.in.Read(p[:min(int64(len(p)), r.left)])
	r.left -= int64(n)
	if r.left > 0 {
		err = early(err)
	}
	return n, err
}

// early turns the end of a connection into that of data that are not complete.
func early(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// UntilMark returns a reader of the bytes before a mark, which it removes. The buffer of in must have room for
// the mark.
func UntilMark(in *bufio.Reader, mark []byte) io.Reader {
	r := &untilMark{in: in, mark: mark}
	for at := 0; at+gramSize <= len(mark); at++ {
		r.grams[gramHash(mark[at:])] = true
	}
	return r
}

type untilMark struct {
	in    *bufio.Reader
	mark  []byte
	grams [1 << gramBits]bool // by gramHash: whether the mark may contain some gramSize bytes
	done  bool
}

const (
	gramSize = 4
	gramBits = 12
)

func gramHash(b []byte) uint32 {
	const golden = 2654435761 // 2^32 divided by the golden ratio
	return binary.LittleEndian.Uint32(b) * golden >> (32 - gramBits)
}

// index is bytes.Index for the mark, with a q-gram filter: it looks at one gram in each stride, of which any occurrence contains one.
// bytes.Index stops at each byte that equals the first one of the mark, a hex digit, which is slow in text.
func (r *untilMark) index(b []byte) int {
	stride := len(r.mark) - gramSize + 1
	if stride < 1 {
		return bytes.Index(b, r.mark)
	}
	for from := 0; from+len(r.mark) <= len(b); from += stride {
		last := from + stride - 1 // an occurrence that begins between from and last contains the gram at last
		if !r.grams[gramHash(b[last:])] {
			continue
		}
		if at := bytes.Index(b[from:min(last+len(r.mark), len(b))], r.mark); at >= 0 {
			return from + at
		}
	}
	return -1
}

func (r *untilMark) Read(p []byte) (int, error) {
	if r.done {
		return 0, io.EOF
	}
	if _, err := r.in.Peek(len(r.mark)); err != nil {
		return 0, early(err)
	}
	have, _ := r.in.Peek(r.in.Buffered()) // never fails: the bytes are in the buffer
	switch at := r.index(have); {
	case at == 0:
		r.done = true
		_, _ = r.in.Discard(len(r.mark)) // never fails, either
		return 0, io.EOF
	case at > 0:
		have = have[:at]
	default:
		have = have[:len(have)-len(r.mark)+1] // the last bytes may be the beginning of the mark
	}
	n := copy(p, have)
	_, err := r.in.Discard(n)
	return n, err
}
