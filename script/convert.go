package script

import (
	"bytes"
	"errors"
	"math"
	"strings"

	"kvorum/base/libm"
	"kvorum/base/num"
	"kvorum/resp"
	"kvorum/script/lua"
	"kvorum/script/lua/number"
)

// nestedMax is how deeply the tables of a result can be nested, as in Redis.
const nestedMax = 7995

// value translates the reply at an offset, and returns the offset behind it. Replies come from this
// server, so they are complete.
func (r *Runner) value(b []byte, at int) (v lua.Value, next int) {
	end := at + bytes.IndexByte(b[at:], '\r')
	line, next := b[at+1:end], end+2
	switch b[at] {
	case ':':
		return lua.Number(float64(integer(line))), next
	case '+':
		return statusTable(string(line)), next
	case '-':
		return errorTable(string(line)), next
	case '$', '=':
		n := integer(line)
		if n < 0 {
			return r.null(), next
		}
		text := b[next : next+int(n)]
		next += int(n) + 2
		if b[at] == '$' {
			return lua.Bytes(text), next
		}
		verbatim := lua.NewTable(0, 2)
		verbatim.SetText("format", lua.Bytes(text[:3]))
		verbatim.SetText("string", lua.Bytes(text[4:]))
		return wrapped("verbatim_string", verbatim.Value()), next
	case '|': // attributes: scripts do not see them
		for range 2 * integer(line) {
			_, next = r.value(b, next)
		}
		return r.value(b, next)
	case '*', '~', '%':
		return r.collection(b, b[at], int(integer(line)), next)
	case '_':
		return r.null(), next
	case '#':
		return lua.Bool(line[0] == 't'), next
	case ',':
		f, _ := number.Parse(string(line))
		return wrapped("double", lua.Number(f)), next
	case '(':
		return wrapped("big_number", lua.Bytes(line)), next
	}
	return lua.Value{}, next
}

func integer(digits []byte) int64 {
	n, _ := num.ParseInt64(digits)
	return n
}

// null is false, or nil for a script that has chosen version 3 of the protocol.
func (r *Runner) null() lua.Value {
	if r.proto == 3 {
		return lua.Value{}
	}
	return lua.Bool(false)
}

func wrapped(name string, v lua.Value) lua.Value {
	t := lua.NewTable(0, 1)
	t.SetText(name, v)
	return t.Value()
}

func (r *Runner) collection(b []byte, kind byte, n, at int) (lua.Value, int) {
	if n < 0 {
		return r.null(), at
	}
	var v lua.Value
	switch kind {
	case '*':
		t := lua.NewTable(n, 0)
		for i := 1; i <= n; i++ {
			v, at = r.value(b, at)
			t.SetIndex(i, v)
		}
		return t.Value(), at
	case '~':
		t := lua.NewTable(0, n)
		for range n {
			v, at = r.value(b, at)
			t.Set(v, lua.Bool(true))
		}
		return wrapped("set", t.Value()), at
	}
	t := lua.NewTable(0, n)
	for range n {
		var k lua.Value
		k, at = r.value(b, at)
		v, at = r.value(b, at)
		t.Set(k, v)
	}
	return wrapped("map", t.Value()), at
}

// replyMax is the length in bytes from which on nothing is added to the reply of a script.
const replyMax = 1 << 30

var errReply = errors.New("the reply of the script is too long")

// valuesPause is how many values of a reply are written between two calls of Host.Pause.
const valuesPause = 1000

// reply writes the result of a script. Tables that are in others many times can make it endless, so that
// Host.Pause may end it: then r.stopped is set.
func (r *Runner) reply(w *resp.Writer, v lua.Value, depth int) {
	r.replied++
	switch {
	case r.stopped != nil:
	case w.Size() > replyMax:
		r.stopped = errReply
	case r.replied%valuesPause == 0:
		r.stopped = r.host.Pause()
	}
	if r.stopped == nil && v.Kind() == lua.KindString {
		r.stopped = r.m.ReserveBuffer(w.Size() + len(v.Raw()))
	}
	if r.stopped != nil {
		return
	}
	switch v.Kind() {
	case lua.KindString:
		w.BulkString(v.Raw())
	case lua.KindNumber:
		w.Int(int64(libm.ToInt(v.Float())))
	case lua.KindBool:
		r.replyBool(w, v.Truth())
	case lua.KindTable:
		if depth > nestedMax {
			w.Err("-ERR reached lua stack limit")
			return
		}
		if !r.special(w, v.Table(), depth) {
			r.replyList(w, v.Table(), depth)
		}
	default:
		w.Null()
	}
}

func (r *Runner) replyBool(w *resp.Writer, yes bool) {
	switch {
	case r.proto == 3 && w.Proto == 3:
		w.Bool(yes)
	case yes:
		w.Int(1)
	case r.proto == 3:
		w.Int(0)
	default:
		w.Null()
	}
}

// oneLine makes a text fit for a status or an error.
func oneLine(s string) string { return strings.NewReplacer("\r", " ", "\n", " ").Replace(s) }

// special writes a table that stands for a reply of another type, and reports whether it does.
func (r *Runner) special(w *resp.Writer, t *lua.Table, depth int) bool {
	if s, ok := t.GetText("err").Str(); ok {
		w.Err("-" + oneLine(s))
		return true
	}
	if s, ok := t.GetText("ok").Str(); ok {
		w.Simple(oneLine(s))
		return true
	}
	if f, ok := t.GetText("double").Num(); ok {
		w.Double(f)
		return true
	}
	if r.text(w, t) {
		return true
	}
	if v := t.GetText("map").Table(); v != nil {
		n := 0
		for k, _, _ := v.Next(lua.Value{}); !k.IsNil(); k, _, _ = v.Next(k) {
			n++
		}
		w.Map(n)
		for k, e, _ := v.Next(lua.Value{}); !k.IsNil(); k, e, _ = v.Next(k) {
			r.reply(w, k, depth+1)
			r.reply(w, e, depth+1)
		}
		return true
	}
	if v := t.GetText("set").Table(); v != nil {
		n := 0
		for k, _, _ := v.Next(lua.Value{}); !k.IsNil(); k, _, _ = v.Next(k) {
			n++
		}
		w.Set(n)
		for k, _, _ := v.Next(lua.Value{}); !k.IsNil(); k, _, _ = v.Next(k) {
			r.reply(w, k, depth+1)
		}
		return true
	}
	return false
}

// text writes a table that stands for a big number or a verbatim string.
func (r *Runner) text(w *resp.Writer, t *lua.Table) bool {
	if s, ok := t.GetText("big_number").Str(); ok {
		w.BigNum(oneLine(s))
		return true
	}
	v := t.GetText("verbatim_string").Table()
	if v == nil {
		return false
	}
	text, ok1 := v.GetText("string").Str()
	format, ok2 := v.GetText("format").Str()
	if ok1 && ok2 {
		w.Verbatim((format + "   ")[:3], text)
	}
	return ok1 && ok2
}

// replyList writes the elements 1, 2, 3 ... of a table, up to the first nil.
func (r *Runner) replyList(w *resp.Writer, t *lua.Table, depth int) {
	n := 0
	for n < math.MaxInt32 && !t.GetNumber(float64(n+1)).IsNil() {
		n++
	}
	w.Array(n)
	for i := 1; i <= n && r.stopped == nil; i++ {
		r.reply(w, t.GetNumber(float64(i)), depth+1)
	}
}
