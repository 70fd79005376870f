package quorum

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/anishathalye/porcupine"
)

// The histories are about objects. Each one is a register, a counter and a list in one slot.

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
	kinds
)

// operation is what a client asks.
type operation struct {
	kind   kind
	object int
	value  string
}

// unknown is the outcome of an operation that may or may not have happened.
const unknown = "?"

const swapScript = "return {redis.call('getset', KEYS[1], ARGV[1]), redis.call('incr', KEYS[2])}"

// tag returns what the keys of an object begin with.
func tag(object int) string { return fmt.Sprintf("{%d}", object) }

// requests returns the requests of an operation. The reply to the last one is its outcome.
func (o operation) requests() [][]string {
	r, c, l := tag(o.object)+"r", tag(o.object)+"c", tag(o.object)+"l"
	return [kinds][][]string{
		set: {{"SET", r, o.value}}, get: {{"GET", r}}, incr: {{"INCR", c}}, push: {{"RPUSH", l, o.value}}, pop: {{"LPOP", l}},
		swapInTransaction: {{"MULTI"}, {"GETSET", r, o.value}, {"INCR", c}, {"EXEC"}},
		swapInScript:      {{"EVAL", swapScript, "2", r, c, o.value}},
		readAll:           {{"MULTI"}, {"MGET", r, c}, {"LLEN", l}, {"EXEC"}},
	}[o.kind]
}

// object is the state of an object. Each element of the list has a space behind it.
type object struct {
	register, list string
	counter        int
}

// apply returns the outcome of an operation, and the state behind it.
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

// model is that of one object.
var model = porcupine.Model{
	Init: func() any { return object{} },
	Step: func(state, input, output any) (bool, any) {
		outcome, next := state.(object).apply(input.(operation))
		return output == unknown || output == outcome, next
	},
}
