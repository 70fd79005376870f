package lua

import (
	"math"
	"unsafe"

	"kvorum/base/libm"
)

// setNumber stores a number. tag is &numberHead, which run keeps in a register. Most values are numbers already, and skipping
// the store of the pointer saves its write barrier.
//
//kvorum:inline
func (v *Value) setNumber(n float64, tag unsafe.Pointer) {
	v.n = n
	if v.p != tag {
		v.p = tag
	}
}

// run executes the topmost function until only depth calls are left. It leaves the results in t.Ret.
//
// r is a window of 256 registers of the stack, so an instruction needs no check of bounds. The stack
// may move when another function runs; then r is taken anew.
func (t *Thread) run(depth int) error {
	number := unsafe.Pointer(&numberHead)
	m := t.m
	var err error
enter:
	fr := &t.frames[len(t.frames)-1]
	base, pc := fr.base, fr.pc
	code, k := fr.fn.proto.code, fr.fn.proto.constants
	r := (*[frameSize]Value)(t.stack[base:])
	for {
		// No check of bounds: every function ends with opReturn, and jumps stay inside.
		i := (*instruction)(unsafe.Add(unsafe.Pointer(unsafe.SliceData(code)), pc*int(unsafe.Sizeof(instruction{}))))
		pc++
	execute:
		switch i.op {
		case opMove:
			r[i.a] = r[i.b]
		case opConst:
			r[i.a] = k[i.d]
		case opNil:
			for j := int(i.a); j <= int(i.a)+int(i.b); j++ {
				r[uint8(j)] = Value{}
			}
		case opBool:
			r[i.a] = Value{unsafe.Pointer(&boolHead), float64(i.b)}
		case opGetUp:
			r[i.a] = *fr.fn.cells[i.b].at
		case opSetUp:
			*fr.fn.cells[i.b].at = r[i.a]
		case opGetGlobal:
			if v := m.Globals.getString(k[i.d].str()); v.p != nil || m.Globals.meta == nil {
				r[i.a] = v
				continue
			}
			fr.pc = pc
			if err = t.get(fr, m.Globals.Value(), k[i.d], int(i.a), 0); err != nil {
				return t.unwind(depth, err)
			}
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
		case opSetGlobal:
			fr.pc = pc
			if err = t.set(fr, m.Globals.Value(), k[i.d], r[i.a], 0); err != nil {
				return t.unwind(depth, err)
			}
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
		case opGet:
			if o := r[i.b]; o.p != nil && (*head)(o.p).kind == KindTable {
				tab := (*Table)(o.p)
				key := r[i.c]
				var v Value
				if n := int(key.n); key.p == number && float64(n) == key.n && uint(n-1) < uint(len(tab.array)) {
					v = tab.array[n-1]
				} else {
					v = tab.Get(key)
				}
				if v.p != nil || tab.meta == nil {
					r[i.a] = v
					continue
				}
			}
			fr.pc = pc
			if err = t.get(fr, r[i.b], r[i.c], int(i.a), i.b); err != nil {
				return t.unwind(depth, err)
			}
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
		case opGetField:
			if o := r[i.b]; o.p != nil && (*head)(o.p).kind == KindTable {
				tab := (*Table)(o.p)
				if v := tab.getString(k[i.d].str()); v.p != nil || tab.meta == nil {
					r[i.a] = v
					continue
				}
			}
			fr.pc = pc
			if err = t.get(fr, r[i.b], k[i.d], int(i.a), i.b); err != nil {
				return t.unwind(depth, err)
			}
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
		case opSet:
			if o := r[i.a]; o.p != nil && (*head)(o.p).kind == KindTable {
				tab := (*Table)(o.p)
				key := r[i.b]
				if n := int(key.n); key.p == number && float64(n) == key.n && uint(n-1) < uint(len(tab.array)) &&
					!tab.ReadOnly && (tab.meta == nil || tab.array[n-1].p != nil) {
					tab.array[n-1] = r[i.c]
					continue
				}
			}
			fr.pc = pc
			if err = t.set(fr, r[i.a], r[i.b], r[i.c], i.a); err != nil {
				return t.unwind(depth, err)
			}
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
		case opSetField:
			if o := r[i.a]; o.p != nil && (*head)(o.p).kind == KindTable {
				if tab := (*Table)(o.p); !tab.ReadOnly {
					if at := tab.textSlot(k[i.d].str()); at != nil && (at.p != nil || tab.meta == nil) {
						*at = r[i.c]
						continue
					}
				}
			}
			fr.pc = pc
			if err = t.set(fr, r[i.a], k[i.d], r[i.c], i.a); err != nil {
				return t.unwind(depth, err)
			}
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
		case opSelf:
			o := r[i.b]
			r[i.a+1] = o
			fr.pc = pc
			if err = t.get(fr, o, k[i.d], int(i.a), i.b); err != nil {
				return t.unwind(depth, err)
			}
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
		case opTable:
			others := 0
			if i.b != 0 {
				others = 1 << i.c
			}
			r[i.a] = NewTable(int(i.d), others).Value()
		case opAdd:
			if x, y := &r[i.b], &r[i.c]; x.p == number && y.p == number {
				r[i.a].setNumber(x.n+y.n, number)
				continue
			}
			goto arithmetic
		case opSub:
			if x, y := &r[i.b], &r[i.c]; x.p == number && y.p == number {
				r[i.a].setNumber(x.n-y.n, number)
				continue
			}
			goto arithmetic
		case opMul:
			if x, y := &r[i.b], &r[i.c]; x.p == number && y.p == number {
				r[i.a].setNumber(x.n*y.n, number)
				continue
			}
			goto arithmetic
		case opDiv:
			if x, y := &r[i.b], &r[i.c]; x.p == number && y.p == number {
				r[i.a].setNumber(x.n/y.n, number)
				continue
			}
			goto arithmetic
		case opMod, opPow, opModK, opPowK:
			goto arithmetic
		case opAddK:
			if x := &r[i.b]; x.p == number {
				r[i.a].setNumber(x.n+k[i.d].n, number)
				continue
			}
			goto arithmetic
		case opSubK:
			if x := &r[i.b]; x.p == number {
				r[i.a].setNumber(x.n-k[i.d].n, number)
				continue
			}
			goto arithmetic
		case opMulK:
			if x := &r[i.b]; x.p == number {
				r[i.a].setNumber(x.n*k[i.d].n, number)
				continue
			}
			goto arithmetic
		case opDivK:
			if x := &r[i.b]; x.p == number {
				r[i.a].setNumber(x.n/k[i.d].n, number)
				continue
			}
			goto arithmetic
		case opMinus:
			if x := &r[i.b]; x.p == number {
				r[i.a] = Number(-x.n)
				continue
			}
			goto arithmetic
		case opNot:
			r[i.a] = Bool(!r[i.b].Truth())
		case opLen:
			fr.pc = pc
			var v Value
			if v, err = t.length(fr, r[i.b], i.b); err != nil {
				return t.unwind(depth, err)
			}
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
			r[i.a] = v
		case opConcat:
			fr.pc = pc
			if err = t.concat(fr, i); err != nil {
				return t.unwind(depth, err)
			}
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
		case opJump:
			if int(i.d) < pc {
				m.steps--
				if m.steps <= 0 {
					goto pause
				}
			}
			pc = int(i.d)
		case opEq:
			x, y := r[i.a], r[i.b]
			yes := Equal(x, y)
			if !yes && x.p != nil && y.p != nil && (*head)(x.p).kind == KindTable && (*head)(y.p).kind == KindTable && (x.tab().meta != nil || y.tab().meta != nil) {
				fr.pc = pc
				if yes, err = t.sameTables(x, y); err != nil {
					return t.unwind(depth, err)
				}
				fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
			}
			if yes == (i.c != 0) {
				pc = int(i.d)
			}
		case opEqK:
			if Equal(r[i.a], k[i.b]) == (i.c != 0) {
				pc = int(i.d)
			}
		case opLess, opLessEq:
			x, y := &r[i.a], &r[i.b]
			var yes bool
			if x.p == number && y.p == number {
				yes = x.n < y.n || i.op == opLessEq && x.n == y.n
			} else {
				fr.pc = pc
				if yes, err = t.Less(*x, *y, i.op == opLessEq); err != nil {
					return t.unwind(depth, err)
				}
				fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
			}
			if yes == (i.c != 0) {
				pc = int(i.d)
			}
		case opLessK, opLessEqK, opMoreK, opMoreEqK:
			x, n := &r[i.a], k[i.b].n
			var yes bool
			if x.p == number {
				switch i.op {
				case opLessK:
					yes = x.n < n
				case opLessEqK:
					yes = x.n <= n
				case opMoreK:
					yes = x.n > n
				default:
					yes = x.n >= n
				}
			} else {
				fr.pc = pc
				x, y := *x, k[i.b]
				if i.op >= opMoreK {
					x, y = y, x
				}
				if yes, err = t.Less(x, y, i.op == opLessEqK || i.op == opMoreEqK); err != nil {
					return t.unwind(depth, err)
				}
				fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
			}
			if yes == (i.c != 0) {
				pc = int(i.d)
			}
		case opTest:
			if r[i.a].Truth() == (i.c != 0) {
				pc = int(i.d)
			}
		case opCall, opTailCall:
			m.steps--
			if m.steps <= 0 {
				goto pause
			}
			at, n := base+int(i.a), int(i.b)-1
			if n < 0 {
				n = t.top - at - 1
			}
			fr.pc = pc
			f := r[i.a]
			if f.p == nil || (*head)(f.p).kind != KindFunction {
				kind, name := fr.fn.proto.nameOf(pc-1, i.a)
				if n, err = t.callable(at, n, named(kind, name, f)); err != nil {
					return t.unwind(depth, err)
				}
				f = t.stack[at]
			}
			fn := f.fn()
			if fn.builtin == nil {
				if i.op == opTailCall {
					err = t.replace(fr, fn, at, n)
				} else {
					err = t.enter(fn, at, n, i.c)
				}
				if err != nil {
					return t.unwind(depth, err)
				}
				goto enter
			}
			t.floor = max(at+1+n, base+fr.fn.proto.registers)
			t.Ret, t.inGo, t.direct = t.Ret[:0], true, false
			err = fn.builtin(t, t.stack[at+1:at+1+n:at+1+n])
			t.inGo = false
			if err != nil {
				if err == errYield {
					return err // the call goes on when the coroutine is resumed
				}
				return t.unwind(depth, t.nameArgument(err, fr, i.a))
			}
			if i.op == opTailCall {
				if t.leave(depth) {
					return nil
				}
				goto enter
			}
			t.results(at, i.c)
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
		case opReturn:
			at, n := base+int(i.a), int(i.b)-1
			if n < 0 {
				n = t.top - at
			}
			if n == 1 && fr.want == 2 && len(t.frames) > depth+1 && len(t.cells) == 0 { // the common case
				t.stack[fr.to] = r[i.a]
				t.frames = t.frames[:len(t.frames)-1]
				goto enter
			}
			t.Ret = append(t.Ret[:0], t.stack[at:at+n]...)
			if t.leave(depth) {
				return nil
			}
			goto enter
		case opForPrep:
			fr.pc = pc
			if err = t.prepareLoop(r, i.a); err != nil {
				return t.unwind(depth, err)
			}
			pc = int(i.d)
		case opForLoop:
			a := i.a
			x, step, limit := &r[a], r[a+2].n, r[a+1].n
			n := x.n + step
			if step > 0 && n <= limit || step <= 0 && n >= limit {
				x.n = n
				r[a+3].setNumber(n, number)
				pc = int(i.d)
				m.steps--
				if m.steps <= 0 {
					goto pause
				}
			}
		case opForCall:
			fr.pc = pc
			if err = t.nextOfLoop(fr, i); err != nil {
				return t.unwind(depth, err)
			}
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
			if r[i.a+3].p != nil {
				r[i.a+2] = r[i.a+3]
				pc = int(i.d)
			}
		case opSetList:
			n := int(i.b) - 1
			if n < 0 {
				n = t.top - base - int(i.a) - 1
			}
			fill(r[i.a].tab(), int(i.d), t.stack[base+int(i.a)+1:base+int(i.a)+1+n])
		case opClosure:
			r[i.a] = t.closure(fr, int(i.d))
		case opVararg, opArg:
			if err = t.varargs(fr, i); err != nil {
				return t.unwind(depth, err)
			}
			r = (*[frameSize]Value)(t.stack[base:])
		case opClose:
			t.release(base + int(i.a))
		case opTrace:
			fr.pc = pc
			if i, err = t.trace(fr); err != nil {
				return t.unwind(depth, err)
			}
			fr, r = &t.frames[len(t.frames)-1], (*[frameSize]Value)(t.stack[base:])
			goto execute
		}
		continue
	arithmetic:
		fr.pc = pc
		if err = t.arithmetic(fr, i); err != nil {
			return t.unwind(depth, err)
		}
		r = (*[frameSize]Value)(t.stack[base:])
		continue
	pause:
		// The steps are used up. The instruction runs again, except that a loop has moved on.
		fr.pc = pc
		if err = t.Pause(); err != nil {
			return t.unwind(depth, err)
		}
		if i.op != opForLoop {
			pc--
		}
	}
}

// varargs executes opVararg and opArg.
func (t *Thread) varargs(fr *frame, i *instruction) error {
	if i.op == opArg {
		arg := NewTable(fr.extra, 1)
		copy(arg.array, t.stack[fr.base-fr.extra:])
		arg.SetText("n", Number(float64(fr.extra)))
		t.stack[fr.base+int(i.a)] = arg.Value()
		return nil
	}
	n, to := int(i.b)-1, fr.base+int(i.a)
	if n < 0 {
		n = fr.extra
		t.top = to + n
		if err := t.reserve(t.top + 2*frameSize); err != nil {
			return err
		}
	}
	have := min(n, fr.extra)
	copy(t.stack[to:to+have], t.stack[fr.base-fr.extra:])
	clear(t.stack[to+have : to+n])
	return nil
}

// replace ends the function that runs, whose last act is a call, and calls another one in its place.
func (t *Thread) replace(fr *frame, fn *Function, at, n int) error {
	if len(t.cells) > 0 {
		t.release(fr.base)
	}
	copy(t.stack[fr.to:], t.stack[at:at+n+1])
	to, want := fr.to, fr.want
	t.frames = t.frames[:len(t.frames)-1]
	if err := t.enter(fn, to, n, want); err != nil {
		return err
	}
	t.frames[len(t.frames)-1].replaced = true
	return nil
}

// leave ends the function that runs, whose results are in t.Ret. It reports whether only depth calls
// are left; else the results are where the caller wants them.
func (t *Thread) leave(depth int) bool {
	last := len(t.frames) - 1
	fr := t.frames[last]
	if len(t.cells) > 0 {
		t.release(fr.base)
	}
	t.frames = t.frames[:last]
	if last == depth {
		return true
	}
	t.results(fr.to, fr.want)
	return false
}

// results puts t.Ret where the caller of a function wants it: want-1 values, or all if want is 0.
func (t *Thread) results(at int, want uint8) {
	if want == 0 {
		if at+len(t.Ret)+2*frameSize > len(t.stack) {
			stack := t.stack
			if t.reserve(at+len(t.Ret)+2*frameSize) != nil {
				t.Ret = t.Ret[:max(len(stack)-at-2*frameSize, 0)] // cannot happen: results came from the stack
			}
		}
		copy(t.stack[at:], t.Ret)
		t.top = at + len(t.Ret)
		return
	}
	for i := range int(want) - 1 {
		if i < len(t.Ret) {
			t.stack[at+i] = t.Ret[i]
		} else {
			t.stack[at+i] = Value{}
		}
	}
}

// unwind ends all calls but depth because of an error.
func (t *Thread) unwind(depth int, err error) error {
	if len(t.frames) > depth {
		t.release(t.frames[depth].base)
		t.frames = t.frames[:depth]
	}
	return err
}

func (t *Thread) prepareLoop(r *[frameSize]Value, a uint8) error {
	for i, what := range [...]string{"initial value", "limit", "step"} {
		n, ok := ToNumber(r[a+uint8(i)])
		if !ok {
			return t.Errorf("'for' " + what + " must be a number")
		}
		r[a+uint8(i)] = Number(n)
	}
	r[a].n -= r[a+2].n
	return nil
}

// nextOfLoop calls the function of a loop over a list.
func (t *Thread) nextOfLoop(fr *frame, i *instruction) error {
	r := (*[frameSize]Value)(t.stack[fr.base:])
	f := r[i.a]
	if f.Kind() == KindFunction && f.fn().builtin != nil {
		t.floor = fr.base + fr.fn.proto.registers
		t.Ret, t.inGo, t.direct = t.Ret[:0], true, false
		err := f.fn().builtin(t, r[i.a+1:i.a+3:i.a+3])
		t.inGo = false
		if err != nil {
			if err == errYield {
				return t.Errorf("attempt to yield across metamethod/C-call boundary")
			}
			return t.nameArgument(err, fr, i.a)
		}
	} else {
		t.floor = fr.base + fr.fn.proto.registers
		if err := t.Call(f, r[i.a+1], r[i.a+2]); err != nil {
			return err
		}
	}
	t.results(fr.base+int(i.a)+3, i.c+1)
	return t.Step(1)
}

// fill stores values behind the first done elements of a new table.
func fill(tab *Table, done int, values []Value) {
	if need := done + len(values); need > len(tab.array) && len(values) > 0 {
		tab.resize(need, used(tab))
	}
	copy(tab.array[done:], values)
}

func used(tab *Table) (n int) {
	for i := range tab.nodes {
		if tab.nodes[i].val.p != nil {
			n++
		}
	}
	return n
}

func (t *Thread) closure(fr *frame, number int) Value {
	p := fr.fn.proto
	f := &Function{head: head{KindFunction}, proto: p.protos[number]}
	if from := p.captures[number]; len(from) > 0 {
		f.cells = make([]*cell, len(from))
		for i, c := range from {
			if c.isLocal {
				f.cells[i] = t.capture(fr.base + int(c.index))
			} else {
				f.cells[i] = fr.fn.cells[c.index]
			}
		}
	}
	return f.Value()
}

// calculate computes an operation on numbers.
func calculate(op opcode, x, y float64) float64 {
	switch op {
	case opAdd, opAddK:
		return x + y
	case opSub, opSubK:
		return x - y
	case opMul, opMulK:
		return x * y
	case opDiv, opDivK:
		return x / y
	case opMod, opModK:
		return x - float64(math.Floor(x/y)*y) // the conversion prevents a fused multiply-add, with which 1 % 0.1 is negative
	}
	return libm.NaN(libm.Pow(x, y), x, y)
}
