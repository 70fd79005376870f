package route

import (
	"bytes"
	"slices"

	"kvorum/base/ascii"
)

// A script or function that is called without keys runs on one master, and sees only the keys of this master. It would report success
// for a part of the data. So in a pool with several masters the proxy reads the source first (scriptcalls.go):
//
//	the script calls                        the request
//	KEYS, SCAN, DBSIZE, FLUSHDB, ...        is refused
//	a command with keys                     is treated as one with keys of several servers; a cluster node checks the keys itself
//	anything else                           goes to any master
//	unknown, because EVALSHA names a        gets NOSCRIPT, so that the client sends the source
//	script that the proxy has not seen
//
// A function is judged by the source of its whole library, which a server is asked for.
//
// COMPAT: proxy-keyless: a server runs all of them.

// isKeyless reports whether a request runs a script or a function and names no keys. Codis takes the first argument for the key then.
func isKeyless(r *rule, args [][]byte) bool {
	return r.script && r.way == toKeys && r.first == 0 && len(args) > 2 && string(args[2]) == "0"
}

// serveKeyless does what serveRequest does for a request for which isKeyless holds.
func (s *session) serveKeyless(r *rule, in []byte, from, to int) bool {
	b, args := s.branch, s.loop.request.Args
	mastersUnknown := b.layout.options.follows() && b.all[0] == b.nobody
	if isFunctionCall(r) && len(b.all) > 1 || mastersUnknown {
		if !s.alone() {
			return false
		}
		s.beginRequest(r, args, (*job).runKeyless)
		return true
	}
	if refusal := s.refuseKeyless(r, args, b.scriptReach(r, args), false); refusal != nil {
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
		j.branch.noteScript(args[1])
	}
	return j.execute(r, args, nil)
}

// checkKeyless does what refuseKeyless does, and finds the source of the script or the function.
func (j *job) checkKeyless(r *rule, args [][]byte, placed bool) (refusal []byte) {
	j.awaitMasters()
	if !isFunctionCall(r) || len(j.branch.all) == 1 {
		return j.refuseKeyless(r, args, j.branch.scriptReach(r, args), placed)
	}
	list := func(kind linkKind) []byte {
		return j.runAs(kind, newErrand(j.branch.anyKey(), true, words("FUNCTION", "LIST", "WITHCODE")...))
	}
	libraries := list(linkKind{proto: 2, use: heavy})
	if isError(libraries) && j.kind.login != nil { // the client's user may have a permission that the pool's user lacks
		libraries = list(linkKind{login: j.kind.login, proto: 2, use: heavy})
	}
	if bytes.HasPrefix(libraries, []byte("-NOPERM")) {
		return errorReply("-NOPERM the proxy needs FUNCTION LIST to check a function that is called without keys: pass a key, or allow +function|list")
	}
	if isError(libraries) {
		return libraries
	}
	return j.refuseKeyless(r, args, j.loop.proxy.reachOf(libraryOf(libraries, args[1])), placed)
}

// libraryOf returns the source of the library that has a function, from the reply to FUNCTION LIST WITHCODE; nil if none has it.
func libraryOf(libraries, function []byte) []byte {
	for _, library := range elementsOf(libraries) {
		isWanted := func(f []byte) bool { return bytes.EqualFold(textOf(fieldOf(f, "name")), function) }
		if slices.ContainsFunc(elementsOf(fieldOf(library, "functions")), isWanted) {
			return textOf(fieldOf(library, "library_code"))
		}
	}
	return nil
}

// fieldOf returns the value of a field in a reply that has names and values in turn; null if it lacks the field.
func fieldOf(reply []byte, name string) []byte {
	for pairs := elementsOf(reply); len(pairs) >= 2; pairs = pairs[2:] {
		if string(textOf(pairs[0])) == name {
			return pairs[1]
		}
	}
	return []byte("$-1\r\n")
}

// scriptReach returns what the script of EVAL or EVALSHA calls. It is nil if the proxy does not have the source, and empty where it does
// not matter: with one master, and for a function, which is the business of checkKeyless.
func (b *branch) scriptReach(r *rule, args [][]byte) *reach {
	if len(b.all) == 1 || isFunctionCall(r) {
		return &reach{}
	}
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
	if calls == nil {
		return lineReply("-NOSCRIPT No matching script. Please use EVAL.")
	}
	all := *calls
	if all.indirect {
		for _, arg := range args[3:] {
			s.loop.proxy.noteCall(&all, arg)
		}
	}
	what := "script"
	if isFunctionCall(r) {
		what = "function's library"
	}
	if all.keyspace != nil {
		return lineReply("-CROSSSLOT The " + what + " uses " + nameOf(all.keyspace) + " and the call names no keys, so it would see the keys of one " +
			"master only: send " + nameOf(all.keyspace) + " outside of the script, or pass a key with the hash tag of the keys that it needs")
	}
	if all.keyed == nil || placed || s.branch.layout.options.Kind == Cluster || s.toleratesKeyless(r) {
		return nil
	}
	return lineReply("-CROSSSLOT The " + what + " uses " + nameOf(all.keyed) + " and the call names no keys, so the proxy cannot tell which " +
		"server has them: pass them as keys, not as arguments")
}
