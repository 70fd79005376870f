package quorum

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/anishathalye/porcupine"
)

// The histories are about objects. Each one is a register, a counter, a list and a lock with a TTL, all in one slot.

// kind is a kind of operation.
type kind uint8

const (
	set kind = iota
	get
	incr
	push
	pop
	swapInTransaction // replaces the register and raises the counter
	swapInScript
	readAll
	swapInFunction
	takeLock // sets the lock unless it exists; it expires by itself
	readLock
	erase // deletes all keys of the object, as FLUSHALL does, too
	kinds
)

// Mixes of operations, from which clients draw.
var (
	basicMix = []kind{set, get, incr, push, pop, swapInTransaction, swapInScript, readAll}
	fullMix  = append([]kind{takeLock, readLock, swapInFunction}, basicMix...)
	queueMix = []kind{push, pop, pop, erase, readAll} // most of the time the object has no key
)

// reads reports whether operations of a kind change nothing.
func (k kind) reads() bool { return k == get || k == readAll || k == readLock }

// instance names the keys that have one history. The generations of an object share its slot.
type instance struct{ object, generation int }

// operation is what a client asks.
type operation struct {
	kind kind
	instance
	value string
}

// unknown is the outcome of an operation that may or may not have happened.
const unknown = "?"

const swapScript = "return {redis.call('getset', KEYS[1], ARGV[1]), redis.call('incr', KEYS[2])}"

// lockMs is the TTL of a lock.
const lockMs = "60"

// library returns the functions that clients call. Its function version tells which FUNCTION LOAD a server has seen last.
func library(version int) string {
	return fmt.Sprintf(`#!lua name=objects
redis.register_function('swap', function(KEYS, ARGV) %s end)
redis.register_function{function_name='version', callback=function() return %d end, flags={'no-writes'}}`, swapScript, version)
}

// tag returns what the keys of an object begin with.
func tag(object int) string { return fmt.Sprintf("{%d}", object) }

// requests returns the requests of an operation. The reply to the last one is its outcome.
func (o operation) requests() [][]string {
	prefix := tag(o.object)
	if o.generation > 0 {
		prefix += strconv.Itoa(o.generation)
	}
	r, c, l, lock := prefix+"r", prefix+"c", prefix+"l", prefix+"lock"
	return [kinds][][]string{
		set: {{"SET", r, o.value}}, get: {{"GET", r}}, incr: {{"INCR", c}}, push: {{"RPUSH", l, o.value}}, pop: {{"LPOP", l}},
		swapInTransaction: {{"MULTI"}, {"GETSET", r, o.value}, {"INCR", c}, {"EXEC"}},
		swapInScript:      {{"EVAL", swapScript, "2", r, c, o.value}},
		readAll:           {{"MULTI"}, {"MGET", r, c}, {"LLEN", l}, {"EXEC"}},
		swapInFunction:    {{"FCALL", "swap", "2", r, c, o.value}},
		takeLock:          {{"SET", lock, o.value, "NX", "PX", lockMs}},
		readLock:          {{"GET", lock}},
		erase:             {{"DEL", r, c, l, lock}},
	}[o.kind]
}

// object is the state of an object. Each element of the list has a space behind it.
type object struct {
	register, list, lock string
	counter              int
}

// apply returns the outcome of an operation that has only one, and the state behind it.
func (s object) apply(o operation) (string, object) {
	old, counter := s.register, ""
	if s.counter > 0 {
		counter = strconv.Itoa(s.counter)
	}
	switch o.kind {
	case set:
		s.register = o.value
		return "OK", s
	case get:
		return old, s
	case incr:
		s.counter++
		return strconv.Itoa(s.counter), s
	case push:
		s.list += o.value + " "
		return strconv.Itoa(strings.Count(s.list, " ")), s
	case pop:
		old, s.list, _ = strings.Cut(s.list, " ")
		return old, s
	case readAll:
		return fmt.Sprint(old, " ", counter, " ", strings.Count(s.list, " ")), s
	}
	s.register, s.counter = o.value, s.counter+1
	return old + " " + strconv.Itoa(s.counter), s
}

// step reports whether an operation can have an outcome, and returns the state behind it. A lock may expire at any time, but one
// that a client has found expired stays gone.
func (s object) step(o operation, outcome string) (bool, object) {
	switch {
	case o.kind == erase:
		return true, object{}
	case o.kind == takeLock && outcome == "":
		return s.lock != "", s
	case o.kind == takeLock:
		s.lock = o.value
		return true, s
	case o.kind == readLock && outcome == "":
		s.lock = ""
		return true, s
	case o.kind == readLock:
		return outcome == s.lock, s
	}
	want, next := s.apply(o)
	return outcome == unknown || outcome == want, next
}

// model is that of one object.
var model = porcupine.Model{
	Init: func() any { return object{} },
	Step: func(state, input, output any) (bool, any) {
		return state.(object).step(input.(operation), output.(string))
	},
}
