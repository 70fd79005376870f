package proxy

import (
	"bytes"
	"hash/crc32"
	"math/bits"
	"slices"
	"strconv"
	"strings"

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
// a node reaches itself by another address than its backends do. If a server hides its run_id, the scan gets a plain stamp, which is made
// from the layout alone, and keeps it.
//
// Keys of a slot that is being migrated leave one master for another, which the scan may have passed, and the layout does not show it.
// So if there are such targets when the last master is done, a second round goes through them. Its cursors have ten more bits, all 0:
//
//	((cursor of the server × number of targets + number of the target) × 1024 + stamp) × 1024
//
// The cursors of a pool with one fixed server are the server's own, and may need all 64 bits. For them, for plain stamps, and for stamps
// that are equal by chance, a session remembers where its newest cursors have come from: scanMark.

const (
	stampBits = 10
	stampMax  = 1<<stampBits - 1
)

// plainStamp returns the stamp for a checksum of a layout; it is never 0.
func plainStamp(checksum uint32) uint64 { return 1 + uint64(checksum)%stampMax }

// scanRound is the servers that a scan goes through.
type scanRound struct {
	layout   *layout
	servers  []*backend.Backend
	checksum uint32 // of the layout and the servers
	second   bool   // the servers are the targets of migrations
}

// firstRound returns the round over all masters.
func (b *loopPool) firstRound() scanRound {
	return scanRound{b.layout, b.group.Masters, b.layout.sharedStamp, false}
}

// secondRound returns the round over the targets of migrations, which may have no servers, or an error reply.
func (j *job) secondRound() (round scanRound, problem []byte) {
	h, l, problem := j.currentHolders()
	round = scanRound{layout: l, checksum: l.sharedStamp, second: true}
	slices.SortFunc(h.all, func(a, b holder) int { return strings.Compare(a.ID, b.ID) }) // all proxies have the same order
	for _, m := range h.all {
		if m.target {
			round.servers = append(round.servers, m.Backend)
			round.checksum = crc32.Update(round.checksum, crc32.IEEETable, []byte(m.ID))
		}
	}
	return round, problem
}

// inSecondRound reports whether a cursor belongs to a second round.
func inSecondRound(cursor uint64) bool { return cursor != 0 && cursor&stampMax == 0 }

// shift returns the number of bits below the stamp.
func (r *scanRound) shift() int {
	if r.second {
		return stampBits
	}
	return 0
}

// decode returns the parts of a cursor: the number of the server, its own cursor, and the stamp.
func (r *scanRound) decode(cursor uint64) (at, inner, stamp uint64) {
	count, position := uint64(len(r.servers)), cursor>>r.shift()>>stampBits
	return position % count, position / count, cursor >> r.shift() & stampMax
}

// encode is the inverse of decode; ok is false if the parts need more than 64 bits.
func (r *scanRound) encode(at, inner, stamp uint64) (cursor uint64, ok bool) {
	count := uint64(len(r.servers))
	return ((inner*count+at)<<stampBits | stamp) << r.shift(), bits.Len64(inner)+bits.Len64(count)+stampBits+r.shift() <= 64
}

// stamp returns the stamp for a cursor of the server behind k. It is never 0, nor the plain stamp that all proxies share.
func (r *scanRound) stamp(k *backend.Conn, inner uint64) uint64 {
	checksum := r.checksum
	if inner != 0 { // 0 means the same to every process
		checksum = crc32.Update(checksum, crc32.IEEETable, []byte(k.RunID))
	}
	return 1 + (plainStamp(r.checksum)+uint64(checksum)%(stampMax-1))%stampMax
}

// check reports whether a cursor that has been sent through k has its meaning there, and whether its stamp is a plain one.
func (r *scanRound) check(cursor uint64, k *backend.Conn) (valid, plain bool) {
	_, inner, stamp := r.decode(cursor)
	identified := inner == 0 || k.RunID != "" // the beginning of a server's scan needs no identity
	if cursor == 0 || identified && cursor > stampMax && stamp == r.stamp(k, inner) {
		return true, false
	}
	plain = stamp == plainStamp(r.checksum)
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
		round, problem := j.roundOf(cursor)
		if problem != nil {
			return problem
		}
		if round.servers == nil { // the migrations are over
			cursor = 0
			continue
		}
		at, inner, stamp := round.decode(cursor)
		args[1] = strconv.AppendUint(nil, inner, 10)
		e, p := newSubrequest(nil, true, args...), round.servers[at]
		j.served = nil
		reply, why := j.attempt(e, p)
		if why != backend.NotRefused && j.prepareAgain(e, p, reply, why, try, round.layout) {
			try++
			continue
		}
		k := j.served
		if k == nil || why != backend.NotRefused {
			return reply
		}
		next, found, ok := cutCursor(reply)
		if inner != 0 || next != 0 {
			j.askRunID(k)
		}
		valid, plain := round.check(cursor, k)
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
		switch {
		case plain: // it is kept
		case next != 0 && k.HidesRunID():
			stamp = plainStamp(round.checksum)
		default:
			stamp = round.stamp(k, next)
		}
		cursor, ok = round.encode(at, next, stamp)
		if !ok {
			return wire.Error("the cursor of server " + p.Server.Title + " is too large for the proxy")
		}
		if at == uint64(len(round.servers)) {
			var ended bool
			cursor, ended, problem = j.afterRound(round)
			if problem != nil {
				return problem
			}
			if cursor == 0 && !ended {
				continue
			}
		}
		if cursor == 0 || next != 0 || len(keys) >= wanted {
			j.moveScanMark(mark, cursor, next, k)
			return append(resp.AppendArrayHead(appendScanHead(nil, cursor), len(keys)), bytes.Join(keys, nil)...)
		}
	}
}

// roundOf returns the round that a cursor belongs to, or an error reply.
func (j *job) roundOf(cursor uint64) (round scanRound, problem []byte) {
	if inSecondRound(cursor) {
		return j.secondRound()
	}
	return j.loopPool.firstRound(), nil
}

// afterRound returns the cursor with which a scan goes on when it has passed all servers of a round, unless it has ended or failed.
func (j *job) afterRound(done scanRound) (cursor uint64, ended bool, problem []byte) {
	next, problem := j.secondRound()
	switch {
	case problem != nil || next.layout.sharedStamp != done.layout.sharedStamp:
		return 0, false, problem
	case done.second || next.servers == nil: // a migration that has begun since the first round has only keys that it has seen
		return 0, true, nil
	}
	cursor, _ = next.encode(0, 0, next.stamp(nil, 0))
	return cursor, false, nil
}

// scanOnlyServer serves SCAN in a pool with one fixed server.
func (j *job) scanOnlyServer(args [][]byte, mark scanMark) []byte {
	for {
		j.served = nil
		reply := j.run(newSubrequest(j.loopPool.anyKey(), true, args...))
		next, _, ok := cutCursor(reply)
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
