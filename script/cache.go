package script

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"kvorum/base/quote"
	"kvorum/script/lua"
)

// Flags say what a script may do, as its first line declares it.
type Flags uint8

// The flags of the first line "#!lua flags=...".
const (
	NoWrites Flags = 1 << iota
	AllowOOM
	AllowStale
	NoCluster
	AllowCrossSlot
	Declared // the script has such a first line: it is checked as a whole before it begins
)

var flagNames = map[string]Flags{
	"no-writes": NoWrites, "allow-oom": AllowOOM, "allow-stale": AllowStale,
	"no-cluster": NoCluster, "allow-cross-slot-keys": AllowCrossSlot,
}

// Script is a compiled script.
type Script struct {
	SHA   string // 40 lower-case hexadecimal digits: its name
	Text  string
	Flags Flags

	code        *lua.Code
	main        lua.Value    // the function that the code is
	keepsToKeys atomic.Int32 // keeps, runsExclusively, or 0 as long as nobody has asked

	loaded bool          // the script came by SCRIPT LOAD and is never evicted
	used   atomic.Uint64 // number of the last use, for eviction
	gone   atomic.Bool   // the cache has forgotten the script
}

// What the engine knows about how a script can run.
const (
	keeps           = 1 + iota // under the locks of its keys
	runsExclusively            // only while no other command runs
)

// KeepsToKeys reports whether the script calls only commands that the engine accepts, as accepts says
// for each place at which it calls one. The answer is computed once.
func (s *Script) KeepsToKeys(accepts func(lua.CommandUse) bool) bool {
	if known := s.keepsToKeys.Load(); known != 0 {
		return known == keeps
	}
	u := s.code.Uses()
	answer := int32(keeps)
	if u.Unknown || u.Long {
		answer = runsExclusively
	}
	for _, c := range u.Calls {
		if answer == keeps && !accepts(c) {
			answer = runsExclusively
		}
	}
	s.keepsToKeys.CompareAndSwap(0, answer)
	return s.keepsToKeys.Load() == keeps
}

// SetExclusive has KeepsToKeys return false from now on: the script has asked for more than its keys.
func (s *Script) SetExclusive() { s.keepsToKeys.Store(runsExclusively) }

// evalMax is how many scripts that came with EVAL are kept.
//
// COMPAT: script-cache: Redis 7.2 keeps all of them; programs that write values into the text of
// their scripts fill its memory. The limit is that of Redis 7.4 and Valkey 8.
const evalMax = 500

// Cache holds compiled scripts by name. The zero value is ready for use.
type Cache struct {
	mu      sync.RWMutex
	scripts map[string]*Script
	evals   []*Script     // scripts that may be evicted, in any order: at most evalMax
	uses    atomic.Uint64 // number of the newest use
	evicted uint64
	bytes   int
}

// NameLen is the length of the name of a script.
const NameLen = 2 * sha1.Size

// Name returns the name of a script: the SHA-1 of its text.
func Name(text []byte) string {
	sum := sha1.Sum(text)
	return hex.EncodeToString(sum[:])
}

// Find returns a script by its name, in upper or lower case, or nil.
func (c *Cache) Find(name []byte) *Script {
	var lower [NameLen]byte
	if len(name) != len(lower) {
		return nil
	}
	for i, b := range name {
		if b >= 'A' && b <= 'Z' {
			b += 'a' - 'A'
		}
		lower[i] = b
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	s := c.scripts[string(lower[:])]
	if s != nil {
		s.used.Store(c.uses.Add(1))
	}
	return s
}

// Again returns the script last if it has the given text and is still in the cache, else nil. It saves
// the computation of the name for a client that sends the same script again and again.
func (c *Cache) Again(last *Script, text []byte) *Script {
	if last == nil || last.Text != string(text) || last.gone.Load() {
		return nil
	}
	last.used.Store(c.uses.Add(1))
	return last
}

// Named is Again for a name in lower case.
func (c *Cache) Named(last *Script, name []byte) *Script {
	if last == nil || last.SHA != string(name) || last.gone.Load() {
		return nil
	}
	last.used.Store(c.uses.Add(1))
	return last
}

// Add returns the script of a text, which it compiles unless the cache has it. load says that the
// script was sent to stay: SCRIPT LOAD. The error is the text of the reply, without "-".
func (c *Cache) Add(text []byte, load bool) (*Script, error) {
	name := Name(text)
	c.mu.RLock()
	s := c.scripts[name]
	c.mu.RUnlock()
	if s == nil {
		var err error
		if s, err = compile(name, string(text)); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if have := c.scripts[name]; have != nil {
		s = have
	} else {
		if c.scripts == nil {
			c.scripts = make(map[string]*Script)
		}
		c.scripts[name] = s
		c.evals = append(c.evals, s)
		c.bytes += len(s.Text)
	}
	if load && !s.loaded {
		s.loaded = true
		c.dropEval(slices.Index(c.evals, s))
	}
	s.used.Store(c.uses.Add(1))
	if len(c.evals) > evalMax {
		c.evict()
	}
	return s, nil
}

// evict forgets the script that was not used for the longest time.
func (c *Cache) evict() {
	at, least := 0, c.evals[0].used.Load()
	for i, s := range c.evals {
		if used := s.used.Load(); used < least {
			at, least = i, used
		}
	}
	oldest := c.evals[at]
	c.dropEval(at)
	delete(c.scripts, oldest.SHA)
	oldest.gone.Store(true)
	c.bytes -= len(oldest.Text)
	c.evicted++
}

// dropEval takes script number i out of those that may be evicted.
func (c *Cache) dropEval(i int) {
	last := len(c.evals) - 1
	c.evals[i] = c.evals[last]
	c.evals[last] = nil
	c.evals = c.evals[:last]
}

// Flush forgets all scripts.
func (c *Cache) Flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.scripts {
		s.gone.Store(true)
	}
	c.scripts, c.evals, c.bytes = nil, nil, 0
}

// Stats returns the number of scripts, the bytes of their texts, and how many were evicted.
func (c *Cache) Stats() (scripts, bytes int, evicted uint64) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.scripts), c.bytes, c.evicted
}

// ForgetEvicted lets the number of evicted scripts begin at 0 again.
func (c *Cache) ForgetEvicted() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evicted = 0
}

// Error is the text of an error reply, without "-".
type Error string

// Error implements error.
func (e Error) Error() string { return string(e) }

func compile(name, text string) (*Script, error) {
	s := &Script{SHA: name, Text: text}
	if strings.HasPrefix(text, "#!") {
		line, _, ok := strings.Cut(text, "\n")
		if !ok {
			return nil, Error("ERR Invalid script shebang")
		}
		var err error
		if s.Flags, err = parseFirstLine(strings.TrimSuffix(line, "\r")); err != nil {
			return nil, err
		}
	}
	var err error
	if s.code, err = lua.Compile("@user_script", s.source()); err != nil {
		return nil, Error("ERR Error compiling script (new function): " + err.Error())
	}
	s.main = s.code.Function()
	return s, nil
}

// FlagsOf returns the flags that the text of a script declares, 0 if it declares none, or wrong ones.
func FlagsOf(text []byte) Flags {
	if len(text) < 2 || text[0] != '#' || text[1] != '!' {
		return 0
	}
	line, _, _ := bytes.Cut(text, []byte{'\n'})
	flags, _ := parseFirstLine(strings.TrimSuffix(string(line), "\r"))
	return flags
}

// Loaded returns the texts of the scripts that were sent to stay.
func (c *Cache) Loaded() (texts []string) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, s := range c.scripts {
		if s.loaded {
			texts = append(texts, s.Text)
		}
	}
	return texts
}

// source returns the program of the script: its text without a first line that is for the server.
func (s *Script) source() string {
	if strings.HasPrefix(s.Text, "#!") {
		return s.Text[strings.IndexByte(s.Text, '\n'):] // the line counts in messages
	}
	return s.Text
}

func parseFirstLine(line string) (Flags, error) {
	words, ok := quote.Words(line)
	if !ok || len(words) == 0 {
		return 0, Error("ERR Invalid engine in script shebang")
	}
	if words[0] != "#!lua" {
		return 0, Error("ERR Unexpected engine in script shebang: " + words[0])
	}
	flags := Declared
	for _, word := range words[1:] {
		list, ok := strings.CutPrefix(word, "flags=")
		if !ok {
			return 0, Error("ERR Unknown lua shebang option: " + word)
		}
		if list == "" {
			continue
		}
		for name := range strings.SplitSeq(list, ",") {
			f, ok := flagNames[name]
			if !ok {
				return 0, Error("ERR Unexpected flag in script shebang: " + name)
			}
			flags |= f
		}
	}
	if flags&NoWrites != 0 {
		flags |= AllowOOM
	}
	return flags, nil
}
