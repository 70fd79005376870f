package engine

import (
	"kvorum/command"
	"kvorum/data/keyspace"
)

// Direct replies. A large string goes from the keyspace to the client's socket in one non-blocking write, while its shard
// is locked. Only what the socket does not take is copied, by the DirectWriter or else to the output:
//
//	| header | value                          | CRLF |
//	|<-- taken by the socket -->|<-- worker's output -->|
//
// So nothing refers to the value once the shard is unlocked, and no command that changes, moves or frees it has to know.

const (
	// pipelinedDirectMin is the size in bytes of the smallest direct reply that other requests follow. Smaller ones share a write.
	pipelinedDirectMin = 64 << 10

	// sharedShardNs is how close in time two workers must read large strings of one shard for it to count as shared, and for
	// how long it then does.
	sharedShardNs = 2_000_000
)

// DirectWriter writes replies to a client's socket during Serve. A shard is locked, so its methods must not block.
type DirectWriter interface {
	// MayWriteDirect reports whether a reply of size bytes may reach the client before Serve returns.
	MayWriteDirect(s *command.Session, size int) bool
	// WriteDirect writes the parts of that reply, and returns how many bytes it has written or copied. It keeps no reference.
	WriteDirect(head, value, tail []byte) int
}

// notDirect are the flags of sessions whose replies are read, dropped or reordered after the handler has returned.
const notDirect = command.InExec | command.InScript | command.Internal | command.Replica | command.Monitor |
	command.ReplyOff | command.ReplySkip | command.GetsPushes | command.Tracking

var lineEnd = []byte("\r\n")

// replyLarge implements command.Ctx.ReplyLarge.
func (w *Worker) replyLarge(value []byte) {
	o := &w.out
	if !w.mayReplyDirect(len(value)) {
		o.Bulk(value)
		return
	}
	o.BulkHead(len(value))
	head := o.B
	began := w.e.clock.Ticks()
	sent := w.Direct.WriteDirect(head, value, lineEnd)
	w.time.exclude(w.e.clock.Ticks() - began) // as in Redis, the duration of a command includes no I/O

	w.totals.NetOut += uint64(sent)
	o.replyAt -= sent
	o.fullAt -= sent
	o.B = o.B[:0]
	for _, part := range [...][]byte{head, value, lineEnd} {
		n := min(sent, len(part))
		o.Raw(part[n:])
		sent -= n
	}
	w.reporter.expectReply(o.replySize())
}

// mayReplyDirect reports whether the running command may write a string of size bytes to its client's socket.
func (w *Worker) mayReplyDirect(size int) bool {
	const framingMax = 16 // bytes of the header and the line end
	c, b := &w.ctx, &w.batch
	switch {
	case w.Direct == nil || c.Sess.Flags&notDirect != 0 || b.scripts:
		return false
	case w.out.Size() > 0: // earlier replies go first, and may have to wait for the AOF
		return false
	case size < pipelinedDirectMin && b.running+1 < b.count:
		return false
	case !w.Direct.MayWriteDirect(c.Sess, size+framingMax):
		return false
	}
	reads := &w.e.largeReads[keyspace.ShardOf(c.Keys[0].Hash)]
	return !reads.note(w, w.time.last, w.time.in(sharedShardNs))
}

// largeReads finds out whether several workers read large strings of one shard, as with a hot key. A write to a socket holds
// the lock several times as long as a copy, so these workers copy, and then write in parallel. Guarded by the shard's lock.
type largeReads struct {
	reader      *Worker // the worker that has read last
	recentUntil int64   // ticks until which that read is recent
	sharedUntil int64   // ticks until which the shard counts as shared
}

// note records a read at now that is recent until a later time, and reports whether the shard is shared.
func (r *largeReads) note(reader *Worker, now, until int64) (shared bool) {
	if reader != r.reader && now < r.recentUntil {
		r.sharedUntil = until
	}
	r.reader, r.recentUntil = reader, until
	return now < r.sharedUntil
}
