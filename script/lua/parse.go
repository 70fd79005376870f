package lua

import (
	"strconv"
)

const (
	localsMax   = 200 // local variables of a function at a time
	upvaluesMax = 60
	levelsMax   = 200 // nested expressions and blocks
)

// parser reads a source and generates code block by block.
type parser struct {
	lexer
	fn     *builder
	levels int
	uses   inspector
	traced bool   // the program is for a debugger
	origin string // name that Compile has got
}

// Compile translates a source. name says where the source is from, as in Lua: "@FILE", "=NAME", or the
// source itself. The result can be run by any Machine. The error is a *SyntaxError.
func Compile(name, source string) (code *Code, err error) { return compile(name, source, false) }

func compile(name, source string, traced bool) (code *Code, err error) {
	p := &parser{lexer: lexer{name: chunkName(name), src: source, line: 1}, origin: name, traced: traced}
	defer func() {
		if r := recover(); r != nil {
			e, ok := r.(*SyntaxError)
			if !ok {
				panic(r)
			}
			err = e
		}
	}()
	p.open(nil, 0)
	p.fn.proto.vararg = true
	p.advance()
	p.block()
	if p.cur.tok != tokEOF {
		p.expected(tokEOF)
	}
	main := p.close()
	return &Code{main, p.uses.end()}, nil
}

// Code is a compiled source.
type Code struct {
	main *proto
	uses *Uses
}

func (p *parser) expected(t token) { p.failHere("'" + t.String() + "' expected") }

// take skips a token that must be there.
func (p *parser) take(t token) {
	if p.cur.tok != t {
		p.expected(t)
	}
	p.advance()
}

// accept skips a token if it is there.
func (p *parser) accept(t token) bool {
	if p.cur.tok != t {
		return false
	}
	p.advance()
	return true
}

// closeWith skips the token that ends what began at a line with another token.
func (p *parser) closeWith(end, begin token, line int) {
	if p.cur.tok == end {
		p.advance()
		return
	}
	if line == p.line {
		p.expected(end)
	}
	p.failHere("'" + end.String() + "' expected (to close '" + begin.String() + "' at line " + strconv.Itoa(line) + ")")
}

func (p *parser) takeName() string {
	if p.cur.tok != tokName {
		p.expected(tokName)
	}
	name := p.cur.text
	p.advance()
	return name
}

func (p *parser) enter() {
	p.levels++
	if p.levels > levelsMax {
		p.fail("chunk has too many syntax levels", "")
	}
}

// blockEnds reports whether the current token ends a block.
func (p *parser) blockEnds() bool {
	switch p.cur.tok {
	case tokElse, tokElseif, tokEnd, tokEOF, tokUntil:
		return true
	}
	return false
}

func (p *parser) block() {
	p.enter()
	for last := false; !last && !p.blockEnds(); {
		last = p.statement()
		p.accept(';')
		p.fn.free = len(p.fn.active)
	}
	p.levels--
}

// scope parses a block with variables of its own.
func (p *parser) scope() {
	b := p.fn.openScope(false)
	p.block()
	p.fn.closeScope(b)
}

// statement parses one statement, and reports whether it must be the last one of its block.
func (p *parser) statement() (last bool) {
	line := p.line
	switch p.cur.tok {
	case tokIf:
		p.ifStatement(line)
	case tokWhile:
		p.whileStatement(line)
	case tokDo:
		p.advance()
		p.scope()
		p.closeWith(tokEnd, tokDo, line)
	case tokFor:
		p.forStatement(line)
	case tokRepeat:
		p.repeatStatement(line)
	case tokFunction:
		p.functionStatement(line)
	case tokLocal:
		p.advance()
		if p.accept(tokFunction) {
			v := p.declare(p.takeName())
			p.fn.activate(v)
			p.fn.exprTo(p.functionBody(false, p.line), v.register)
			v.from = p.fn.here() // a debugger shows the variable from here on
		} else {
			p.localStatement()
		}
	case tokReturn:
		p.returnStatement()
		return true
	case tokBreak:
		p.advance()
		p.breakStatement()
		return true
	default:
		p.exprStatement()
	}
	return false
}

func (p *parser) ifStatement(line int) {
	var ends []int
	for {
		p.advance() // if, elseif
		otherwise := p.fn.jumpUnless(p.expr())
		p.take(tokThen)
		p.scope()
		if p.cur.tok == tokElse || p.cur.tok == tokElseif {
			ends = append(ends, p.fn.jump())
		}
		p.fn.landAll(otherwise)
		if p.cur.tok != tokElseif {
			break
		}
	}
	if p.accept(tokElse) {
		p.scope()
	}
	p.closeWith(tokEnd, tokIf, line)
	p.fn.landAll(ends)
}

func (p *parser) whileStatement(line int) {
	p.uses.length.long = true
	p.advance()
	start := p.fn.here()
	exit := p.fn.jumpUnless(p.expr())
	loop := p.fn.openScope(true)
	p.take(tokDo)
	p.scope()
	p.fn.jumpTo(start)
	p.closeWith(tokEnd, tokWhile, line)
	p.fn.closeScope(loop)
	p.fn.landAll(exit)
}

func (p *parser) repeatStatement(line int) {
	p.uses.length.long = true
	p.advance()
	start := p.fn.here()
	loop := p.fn.openScope(true)
	body := p.fn.openScope(false)
	p.block()
	p.closeWith(tokUntil, tokRepeat, line)
	again := p.fn.jumpUnless(p.expr())
	if p.fn.hasCaptured(body) {
		// Each round has variables of its own, on both ways out of the round.
		done := p.fn.jump()
		p.fn.landAll(again)
		p.fn.emit(instruction{op: opClose, a: uint8(body.first)})
		p.fn.jumpTo(start)
		p.fn.land(done)
	} else {
		for _, at := range again {
			p.fn.proto.code[at].d = int32(start)
		}
	}
	p.fn.closeScope(body)
	p.fn.closeScope(loop)
}

func (p *parser) forStatement(line int) {
	p.advance()
	loop := p.fn.openScope(true)
	first := p.takeName()
	switch p.cur.tok {
	case '=':
		p.countLoop(first, line)
	case ',', tokIn:
		p.listLoop(first)
	default:
		p.failHere("'=' or 'in' expected")
	}
	p.closeWith(tokEnd, tokFor, line)
	p.fn.closeScope(loop)
}

func (p *parser) countLoop(name string, line int) {
	f := p.fn
	p.advance()
	base := f.free
	first := p.expr()
	f.exprTo(first, f.reserve(1))
	p.take(',')
	limit := p.expr()
	f.exprTo(limit, f.reserve(1))
	step := expr(constant{v: Number(1)})
	if p.accept(',') {
		step = p.expr()
	}
	f.exprTo(step, f.reserve(1))
	f.free = base
	for _, hidden := range [...]string{"(for index)", "(for limit)", "(for step)"} {
		f.activate(p.declare(hidden))
	}
	p.take(tokDo)
	prepare := f.emit(instruction{op: opForPrep, a: uint8(base)})
	start := f.here()
	body := f.openScope(false)
	f.activate(p.declare(name))
	p.uses.length.beginLoop(roundsOfCount(first, limit, step))
	p.block()
	p.uses.length.endLoop()
	f.closeScope(body)
	f.land(prepare)
	f.emitAt(line, instruction{op: opForLoop, a: uint8(base), d: int32(start)})
}

func (p *parser) listLoop(name string) {
	f := p.fn
	names := []string{name}
	for p.accept(',') {
		names = append(names, p.takeName())
	}
	p.take(tokIn)
	listLine := p.line
	base := f.free
	list := p.exprList()
	overKeys := isOverKeys(list)
	if overKeys {
		p.uses.keysFor++ // the loop keeps the table to itself
	}
	f.adjust(list, 3)
	f.free = base
	for _, hidden := range [...]string{"(for generator)", "(for state)", "(for control)"} {
		f.activate(p.declare(hidden))
	}
	p.take(tokDo)
	prepare := f.jump()
	start := f.here()
	body := f.openScope(false)
	for i, n := range names {
		v := p.declare(n)
		v.key = i == 1 && overKeys // the loop is "for _, key in ipairs(KEYS)", so the second variable is a declared key
		f.activate(v)
	}
	f.need(base + 6) // the function and its two arguments are copied behind the state
	p.uses.length.beginLoop(roundsOfList(list))
	p.block()
	p.uses.length.endLoop()
	f.closeScope(body)
	f.land(prepare)
	f.emitAt(listLine, instruction{op: opForCall, a: uint8(base), c: uint8(len(names)), d: int32(start)})
}

// isOverKeys reports whether the list of a loop is ipairs(KEYS) and nothing else.
func isOverKeys(list []expr) bool {
	c, ok := list[0].(call)
	if !ok || len(list) != 1 || c.method != "" || len(c.args) != 1 {
		return false
	}
	g, ok := c.f.(global)
	return ok && g.name == "ipairs" && isKeys(c.args[0])
}

func (p *parser) functionStatement(line int) {
	p.advance()
	name := p.takeName()
	target, method := p.variable(name), false
	for p.cur.tok == '.' || p.cur.tok == ':' {
		method = p.cur.tok == ':'
		p.advance()
		key := constant{v: Text(p.takeName())}
		target = index{p.last, target, key}
		if method {
			break
		}
	}
	body := p.functionBody(method, line)
	p.fn.assign(target, body)
	p.fn.proto.lines[p.fn.here()-1] = int32(line)
}

func (p *parser) localStatement() {
	f := p.fn
	var vars []*variable
	for {
		vars = append(vars, p.declare(p.takeName()))
		if !p.accept(',') {
			break
		}
	}
	base := f.free
	var values []expr
	if p.accept('=') {
		values = p.exprList()
	}
	f.adjust(values, len(vars))
	f.free = base
	for i, v := range vars {
		if i < len(values) {
			if e, ok := values[i].(index); ok {
				v.key = isKeys(e.table)
			}
		}
	}
	for _, v := range vars {
		f.activate(v)
	}
}

func (p *parser) returnStatement() {
	p.advance()
	f := p.fn
	if p.blockEnds() || p.cur.tok == ';' {
		f.emit(instruction{op: opReturn, b: 1})
		return
	}
	list := p.exprList()
	if c, ok := list[0].(call); ok && len(list) == 1 {
		f.tailCall(c)
		return
	}
	if len(list) == 1 && !isOpen(list[0]) {
		reg := f.exprAny(list[0])
		f.emit(instruction{op: opReturn, a: reg, b: 2})
		return
	}
	base := f.free
	f.emit(instruction{op: opReturn, a: uint8(base), b: f.pushAll(list)})
}

func (p *parser) breakStatement() {
	f := p.fn
	loop := f.scope
	for loop != nil && !loop.isLoop {
		loop = loop.outer
	}
	if loop == nil {
		p.fail("no loop to break", p.show(p.cur))
	}
	if f.hasCaptured(loop) {
		f.emit(instruction{op: opClose, a: uint8(loop.first)})
	}
	loop.breaks = append(loop.breaks, f.jump())
}

// exprStatement parses a call or an assignment.
func (p *parser) exprStatement() {
	f := p.fn
	first := p.suffixed()
	if c, ok := first.(call); ok {
		f.callTo(c, f.free, 1)
		return
	}
	targets := []expr{first}
	for {
		switch targets[len(targets)-1].(type) {
		case local, upvalue, global, index:
		default:
			p.failHere("syntax error")
		}
		if !p.accept(',') {
			break
		}
		if len(targets) > levelsMax {
			p.fail("variables in assignment has too many syntax levels", "")
		}
		targets = append(targets, p.suffixed())
	}
	p.take('=')
	values := p.exprList()
	if len(targets) == 1 && len(values) == 1 {
		f.assign(first, values[0])
		return
	}
	f.assignAll(targets, values)
}

// variable finds what a name stands for.
func (p *parser) variable(name string) expr {
	if v := p.fn.local(name); v != nil {
		return local{p.last, v}
	}
	if i := p.fn.upvalue(p, name); i >= 0 {
		return upvalue{p.last, uint8(i), name}
	}
	return global{p.last, name}
}

// declare makes a local variable, which activate makes visible.
func (p *parser) declare(name string) *variable {
	p.fn.declared++
	if len(p.fn.active)+p.fn.declared > localsMax {
		p.limit(localsMax, "local variables")
	}
	return &variable{name: name}
}

func (p *parser) limit(allowed int, what string) {
	where := "main function"
	if line := p.fn.proto.line; line > 0 {
		where = "function at line " + strconv.Itoa(line)
	}
	p.fail(where+" has more than "+strconv.Itoa(allowed)+" "+what, "")
}
