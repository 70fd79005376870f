package proxy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"kvorum/netloop"
	"kvorum/proxy/wire"
)

// A load balancer that speaks the PROXY protocol begins each connection with the address of the client, in one of two forms:
//
//	PROXY TCP4 192.0.2.1 192.0.2.2 56324 6379\r\n
//	12 bytes of signature | version and command | family | length of the rest, 2 bytes | source, target, their ports | more
//
// With TLS the header comes in plain text before the handshake, so the goroutine of the handshake reads it.

// binaryFixed is the size in bytes of a binary header up to the end of its length.
const binaryFixed = 16

var (
	textSignature   = []byte("PROXY ")
	binarySignature = []byte("\r\n\r\n\x00\r\nQUIT\n")
	errNoHeader     = errors.New("the connection does not begin with a PROXY protocol header")
)

// parseHeader returns the size of the header at the front of the input, 0 if it is not whole yet, and the client's address. The address
// is "" if the load balancer speaks for itself, as in its health checks.
func parseHeader(in []byte) (size int, address string, err error) {
	begins := func(signature []byte) bool { return bytes.HasPrefix(in, signature) || bytes.HasPrefix(signature, in) }
	switch {
	case begins(textSignature):
		return parseTextHeader(in)
	case begins(binarySignature):
		return parseBinaryHeader(in)
	}
	return 0, "", errNoHeader
}

func parseTextHeader(in []byte) (size int, address string, err error) {
	const lineMax = 107
	end := bytes.Index(in[:min(len(in), lineMax)], []byte("\r\n"))
	switch {
	case end < 0 && len(in) < lineMax:
		return 0, "", nil
	case end < 0:
		return 0, "", errNoHeader
	}
	fields := strings.Split(string(in[:end]), " ")
	if fields[1] == "UNKNOWN" {
		return end + 2, "", nil
	}
	if len(fields) != 6 || fields[1] != "TCP4" && fields[1] != "TCP6" {
		return 0, "", errNoHeader
	}
	if fields[1] == "TCP6" {
		fields[2] = "[" + fields[2] + "]"
	}
	from, err := netip.ParseAddrPort(fields[2] + ":" + fields[4])
	if err != nil || from.Addr().Zone() != "" {
		return 0, "", errNoHeader
	}
	return end + 2, from.String(), nil
}

func parseBinaryHeader(in []byte) (size int, address string, err error) {
	const (
		local, proxied = 0x20, 0x21
		inet, inet6    = 1, 2
	)
	if len(in) < binaryFixed {
		return 0, "", nil
	}
	command, family := in[12], in[13]>>4
	if command != local && command != proxied {
		return 0, "", errNoHeader
	}
	if size = binaryFixed + int(binary.BigEndian.Uint16(in[14:])); len(in) < size {
		return 0, "", nil
	}
	if command == local || family != inet && family != inet6 {
		return size, "", nil
	}
	width, rest := 4, in[binaryFixed:size]
	if family == inet6 {
		width = 16
	}
	if len(rest) < 2*width+4 {
		return 0, "", errNoHeader
	}
	ip, _ := netip.AddrFromSlice(rest[:width]) // the width is right
	return size, netip.AddrPortFrom(ip, binary.BigEndian.Uint16(rest[2*width:])).String(), nil
}

// readHeader takes the header of the PROXY protocol from the input if it is whole, and returns how many bytes it has consumed.
func (s *session) readHeader(in []byte) (consumed int) {
	size, address, err := parseHeader(in)
	if err != nil {
		s.loopPool.counts.ClientErrors++
		s.Answer(wire.Error(err.Error()))
		s.End()
		return len(in)
	}
	s.header, s.address = size == 0, address
	return size
}

// introduced is a client with TLS whose header has been read, on its way to an event loop.
type introduced struct {
	pool    *Pool
	address string // as parseHeader returns it
}

// readPreface is netloop.TLS.Preface: it reads the header of the PROXY protocol if the pool wants one.
func (pool *Pool) readPreface(socket io.Reader) (data any, err error) {
	if !pool.wantsHeader.Load() {
		return &introduced{pool: pool}, nil
	}
	var header []byte
	for {
		missing := 1 // the next byte may be the last one of the header, and the handshake needs all that follows
		if len(header) == binaryFixed && bytes.HasPrefix(header, binarySignature) {
			missing = int(binary.BigEndian.Uint16(header[binaryFixed-2:]))
		}
		header = append(header, make([]byte, missing)...)
		if _, err := io.ReadFull(socket, header[len(header)-missing:]); err != nil {
			return nil, fmt.Errorf("the PROXY protocol header is incomplete: %w", err)
		}
		if size, address, err := parseHeader(header); size > 0 || err != nil {
			return &introduced{pool, address}, err
		}
	}
}

// opened makes the session of the client, and returns false if the pool has ended.
func (i *introduced) opened(l *netloop.Loop, c *netloop.Conn) bool {
	c.Data = i.pool
	if !(handler{i.pool.proxy}).Open(l, c) {
		return false
	}
	s := c.Data.(*session)
	s.header, s.address = false, i.address
	return true
}
