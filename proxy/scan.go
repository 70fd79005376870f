package proxy

import (
	"bytes"
	"math/bits"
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
// The stamp is made from the layout. After a failover a server's cursor means nothing, and after a move keys may be on a master that
// the scan has left. So a cursor with another stamp begins anew: SCAN may return a key twice, but must not miss one. Behind a load
// balancer a scan ends only if all proxies have the same stamp. So in a cluster it is made from node IDs, not from addresses: a node
// reaches itself by another address than its backends do. Older proxies make it from addresses. Their stamp is accepted and kept, so that a
// scan ends during a rolling upgrade.

const stampBits = 10

// scanStamp returns the stamp for a checksum of a layout; it is never 0.
func scanStamp(checksum uint32) uint64 { return 1 + uint64(checksum)%(1<<stampBits-1) }

// scan serves SCAN.
func (j *job) scan(_ *rule, args [][]byte) []byte {
	b := j.loopPool
	cursor, ok := num.ParseCursor(args[1])
	if !ok || len(b.layout.shards) == 1 && !b.layout.options.follows() { // the server's cursor is good, or the server says why not
		return j.run(newSubrequest(b.anyKey(), true, args...))
	}
	var keys [][]byte
	for try, wanted := 0, scanCount(args); ; {
		l, masters := b.layout, b.group.Masters
		stamp := cursor & (1<<stampBits - 1)
		if stamp != scanStamp(l.sharedStamp) && stamp != scanStamp(l.stamp) {
			cursor, stamp = 0, scanStamp(l.sharedStamp)
		}
		count := uint64(len(masters))
		at, inner := (cursor>>stampBits)%count, (cursor>>stampBits)/count
		args[1] = strconv.AppendUint(nil, inner, 10)
		e := newSubrequest(nil, true, args...)
		reply, why := j.attempt(e, masters[at])
		if why != backend.NotRefused && j.prepareAgain(e, masters[at], reply, why, try, l) {
			try++
			continue
		}
		pair := wire.Elements(reply)
		if len(pair) != 2 {
			return reply
		}
		keys = append(keys, wire.Elements(pair[1])...)
		if inner, _ = strconv.ParseUint(string(wire.Text(pair[0])), 10, 64); inner == 0 { // what is no number ends the scan of this server
			at++
		}
		if bits.Len64(inner)+bits.Len64(count)+stampBits > 64 {
			return wire.Error("the cursor of server " + masters[at].Server.Title + " is too large for the proxy")
		}
		cursor = (inner*count+at)<<stampBits | stamp
		if at == count {
			j.awaitMovedSlots()
			if b.layout.sharedStamp == l.sharedStamp {
				cursor = 0
			}
		}
		if cursor == 0 || inner != 0 || len(keys) >= wanted {
			reply = resp.AppendBulk(resp.AppendArrayHead(nil, 2), strconv.AppendUint(nil, cursor, 10))
			return append(resp.AppendArrayHead(reply, len(keys)), bytes.Join(keys, nil)...)
		}
	}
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
