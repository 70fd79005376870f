package proxy

import (
	"bytes"
	"cmp"

	"kvorum/base/ascii"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
)

// A script or function that is called without keys runs on one master, and sees only the keys of this master. It would report success
// for a part of the data. So in a pool with several masters the proxy reads the source first (scriptcalls.go):
//
//	the script calls                   the request
//	KEYS, SCAN, DBSIZE, FLUSHDB, ...   is refused
//	a command with keys                is treated as one with keys of several servers; a cluster node checks the keys itself
//	nothing of these                   goes to any master
//	the proxy cannot tell              is refused, unless the keys of a transaction choose the master
//
// The proxy cannot tell if a name is computed, or if it may not list the functions. A function counts with all calls of its library. A script
// whose source no server shows counts as unknown: after NOSCRIPT the client sends the source. A pool that is going to move counts the requests that will fail in the cluster.
//
// COMPAT: proxy-keyless: a server runs all of them.

// isKeyless reports whether a request runs a script or a function and names no keys. Codis takes the first argument for the key then.
func isKeyless(r *rule, args [][]byte) bool {
	return r.script && r.way == toKeys && r.first == 0 && len(args) > 2 && string(args[2]) == "0"
}

// readsScripts reports whether the source of a script without keys matters: the pool has several masters, or is going to.
func (b *loopPool) readsScripts() bool {
	return len(b.group.Masters) > 1 || b.layout.options.awaitsMove()
}

// awaitsMove reports whether the keys are going to move to a cluster, and have not moved yet.
func (o *PoolOptions) awaitsMove() bool { return o.Move != nil && o.Kind != Cluster }

// serveKeyless does what serveRequest does for a request for which isKeyless holds.
func (s *session) serveKeyless(r *rule, in []byte, from, to int) bool {
	b, args := s.loopPool, s.loop.request.Args
	var calls *reach
	switch {
	case b.layout.options.follows() && b.group.Masters[0] == b.group.Nobody: // the masters are not known yet
	case !b.readsScripts():
		calls = &reach{}
	case !isFunctionCall(r):
		calls = b.scriptReach(r, args)
	default:
		if functions := b.cachedFunctions(); functions != nil {
			calls = functions.reach(args[1])
		}
	}
	if calls == nil {
		if !s.alone() {
			return false
		}
		s.beginRequest(r, args, (*job).runKeyless)
		return true
	}
	if refusal := s.refuseKeyless(r, args, calls, false); refusal != nil {
		s.Answer(refusal)
		return true
	}
	s.toKeys(r, in, from, to)
	return true
}

// isFunctionCall reports whether a command that runs scripts is FCALL or FCALL_RO.
func isFunctionCall(r *rule) bool { return !r.byText && !r.byName }

// runKeyless serves a request without keys about which the servers have to be asked first.
func (j *job) runKeyless(r *rule, args [][]byte) []byte {
	refusal, absent := j.checkKeyless(r, args, false)
	if refusal != nil {
		return refusal
	}
	if absent {
		return j.run(newSubrequest(j.loopPool.anyKey(), true, callOfNothing(args)...))
	}
	if r.byText {
		j.noteEval(r, args[1])
	}
	if r.reads && isFunctionCall(r) { // as in toKeys, a read avoids a master that is down
		return j.run(newSubrequest(j.loopPool.anyKey(), true, args...))
	}
	return j.execute(r, args, nil)
}

// callOfNothing returns a call that fails with the server's own error for an unknown script or function. The client's call would run
// unchecked if somebody loaded the code first.
func callOfNothing(args [][]byte) [][]byte {
	const shaDigits = 40
	return append([][]byte{args[0], bytes.Repeat([]byte("-"), shaDigits)}, args[2:]...)
}

// checkKeyless does what refuseKeyless does, and finds the source of the script or the function. absent says that there is none, and that
// callOfNothing has to be sent instead.
func (j *job) checkKeyless(r *rule, args [][]byte, placed bool) (refusal []byte, absent bool) {
	if j.loopPool.group.Masters[0] == j.loopPool.group.Nobody { // a failover of another master must not delay the call
		j.awaitMasters()
	}
	if !j.loopPool.readsScripts() {
		return nil, false
	}
	find := j.findScriptReach
	if isFunctionCall(r) {
		find = j.findFunctionReach
	}
	calls, problem := find(r, args)
	if calls != nil {
		return j.refuseKeyless(r, args, calls, placed), false
	}
	if placed || len(j.loopPool.group.Masters) == 1 {
		return nil, false
	}
	return problem, problem == nil
}

// findScriptReach does what scriptReach does, and asks a server for a source that the proxy lacks. problem says that none has answered.
func (j *job) findScriptReach(r *rule, args [][]byte) (calls *reach, problem []byte) {
	b := j.loopPool
	if calls = b.scriptReach(r, args); calls != nil {
		return calls, nil
	}
	source, problem := j.askForSource("SCRIPT", "SHOW", string(args[1]))
	if bytes.HasPrefix(source, []byte("$")) {
		b.noteScript(wire.Text(source))
	}
	return b.scriptReach(r, args), problem
}

// askForSource returns the reply of a master to a request that shows code, which may be an error; or a problem, if none can answer now.
func (j *job) askForSource(words ...string) (reply, problem []byte) {
	key := j.liveKey(backend.Kind{Proto: 2}, placeholder)
	ask := func(who *backend.Login) []byte {
		return j.runAs(backend.Kind{Login: who, Proto: 2, Use: backend.Heavy}, newSubrequest(key, true, wire.Words(words...)...))
	}
	unavailable := func() bool { return j.canceled || wire.LacksAnswer(reply) || backend.CannotWork(reply) }
	reply = ask(nil)
	if wire.IsError(reply) && !unavailable() && j.kind.Login != nil { // the client's user may have a permission that the pool's user lacks
		reply = ask(j.kind.Login)
	}
	if unavailable() {
		return nil, reply
	}
	return reply, nil
}

// scriptReach returns what the script of EVAL or EVALSHA calls; nil if the proxy does not have its source.
func (b *loopPool) scriptReach(r *rule, args [][]byte) *reach {
	if r.byText {
		return b.loop.proxy.reachOf(args[1])
	}
	seen := b.seenScripts()
	if known := seen.reaches[string(args[1])]; known != nil {
		return known
	}
	text := b.findScript(args[1])
	if text == nil {
		return nil
	}
	found := b.loop.proxy.reachOf(text)
	seen.reaches[ascii.Lower(string(args[1]))] = found
	return found
}

// refuseKeyless returns the error for a request without keys whose script would see only a part of the data, else nil. placed says that
// other commands of a transaction choose the server, so that the keys which the script uses may well be there.
func (s *session) refuseKeyless(r *rule, args [][]byte, calls *reach, placed bool) (refusal []byte) {
	b, what := s.loopPool, "script"
	if isFunctionCall(r) {
		what = "function"
	}
	if calls.shared {
		what = "function's library"
	}
	keyed, unsure := calls.keyed, calls.unsure || calls.hidden
	if placed {
		keyed, unsure = nil, false
	}
	switch used := cmp.Or(calls.keyspace, keyed); {
	case !b.layout.options.awaitsMove():
	case used != nil:
		b.pool.refused.count(nameOf(r.spec) + " without keys, whose " + what + " uses " + nameOf(used))
	case unsure:
		b.pool.refused.count(nameOf(r.spec) + " without keys, whose commands the proxy cannot tell")
	}
	switch {
	case len(b.group.Masters) == 1:
	case calls.keyspace != nil:
		name := nameOf(calls.keyspace)
		return wire.Line("-CROSSSLOT The " + what + " uses " + name + " and the call names no keys, so it would see the keys of one " +
			"master only: send " + name + " outside of the script, or pass a key with the hash tag of the keys that it needs")
	case unsure && calls.hidden:
		return wire.Line("-CROSSSLOT The call names no keys, and the proxy may not read the function, which might see the keys of one " +
			"master only: allow FUNCTION LIST to the proxy's user, or pass a key with the hash tag of the keys that it needs")
	case unsure:
		return wire.Line("-CROSSSLOT The " + what + " computes the name of a command and the call names no keys, so it might see the keys " +
			"of one master only: write the name in redis.call, or pass a key with the hash tag of the keys that it needs")
	case keyed != nil && b.layout.options.Kind != Cluster && !s.toleratesKeyless(r):
		return wire.Line("-CROSSSLOT The " + what + " uses " + nameOf(keyed) + " and the call names no keys, so the proxy cannot tell which " +
			"server has them: pass them as keys, not as arguments")
	}
	return nil
}
