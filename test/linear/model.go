package linear

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/anishathalye/porcupine"
)

// The model: a few string keys, and what each command does to them. It is simple on purpose: a
// state is compared and copied as a whole.

// KeyCount is the number of keys of a model.
const KeyCount = 4

// cell is the value of a key.
type cell struct {
	there bool
	value string
}

// state is the values of all keys.
type state [KeyCount]cell

// Call is a command; keys are numbers.
type Call struct {
	Name   string
	Keys   []int
	Values []string
}

// Atomic is the input of an operation whose calls take effect at one moment, as in a transaction or a script. Its output has their
// replies, with spaces between them.
type Atomic []*Call

// Unknown is the output of an operation that has got no reply. It may take effect at any time, or never, if its Return is math.MaxInt64.
const Unknown = "?"

// callsOf returns the calls of an operation's input, which is a *Call or an Atomic.
func callsOf(input any) Atomic {
	if c, ok := input.(*Call); ok {
		return Atomic{c}
	}
	return input.(Atomic)
}

const (
	nilText   = "(nil)"
	errNotInt = "-ERR value is not an integer or out of range"
	errNoKey  = "-ERR no such key"
	errTooBig = "-ERR increment or decrement would overflow"
)

// Words returns the request for a call; name returns the name of a key.
func (c *Call) Words(name func(int) string) []string {
	out := []string{c.Name}
	for i, k := range c.Keys {
		out = append(out, name(k))
		if c.Name == "MSET" || c.Name == "MSETNX" {
			out = append(out, c.Values[i])
		}
	}
	if c.Name != "MSET" && c.Name != "MSETNX" {
		out = append(out, c.Values...)
	}
	return out
}

// step returns the state after a call, and the reply that the call must get.
func (s state) step(c *Call) (state, string) {
	k := c.Keys[0]
	v := &s[k]
	switch c.Name {
	case "GET":
		return s, v.text()
	case "SET":
		*v = cell{true, c.Values[0]}
		return s, "+OK"
	case "GETSET":
		old := v.text()
		*v = cell{true, c.Values[0]}
		return s, old
	case "GETDEL":
		old := v.text()
		*v = cell{}
		return s, old
	case "SETNX":
		if v.there {
			return s, ":0"
		}
		*v = cell{true, c.Values[0]}
		return s, ":1"
	case "INCR":
		return s.incr(k)
	case "APPEND":
		*v = cell{true, v.value + c.Values[0]}
		return s, fmt.Sprintf(":%d", len(v.value))
	case "STRLEN":
		return s, fmt.Sprintf(":%d", len(v.value))
	case "RENAME", "RENAMENX", "COPY":
		return s.transfer(c)
	}
	return s.many(c)
}

func (s state) incr(k int) (state, string) {
	n := int64(0)
	if s[k].there {
		var err error
		if n, err = strconv.ParseInt(s[k].value, 10, 64); err != nil {
			return s, errNotInt
		}
	}
	if n == math.MaxInt64 {
		return s, errTooBig
	}
	s[k] = cell{true, strconv.FormatInt(n+1, 10)}
	return s, ":" + s[k].value
}

// transfer does the commands that move a value from one key to another.
func (s state) transfer(c *Call) (state, string) {
	from, to := c.Keys[0], c.Keys[1]
	switch {
	case c.Name == "COPY" && (!s[from].there || s[to].there):
		return s, ":0"
	case !s[from].there:
		return s, errNoKey
	case c.Name == "RENAMENX" && s[to].there:
		return s, ":0"
	}
	value := s[from]
	if c.Name != "COPY" {
		s[from] = cell{}
	}
	s[to] = value
	if c.Name == "RENAME" {
		return s, "+OK"
	}
	return s, ":1"
}

// many does the commands on several keys.
func (s state) many(c *Call) (state, string) {
	switch c.Name {
	case "DEL", "EXISTS":
		count := 0
		for _, k := range c.Keys {
			if s[k].there {
				count++
			}
			if c.Name == "DEL" {
				s[k] = cell{}
			}
		}
		return s, fmt.Sprintf(":%d", count)
	case "MGET":
		texts := make([]string, len(c.Keys))
		for i, k := range c.Keys {
			texts[i] = s[k].text()
		}
		return s, strings.Join(texts, " ")
	case "MSETNX":
		for _, k := range c.Keys {
			if s[k].there {
				return s, ":0"
			}
		}
	}
	for i, k := range c.Keys {
		s[k] = cell{true, c.Values[i]}
	}
	if c.Name == "MSETNX" {
		return s, ":1"
	}
	return s, "+OK"
}

func (c cell) text() string {
	if !c.there {
		return nilText
	}
	return strconv.Quote(c.value)
}

// Model returns the model for the checker. With perKey each operation uses one key, and histories
// are checked separately for each key.
func Model(perKey bool) porcupine.Model {
	m := porcupine.Model{
		Init: func() any { return state{} },
		Step: func(s, in, out any) (bool, any) {
			next, calls := s.(state), callsOf(in)
			replies := make([]string, len(calls))
			for i, c := range calls {
				next, replies[i] = next.step(c)
			}
			return out == Unknown || out == strings.Join(replies, " "), next
		},
		DescribeOperation: func(in, out any) string {
			var requests []string
			for _, c := range callsOf(in) {
				requests = append(requests, strings.Join(c.Words(strconv.Itoa), " "))
			}
			return fmt.Sprintf("%s %s", strings.Join(requests, "; "), out)
		},
	}
	if perKey {
		m.Partition = func(history []porcupine.Operation) [][]porcupine.Operation {
			parts := make([][]porcupine.Operation, KeyCount)
			for _, op := range history {
				k := op.Input.(*Call).Keys[0]
				parts[k] = append(parts[k], op)
			}
			return parts
		}
	}
	return m
}
