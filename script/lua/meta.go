package lua

import (
	"strings"

	"kvorum/script/lua/number"
)

// event is the name of a metamethod.
type event uint8

const (
	eventIndex event = iota
	eventNewIndex
	eventCall
	eventEq
	eventLess
	eventLessEq
	eventAdd // the first operation; the others follow in the order of their opcodes
	eventSub
	eventMul
	eventDiv
	eventMod
	eventPow
	eventMinus
	eventConcat
	eventText
	eventMeta
)

var eventNames = [...]*String{
	eventKey("__index"), eventKey("__newindex"), eventKey("__call"), eventKey("__eq"), eventKey("__lt"), eventKey("__le"),
	eventKey("__add"), eventKey("__sub"), eventKey("__mul"), eventKey("__div"), eventKey("__mod"), eventKey("__pow"),
	eventKey("__unm"), eventKey("__concat"), eventKey("__tostring"), eventKey("__metatable"),
}

func eventKey(name string) *String {
	s := &String{head: head{KindString}, s: name}
	s.textHash()
	return s
}

// ReadOnlyTable is the error of a change that a table does not allow.
const ReadOnlyTable = "Attempt to modify a readonly table"

const chainMax = 100 // tables that __index may lead through

// metatable returns the metatable of a value, or nil.
func (t *Thread) metatable(v Value) *Table {
	switch v.Kind() {
	case KindTable:
		return v.tab().meta
	case KindString:
		return t.m.strings
	}
	return nil
}

func (t *Thread) metamethod(v Value, e event) Value {
	if mt := t.metatable(v); mt != nil {
		return mt.getString(eventNames[e])
	}
	return Value{}
}

// named describes a value for a message: "field 'x' (a nil value)".
func named(kind, name string, v Value) string {
	if kind == "" {
		return "a " + v.Kind().String() + " value"
	}
	return kind + " '" + name + "' (a " + v.Kind().String() + " value)"
}

// wrongType returns the error of an instruction that cannot work on the value in a register.
func (t *Thread) wrongType(fr *frame, verb string, reg uint8, v Value) error {
	kind, name := fr.fn.proto.nameOf(fr.pc-1, reg)
	return t.Fault("attempt to " + verb + " " + named(kind, name, v))
}

// settle makes the registers of a frame free for a call by an instruction.
func (t *Thread) settle(fr *frame) { t.floor = fr.base + fr.fn.proto.registers }

// CallOne calls a metamethod and returns its first result.
func (t *Thread) CallOne(f Value, args ...Value) (Value, error) {
	if err := t.Call(f, args...); err != nil || len(t.Ret) == 0 {
		return Value{}, err
	}
	return t.Ret[0], nil
}

// get puts o[key] into a register. reg is the register of o.
func (t *Thread) get(fr *frame, o, key Value, to int, reg uint8) error {
	t.settle(fr)
	v, err := t.index(fr, o, key, reg)
	t.stack[fr.base+to] = v
	return err
}

// Index returns o[key] for a builtin, with metamethods.
func (t *Thread) Index(o, key Value) (Value, error) { return t.index(nil, o, key, 0) }

// index returns o[key]. If an instruction of fr needs it, reg is the register of o; else fr is nil.
func (t *Thread) index(fr *frame, o, key Value, reg uint8) (Value, error) {
	first := o
	for range chainMax {
		h := Value{}
		if tab := o.Table(); tab != nil {
			if v := tab.Get(key); v.p != nil || tab.meta == nil {
				return v, nil
			}
			if h = tab.meta.getString(eventNames[eventIndex]); h.p == nil {
				return Value{}, nil
			}
		} else if h = t.metamethod(o, eventIndex); h.p == nil {
			if fr != nil && Equal(o, first) {
				return Value{}, t.wrongType(fr, "index", reg, o)
			}
			return Value{}, t.Fault("attempt to index a " + o.Kind().String() + " value")
		}
		if h.Kind() == KindFunction {
			return t.CallOne(h, o, key)
		}
		o = h
	}
	return Value{}, t.Fault("loop in gettable")
}

// set does o[key] = v. reg is the register of o.
func (t *Thread) set(fr *frame, o, key, v Value, reg uint8) error {
	first := o
	for range chainMax {
		var h Value
		if o.Kind() == KindTable {
			tab := o.tab()
			if tab.ReadOnly {
				return t.Fault(ReadOnlyTable)
			}
			at, err := t.slot(tab, key)
			if err != nil {
				return err
			}
			if at.p == nil && tab.meta != nil {
				h = tab.meta.getString(eventNames[eventNewIndex])
			}
			if h.p == nil {
				*at = v
				return nil
			}
		} else if h = t.metamethod(o, eventNewIndex); h.p == nil {
			if Equal(o, first) {
				return t.wrongType(fr, "index", reg, o)
			}
			return t.Fault("attempt to index a " + o.Kind().String() + " value")
		}
		if h.Kind() == KindFunction {
			t.settle(fr)
			return t.Call(h, o, key, v)
		}
		o = h
	}
	return t.Fault("loop in settable")
}

// SetRaw sets the value of a key without metamethods. The error says why the key is impossible.
func (t *Thread) SetRaw(tab *Table, key, v Value) error {
	at, err := t.slot(tab, key)
	if err == nil {
		*at = v
	}
	return err
}

// slot returns where the value of a key belongs. As in Lua 5.1 a new key takes its node even if it gets no
// value: the order of pairs depends on it.
func (t *Thread) slot(tab *Table, key Value) (*Value, error) {
	if at := tab.slot(key); at != nil {
		return at, nil
	}
	if key.p == nil {
		return nil, t.Fault("table index is nil")
	}
	if key.n != key.n {
		return nil, t.Fault("table index is NaN")
	}
	if err := t.reserveDoubling(tab); err != nil {
		return nil, err
	}
	return tab.insert(key), nil
}

// arithmetic executes an operation whose operands are not both numbers, or that is rare.
func (t *Thread) arithmetic(fr *frame, i *instruction) error {
	r := (*[frameSize]Value)(t.stack[fr.base:])
	x, op := r[i.b], i.op
	var y Value
	switch {
	case op == opMinus:
		y = x
	case op >= opAddK:
		y = fr.fn.proto.constants[i.d]
		op -= opAddK - opAdd
	default:
		y = r[i.c]
	}
	nx, ok1 := ToNumber(x)
	ny, ok2 := ToNumber(y)
	if ok1 && ok2 {
		if op == opMinus {
			r[i.a] = Number(-nx)
		} else {
			r[i.a] = Number(calculate(op, nx, ny))
		}
		return nil
	}
	e := eventMinus
	if op != opMinus {
		e = eventAdd + event(op-opAdd)
	}
	h := t.metamethod(x, e)
	if h.p == nil {
		h = t.metamethod(y, e)
	}
	if h.p == nil {
		if ok1 {
			return t.wrongType(fr, "perform arithmetic on", i.c, y)
		}
		return t.wrongType(fr, "perform arithmetic on", i.b, x)
	}
	t.settle(fr)
	v, err := t.CallOne(h, x, y)
	t.stack[fr.base+int(i.a)] = v
	return err
}

func (t *Thread) length(fr *frame, v Value, reg uint8) (Value, error) {
	switch v.Kind() {
	case KindString:
		return Number(float64(len(v.str().s))), nil
	case KindTable:
		return Number(float64(v.tab().Len())), nil
	}
	return Value{}, t.wrongType(fr, "get length of", reg, v)
}

// concat joins the values of registers. Only if one of them is no text it goes from right to left,
// as metamethods demand.
func (t *Thread) concat(fr *frame, i *instruction) error {
	r := (*[frameSize]Value)(t.stack[fr.base:])
	size, plain := 0, true
	for j := i.b; j <= i.c && plain; j++ {
		switch r[j].Kind() {
		case KindString:
			size += len(r[j].str().s)
		case KindNumber:
			size += 16
		default:
			plain = false
		}
	}
	if plain {
		if err := t.ReserveString(size); err != nil {
			return err
		}
		if err := t.Step(size >> 6); err != nil {
			return err
		}
		var b strings.Builder
		b.Grow(size)
		var digits [32]byte
		for j := i.b; j <= i.c; j++ {
			if r[j].IsNumber() {
				b.Write(number.Append(digits[:0], r[j].n))
			} else {
				b.WriteString(r[j].str().s)
			}
		}
		r[i.a] = Text(b.String())
		return nil
	}
	right := r[i.c]
	for j := int(i.c) - 1; j >= int(i.b); j-- {
		left := t.stack[fr.base+j]
		a, ok1 := ToText(left)
		b, ok2 := ToText(right)
		if ok1 && ok2 {
			if err := t.ReserveString(len(a) + len(b)); err != nil {
				return err
			}
			right = Text(a + b)
			continue
		}
		h := t.metamethod(left, eventConcat)
		if h.p == nil {
			h = t.metamethod(right, eventConcat)
		}
		if h.p == nil {
			if ok1 {
				return t.wrongType(fr, "concatenate", uint8(j+1), right)
			}
			return t.wrongType(fr, "concatenate", uint8(j), left)
		}
		t.settle(fr)
		var err error
		if right, err = t.CallOne(h, left, right); err != nil {
			return err
		}
	}
	t.stack[fr.base+int(i.a)] = right
	return nil
}

// sameTables calls the metamethod of == if both tables have the same one.
func (t *Thread) sameTables(x, y Value) (bool, error) {
	h := t.metamethod(x, eventEq)
	if h.p == nil || !Equal(h, t.metamethod(y, eventEq)) {
		return false, nil
	}
	t.settle(&t.frames[len(t.frames)-1])
	v, err := t.CallOne(h, x, y)
	return v.Truth(), err
}

// Less compares two values with < or <=.
func (t *Thread) Less(x, y Value, orEqual bool) (bool, error) {
	kx, ky := x.Kind(), y.Kind()
	if kx == ky {
		switch kx {
		case KindNumber:
			return x.n < y.n || orEqual && x.n == y.n, nil
		case KindString:
			c := strings.Compare(x.str().s, y.str().s)
			return c < 0 || orEqual && c == 0, nil
		}
		e := eventLess
		if orEqual {
			e = eventLessEq
		}
		if h := t.metamethod(x, e); h.p != nil && Equal(h, t.metamethod(y, e)) {
			t.settleTop()
			v, err := t.CallOne(h, x, y)
			return v.Truth(), err
		}
		if orEqual {
			if h := t.metamethod(x, eventLess); h.p != nil && Equal(h, t.metamethod(y, eventLess)) {
				t.settleTop()
				v, err := t.CallOne(h, y, x)
				return !v.Truth(), err
			}
		}
		return false, t.Fault("attempt to compare two " + kx.String() + " values")
	}
	return false, t.Fault("attempt to compare " + kx.String() + " with " + ky.String())
}

// settleTop is settle for the function in Lua that runs, unless a builtin has called less.
func (t *Thread) settleTop() {
	if n := len(t.frames); n > 0 {
		fr := &t.frames[n-1]
		t.floor = max(t.floor, fr.base+fr.fn.proto.registers)
	}
}
