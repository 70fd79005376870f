package proxy

import (
	"bytes"
	"hash/crc32"
	"math/bits"
	"slices"
	"strconv"

	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// SCAN goes through the masters one after the other. Its cursor has all that it needs, so a client may go on at another proxy:
//
//	(cursor of the server × number of masters + number of the master) × 1024 + stamp
//
// A server's cursor means nothing to another process, which orders its keys by another seed: after a failover, and after a restart. After
// a move, keys may be on a master that the scan has left. So the stamp is made from the layout and from the run_id of the process, and a
// cursor with another stamp begins anew: SCAN may return a key twice, but must not miss one.
//
// Behind a load balancer a scan ends only if all proxies have the same stamp. So in a cluster it is made from node IDs, not from addresses:
// a node reaches itself by another address than its backends do. Older proxies make it from the layout alone, some from addresses. Such a
// plain stamp is accepted and kept, so that a scan ends during a rolling upgrade. A scan also gets one from a server that hides its run_id.
//
// The cursors of a pool with one fixed server are the server's own, and may need all 64 bits. For them, for plain stamps, and for stamps
// that are equal by chance, a session remembers where its newest cursors have come from: scanMark.

const (
	stampBits = 10
	stampMax  = 1<<stampBits - 1
)

// plainStamp returns the stamp for a checksum of a layout; it is never 0.
func plainStamp(checksum uint32) uint64 { return 1 + uint64(checksum)%stampMax }

// scanStamp returns the stamp for a cursor of the server behind k. It is never 0, nor the plain stamp that all proxies share.
func (l *layout) scanStamp(k *backend.Conn, inner uint64) uint64 {
	checksum := l.sharedStamp
	if inner != 0 { // 0 means the same to every process
		checksum = crc32.Update(checksum, crc32.IEEETable, []byte(k.RunID))
	}
	return 1 + (plainStamp(l.sharedStamp)+uint64(checksum)%(stampMax-1))%stampMax
}

// checkStamp reports whether a cursor that has been sent through k has its meaning there, and whether its stamp is a plain one.
func (l *layout) checkStamp(cursor, inner uint64, k *backend.Conn) (valid, plain bool) {
	stamp := cursor & stampMax
	identified := inner == 0 || k.RunID != "" // the beginning of a server's scan needs no identity
	if cursor == 0 || identified && cursor > stampMax && stamp == l.scanStamp(k, inner) {
		return true, false
	}
	plain = stamp == plainStamp(l.sharedStamp) || stamp == plainStamp(l.stamp)
	return plain, plain
}

// scan serves SCAN.
func (j *job) scan(_ *rule, args [][]byte) []byte {
	b := j.loopPool
	cursor, ok := num.ParseCursor(args[1])
	if !ok { // the server says why not
		return j.run(newSubrequest(b.anyKey(), true, args...))
	}
	mark := j.scanMarkOf(cursor)
	if len(b.layout.shards) == 1 && !b.layout.options.follows() {
		return j.scanOnlyServer(args, mark)
	}
	var keys [][]byte
	for try, wanted := 0, scanCount(args); ; {
		l, masters := b.layout, b.group.Masters
		count := uint64(len(masters))
		at, inner := (cursor>>stampBits)%count, (cursor>>stampBits)/count
		args[1] = strconv.AppendUint(nil, inner, 10)
		e := newSubrequest(nil, true, args...)
		j.served = nil
		reply, why := j.attempt(e, masters[at])
		if why != backend.NotRefused && j.prepareAgain(e, masters[at], reply, why, try, l) {
			try++
			continue
		}
		k := j.served
		if k == nil || why != backend.NotRefused {
			return reply
		}
		next, found, ok := parseScanReply(reply)
		if inner != 0 || next != 0 {
			j.askRunID(k)
		}
		valid, plain := l.checkStamp(cursor, inner, k)
		if !mark.holdsAt(k) || !valid {
			cursor = 0
			continue
		}
		if !ok {
			return reply
		}
		keys = append(keys, wire.Elements(found)...)
		if next == 0 {
			at++
		}
		if bits.Len64(next)+bits.Len64(count)+stampBits > 64 {
			return wire.Error("the cursor of server " + masters[at].Server.Title + " is too large for the proxy")
		}
		stamp := l.scanStamp(k, next)
		if plain {
			stamp = cursor & stampMax
		} else if next != 0 && k.HidesRunID() {
			stamp = plainStamp(l.sharedStamp)
		}
		cursor = (next*count+at)<<stampBits | stamp
		if at == count {
			j.awaitMovedSlots()
			cursor = 0
			if b.layout.sharedStamp != l.sharedStamp {
				continue
			}
		}
		if cursor == 0 || next != 0 || len(keys) >= wanted {
			j.moveScanMark(mark, cursor, next, k)
			reply = resp.AppendBulk(resp.AppendArrayHead(nil, 2), strconv.AppendUint(nil, cursor, 10))
			return append(resp.AppendArrayHead(reply, len(keys)), bytes.Join(keys, nil)...)
		}
	}
}

// scanOnlyServer serves SCAN in a pool with one fixed server.
func (j *job) scanOnlyServer(args [][]byte, mark scanMark) []byte {
	for {
		j.served = nil
		reply := j.run(newSubrequest(j.loopPool.anyKey(), true, args...))
		next, _, ok := parseScanReply(reply)
		k := j.served
		if !ok || k == nil {
			return reply
		}
		if mark.conn != nil || next != 0 {
			j.askRunID(k)
		}
		if mark.holdsAt(k) {
			j.moveScanMark(mark, next, next, k)
			return reply
		}
		args[1] = []byte("0")
	}
}

// parseScanReply returns the cursor and the array of keys in a server's reply; ok is false for an error.
func parseScanReply(reply []byte) (cursor uint64, keys []byte, ok bool) {
	pair := wire.Elements(reply)
	if len(pair) != 2 {
		return 0, nil, false
	}
	cursor, _ = strconv.ParseUint(string(wire.Text(pair[0])), 10, 64) // what is no number ends the scan of this server
	return cursor, pair[1], true
}

// askRunID fills in the RunID of a connection, if its server tells it.
func (j *job) askRunID(k *backend.Conn) {
	answered := k.RunID != "" || k.HidesRunID()
	if answered || k.Broken() || k.Closing() || j.canceled {
		return
	}
	q := j.send(k, &subrequest{request: resp.AppendCommandStrings(nil, backend.RunIDRequest...), count: 1, reads: true})
	j.awaitReply(k, q)
	if q.Done && !q.Lost {
		k.NoteRunID(q.Reply)
	}
}

// scanMark says where a cursor has come from that a client has got.
type scanMark struct {
	cursor  uint64
	conn    *backend.Conn // nil if the cursor means the same to every process, or if its origin is not known
	doubted bool          // the scan has begun anew because the server might have restarted
}

// scanMarksMax is the number of unfinished scans that a session remembers.
const scanMarksMax = 16

// scanMarkOf returns the mark of a cursor, or an empty one.
func (s *session) scanMarkOf(cursor uint64) scanMark {
	for _, m := range s.scans {
		if m.cursor == cursor {
			return m
		}
	}
	return scanMark{}
}

// moveScanMark replaces a mark with that of the next cursor, which contains the cursor inner of the server behind k.
func (s *session) moveScanMark(m scanMark, cursor, inner uint64, k *backend.Conn) {
	if i := slices.IndexFunc(s.scans, func(old scanMark) bool { return old.cursor == m.cursor }); i >= 0 {
		s.scans = slices.Delete(s.scans, i, i+1)
	}
	if cursor == 0 {
		return
	}
	if len(s.scans) == scanMarksMax {
		s.scans = slices.Delete(s.scans, 0, 1)
	}
	if inner == 0 {
		k = nil
	}
	s.scans = append(s.scans, scanMark{cursor, k, m.doubted})
}

// holdsAt reports whether the marked cursor may be used with the server behind k. Only the first call for a mark can say no.
//
// Without a run_id, the end of all connections is the only sign of a restart. It counts once in a scan: a server that closes idle
// connections must not keep a slow scan from ending.
func (m *scanMark) holdsAt(k *backend.Conn) bool {
	from := m.conn
	m.conn = nil
	switch {
	case from == nil || from == k:
		return true
	case from.RunID != "" && k.RunID != "":
		return from.RunID == k.RunID
	case m.doubted || from.Backend == k.Backend && from.Witness() != nil:
		return true
	}
	m.doubted = true
	return false
}

// scanCount returns how many keys a request of SCAN asks for.
func scanCount(args [][]byte) int {
	count := int64(10)
	for i := 2; i+1 < len(args); i += 2 {
		if ascii.EqualFold(args[i], "count") {
			count, _ = num.ParseInt64(args[i+1]) // the server refuses what is no number
		}
	}
	return int(count)
}
