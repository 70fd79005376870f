package lua

// exprAny returns a register that holds the value of an expression: that of a local variable, or a
// new one.
func (f *builder) exprAny(e expr) uint8 {
	switch e := e.(type) {
	case local:
		return e.v.register
	case paren:
		if v, ok := e.x.(local); ok {
			return v.v.register
		}
	}
	reg := f.reserve(1)
	f.exprTo(e, reg)
	return reg
}

// exprTo generates code that puts the value of an expression into a register. The register is not
// used before all parts of the expression are computed, except by "and", "or" and constructors.
func (f *builder) exprTo(e expr, to uint8) {
	free := f.free
	switch e := e.(type) {
	case constant:
		f.constantTo(e, to)
	case dots:
		f.emitAt(e.line, instruction{op: opVararg, a: to, b: 2})
	case local:
		if e.v.register != to {
			f.emitAt(e.line, instruction{op: opMove, a: to, b: e.v.register})
		}
	case upvalue:
		f.emitAt(e.line, instruction{op: opGetUp, a: to, b: e.index})
	case global:
		f.parser.uses.globalUsed(e.name)
		f.emitAt(e.line, instruction{op: opGetGlobal, a: to, d: f.constant(Text(e.name))})
	case index:
		f.indexTo(e, to)
	case call:
		f.callTo(e, int(to), 2)
	case unary:
		if e.op == opLen && isKeys(e.x) {
			f.parser.uses.keysFor++
		}
		x := f.exprAny(e.x)
		f.name(f.emitAt(e.line, instruction{op: e.op, a: to, b: x}), x, e.x)
	case operation:
		f.binaryTo(e, to)
	case paren:
		f.exprTo(e.x, to)
	case constructor:
		f.constructorTo(e, to)
	case function:
		f.proto.protos = append(f.proto.protos, e.proto)
		f.proto.captures = append(f.proto.captures, e.from)
		f.emitAt(e.line, instruction{op: opClosure, a: to, d: int32(len(f.proto.protos) - 1)})
	}
	f.free = free
}

func (f *builder) constantTo(e constant, to uint8) {
	i := instruction{op: opConst, a: to}
	switch e.v.Kind() {
	case KindNil:
		f.nilTo(to, 1, e.line)
		return
	case KindBool:
		i.op, i.b = opBool, uint8(e.v.n)
	default:
		i.d = f.constant(e.v)
	}
	f.emitAt(e.line, i)
}

// nilTo puts nil into n registers. Lua 5.1 needs no instruction for this at the beginning of a function
// or behind another nil, so a debugger does not stop there: the line is 0.
func (f *builder) nilTo(first uint8, n, line int) {
	if at := f.here(); at == 0 && int(first) >= len(f.active) || at > 0 && f.proto.code[at-1].op == opNil {
		line = 0
	}
	f.emitAt(line, instruction{op: opNil, a: first, b: uint8(n - 1)})
}

// fieldKey returns the number of a constant key that is a string, or -1.
func (f *builder) fieldKey(key expr) int32 {
	if c, ok := key.(constant); ok && c.v.Kind() == KindString {
		return f.constant(c.v)
	}
	return -1
}

func (f *builder) indexTo(e index, to uint8) {
	var t uint8
	if f.parser.uses.fieldUsed(e) {
		t = f.reserve(1)
		g := e.table.(global)
		f.emitAt(g.line, instruction{op: opGetGlobal, a: t, d: f.constant(Text(g.name))})
	} else {
		t = f.exprAny(e.table)
	}
	i := instruction{op: opGetField, a: to, b: t, d: f.fieldKey(e.key)}
	if i.d < 0 {
		i = instruction{op: opGet, a: to, b: t, c: f.exprAny(e.key)}
	}
	f.name(f.emitAt(e.line, i), t, e.table)
}

// arithmetic returns the operation of an operator, 0 if it is none.
func arithmetic(t token) opcode {
	switch t {
	case '+':
		return opAdd
	case '-':
		return opSub
	case '*':
		return opMul
	case '/':
		return opDiv
	case '%':
		return opMod
	case '^':
		return opPow
	}
	return 0
}

func (f *builder) binaryTo(e operation, to uint8) {
	if op := arithmetic(e.op); op != 0 {
		x := f.exprAny(e.x)
		if c, ok := e.y.(constant); ok && c.v.IsNumber() {
			f.name(f.emitAt(e.line, instruction{op: op + opAddK - opAdd, a: to, b: x, d: f.constant(c.v)}), x, e.x)
			return
		}
		y := f.exprAny(e.y)
		at := f.emitAt(e.line, instruction{op: op, a: to, b: x, c: y})
		f.name(at, x, e.x)
		f.name(at, y, e.y)
		return
	}
	switch e.op {
	case tokAnd, tokOr:
		f.exprTo(e.x, to)
		done := f.emitAt(e.line, instruction{op: opTest, a: to, c: truth(e.op == tokOr)})
		f.exprTo(e.y, to)
		f.land(done)
	case tokConcat:
		f.concatTo(e, to)
	default:
		yes := f.jumpIf(e, true)
		f.emitAt(e.line, instruction{op: opBool, a: to})
		done := f.jump()
		f.landAll(yes)
		f.emitAt(e.line, instruction{op: opBool, a: to, b: 1})
		f.land(done)
	}
}

func truth(b bool) uint8 {
	if b {
		return 1
	}
	return 0
}

// concatTo joins all parts of x .. y .. z at once.
func (f *builder) concatTo(e operation, to uint8) {
	var parts []expr
	var line int
	for {
		parts, line = append(parts, e.x), e.line
		next, ok := e.y.(operation)
		if !ok || next.op != tokConcat {
			parts = append(parts, e.y)
			break
		}
		e = next
	}
	first := uint8(f.free)
	for _, part := range parts {
		f.exprTo(part, f.reserve(1))
	}
	at := f.emitAt(line, instruction{op: opConcat, a: to, b: first, c: first + uint8(len(parts)) - 1})
	for i, part := range parts {
		f.name(at, first+uint8(i), part)
	}
}

// jumpUnless generates jumps that are taken if a condition is not true, and returns them.
func (f *builder) jumpUnless(cond expr) []int {
	free := f.free
	jumps := f.jumpIf(cond, false)
	f.free = free
	return jumps
}

// jumpIf generates jumps that are taken if the truth of e is want.
func (f *builder) jumpIf(e expr, want bool) []int {
	free := f.free
	defer func() { f.free = free }()
	switch e := e.(type) {
	case constant:
		if e.v.Truth() == want {
			return []int{f.jump()}
		}
		return nil
	case paren:
		return f.jumpIf(e.x, want)
	case unary:
		if e.op == opNot {
			return f.jumpIf(e.x, !want)
		}
	case operation:
		switch e.op {
		case tokAnd, tokOr:
			if want == (e.op == tokOr) {
				return append(f.jumpIf(e.x, want), f.jumpIf(e.y, want)...)
			}
			skip := f.jumpIf(e.x, !want)
			jumps := f.jumpIf(e.y, want)
			f.landAll(skip)
			return jumps
		case tokEq, tokNE, '<', '>', tokLE, tokGE:
			return []int{f.compare(e, want)}
		}
	}
	reg := f.exprAny(e)
	return []int{f.emitAt(f.lineOf(e), instruction{op: opTest, a: reg, c: truth(want)})}
}

// compare generates a comparison that jumps if its result is want.
func (f *builder) compare(e operation, want bool) int {
	if e.op == tokNE {
		e.op, want = tokEq, !want
	}
	if _, ok := e.x.(constant); ok {
		if _, both := e.y.(constant); !both { // the constant comes second
			if op, ok := mirrored[e.op]; ok {
				e.op, e.x, e.y = op, e.y, e.x
			}
		}
	}
	x := f.exprAny(e.x)
	if c, ok := e.y.(constant); ok && (e.op == tokEq || c.v.IsNumber()) {
		if k := f.constant(c.v); k < 256 {
			op := opEqK
			switch e.op {
			case '<':
				op = opLessK
			case tokLE:
				op = opLessEqK
			case '>':
				op = opMoreK
			case tokGE:
				op = opMoreEqK
			}
			return f.emitAt(e.line, instruction{op: op, a: x, b: uint8(k), c: truth(want)})
		}
	}
	y := f.exprAny(e.y)
	i := instruction{op: opEq, a: x, b: y, c: truth(want)}
	switch e.op {
	case '<':
		i.op = opLess
	case tokLE:
		i.op = opLessEq
	case '>':
		i.op, i.a, i.b = opLess, y, x
	case tokGE:
		i.op, i.a, i.b = opLessEq, y, x
	}
	return f.emitAt(e.line, i)
}

var mirrored = map[token]token{tokEq: tokEq, '<': '>', '>': '<', tokLE: tokGE, tokGE: tokLE}

// lineOf returns the line at which the value of an expression is read.
func (f *builder) lineOf(e expr) int {
	switch e := e.(type) {
	case local:
		return e.line
	case upvalue:
		return e.line
	case global:
		return e.line
	case index:
		return e.line
	case call:
		return e.line
	}
	return f.parser.last
}

// isOpen reports whether an expression has as many values as its context takes.
func isOpen(e expr) bool {
	switch e.(type) {
	case call, dots:
		return true
	}
	return false
}

// pushOpen puts all values of a call or of "..." into registers from f.free on; want is their number
// plus 1, or 0 for all.
func (f *builder) pushOpen(e expr, want uint8) {
	if c, ok := e.(call); ok {
		f.call(c, want)
		return
	}
	f.emitAt(e.(dots).line, instruction{op: opVararg, a: uint8(f.free), b: want})
}

// pushAll puts values into registers from f.free on, and returns their number plus 1, or 0 if only
// the program knows it.
func (f *builder) pushAll(list []expr) uint8 {
	for i, e := range list {
		if i == len(list)-1 && isOpen(e) {
			f.pushOpen(e, 0)
			return 0
		}
		f.exprTo(e, f.reserve(1))
	}
	return uint8(len(list) + 1)
}

// adjust puts exactly want values into registers from f.free on.
func (f *builder) adjust(list []expr, want int) {
	base := f.free
	for i, e := range list {
		switch {
		case i == len(list)-1 && isOpen(e) && want > len(list):
			f.pushOpen(e, uint8(want-i+1))
			f.free = base
			f.reserve(want)
			return
		case i < want:
			f.exprTo(e, f.reserve(1))
		default: // evaluated, but not used
			f.exprTo(e, f.reserve(1))
			f.free--
		}
	}
	if missing := want - len(list); missing > 0 {
		first := f.reserve(missing)
		f.nilTo(first, missing, f.parser.last)
	}
}

// call generates a call whose function and results are in registers from f.free on. want is the
// number of results plus 1, or 0 for all.
func (f *builder) call(c call, want uint8) {
	base := f.free
	at := f.arguments(c)
	f.proto.code[at].c = want
	f.free = base
	if want > 1 {
		f.need(base + int(want) - 1)
	}
}

// arguments generates a function, its arguments and the call, and returns where the call is.
func (f *builder) arguments(c call) (at int) {
	f.parser.uses.callOf(c)
	base := f.reserve(1)
	count := uint8(0)
	who := c.f
	if c.method != "" {
		o := f.exprAny(c.f)
		f.free = int(base) + 1
		f.reserve(1)
		f.name(f.emitAt(c.line, instruction{op: opSelf, a: base, b: o, d: f.constant(Text(c.method))}), o, c.f)
		count, who = 1, nil
	} else {
		f.exprTo(c.f, base)
	}
	b := f.pushAll(c.args)
	if b != 0 {
		b += count
	}
	at = f.emitAt(c.line, instruction{op: opCall, a: base, b: b})
	if who != nil {
		f.name(at, base, who)
	} else {
		f.proto.named = append(f.proto.named, operand{int32(at), base, "method", c.method})
	}
	return at
}

// callTo generates a call with want-1 results, 0 or 1, and puts the result into a register.
func (f *builder) callTo(c call, to int, want uint8) {
	base := f.free
	if want == 2 && f.isNew(uint8(to)) {
		f.free--
		base = to
	}
	free := f.free
	f.call(c, want)
	f.free = free
	if want == 2 && to != base {
		f.emitAt(c.line, instruction{op: opMove, a: uint8(to), b: uint8(base)})
	}
}

// isNew reports whether a register was taken just now, for the very value that is to be computed. So
// parts of this value may be computed in it.
func (f *builder) isNew(reg uint8) bool { return int(reg) == f.free-1 && int(reg) >= len(f.active) }

func (f *builder) tailCall(c call) {
	at := f.arguments(c)
	f.proto.code[at].op = opTailCall
}

const setListMax = 50 // elements of a constructor that are stored together

func (f *builder) constructorTo(e constructor, to uint8) {
	t := to
	if !f.isNew(to) {
		t = f.reserve(1)
	}
	at := f.emitAt(e.line, instruction{op: opTable, a: t})
	array, others, pending := 0, 0, 0
	for i, it := range e.items {
		switch {
		case it.key != nil:
			others++
			free := f.free
			f.store(index{it.line, nil, it.key}, t, it.value)
			f.proto.lines[f.here()-1] = int32(it.line)
			f.free = free
		case i == len(e.items)-1 && isOpen(it.value):
			f.pushOpen(it.value, 0)
			f.emitAt(e.end, instruction{op: opSetList, a: t, b: 0, d: int32(array)})
			array += pending
			pending = 0
		default:
			f.exprTo(it.value, f.reserve(1))
			pending++
			if pending == setListMax {
				f.emitAt(it.line, instruction{op: opSetList, a: t, b: uint8(pending + 1), d: int32(array)})
				array += pending
				pending, f.free = 0, int(t)+1
			}
		}
	}
	if pending > 0 {
		f.emitAt(e.end, instruction{op: opSetList, a: t, b: uint8(pending + 1), d: int32(array)})
		array += pending
	}
	i := &f.proto.code[at]
	i.d = int32(array)
	for n := others; n > 0; n >>= 1 {
		i.c++ // room for at least as many keys
	}
	if others > 0 && others&(others-1) == 0 {
		i.c-- // a power of two fits exactly
	}
	i.b = truth(others > 0)
	if t != to {
		f.emitAt(e.end, instruction{op: opMove, a: to, b: t})
	}
}

// store generates table[key] = value for a table in a register.
func (f *builder) store(target index, table uint8, value expr) {
	k := f.fieldKey(target.key)
	key := uint8(0)
	if k < 0 {
		key = f.exprAny(target.key)
	}
	f.storeFrom(target, table, key, k, f.exprAny(value))
}

func (f *builder) storeFrom(target index, table, key uint8, field int32, value uint8) {
	i := instruction{op: opSetField, a: table, c: value, d: field}
	if field < 0 {
		i = instruction{op: opSet, a: table, b: key, c: value}
	}
	f.name(f.emit(i), table, target.table)
}

// assign generates an assignment of one value.
func (f *builder) assign(target, value expr) {
	free := f.free
	switch t := target.(type) {
	case local:
		t.v.assigned = true
		if usesTargetEarly(value) {
			reg := f.reserve(1)
			f.exprTo(value, reg)
			f.emit(instruction{op: opMove, a: t.v.register, b: reg})
		} else {
			f.exprTo(value, t.v.register)
		}
	case upvalue:
		f.emit(instruction{op: opSetUp, a: f.exprAny(value), b: t.index})
	case global:
		f.emit(instruction{op: opSetGlobal, a: f.exprAny(value), d: f.constant(Text(t.name))})
	case index:
		f.store(t, f.exprAny(t.table), value)
	}
	f.free = free
}

// usesTargetEarly reports whether exprTo may write its register before all parts are computed.
func usesTargetEarly(e expr) bool {
	switch e := e.(type) {
	case operation:
		return e.op == tokAnd || e.op == tokOr
	case paren:
		return usesTargetEarly(e.x)
	}
	return false
}

// assignAll generates an assignment of several values: tables and keys are computed first, then
// the values; the last target gets its value first.
func (f *builder) assignAll(targets, values []expr) {
	free := f.free
	type place struct {
		table, key uint8
		field      int32
	}
	places := make([]place, len(targets))
	for i, target := range targets {
		t, ok := target.(index)
		if !ok {
			continue
		}
		pl := place{table: f.reserve(1), field: f.fieldKey(t.key)}
		f.exprTo(t.table, pl.table)
		if pl.field < 0 {
			pl.key = f.reserve(1)
			f.exprTo(t.key, pl.key)
		}
		places[i] = pl
	}
	base := uint8(f.free)
	f.adjust(values, len(targets))
	for i := len(targets) - 1; i >= 0; i-- {
		from := base + uint8(i)
		switch t := targets[i].(type) {
		case local:
			t.v.assigned = true
			f.emit(instruction{op: opMove, a: t.v.register, b: from})
		case upvalue:
			f.emit(instruction{op: opSetUp, a: from, b: t.index})
		case global:
			f.emit(instruction{op: opSetGlobal, a: from, d: f.constant(Text(t.name))})
		case index:
			f.storeFrom(t, places[i].table, places[i].key, places[i].field, from)
		}
	}
	f.free = free
}
