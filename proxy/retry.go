package proxy

import (
	"bytes"
	"slices"

	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/resp"
)

// When a server refuses a request that another one can execute, or the connection ends before a read is answered, package order
// sets the request aside. The client's further requests wait. When all that were on their way have come back, one job sends the
// requests that were set aside again, one after the other.
//
// A pipeline must keep its order for each key, although later requests may have been executed meanwhile:
//
//	SET k 1 (refused)  GET k (answered)    the read is repeated behind the write
//	SET k 1 (refused)  SET k 2 (executed)  the first write cannot be repeated: the client gets its refusal

// Settled implements order.Owner.
func (s *session) Settled() {
	if s.Aside == 0 {
		s.conn.Resume()
	} else if s.job == nil {
		s.begin((*job).sendAgain)
	}
}

// again is a request of a client that has set requests aside.
type again struct {
	order.Entry
	rule   *rule
	args   [][]byte
	keys   [][]byte
	giveUp bool // a later request has changed one of the keys, or may have
}

// sendAgain gives all requests that are set aside their replies.
func (j *job) sendAgain() {
	j.since = 0
	plan := j.planAgain()
	for i, a := range plan {
		j.since = max(j.since, a.Since())
		reply, since := forClient(bytes.Clone(a.Reply()), j.loopPool.layout.settings), a.Since()
		j.noteMissingScript(a, reply)
		j.executed, j.serverCodes = false, nil
		if backend.RefusalOf(a.Reply(), j.loopPool.layout.settings) != backend.NotRefused {
			j.ServerError(a.Reply())
		}
		if isOutage(a.Reply(), j.loopPool.layout.settings) {
			j.held = max(j.held, j.begun-since)
		}
		j.cancelIfAbandoned()
		if !a.giveUp && !j.canceled {
			j.served, j.delayed = nil, j.loop.now()-since
			reply = j.execute(a.rule, a.args, bytes.Clone(a.Reply()))
			if scan, ok := a.Tag().(*elementScan); ok {
				scan.conn = j.identified()
			}
		}
		if j.gone {
			return
		}
		if j.abandoned {
			j.dropAside(plan[i:])
			return
		}
		j.record(a.rule, a.args, since)
		j.closeIfLost(reply)
		if j.isOwnError(reply) {
			j.FinishOwn(a.Entry, reply)
		} else {
			j.Finish(a.Entry, reply)
		}
	}
}

// isOutage reports whether a request was set aside because its server was unavailable. A reason that is no refusal is the proxy's own error.
func isOutage(reason []byte, o *backend.Settings) bool {
	why := backend.RefusalOf(reason, o)
	return why == backend.Unable || why == backend.NotRefused && len(reason) > 0
}

// noteMissingScript has all scripts loaded ahead again if a server lacks one that the proxy has sent.
func (j *job) noteMissingScript(a *again, reply []byte) {
	b := j.loopPool
	if backend.RefusalOf(reply, b.layout.settings) == backend.NoScript && b.findScript(scriptName(a.rule, a.args)) != nil {
		b.masterOf(j.loop.firstKey(a.rule, a.args)).ForgetScripts()
	}
}

// planAgain returns the requests that are set aside, and the reads that have to be repeated behind them.
func (j *job) planAgain() []*again {
	var all []*again
	for _, e := range j.Entries() {
		if a := j.parseAgain(e); a != nil {
			all = append(all, a)
		}
	}
	among := func(keys [][]byte, set map[string]bool) bool {
		return slices.ContainsFunc(keys, func(key []byte) bool { return set[string(key)] })
	}
	changed, perhaps := map[string]bool{}, map[string]bool{}
	for _, a := range slices.Backward(all) {
		reads := a.rule.reads
		a.giveUp = among(a.keys, changed) || !reads && among(a.keys, perhaps)
		for _, key := range a.keys {
			if !reads && !a.Aside() {
				perhaps[string(key)] = true
				changed[string(key)] = changed[string(key)] || !a.Unknown()
			}
		}
	}
	late := map[string]bool{} // keys of the writes that are repeated
	return slices.DeleteFunc(all, func(a *again) bool {
		if !a.Aside() && a.rule.reads && !a.giveUp && among(a.keys, late) {
			j.Reopen(a.Entry)
		}
		if a.Aside() && !a.rule.reads && !a.giveUp {
			for _, key := range a.keys {
				late[string(key)] = true
			}
		}
		return !a.Aside()
	})
}

// parseAgain reads a request of the client's queue; nil if the queue does not have its bytes.
func (j *job) parseAgain(e order.Entry) *again {
	var parser resp.Parser
	var request resp.Request
	if _, ok, _, _ := parser.Next(bytes.Clone(e.Request()), &request, &j.loop.limits); !ok {
		return nil
	}
	r := j.loopPool.ruleOf(request.Args)
	return &again{Entry: e, rule: r, args: request.Args, keys: slices.Clone(j.loop.keysOf(r, request.Args))}
}

// execute has a request executed by the masters of its keys, and returns the reply. refused is the error of an earlier attempt, or nil.
func (j *job) execute(r *rule, args [][]byte, refused []byte) []byte {
	b := j.loopPool
	key := j.loop.firstKey(r, args)
	if r.way == published {
		key = j.liveOutletFor(r, key)
	}
	e := newSubrequest(key, r.reads, args...)
	e.rule, e.args, e.message = r, args, r.way == published
	why := backend.RefusalOf(refused, b.layout.settings)
	switch {
	case len(refused) == 0:
	case e.message && backend.MayHavePublished(refused):
		return refused
	case why == backend.Moved || why == backend.Asked || why == backend.NoScript:
		if !j.prepareAgain(e, b.masterOf(key), refused, why, 0, b.layout) {
			return forClient(refused, b.layout.settings)
		}
	case j.loop.now() >= b.group.WaitDeadline(j.since):
		return refused
	}
	if r.merge == nil || len(args) <= 1+r.step+r.tail || (len(args)-1)%r.step != 0 {
		return j.run(e)
	}
	return j.executeParts(r, args, e)
}

// executeParts does what execute does for a command that may be split. whole is the subrequest for all of the request.
func (j *job) executeParts(r *rule, args [][]byte, whole *subrequest) []byte {
	if o := j.loopPool.layout.options; o.Move != nil || o.Dialect.RetryByKey {
		return j.executeByKey(r, args)
	}
	var p parts
	p.divide(j.loopPool.layout, r.withoutTail(args), r.step)
	if len(p.list) == 1 {
		return j.run(whole)
	}
	return j.runParts(r, args, &p)
}

// runParts has the parts of a request executed one after the other, and returns the reply to the request.
func (j *job) runParts(r *rule, args [][]byte, p *parts) []byte {
	p.write(r, args)
	answers := make([][]byte, len(p.list))
	for i := range p.list {
		answers[i] = j.run(&subrequest{key: p.list[i].key, request: p.list[i].request, count: 1, reads: r.reads})
	}
	return r.merge(nil, answers, p.of)
}
