package proxy

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"kvorum/base/num"
	"kvorum/proxy/backend"
	"kvorum/proxy/move"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// A server's WAIT is about the writes of the connection that sends it, and holds that connection up. The client's writes went through
// a shared connection, so the proxy first makes a change on a private connection, which comes behind them in the server's stream, and then sends
// WAIT there. The change is a key that one transaction sets and deletes: no client can read it. If the user may not write that key,
// WAIT still works on a kvorum server, which needs no such change.
//
// COMPAT: proxy-wait: the servers see this change.

// noteWrite remembers that a connection has carried a write of the client. It takes the place of the server's earlier connection
// only if both are known to be to the same process.
func (s *session) noteWrite(k *backend.Conn) {
	i := slices.IndexFunc(s.wrote, func(old *backend.Conn) bool { return old.Backend == k.Backend })
	if i < 0 {
		s.wrote = append(s.loopPool.withoutFormerMasters(s.wrote), k)
		return
	}
	switch witness := s.wrote[i].Witness(); {
	case witness != nil && witness.Unused():
	case witness == nil || !witness.Ready():
		k = s.wrote[i]
	case !witness.Overlaps(k):
		k = witness
	}
	s.wrote[i] = k
}

// withoutFormerMasters bounds the connections that a client has written through: one of a former master says all that WAIT has to know.
func (b *loopPool) withoutFormerMasters(wrote []*backend.Conn) []*backend.Conn {
	if len(wrote) <= 2*len(b.masters) {
		return wrote
	}
	former := 0
	return slices.DeleteFunc(wrote, func(k *backend.Conn) bool {
		if slices.Contains(b.masters, k.Backend) {
			return false
		}
		former++
		return former > 1
	})
}

// mayBeLost reports whether the server of a connection may have lost the writes that the connection has carried.
func (b *loopPool) mayBeLost(k *backend.Conn) bool {
	return k.Witness() == nil || !slices.Contains(b.masters, k.Backend)
}

// confirmation is what WAIT or WAITAOF has found out about the writes that session.wrote no longer has.
type confirmation struct {
	counts  []int64            // numbers that hold for all of them: one of WAIT, or two of WAITAOF
	masters []*backend.Backend // which have got them
}

// satisfies reports whether the earlier writes have the acknowledgements that a request asks for.
func (c *confirmation) satisfies(args [][]byte) bool {
	return c != nil && len(c.counts) == len(args)-2 && isEnough(c.counts, args)
}

// isEnough reports whether the numbers of a reply to WAIT or WAITAOF reach those of the request.
func isEnough(counts []int64, args [][]byte) bool {
	for i, n := range counts {
		if wanted, _ := num.ParseInt64(args[1+i]); n < wanted {
			return false
		}
	}
	return true
}

// waitInTxnMax is how long WAIT waits in a transaction, where a server does not wait at all. The proxy's own change needs some time.
const waitInTxnMax = 20 * time.Millisecond

// waitForReplicas serves WAIT and WAITAOF: each number of the reply is the smallest one of all servers that the client has written to.
func (j *job) waitForReplicas(r *rule, args [][]byte) []byte {
	if j.doubted { // no answer will ever confirm that write; a server that has failed would have closed the connection, too
		j.final = true
		return noAcknowledgements(r)
	}
	b, t := j.loopPool, j.timeoutOf(r, args)
	if j.executing != nil && !t.broken {
		t.until = min(t.until, j.loop.now()+int64(waitInTxnMax))
	}
	j.awaitRelease()
	wrote, tried := j.wrote, b.layout
	j.wrote = nil
	var backends []*backend.Backend
	written := map[*backend.Backend]*backend.Conn{}
	unsure := false // a master has failed since a write: its successor may not have the write
	for _, k := range wrote {
		if b.mayBeLost(k) {
			unsure = true
		} else {
			backends, written[k.Backend] = append(backends, k.Backend), k
		}
	}
	all := b.withConfirmed(backends, j.confirmed)
	var least []int64
	switch {
	case backends == nil:
		j.awaitMasters()
		backends = b.group.Masters
	case !j.confirmed.satisfies(args):
		backends = all
	case len(all) > len(backends): // the other masters need not be asked, and may be down
		least = slices.Clone(j.confirmed.counts)
	}
	for _, p := range backends {
		counts, problem, failed := j.waitAt(p, args, &t, func(k *backend.Conn) { unsure = unsure || !j.sameProcess(written[p], k) })
		if problem != nil {
			j.wrote = wrote
			if j.overtaken(tried) && !bytes.HasPrefix(problem, []byte(errUnblocked)) {
				return j.waitForReplicas(r, args)
			}
			if failed && !t.broken {
				return noAcknowledgements(r)
			}
			return problem
		}
		if least == nil {
			least = counts
		}
		for i := range min(len(least), len(counts)) {
			least[i] = min(least[i], counts[i])
		}
	}
	switch replicas, _ := num.ParseInt64(args[len(args)-2]); {
	case unsure:
		j.wrote, j.doubted = []*backend.Conn{{Backend: b.group.Nobody, Lost: true}}, true // a hot restart carries it
		return noAcknowledgements(r)
	case replicas == 0 || !isEnough(least, args):
		j.wrote = wrote // the client may ask again, or for replicas
	default:
		j.wrote, j.confirmed = nil, &confirmation{least, all}
	}
	reply := []byte(nil)
	if len(least) > 1 {
		reply = resp.AppendArrayHead(nil, len(least))
	}
	for _, n := range least {
		reply = append(reply, intReply(n)...)
	}
	return reply
}

// withConfirmed returns some masters and those of a confirmation, which may be nil, that are still masters.
func (b *loopPool) withConfirmed(masters []*backend.Backend, c *confirmation) []*backend.Backend {
	if c == nil {
		return masters
	}
	all := slices.Clone(masters)
	for _, p := range c.masters {
		if slices.Contains(b.masters, p) && !slices.Contains(all, p) {
			all = append(all, p)
		}
	}
	return all
}

// sameProcess reports whether a connection that has just been answered is to the process that has got the writes of another one.
// wrote is nil if there were none.
func (j *job) sameProcess(wrote, k *backend.Conn) bool {
	if wrote == nil {
		return true
	}
	witness := wrote.Witness()
	switch {
	case witness == nil:
		return false
	case witness.Unused() || witness.Overlaps(k):
		return true
	case witness.Kind.Use == backend.Private:
		witness = witness.Deputy()
		if witness == nil {
			return false
		}
	}
	q := j.probe(witness)
	return j.await(j.loopPool.group.WaitDeadline(j.loop.now()), func() bool { return q.Done }) && !q.Lost
}

// noAcknowledgements returns the reply to WAIT or WAITAOF when a master has failed: its successor may not have the client's writes.
func noAcknowledgements(r *rule) []byte {
	if r.spec.Name == "waitaof" {
		return []byte("*2\r\n:0\r\n:0\r\n")
	}
	return intReply(0)
}

// waitAt sends WAIT or WAITAOF to one master, and returns the numbers of its reply, or an error reply. failed says that the reason for
// the error is a master that is down or has been demoted. answered is given the connection if there are numbers.
func (j *job) waitAt(p *backend.Backend, args [][]byte, t *timeout, answered func(*backend.Conn)) (counts []int64, problem []byte, failed bool) {
	k, problem, why := j.readyConn(p, j.kind, true)
	if k == nil {
		return nil, problem, why == backend.Unable && !p.Rejects()
	}
	defer k.Release()
	if !k.WaitsForAll {
		if problem, failed := j.mark(k); problem != nil {
			if failed || !j.isKvorumServer(k) {
				return nil, problem, failed
			}
			k.WaitsForAll = true // each further attempt would enter the server's ACL LOG
		}
	}
	w := j.waiter
	if w == nil {
		w = &waiter{}
	}
	if w.unblocked {
		t.until = 0
	}
	if t.until != never {
		args[t.at] = t.rest(j.loop.now())
	}
	e := newSubrequest(nil, false, args...)
	q := j.send(k, e)
	if j.executing != nil { // a client that counts as blocked would get messages before the reply to EXEC
		j.awaitReply(k, q)
	} else {
		j.awaitWaiting(k, q, w, t, nil)
	}
	reply, why := j.result(e, k, q)
	if wire.IsError(reply) {
		demoted := bytes.Contains(reply, []byte("cannot be used with replica instances"))
		return nil, reply, q.Lost || why == backend.Unable || demoted
	}
	numbers := wire.Elements(reply)
	if numbers == nil {
		numbers = [][]byte{reply}
	}
	for _, text := range numbers[:min(len(numbers), len(args)-1)] {
		n, _ := num.ParseInt64(wire.Text(text)) // what is no number counts as no replica
		counts = append(counts, n)
	}
	answered(k)
	return counts, nil, false
}

// mark makes a change through a private connection, or returns an error reply. failed is as for waitAt.
func (j *job) mark(k *backend.Conn) (problem []byte, failed bool) {
	const slotsMax, keysMax = 8, 1 << 16 // slots that are tried, since some may be moving; names that are tried for them
	problem = wire.Error("server " + k.Backend.Server.Title + " is not the master any more")
	for n, slots := 0, 0; n < keysMax && slots < slotsMax && !j.canceled; n++ {
		key := []byte(move.WaitKeyPrefix + strconv.Itoa(n))
		if j.loopPool.layout.options.Kind == Cluster && j.loopPool.masterOf(key) != k.Backend {
			continue
		}
		slots++
		request := resp.AppendCommand(bytes.Clone(multiRequest), []byte("SET"), key, nil)
		request = append(resp.AppendCommand(request, []byte("DEL"), key), execRequest...)
		e := &subrequest{request: request, count: 4}
		q := j.send(k, e)
		j.awaitReply(k, q)
		reply, why := j.result(e, k, q)
		if !wire.IsError(reply) {
			return nil, false
		}
		problem = wire.Error("the proxy cannot wait for replicas, because it may not write the key " + string(key) + ": " + string(wire.ErrorText(reply)))
		if why != backend.Moved && why != backend.Asked {
			return problem, q.Lost || why == backend.Unable || backend.IsWithheld(reply)
		}
	}
	return problem, true
}

// isKvorumServer asks whether a connection leads to kvorum. Unlike INFO, COMMAND is in the same ACL category as WAIT. Only a cluster
// and Sentinels are sure to name servers: the backend of another pool may be a proxy, which would pass the question on.
func (j *job) isKvorumServer(k *backend.Conn) bool {
	if kind := j.loopPool.layout.options.Kind; kind != Cluster && kind != Sentinels {
		return false
	}
	name := []byte("syncgroup")
	e := newSubrequest(nil, true, []byte("COMMAND"), []byte("INFO"), name)
	q := j.send(k, e)
	j.awaitReply(k, q)
	reply, _ := j.result(e, k, q)
	return !wire.IsError(reply) && bytes.Contains(reply, name)
}

// isMark reports whether a key, or the channel or the text of a keyspace event, is about the change that WAIT makes.
func isMark(b []byte) bool { return bytes.Contains(b, []byte(move.WaitKeyPrefix)) }
