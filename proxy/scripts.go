package proxy

import (
	"bytes"
	"cmp"
	"crypto/sha1"
	"encoding/hex"
	"maps"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/base/ascii"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// A client that has run or loaded a script expects EVALSHA to work for any key, but the server of this key may never have seen the
// script. So the proxy keeps the texts of scripts, and sends one with its first call, or else after NOSCRIPT. scriptspread.go is for the clients of
// other proxies, which do not have the text.

// scriptBytesMax is how many bytes of scripts a pool keeps. See scriptTexts.evict.
const scriptBytesMax = 16 << 20

// scriptOverhead is the bytes that a script takes besides its text.
const scriptOverhead = 200

// scriptTexts are the scripts that the clients of a pool have sent.
type scriptTexts struct {
	cleared atomic.Uint64 // how often scripts were forgotten

	functions atomic.Pointer[functionTable] // nil until it is fetched, and after a change

	mu     sync.Mutex
	texts  map[string][]byte // by name
	loaded map[string][]byte // those of texts that came with SCRIPT LOAD
	uses   map[string]int    // of those of texts that have been called by name: grows with the number of calls
	size   int
}

// scriptsSeen keeps an event loop from computing the name of a script at each call.
type scriptsSeen struct {
	texts   map[string][]byte // the names by text; all are in the pool's scriptTexts
	reaches map[string]*reach // by name, of the scripts that EVALSHA has run without keys
	cleared uint64            // scriptTexts.cleared when texts was begun
}

// seenScripts returns what the event loop knows of the scripts that the pool has now.
func (b *loopPool) seenScripts() *scriptsSeen {
	seen := &b.scripts
	if cleared := b.pool.scripts.cleared.Load(); seen.texts == nil || seen.cleared != cleared {
		*seen = scriptsSeen{map[string][]byte{}, map[string]*reach{}, cleared}
	}
	return seen
}

// noteScript keeps the text of a script, and returns its name.
func (b *loopPool) noteScript(text []byte) []byte {
	seen := b.seenScripts()
	name, known := seen.texts[string(text)]
	if !known {
		name = []byte(b.pool.scripts.add(text, false))
		seen.texts[string(text)] = name
	}
	return name
}

// findScript returns the text of a script that a client has sent, or that the node of a proxy port has; nil if there is none.
func (b *loopPool) findScript(name []byte) []byte {
	text, node := b.pool.scripts.find(name), b.loop.proxy.node
	if text == nil && name != nil && node != nil {
		text = node.script(name)
		if text != nil {
			b.noteScript(text)
		}
	}
	return text
}

// noteEval keeps the text of the client's EVAL or EVAL_RO, and returns its name.
func (s *session) noteEval(r *rule, text []byte) []byte {
	s.evals, s.evalsRO = s.evals || !r.reads, s.evalsRO || r.reads
	g := s.loopPool.group // the reply tells whether the command is still denied
	g.DeniesEval, g.DeniesEvalRO = g.DeniesEval && r.reads, g.DeniesEvalRO && !r.reads
	return s.loopPool.noteScript(text)
}

// asEval returns the EVAL that does what an EVALSHA does, or nil if the script has to go ahead with SCRIPT LOAD. A server never evicts a
// script that was loaded, and some applications generate scripts without end. But a client with a login of its own that sends no
// EVAL may lack the permission.
func (s *session) asEval(r *rule, args [][]byte, text []byte) [][]byte {
	name, uses, denied := "EVAL", s.evals, s.loopPool.group.DeniesEval
	if r.reads {
		name, uses, denied = "EVAL_RO", s.evalsRO, s.loopPool.group.DeniesEvalRO
	}
	asPool := s.kind.Login == nil && s.loop.proxy.node == nil && !denied
	if !uses && !asPool || s.loopPool.pool.scripts.isLoaded(args[1]) {
		return nil
	}
	return append([][]byte{[]byte(name), text}, args[2:]...)
}

// bringScript sees to it that the first call of a script on a connection has its text, if the proxy has it. It returns the words that
// are to be sent instead of loop.request, or nil.
func (s *session) bringScript(r *rule, k *backend.Conn, in []byte) [][]byte {
	b, args := s.loopPool, s.loop.request.Args
	if r.byText {
		k.NoteCall(s.noteEval(r, args[1]), false, b.pool.scripts.cleared.Load())
	}
	if !r.byName {
		return nil
	}
	first, calls := k.NoteCall(args[1], true, b.pool.scripts.cleared.Load())
	if bits.OnesCount64(calls) == 1 { // ever more rarely, since it takes a lock
		b.pool.scripts.noteUse(args[1])
	}
	if !first {
		return nil
	}
	text := b.findScript(args[1])
	if text == nil {
		return nil
	}
	eval := s.asEval(r, args, text)
	if eval == nil {
		s.loop.flush(in)
		k.LoadScript(text)
	}
	return eval
}

// evalsMax is how many scripts a transaction may have so that none is evicted before its end. Servers keep 500.
const evalsMax = 400

// supplyScripts sees to the scripts that the transaction e calls by name, which the server may lack. It returns the calls, by their
// numbers, that are to be sent with the text; other scripts e loads first. A text is sent only once, for a bulk of jobs calls one long
// script thousands of times.
func (j *job) supplyScripts(e *subrequest, queue *txnQueue) (evals map[int][][]byte) {
	if !slices.ContainsFunc(queue.rules, func(r *rule) bool { return r.byName }) {
		return nil
	}
	seen, evals := map[string]bool{}, map[int][][]byte{}
	for i, c := range queue.all() {
		if c.rule.byText {
			seen[string(j.loopPool.noteScript(c.args[1]))] = true
		}
		name := scriptName(c.rule, c.args)
		if name == nil || seen[ascii.Lower(string(name))] {
			continue
		}
		seen[ascii.Lower(string(name))] = true
		text := j.loopPool.findScript(name)
		if text == nil {
			continue
		}
		j.loopPool.pool.scripts.noteUse(name)
		if eval := j.asEval(c.rule, c.args, text); eval != nil {
			evals[i] = eval
		} else {
			e.loadFirst(text)
		}
	}
	if len(seen) <= evalsMax {
		return evals
	}
	for _, eval := range evals {
		e.loadFirst(eval[1])
	}
	return nil
}

// add keeps a text, and returns its name. loaded says that it came with SCRIPT LOAD.
func (t *scriptTexts) add(text []byte, loaded bool) string {
	sum := sha1.Sum(text)
	name := hex.EncodeToString(sum[:])
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.texts[name] == nil {
		if t.size+len(text)+scriptOverhead > scriptBytesMax {
			t.evict()
		}
		if t.texts == nil {
			t.reset()
		}
		t.size += len(text) + scriptOverhead
		t.texts[name] = append([]byte{}, text...)
	}
	if loaded {
		t.loaded[name] = t.texts[name]
	}
	return name
}

// evict forgets all scripts but those that are called most by their names, up to half of the limit. After NOSCRIPT, a client
// repeats a call out of order, or not at all in a transaction. t.mu is held.
func (t *scriptTexts) evict() {
	texts, loaded, uses := t.texts, t.loaded, t.uses
	t.reset()
	for _, name := range slices.SortedFunc(maps.Keys(uses), func(a, b string) int { return cmp.Compare(uses[b], uses[a]) }) {
		size := len(texts[name]) + scriptOverhead
		if t.size+size > scriptBytesMax/2 {
			continue
		}
		t.size += size
		t.texts[name], t.uses[name] = texts[name], uses[name]-uses[name]/4 // what was used long ago makes way for what is used now
		if loaded[name] != nil {
			t.loaded[name] = loaded[name]
		}
	}
	t.cleared.Add(1)
}

// reset forgets all scripts. t.mu is held.
func (t *scriptTexts) reset() {
	t.texts, t.loaded, t.uses, t.size = map[string][]byte{}, map[string][]byte{}, map[string]int{}, 0
}

// allLoaded returns the texts that came with SCRIPT LOAD.
func (t *scriptTexts) allLoaded() [][]byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.loaded))
}

// find returns the text of a script, nil if it is not kept.
func (t *scriptTexts) find(name []byte) []byte {
	if name == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.texts[ascii.Lower(string(name))]
}

// isLoaded reports whether a script came with SCRIPT LOAD.
func (t *scriptTexts) isLoaded(name []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.loaded[ascii.Lower(string(name))] != nil
}

// noteUse notes that a script is called by its name.
func (t *scriptTexts) noteUse(name []byte) {
	key := ascii.Lower(string(name))
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.texts[key] != nil {
		t.uses[key]++
	}
}

func (t *scriptTexts) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reset()
	t.cleared.Add(1)
}

// scriptName returns the name of the script that a request runs, nil if it names none.
func scriptName(r *rule, args [][]byte) []byte {
	if r.byName && len(args) > 1 {
		return args[1]
	}
	return nil
}

// askAvailable returns the replies of the masters that are up; if none is, it waits for a failover. A master that is away gets a script
// when it is asked to run it.
func (j *job) askAvailable(args [][]byte) (answers [][]byte) {
	replies, why := j.askMasters(newSubrequest(nil, true, args...))
	for i, reply := range replies {
		if why[i] == backend.NotRefused && !backend.CannotWork(reply) {
			answers = append(answers, reply)
		}
	}
	switch {
	case answers != nil:
		return answers
	case j.loopPool.layout.options.follows():
		return j.askAll(true, args)
	}
	return replies
}

func (j *job) loadScript(_ *rule, args [][]byte) []byte {
	reply := j.askAvailable(args)[0]
	if !wire.IsError(reply) { // the pool's own user must not load what the client's user may not
		j.loopPool.pool.scripts.add(args[2], true)
		j.sendToReplicas(args)
	}
	return reply
}

func (j *job) flushScripts(_ *rule, args [][]byte) []byte {
	reply := order.First(nil, j.askAll(true, args), nil)
	if !wire.IsError(reply) {
		j.loopPool.pool.scripts.clear()
		j.sendToReplicas(args)
	}
	return reply
}

// killScript serves SCRIPT KILL and FUNCTION KILL.
func (j *job) killScript(_ *rule, args [][]byte) []byte {
	usual := j.kind
	j.kind = backend.Kind{Login: usual.Login, Proto: usual.Proto, Use: backend.Urgent} // messages that come meanwhile need the client's protocol
	defer func() { j.kind = usual }()
	return anySuccess(j.askAll(true, args))
}

// anySuccess returns the reply to a command that kills a script: a server that runs none does not count.
func anySuccess(answers [][]byte) []byte {
	for _, answer := range answers {
		if !bytes.HasPrefix(answer, []byte("-NOTBUSY")) {
			return answer
		}
	}
	return answers[0]
}

// scriptsExist serves SCRIPT EXISTS: a script exists if all masters that are up have it, or if one has it and the proxy can give it to the others.
func (j *job) scriptsExist(_ *rule, args [][]byte) []byte {
	answers := j.askAvailable(args)
	if problem := failure(answers); problem != nil {
		return problem
	}
	names := args[2:]
	holders := make([]int, len(names))
	for _, answer := range answers {
		for i, has := range wire.Elements(answer) {
			if i < len(holders) && bytes.HasPrefix(has, []byte(":1")) {
				holders[i]++
			}
		}
	}
	reply := resp.AppendArrayHead(nil, len(names))
	for i, name := range names {
		if holders[i] == len(answers) || holders[i] > 0 && j.loopPool.findScript(name) != nil {
			reply = append(reply, intReply(1)...)
		} else {
			reply = append(reply, intReply(0)...)
		}
	}
	return reply
}

// showScript returns the source of a script from any server that has it: EVAL leaves a script on one server only.
func (j *job) showScript(_ *rule, args [][]byte) []byte {
	answers := j.askAll(true, args)
	for _, answer := range answers {
		if bytes.HasPrefix(answer, []byte("$")) {
			return answer
		}
	}
	return failure(answers)
}
