package proxy

import (
	"bytes"
	"os"
	"slices"
	"time"

	"kvorum/base/logx"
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

// keys serves KEYS.
func (j *job) keys(_ *rule, args [][]byte) []byte {
	for {
		h := j.awaitHolders(false)
		if h.stranger != "" || h.silent != nil {
			return h.problem()
		}
		f, stamp, e := &keyFile{}, j.loopPool.layout.stamp, newSubrequest(nil, true, args...)
		e.grown = f.takeKeys
		reply := joined(nil, j.askAllFor(e, h.outsiders(), nil), nil)
		replaced := j.loopPool.layout.stamp != stamp || slices.ContainsFunc(f.donors, func(q *order.Question) bool { return q.Lost })
		again := false
		switch {
		case wire.IsError(reply) || f.donors == nil:
		case f.err != nil:
			reply = wire.Error("the reply to KEYS is too long for memory, and cannot be buffered in " + os.TempDir() + ": " + logx.Reason(f.err) + "; use SCAN")
		case replaced: // the file may have keys of a reply that does not count
			again = true
		default:
			j.answer(reply)
			reply = nil
			j.sendKeys(f)
		}
		f.close()
		if !again {
			return reply
		}
	}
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
