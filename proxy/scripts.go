package proxy

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"maps"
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
// script. So the proxy keeps the texts of scripts, and loads one ahead, or else after NOSCRIPT. scriptspread.go is for the clients of
// other proxies, which do not have the text.

// scriptBytesMax is how many bytes of scripts a pool keeps. See scriptTexts.makeRoom.
const scriptBytesMax = 16 << 20

// scriptOverhead is the bytes that a script takes besides its text.
const scriptOverhead = 200

// scriptTexts are the scripts that the clients of a pool have sent.
type scriptTexts struct {
	cleared  atomic.Uint64 // how often scripts were forgotten
	warnedAt atomic.Int64  // netloop.Server.Mono of the newest warning of warnOfKeyless; 0: there is none

	functions atomic.Pointer[functionTable] // nil until it is fetched, and after a change

	mu     sync.Mutex
	texts  map[string][]byte // by name
	loaded map[string][]byte // those of texts that came with SCRIPT LOAD
	needed map[string]bool   // those of texts that transactions have called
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

// loadAhead sends the text of a script before its first call on a connection, if the proxy has it.
func (s *session) loadAhead(r *rule, k *backend.Conn, in []byte) {
	b, script := s.loopPool, s.loop.request.Args[1]
	if r.byText {
		k.NoteCall(b.noteScript(script), b.pool.scripts.cleared.Load())
	}
	if !r.byName || !k.NoteCall(script, b.pool.scripts.cleared.Load()) {
		return
	}
	if text := b.findScript(script); text != nil {
		s.loop.flush(in)
		k.LoadScript(text)
	}
}

// add keeps a text, and returns its name. loaded says that it came with SCRIPT LOAD.
func (t *scriptTexts) add(text []byte, loaded bool) string {
	sum := sha1.Sum(text)
	name := hex.EncodeToString(sum[:])
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.texts[name] == nil {
		if t.size+len(text)+scriptOverhead > scriptBytesMax {
			t.makeRoom()
		}
		if t.texts == nil {
			t.texts, t.loaded, t.needed = map[string][]byte{}, map[string][]byte{}, map[string]bool{}
		}
		t.size += len(text) + scriptOverhead
		t.texts[name] = append([]byte{}, text...)
	}
	if loaded {
		t.loaded[name] = t.texts[name]
	}
	return name
}

// makeRoom forgets all scripts but the needed ones, and these, too, beyond half of the limit. Clients cope with NOSCRIPT, but not
// in a transaction. t.mu is held.
func (t *scriptTexts) makeRoom() {
	t.size = 0
	for name, text := range t.texts {
		if size := len(text) + scriptOverhead; t.needed[name] && t.size+size <= scriptBytesMax/2 {
			t.size += size
			continue
		}
		delete(t.texts, name)
		delete(t.loaded, name)
		delete(t.needed, name)
	}
	t.cleared.Add(1)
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

// need notes that a transaction calls a script.
func (t *scriptTexts) need(name []byte) {
	key := ascii.Lower(string(name))
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.texts[key] != nil {
		t.needed[key] = true
	}
}

func (t *scriptTexts) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.texts, t.loaded, t.needed, t.size = nil, nil, nil, 0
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
		j.tellReplicas(args)
	}
	return reply
}

func (j *job) flushScripts(_ *rule, args [][]byte) []byte {
	reply := order.First(nil, j.askAll(true, args), nil)
	if !wire.IsError(reply) {
		j.loopPool.pool.scripts.clear()
		j.tellReplicas(args)
	}
	return reply
}

// killScript serves SCRIPT KILL and FUNCTION KILL.
func (j *job) killScript(_ *rule, args [][]byte) []byte {
	usual := j.kind
	j.kind = backend.Kind{Login: usual.Login, Proto: usual.Proto, Use: backend.ScriptKills} // messages that come meanwhile need the client's protocol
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
