package proxy

import (
	"bytes"
	"hash/crc32"
	"slices"
	"strconv"

	"kvorum/base/num"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// A cursor of HSCAN, SSCAN or ZSCAN holds only at the process that has made it, as one of SCAN does (scan.go). Its stamp depends on nothing
// else, so that the scan goes on while other keys move and other masters fail:
//
//	bit 45: 1 | 13 bits: stamp | 32 bits: cursor of the server
//
// That is at most 14 digits, which a double holds and Lua prints. A server ignores the bits above the size of its table. So the request
// goes on unchanged, also in a transaction, and the cursor works in a script. Only the reply changes: if another
// process has answered than the stamp names, its elements are real ones, but the next cursor leads to the beginning. A cursor without
// bit 45 is a server's own, and is not checked.

const (
	innerBits        = 32
	elementStampBits = 13
	stampedBit       = 1 << (innerBits + elementStampBits)
)

// stampsElements reports whether a request gets a stamped cursor. Pools without failovers pass cursors on, as twemproxy and Codis do.
func (l *layout) stampsElements(r *rule) bool {
	return r.cursor && l.options.follows() && l.options.Kind != Codis
}

// elementStamp returns the upper bits of a cursor of the server behind k. One that hides its run_id counts by its node ID or its address.
func (l *layout) elementStamp(k *backend.Conn) uint64 {
	identity := k.RunID
	if identity == "" {
		identity = k.Backend.Address()
		at := slices.IndexFunc(l.shards, func(sh shard) bool { return sh.master != nil && sh.master.Address == identity })
		if at >= 0 && l.options.Kind == Cluster {
			identity = l.shards[at].id
		}
	}
	return stampedBit | uint64(crc32.ChecksumIEEE([]byte(identity))%(1<<elementStampBits))<<innerBits
}

// elementScan is one call of HSCAN, SSCAN or ZSCAN.
type elementScan struct {
	session *session
	cursor  uint64
	conn    *backend.Conn // has carried the newest attempt; nil if there was none
}

func (s *session) newElementScan(args [][]byte, k *backend.Conn) *elementScan {
	c := &elementScan{session: s, conn: k}
	if len(args) > 2 {
		c.cursor, _ = num.ParseCursor(args[2]) // the server refuses what is no cursor
	}
	return c
}

// scanElements does what forward does for a request for which stampsElements holds. It needs no job, so a pipeline does not wait.
func (s *session) scanElements(r *rule, place int, in []byte) {
	args := s.loop.request.Args
	s.loop.flush(in)
	k, _, _ := s.connFor(r, place)
	if k != nil {
		k.QueryRunID()
	}
	c := s.newElementScan(args, k)
	whole := s.Split(func(dst []byte, answers [][]byte, _ []uint16) []byte { return c.restamp(dst, answers[0]) }, 1)
	whole.Tag = c
	s.sendPart(whole, r, place, resp.AppendCommand(nil, args...))
}

// identified returns the connection of the job's newest reply, with its RunID; nil if there is none.
func (j *job) identified() *backend.Conn {
	k := j.served
	if k != nil {
		j.askRunID(k)
	}
	return k
}

// restamp appends a server's reply as the client gets it.
func (c *elementScan) restamp(dst, reply []byte) []byte {
	next, elements, ok := cutCursor(reply)
	if !ok || c.conn == nil {
		return append(dst, reply...)
	}
	s, mark := c.session, c.session.scanMarkOf(c.cursor)
	stamp, inner := s.loopPool.layout.elementStamp(c.conn), c.cursor%(1<<innerBits)
	checked := c.cursor/stampedBit == 1 && inner != 0
	cursor := next
	switch {
	case checked && (!mark.holdsAt(c.conn) || c.cursor != stamp|inner):
		cursor, next = stamp, 0
	case next != 0 && next < 1<<innerBits:
		cursor = stamp | next
	}
	s.moveScanMark(mark, cursor, next, c.conn)
	return append(appendScanHead(dst, cursor), elements...)
}

// cutCursor returns the cursor and the array of keys or elements in a server's reply; ok is false for an error.
func cutCursor(reply []byte) (cursor uint64, found []byte, ok bool) {
	pair, ok := bytes.CutPrefix(reply, []byte("*2\r\n"))
	if !ok {
		return 0, nil, false
	}
	var cutter resp.ReplyCutter
	n, _, _ := cutter.Next(pair)                                       // the connection has checked the bytes
	cursor, _ = strconv.ParseUint(string(wire.Text(pair[:n])), 10, 64) // what is no number ends the scan of this server
	return cursor, pair[n:], true
}

// appendScanHead appends what precedes the array in the reply to a scan.
func appendScanHead(dst []byte, cursor uint64) []byte {
	var digits [20]byte
	return resp.AppendBulk(resp.AppendArrayHead(dst, 2), strconv.AppendUint(digits[:0], cursor, 10))
}
