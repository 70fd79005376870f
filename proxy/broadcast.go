package proxy

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"slices"

	"kvorum/base/num"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// Commands that every master gets, and how their replies become one.

// awaitMasters waits until the pool has heard who its masters are, for as long as a request may wait.
func (j *job) awaitMasters() {
	b := j.loopPool
	for try := 0; b.layout.options.follows() && (b.layout.held || slices.Contains(b.group.Masters, b.group.Nobody)) && !j.canceled; try++ {
		b.group.Nobody.NoteFailure(j.loop.now())
		until := b.group.Nobody.WaitDeadline(j.since)
		if j.loop.now() >= until {
			return
		}
		j.pause(try, until, b.layout)
	}
}

// awaitRelease waits while a move holds the requests, for as long as a request may wait.
func (j *job) awaitRelease() {
	if j.loopPool.layout.held {
		j.awaitMasters()
	}
}

// askMasters does what askEach does for all masters. They are asked once more if one has not answered because the keys have moved meanwhile.
func (j *job) askMasters(e *subrequest) (replies [][]byte, why []backend.Refusal) {
	for {
		j.awaitMasters()
		tried := j.loopPool.layout
		if replies, why = j.askEach(j.loopPool.group.Masters, e); !slices.Contains(why, backend.Unable) || !j.overtaken(tried) {
			return replies, why
		}
	}
}

// askEach sends a request to some servers at the same time, and returns for each the reply, and why it has not executed the request.
func (j *job) askEach(backends []*backend.Backend, e *subrequest) (replies [][]byte, why []backend.Refusal) {
	replies, why = make([][]byte, len(backends)), make([]backend.Refusal, len(backends))
	conns, questions := make([]*backend.Conn, len(backends)), make([]*order.Question, len(backends))
	kind := *cmp.Or(e.kind, &j.kind)
	for _, p := range backends {
		p.Conn(kind) // missing connections are made side by side
	}
	for i, p := range backends {
		conns[i], replies[i], why[i] = j.readyConn(p, kind, false)
		if conns[i] != nil {
			questions[i] = j.send(conns[i], e)
		}
	}
	for i, k := range conns {
		if k != nil {
			j.awaitReply(k, questions[i])
			replies[i], why[i] = j.result(e, k, questions[i])
			j.executed = j.executed || !e.reads && why[i] == backend.NotRefused
		}
	}
	return replies, why
}

// askAll has all masters execute a request, and returns their replies. The successor of a master that fails meanwhile is asked, too.
func (j *job) askAll(reads bool, args [][]byte) [][]byte {
	return j.askAllFor(newSubrequest(nil, reads, args...), nil)
}

// askAllFor does what askAll does for a subrequest. The servers in except do not get it.
func (j *job) askAllFor(e *subrequest, except []*backend.Backend) [][]byte {
	b := j.loopPool
	answers := map[*backend.Backend][]byte{}
	for try := 0; ; try++ {
		j.awaitRelease()
		tried, masters := b.layout, slices.DeleteFunc(slices.Clone(b.group.Masters), func(p *backend.Backend) bool { return hasAddress(except, p.Address()) })
		open := slices.DeleteFunc(slices.Clone(masters), func(p *backend.Backend) bool { return answers[p] != nil })
		replies, why := j.askEach(open, e)
		var failure []byte
		until := int64(never)
		for i, p := range open {
			if why[i] != backend.Unable {
				answers[p] = replies[i]
				continue
			}
			j.noteOutage()
			p.NoteFailure(j.loop.now())
			failure, until = replies[i], min(until, p.WaitDeadline(j.since))
		}
		if failure == nil {
			var all [][]byte
			for _, p := range masters {
				all = append(all, answers[p])
			}
			return all
		}
		if !tried.options.follows() || j.canceled || j.loop.now() >= until {
			return [][]byte{failure}
		}
		j.pause(try, until, tried)
	}
}

// everywhere serves a command that all masters execute.
func (j *job) everywhere(r *rule, args [][]byte) []byte {
	if r.spec.Name == "swapdb" && j.loopPool.layout.options.hasOneDatabase() {
		return wire.Line(errOneDatabase)
	}
	if r.spec.Name == "swapdb" {
		j.noteRefused("SWAPDB")
	}
	return r.merge(nil, j.askAll(r.reads, args), nil)
}

// flushAll serves FLUSHALL. In a pool whose clients have one database, the other databases belong to somebody else.
func (j *job) flushAll(r *rule, args [][]byte) []byte {
	if j.loopPool.layout.options.hasOneDatabase() {
		args[0] = []byte("FLUSHDB")
	}
	return j.flush(r, args)
}

// flush serves FLUSHDB and FLUSHALL. The targets of a resharding flush last, or keys could move to them from a master that has not
// flushed yet. Those that have got keys in the meantime flush again.
func (j *job) flush(_ *rule, args [][]byte) []byte {
	e, before := newSubrequest(nil, false, args...), j.awaitHolders(true)
	if problem := before.problem(); problem != nil {
		return problem
	}
	targets := before.targets()
	answers := j.askAllFor(e, targets)
	if problem := failure(answers); problem != nil {
		return problem
	}
	last, _ := j.askEach(targets, e)
	after := j.awaitHolders(true)
	if problem := after.problem(); problem != nil {
		return problem
	}
	targets = after.targetsSince(before)
	if before.passOn() || after.passOn() { // the targets have flushed side by side
		targets = slices.Concat(targets, slices.DeleteFunc(after.targets(), func(p *backend.Backend) bool { return slices.Contains(targets, p) }))
	}
	again, _ := j.askEach(targets, e)
	return order.First(nil, slices.Concat(answers, last, again), nil)
}

// failure returns the first answer that is an error, nil if there is none.
func failure(answers [][]byte) []byte {
	if i := slices.IndexFunc(answers, wire.IsError); i >= 0 {
		return answers[i]
	}
	return nil
}

// joined is the order.Merge for arrays: it returns the elements of all.
func joined(dst []byte, answers [][]byte, _ []uint16) []byte {
	if problem := failure(answers); problem != nil {
		return problem
	}
	count := 0
	for i, answer := range answers {
		n, _ := num.ParseInt64(wire.Text(answer)) // the connection has checked the header
		count, answers[i] = count+int(n), answer[bytes.IndexByte(answer, '\n')+1:]
	}
	return slices.Concat(slices.Insert(answers, 0, resp.AppendArrayHead(dst, count))...)
}

// union does what joined does, and leaves out the elements that have come before.
func union(dst []byte, answers [][]byte, _ []uint16) []byte {
	if problem := failure(answers); problem != nil {
		return problem
	}
	var all [][]byte
	for _, answer := range answers {
		all = append(all, wire.Elements(answer)...)
	}
	slices.SortFunc(all, bytes.Compare)
	all = slices.CompactFunc(all, bytes.Equal)
	return append(resp.AppendArrayHead(dst, len(all)), bytes.Join(all, nil)...)
}

// byNumber compares two replies that are numbers.
func byNumber(a, b []byte) int {
	x, _ := num.ParseInt64(wire.Text(a)) // what is no number counts as 0
	y, _ := num.ParseInt64(wire.Text(b))
	return cmp.Compare(x, y)
}

// largest is the order.Merge for numbers of which the largest counts.
func largest(_ []byte, answers [][]byte, _ []uint16) []byte {
	if problem := failure(answers); problem != nil {
		return problem
	}
	return slices.MaxFunc(answers, byNumber)
}

// smallest is the order.Merge for numbers of which the smallest counts.
func smallest(_ []byte, answers [][]byte, _ []uint16) []byte {
	if problem := failure(answers); problem != nil {
		return problem
	}
	return slices.MinFunc(answers, byNumber)
}

// anyOne is the order.Merge for RANDOMKEY.
func anyOne(_ []byte, answers [][]byte, _ []uint16) []byte {
	if problem := failure(answers); problem != nil {
		return problem
	}
	if keys := slices.DeleteFunc(slices.Clone(answers), wire.IsNull); len(keys) > 0 {
		return keys[rand.IntN(len(keys))]
	}
	return answers[0]
}
