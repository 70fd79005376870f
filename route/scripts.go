package route

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/base/ascii"

	"kvorum/resp"
	"kvorum/route/order"
)

// A client that has run or loaded a script expects EVALSHA to work for any key, but the server of this key may never have seen the
// script. So the proxy keeps the texts of scripts, and loads one where it is missing.

// scriptBytesMax is how many bytes of scripts a pool keeps. Beyond it the pool forgets all of them: clients cope with NOSCRIPT.
const scriptBytesMax = 16 << 20

// scriptTexts are the scripts that the clients of a pool have sent.
type scriptTexts struct {
	cleared atomic.Uint64 // how often all were forgotten

	mu    sync.Mutex
	texts map[string][]byte // by name
	size  int
}

// scriptsSeen keeps an event loop from computing the name of a script at each call.
type scriptsSeen struct {
	texts   map[string]struct{} // all are in the pool's scriptTexts
	cleared uint64              // scriptTexts.cleared when texts was begun
}

// noteScript keeps the text of a script.
func (b *branch) noteScript(text []byte) {
	all, seen := &b.pool.scripts, &b.scripts
	if cleared := all.cleared.Load(); seen.texts == nil || seen.cleared != cleared {
		*seen = scriptsSeen{map[string]struct{}{}, cleared}
	}
	if _, known := seen.texts[string(text)]; !known {
		seen.texts[string(text)] = struct{}{}
		all.add(text)
	}
}

func (t *scriptTexts) add(text []byte) {
	const overhead = 200 // bytes that a script takes besides its text
	sum := sha1.Sum(text)
	name := hex.EncodeToString(sum[:])
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.texts[name] != nil {
		return
	}
	if t.size += len(text) + overhead; t.size > scriptBytesMax {
		t.texts, t.size = nil, len(text)+overhead
		t.cleared.Add(1)
	}
	if t.texts == nil {
		t.texts = map[string][]byte{}
	}
	t.texts[name] = append([]byte{}, text...)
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

func (t *scriptTexts) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.texts, t.size = nil, 0
	t.cleared.Add(1)
}

// scriptName returns the name of the script that a request runs, nil if it names none.
func scriptName(r *rule, args [][]byte) []byte {
	if r.byName && len(args) > 1 {
		return args[1]
	}
	return nil
}

func (j *job) loadScript(_ *rule, args [][]byte) []byte {
	j.branch.noteScript(args[2])
	// A master that is away gets the script when it is asked to run it.
	replies, why := j.askMasters(newErrand(nil, true, args...))
	return replies[max(slices.Index(why, notRefused), 0)]
}

func (j *job) flushScripts(_ *rule, args [][]byte) []byte {
	reply := order.First(nil, j.askAll(true, args), nil)
	if !isError(reply) {
		j.branch.pool.scripts.clear()
	}
	return reply
}

// killScript serves SCRIPT KILL and FUNCTION KILL.
func (j *job) killScript(_ *rule, args [][]byte) []byte {
	usual := j.kind
	j.kind = linkKind{login: usual.login, proto: usual.proto, use: kills} // messages that come meanwhile need the client's protocol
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

// scriptsExist serves SCRIPT EXISTS: a script exists if all masters have it, or if one has it and the proxy can give it to the others.
func (j *job) scriptsExist(_ *rule, args [][]byte) []byte {
	answers := j.askAll(true, args)
	if problem := failure(answers); problem != nil {
		return problem
	}
	names := args[2:]
	holders := make([]int, len(names))
	for _, answer := range answers {
		for i, has := range elementsOf(answer) {
			if i < len(holders) && bytes.HasPrefix(has, []byte(":1")) {
				holders[i]++
			}
		}
	}
	reply := resp.AppendArrayHead(nil, len(names))
	for i, name := range names {
		if holders[i] == len(answers) || holders[i] > 0 && j.branch.pool.scripts.find(name) != nil {
			reply = append(reply, intReply(1)...)
		} else {
			reply = append(reply, intReply(0)...)
		}
	}
	return reply
}
