package proxy

import (
	"cmp"

	"kvorum/base/ascii"
	"kvorum/proxy/wire"
)

// A script or function that is called without keys runs on one master, and sees only the keys of this master. It would report success
// for a part of the data. So in a pool with several masters the proxy reads the source first (scriptcalls.go):
//
//	the script calls                   the request
//	KEYS, SCAN, DBSIZE, FLUSHDB, ...   is refused
//	a command with keys                is treated as one with keys of several servers; a cluster node checks the keys itself
//	nothing of these                   goes to any master
//	the proxy cannot tell              goes to any master, and the log has a warning
//
// The proxy cannot tell if a name is computed, if it does not have the source, and for a call in a library with several functions, which
// may belong to another one. A pool that is going to move counts the requests that will fail in the cluster.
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
	if refusal := j.checkKeyless(r, args, false); refusal != nil {
		return refusal
	}
	if r.byText {
		j.noteEval(r, args[1])
	}
	if r.reads && isFunctionCall(r) { // as in toKeys, a read avoids a master that is down
		return j.run(newSubrequest(j.loopPool.anyKey(), true, args...))
	}
	return j.execute(r, args, nil)
}

// checkKeyless does what refuseKeyless does, and finds the source of the script or the function.
func (j *job) checkKeyless(r *rule, args [][]byte, placed bool) (refusal []byte) {
	if j.loopPool.group.Masters[0] == j.loopPool.group.Nobody { // a failover of another master must not delay the call
		j.awaitMasters()
	}
	switch {
	case !j.loopPool.readsScripts():
		return nil
	case isFunctionCall(r):
		return j.refuseKeyless(r, args, j.functions().reach(args[1]), placed)
	}
	return j.refuseKeyless(r, args, j.loopPool.scriptReach(r, args), placed)
}

// scriptReach returns what the script of EVAL or EVALSHA calls.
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
		return &reach{unsure: true}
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
	keyed := calls.keyed
	if placed {
		keyed = nil
	}
	if used := cmp.Or(calls.keyspace, keyed); used != nil && b.layout.options.awaitsMove() {
		b.pool.refused.count(nameOf(r.spec) + " without keys, whose " + what + " uses " + nameOf(used))
	}
	switch {
	case len(b.group.Masters) == 1:
	case calls.keyspace != nil:
		name := nameOf(calls.keyspace)
		return wire.Line("-CROSSSLOT The " + what + " uses " + name + " and the call names no keys, so it would see the keys of one " +
			"master only: send " + name + " outside of the script, or pass a key with the hash tag of the keys that it needs")
	case keyed != nil && b.layout.options.Kind != Cluster && !s.toleratesKeyless(r):
		return wire.Line("-CROSSSLOT The " + what + " uses " + nameOf(keyed) + " and the call names no keys, so the proxy cannot tell which " +
			"server has them: pass them as keys, not as arguments")
	case calls.unsure:
		s.warnOfKeyless(r, args)
	}
	return nil
}

// warnOfKeyless writes to the log, now and then, that a script without keys runs although the proxy cannot tell what it calls.
func (s *session) warnOfKeyless(r *rule, args [][]byte) {
	pool, now := s.loopPool.pool, s.loop.net.Now
	last := pool.scripts.warnedAt.Load()
	if (last == 0 || now-last >= int64(crossPlaceLogInterval)) && pool.scripts.warnedAt.CompareAndSwap(last, now) {
		pool.proxy.log.Warningf("Pool %s: %s %.60q names no keys, and the proxy cannot tell which commands it calls. It sees the keys of one "+
			"master only: if it uses any, pass them as keys", pool.name, nameOf(r.spec), args[1])
	}
}
