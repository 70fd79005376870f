package proxy

import (
	"bytes"
	"os"
	"slices"
	"time"

	"kvorum/base/logx"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// The reply to KEYS begins with the number of all keys, so none of it can be sent before every master has answered, and a master that
// other clients share cannot be made to wait. So the keys of long replies wait in a file without a name. Their order does not matter.
//
//	reply of a master:  header | keys that go to the file | last keys
//	the client gets:    sum of the headers | last keys of all masters | the file

// keyFile has keys of the long replies to one KEYS.
type keyFile struct {
	file   *os.File // nil until a reply is long
	size   int64
	err    error             // why the file lacks keys
	donors []*order.Question // the questions whose keys are in the file
	closed bool
}

// keysInMemory is the size in bytes of a master's reply from which on its keys go to the file.
const keysInMemory = 256 << 10

// Pauses between two pieces of the file, in which the loop serves its other clients. They grow while the client does not read.
const (
	keysPauseMin = time.Millisecond
	keysPauseMax = 100 * time.Millisecond
)

// keysAttemptsMax is how often KEYS asks the masters while keys move in ways that it has not foreseen.
const keysAttemptsMax = 4

// keys serves KEYS. A migrating key is found if its target is asked after its source has answered. So the targets are asked last, and
// afterwards the masters have to confirm that no keys have gone another way.
func (j *job) keys(_ *rule, args [][]byte) []byte {
	before := j.awaitHolders(false)
	last := before.targets()
	for try := 1; ; try++ {
		if problem := before.problem(); problem != nil {
			return problem
		}
		f, e := &keyFile{}, newSubrequest(nil, true, args...)
		e.grown = f.takeKeys
		answers := j.askAllFor(e, last)
		if problem := failure(answers); problem != nil {
			f.close()
			return problem
		}
		more, why := j.askEach(last, e)
		answers = append(answers, more...)
		after := j.awaitHolders(false)
		targets, complete := after.reviewOrder(before, last)
		if complete && !slices.Contains(why, backend.Unable) && f.belongsTo(answers) {
			return j.replyWithKeys(f, answers, last != nil)
		}
		f.close()
		if try == keysAttemptsMax {
			return wire.Line("-TRYAGAIN keys are moving between the masters, so KEYS could miss some: repeat it, or use SCAN")
		}
		j.loopPool.pool.refreshMasters()
		before, last = after, targets
	}
}

// reviewOrder reports whether a request has met every key, if the masters in last got it when the others had answered. before is what
// the masters have said before the request. targets are those that should be last next time.
func (h holders) reviewOrder(before holders, last []*backend.Backend) (targets []*backend.Backend, complete bool) {
	complete = h.problem() == nil
	for _, m := range h.all {
		gained, late := m.gainedSince(before) && !m.IsReplica(), hasAddress(last, m.Backend.Address())
		if gained {
			targets = append(targets, m.Backend)
		}
		if gained && !late || late && m.lostSince(before) {
			complete = false
		}
	}
	return targets, complete
}

// replyWithKeys returns the reply to KEYS, or sends it if it is long, and closes the file. moving says that two masters may have listed
// the same key.
func (j *job) replyWithKeys(f *keyFile, answers [][]byte, moving bool) []byte {
	defer f.close()
	if moving && f.donors == nil {
		return union(nil, answers, nil)
	}
	reply := joined(nil, answers, nil)
	switch {
	case wire.IsError(reply) || f.donors == nil:
		return reply
	case f.err != nil:
		return wire.Error("the reply to KEYS is too long for memory, and cannot be buffered in " + os.TempDir() + ": " + logx.Reason(f.err) + "; use SCAN")
	}
	j.answer(reply)
	j.sendKeys(f)
	return nil
}

// belongsTo reports whether all keys in the file are from some replies. A master that has failed or was replaced may have added others.
func (f *keyFile) belongsTo(answers [][]byte) bool {
	return !slices.ContainsFunc(f.donors, func(q *order.Question) bool {
		return q.Lost || !slices.ContainsFunc(answers, func(a []byte) bool { return &a[0] == &q.Reply[0] })
	})
}

// takeKeys moves the whole keys of a long reply that has not ended to the file. The reply keeps its header.
func (f *keyFile) takeKeys(q *order.Question) {
	if len(q.Reply) < keysInMemory || q.Reply[0] != '*' {
		return
	}
	from := bytes.IndexByte(q.Reply, '\n') + 1
	to := from
	for whole := true; whole && to < len(q.Reply); {
		var c resp.ReplyCutter
		var n int
		if n, whole, _ = c.Next(q.Reply[to:]); whole { // the connection has checked the bytes
			to += n
		}
	}
	if !slices.Contains(f.donors, q) {
		f.donors = append(f.donors, q)
	}
	f.write(q.Reply[from:to])
	q.Reply = slices.Delete(q.Reply, from, to)
}

// write adds keys to the file. After an error, and when the client is gone, the keys are dropped.
func (f *keyFile) write(keys []byte) {
	if f.file == nil && f.err == nil && !f.closed {
		f.file, f.err = namelessFile()
	}
	if f.err == nil && !f.closed {
		_, f.err = f.file.Write(keys)
		f.size += int64(len(keys))
	}
}

func (f *keyFile) close() {
	f.closed = true
	if f.file != nil {
		_ = f.file.Close() // nobody needs what the file has
	}
}

// sendKeys sends the file to the client, as fast as the client reads.
func (j *job) sendKeys(f *keyFile) {
	piece := make([]byte, spoolPiece)
	for at, pause := int64(0), keysPauseMin; at < f.size && !j.canceled; {
		pause = min(2*pause, keysPauseMax)
		if j.backlog() < spoolPiece {
			n, err := f.file.ReadAt(piece[:min(f.size-at, spoolPiece)], at)
			if err != nil {
				j.loop.proxy.log.Warningf("Client %s is disconnected: its reply to KEYS cannot be read in %s: %s", j.remote(), os.TempDir(), logx.Reason(err))
				j.conn.Close()
				return
			}
			j.Relay(piece[:n])
			at, pause = at+int64(n), keysPauseMin
		}
		j.await(j.loop.now()+int64(pause), func() bool { return false })
	}
}
