package lua

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unsafe"
)

// Library is a set of builtins by name.
type Library map[string]Builtin

// Into adds the functions to a table.
func (l Library) Into(t *Table) {
	for _, name := range sortedNames(l) {
		t.SetText(name, Go(l[name]))
	}
}

// OpenBase gives a machine the functions of Lua that work on the machine, and the library coroutine.
// Package lualib has the others.
func (m *Machine) OpenBase() {
	g := m.Globals
	g.SetText("_G", g.Value())
	g.SetText("_VERSION", Text("Lua 5.1"))
	baseLibrary.Into(g)
	m.Open("coroutine", coroutineLibrary)
}

// Open adds a library to the globals, and returns its table.
func (m *Machine) Open(name string, l Library) *Table {
	t := NewTable(0, len(l))
	l.Into(t)
	m.Globals.SetText(name, t.Value())
	return t
}

// ProtectStrings makes the metatable of strings read-only: all programs of the machine share it.
func (m *Machine) ProtectStrings() { m.strings.ReadOnly = true }

// SetStringMethods makes the functions of a table the methods of all strings.
func (m *Machine) SetStringMethods(t *Table) {
	m.strings = NewTable(0, 1)
	m.strings.SetText("__index", t.Value())
}

var baseLibrary = Library{
	"error": baseError, "getmetatable": baseGetMeta, "load": baseLoad, "loadstring": baseLoadString,
	"pcall": Pcall, "setmetatable": baseSetMeta, "xpcall": baseXpcall,
}

func baseError(t *Thread, args []Value) error {
	level, err := IntArgOr(args, 2, 1)
	if err != nil {
		return err
	}
	v := Arg(args, 1)
	if s, ok := ToText(v); ok && level > 0 {
		if p, line := t.where(level); p != nil {
			s = p.locate(line, s)
		}
		v = Text(s)
	}
	return t.Raise(v)
}

func baseGetMeta(t *Thread, args []Value) error {
	v, err := AnyArg(args, 1)
	if err != nil {
		return err
	}
	mt := t.metatable(v)
	if mt == nil {
		return t.Give1(Value{})
	}
	if shown := mt.getString(eventNames[eventMeta]); !shown.IsNil() {
		return t.Give1(shown)
	}
	return t.Give1(mt.Value())
}

func baseSetMeta(t *Thread, args []Value) error {
	tab, err := TableArg(args, 1)
	if err != nil {
		return err
	}
	mt := Arg(args, 2)
	if len(args) < 2 || !mt.IsNil() && mt.Table() == nil {
		return BadArgument(2, "nil or table expected")
	}
	if tab.ReadOnly {
		return t.Raise(Text(ReadOnlyTable))
	}
	if tab.meta != nil && !tab.meta.getString(eventNames[eventMeta]).IsNil() {
		return t.Errorf("cannot change a protected metatable")
	}
	tab.meta = mt.Table()
	return t.Give1(args[0])
}

// Metatable returns the metatable of a table, or nil.
func (t *Table) Metatable() *Table { return t.meta }

// SetMetatable gives a table a metatable.
func (t *Table) SetMetatable(meta *Table) { t.meta = meta }

func baseLoad(t *Thread, args []Value) error {
	f, err := FunctionArg(args, 1)
	if err != nil {
		return err
	}
	name, ok := ToText(Arg(args, 2))
	if !ok {
		name = "=(load)"
	}
	var source strings.Builder
	for {
		if err := t.Call(f); err != nil {
			return err
		}
		if len(t.Ret) == 0 || t.Ret[0].IsNil() {
			break
		}
		part, ok := t.Ret[0].Str()
		if !ok {
			return t.Errorf("reader function must return a string")
		}
		if part == "" {
			break
		}
		source.WriteString(part)
	}
	return t.load(source.String(), name)
}

func baseLoadString(t *Thread, args []Value) error {
	source, err := TextArg(args, 1)
	if err != nil {
		return err
	}
	name, ok := ToText(Arg(args, 2))
	if !ok {
		name = source
	}
	return t.load(source, name)
}

func (t *Thread) load(source, name string) error {
	if strings.HasPrefix(source, "\x1b") {
		return t.Give(Value{}, Text(chunkName(name)+": compiled code is not accepted"))
	}
	t.m.steps -= len(source) << 2 // a byte takes as long as some four steps
	code, err := Compile(name, source)
	if err != nil {
		return t.Give(Value{}, Text(err.Error()))
	}
	return t.Give1(code.Function())
}

// chunkName returns the name of a chunk as messages show it: "=NAME" and "@FILE" without the sign,
// anything else as the beginning of its source.
func chunkName(name string) string {
	const limit = 60
	if strings.HasPrefix(name, "=") {
		return name[1:min(len(name), limit)]
	}
	if strings.HasPrefix(name, "@") {
		if name = name[1:]; len(name) > limit-8 {
			name = "..." + name[len(name)-(limit-8):]
		}
		return name
	}
	line, _, more := strings.Cut(name, "\n")
	if i := strings.IndexByte(line, '\r'); i >= 0 {
		line, more = line[:i], true
	}
	if space := limit - len(`[string "..."]`) - 1; len(line) > space {
		line, more = line[:space], true
	}
	if more {
		line += "..."
	}
	return `[string "` + line + `"]`
}

// caught returns the results of pcall for an error, or the error itself if nothing may catch it.
func (t *Thread) caught(err error) (Value, error) {
	if t.m.stopped != nil {
		return Value{}, t.m.stopped
	}
	if e, ok := err.(*Error); ok {
		return e.Value, nil
	}
	return Value{}, err
}

// outcome puts whether a call has ended without an error in front of its results.
func (t *Thread) outcome(fine bool) error {
	t.Ret = append(t.Ret, Value{})
	copy(t.Ret[1:], t.Ret)
	t.Ret[0] = Bool(fine)
	return nil
}

// Pcall is the builtin pcall.
func Pcall(t *Thread, args []Value) error {
	f, err := AnyArg(args, 1)
	if err != nil {
		return err
	}
	if err := t.Call(f, args[1:]...); err != nil {
		v, err := t.caught(err)
		if err != nil {
			return err
		}
		return t.Give(Bool(false), v)
	}
	return t.outcome(true)
}

func baseXpcall(t *Thread, args []Value) error {
	if len(args) < 2 {
		return BadArgument(2, "value expected")
	}
	if failure := t.Call(args[0]); failure != nil {
		v, err := t.caught(failure)
		if err != nil {
			return err
		}
		before := t.handled
		t.handled, _ = failure.(*Error)
		err = t.Call(args[1], v)
		t.handled = before
		if err != nil {
			if _, err = t.caught(err); err != nil {
				return err
			}
			return t.Give(Bool(false), Text("error in error handling"))
		}
		return t.outcome(false)
	}
	return t.outcome(true)
}

// ToString returns what tostring does: a string, unless a metamethod returns something else.
func (t *Thread) ToString(v Value) (Value, error) {
	if h := t.metamethod(v, eventText); !h.IsNil() {
		return t.CallOne(h, v)
	}
	switch v.Kind() {
	case KindString:
		return v, nil
	case KindNumber:
		s, _ := ToText(v)
		return Text(s), nil
	case KindNil:
		return Text("nil"), nil
	case KindBool:
		return Text(strconv.FormatBool(v.n != 0)), nil
	case KindUserdata:
		if u := (*Userdata)(v.p); u.Name != "" {
			return Text(u.Name), nil
		}
	}
	name := v.Kind().String()
	if v.Kind() == KindFunction && v.fn().builtin != nil {
		name = "function: builtin"
	}
	return Text(fmt.Sprintf("%s: %#014x", name, uintptr(unsafe.Pointer(v.p)))), nil
}

func sortedNames(l Library) []string {
	names := make([]string, 0, len(l))
	for name := range l {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
