//go:build linux

package load

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"net"
	"strings"

	"kvorum/base/num"
	"kvorum/resp"
)

// Skimmer is a connection that skips replies and messages instead of decoding them, so that thousands of them leave the CPUs to the
// server. It has no timeout, and is not safe for concurrent use.
type Skimmer struct {
	net.Conn
	in *bufio.Reader

	// EntryID is the last string that was skipped and looks like the ID of a stream entry. It is valid until the next read.
	EntryID []byte
}

// NewSkimmer takes over a connection.
func NewSkimmer(conn net.Conn) *Skimmer { return &Skimmer{Conn: conn, in: bufio.NewReader(conn)} }

// Batch is requests that are sent in one write.
type Batch struct {
	bytes []byte
	count int
}

// BatchOf encodes commands whose words are separated by spaces.
func BatchOf(commands ...string) Batch {
	b := Batch{count: len(commands)}
	for _, command := range commands {
		b.bytes = resp.AppendCommandStrings(b.bytes, strings.Fields(command)...)
	}
	return b
}

// Do sends a batch and skips its replies, and the RESP3 pushes among them. An error reply is returned as an error.
func (s *Skimmer) Do(b Batch) error {
	if b.count == 0 {
		return nil
	}
	_, err := s.Write(b.bytes)
	for left := b.count; err == nil && left > 0; {
		var kind byte
		kind, err = s.Skip()
		if kind != '>' {
			left--
		}
	}
	return err
}

// Skip reads one reply or message, and returns its first byte.
func (s *Skimmer) Skip() (kind byte, err error) {
	line, err := s.in.ReadSlice('\n')
	if err != nil {
		return 0, err
	}
	kind, line = line[0], bytes.TrimSpace(line[1:])
	size, _ := num.ParseInt64(line) // only the kinds below have one
	switch kind {
	case '-':
		err = errors.New(string(line))
	case '$':
		err = s.skipString(int(size))
	case '%':
		err = s.skipElements(2 * size)
	case '*', '>':
		err = s.skipElements(size)
	}
	return kind, err
}

func (s *Skimmer) skipElements(count int64) (err error) {
	for ; err == nil && count > 0; count-- {
		_, err = s.Skip()
	}
	return err
}

func (s *Skimmer) skipString(size int) error {
	const msDigits, idMax = 13, 24
	if size < 0 {
		return nil
	}
	if size > msDigits && size <= idMax {
		if text, err := s.in.Peek(size); err == nil && text[msDigits] == '-' {
			s.EntryID = append(s.EntryID[:0], text...)
		}
	}
	_, err := s.in.Discard(size + len("\r\n"))
	return err
}

// Reset closes a TCP connection, encrypted or not, so that its port is free at once.
func Reset(conn net.Conn) error {
	socket := conn
	if encrypted, ok := conn.(*tls.Conn); ok {
		socket = encrypted.NetConn()
	}
	return errors.Join(socket.(*net.TCPConn).SetLinger(0), conn.Close())
}
