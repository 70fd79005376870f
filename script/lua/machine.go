package lua

import (
	"errors"
	"strconv"
	"unsafe"
)

const (
	callsMax   = 20000   // nested calls of functions in Lua
	goCallsMax = 200     // nested calls by functions in Go, such as pcall, from which on a call fails
	stackMax   = 1 << 20 // values of one thread
	frameSize  = 256     // registers that a frame can name
	stepsPause = 10000   // steps between two calls of Machine.Pause
)

// Builtin is a function in Go. args are valid until it calls a function of Lua or returns; it
// appends its results to t.Ret.
type Builtin func(t *Thread, args []Value) error

// Function is a function, in Lua or in Go.
type Function struct {
	head
	proto   *proto
	cells   []*cell
	builtin Builtin
}

// cell holds a variable that functions share. It is in a register until the variable's block ends.
type cell struct {
	at   *Value
	own  Value
	slot int // number in the stack while at points there
}

// Machine runs compiled code. It belongs to one goroutine at a time.
type Machine struct {
	Globals *Table
	// Pause is called every stepsPause steps. An error ends the program, and no pcall can catch it.
	Pause func() error
	// Reserve is asked before a string of reserveMin bytes or more is made, or a table of this size doubles.
	// An error ends the program like one of Pause.
	Reserve func(size int) error
	// Trace is told of each instruction of programs that are compiled for a debugger, before it is
	// executed. begins says that a line begins: the program comes from another line, has just entered
	// the function, or jumps back. An error ends the program.
	Trace func(t *Thread, line int, begins bool) error

	steps    int
	reserved int    // strings up to this size need no call of Reserve before the next Pause
	stopped  error  // result of Pause or Reserve that ends the program
	strings  *Table // metatable of strings
	main     *Thread
}

// Thread is a stack of calls: that of the program, or a coroutine.
type Thread struct {
	head
	Ret []Value // results of the function that returned last

	m       *Machine
	stack   []Value
	frames  []frame
	cells   []*cell // the cells of variables in registers, the newest last
	floor   int     // what is on the stack from here on is free for a call by a builtin
	top     int     // end of the values of an instruction that has any number of them
	high    int     // values have been at most so far up since the program began
	goCalls int
	inGo    bool // a builtin runs
	direct  bool // the builtin was called by another builtin
	status  threadStatus
	resumer *Thread // thread that waits for this one
	start   Value   // function of a coroutine that has not run yet
	handled *Error  // error that xpcall has given to its handler
}

// threadStatus is the state of a coroutine.
type threadStatus uint8

const (
	suspended threadStatus = iota
	running
	normal // has resumed another one
	dead
)

var statusNames = [...]string{"suspended", "running", "normal", "dead"}

// frame is a call of a function in Lua.
type frame struct {
	fn    *Function
	base  int // first register
	pc    int
	to    int // place of the results
	extra int // number of values of "...", which are below base
	want  uint8
	byGo  bool // called by a builtin

	replaced bool  // the function took the place of its caller, whose last act was the call
	lastPC   int32 // instruction that was traced last, counted from 1; 0: none
}

// Error is a value that was raised by error() or by a mistake in the program.
type Error struct {
	Value  Value
	Origin string // name that Compile has got for the program that raised the error; "" outside of Lua
	Line   int
}

// Error implements error.
func (e *Error) Error() string {
	if s, ok := ToText(e.Value); ok {
		return s
	}
	return "(error object is a " + e.Value.Kind().String() + " value)"
}

var errYield = errors.New("lua: a coroutine yields")

// NewMachine returns a machine whose globals are empty.
func NewMachine() *Machine {
	m := &Machine{Globals: NewTable(0, 0), steps: stepsPause}
	m.main = m.newThread()
	m.main.status = running
	return m
}

func (m *Machine) newThread() *Thread {
	return &Thread{head: head{KindThread}, m: m, stack: make([]Value, 2*frameSize)}
}

// Go returns a function in Go as a value.
func Go(f Builtin) Value { return (&Function{head: head{KindFunction}, builtin: f}).Value() }

// Function returns the function that the code is. It has no state, so any Machine can run it.
func (c *Code) Function() Value {
	return (&Function{head: head{KindFunction}, proto: c.main}).Value()
}

// Call runs a function. The results are valid until the next call. The error is an *Error, or what
// Pause returned.
func (m *Machine) Call(f Value, args ...Value) ([]Value, error) {
	t := m.main
	m.stopped, m.reserved = nil, 0
	err := t.Call(f, args...)
	t.forget()
	return t.Ret, err
}

// forget clears the stack, so that it keeps no objects alive.
func (t *Thread) forget() {
	t.frames, t.cells, t.floor, t.goCalls, t.direct = t.frames[:0], t.cells[:0], 0, 0, false
	t.inGo = false
	clear(t.stack[:min(t.high, len(t.stack))])
	t.high = 0
}

// Step counts work that a builtin does, and reports whether the program must end. A builtin that may
// run for long calls it.
func (t *Thread) Step(n int) error {
	m := t.m
	m.steps -= n
	if m.steps > 0 {
		return nil
	}
	return t.Pause()
}

// TextMax is the length in bytes of the longest string that a program can make.
const TextMax = 512 << 20

// reserveMin is the length from which on a single string may matter to the memory of the process.
const reserveMin = 1 << 20

// ReserveString is called before a string of so many bytes is made, or grows to this length. It returns an error if
// the string would be too long, or if there is no memory for it.
func (t *Thread) ReserveString(size int) error {
	if size > TextMax {
		return t.Errorf("resulting string too large")
	}
	return t.ask(size)
}

// ReserveIndex is called before element i of a table is set. It returns an error if the table may have to grow for it, and
// there is no memory for that.
func (t *Thread) ReserveIndex(tab *Table, i int) error {
	if i <= len(tab.array) {
		return nil
	}
	return t.reserveDoubling(tab)
}

// reserveDoubling is called before a table gets a new key. A table doubles in one step, so a check of the memory after the step
// would come too late.
func (t *Thread) reserveDoubling(tab *Table) error {
	size := len(tab.array)*int(unsafe.Sizeof(Value{})) + len(tab.nodes)*int(unsafe.Sizeof(node{}))
	if size < reserveMin {
		return nil
	}
	return t.ask(size)
}

// ask ends the program if Machine.ReserveBuffer refuses.
func (t *Thread) ask(size int) error {
	if err := t.m.ReserveBuffer(size); err != nil && t.m.stopped == nil {
		t.m.stopped = t.Raise(Text(err.Error()))
	}
	return t.m.stopped
}

// ReserveBuffer asks Reserve whether a buffer may grow to size bytes. A buffer that grows in small steps costs few questions.
func (m *Machine) ReserveBuffer(size int) error {
	if size < reserveMin || size <= m.reserved || m.Reserve == nil {
		return nil
	}
	m.reserved = size + size/4
	return m.Reserve(m.reserved)
}

// Pause asks Machine.Pause whether the program must end. The error has the position at which the program was.
func (t *Thread) Pause() error {
	m := t.m
	m.steps, m.reserved = stepsPause, 0
	if m.stopped == nil && m.Pause != nil {
		if err := m.Pause(); err != nil {
			m.stopped = t.Raise(Text(err.Error()))
		}
	}
	return m.stopped
}

// Call calls a function for a builtin, and leaves the results in t.Ret.
func (t *Thread) Call(f Value, args ...Value) error {
	at := t.floor
	t.m.steps--
	if err := t.reserve(at + len(args) + 2*frameSize); err != nil {
		return err
	}
	t.stack[at] = f
	copy(t.stack[at+1:], args)
	t.goCalls++
	if t.goCalls >= goCallsMax {
		t.goCalls--
		return t.Fault("C stack overflow")
	}
	err := t.callAt(at, len(args))
	t.goCalls--
	t.floor = at
	return err
}

// callAt calls the function at a place of the stack, with its arguments behind it.
func (t *Thread) callAt(at, n int) error {
	f := t.stack[at]
	if f.Kind() != KindFunction {
		var err error
		if n, err = t.callable(at, n, ""); err != nil {
			return err
		}
		f = t.stack[at]
	}
	fn := f.fn()
	if fn.builtin != nil {
		t.floor = at + 1 + n
		t.Ret = t.Ret[:0]
		inGo, direct := t.inGo, t.direct
		t.inGo, t.direct = true, inGo
		err := fn.builtin(t, t.stack[at+1:at+1+n:at+1+n])
		if e, ok := err.(*argumentError); ok {
			err = t.complete(e, "", "")
		}
		t.inGo, t.direct = inGo, direct
		return err
	}
	depth := len(t.frames)
	if err := t.enter(fn, at, n, 0); err != nil {
		return err
	}
	inGo, direct := t.inGo, t.direct
	t.frames[depth].byGo, t.inGo, t.direct = inGo, false, false
	err := t.run(depth)
	t.inGo, t.direct = inGo, direct
	return err
}

// callable puts the metamethod "call" of a value in front of it. what describes the value.
func (t *Thread) callable(at, n int, what string) (args int, err error) {
	h := t.metamethod(t.stack[at], eventCall)
	if h.Kind() != KindFunction {
		if what == "" {
			what = "a " + t.stack[at].Kind().String() + " value"
		}
		return 0, t.Fault("attempt to call " + what)
	}
	if err := t.reserve(at + n + 2*frameSize); err != nil {
		return 0, err
	}
	copy(t.stack[at+1:at+n+2], t.stack[at:at+n+1])
	t.stack[at] = h
	return n + 1, nil
}

// reserve makes the stack so long.
func (t *Thread) reserve(size int) error {
	if size <= len(t.stack) {
		return nil
	}
	if size > stackMax {
		return t.Fault("stack overflow")
	}
	stack := make([]Value, max(size, 2*len(t.stack)))
	copy(stack, t.stack)
	t.stack = stack
	for _, c := range t.cells {
		c.at = &stack[c.slot]
	}
	return nil
}

// enter begins a call of a function in Lua.
func (t *Thread) enter(fn *Function, at, n int, want uint8) error {
	p := fn.proto
	if len(t.frames) >= callsMax {
		return t.Fault("stack overflow")
	}
	base, extra := at+1, 0
	if p.vararg {
		base, extra = at+1+n, max(n-p.params, 0)
	}
	if base+2*frameSize > len(t.stack) {
		if err := t.reserve(base + 2*frameSize); err != nil {
			return err
		}
	}
	if p.vararg {
		for i := range p.params {
			v := Value{}
			if i < n {
				v, t.stack[at+1+i] = t.stack[at+1+i], Value{}
			}
			t.stack[base+i] = v
		}
	} else {
		for i := n; i < p.params; i++ {
			t.stack[base+i] = Value{}
		}
	}
	if top := base + p.registers; top > t.high {
		t.high = top
	}
	t.frames = append(t.frames, frame{fn: fn, base: base, to: at, extra: extra, want: want})
	return nil
}

// capture returns the cell of a register.
func (t *Thread) capture(slot int) *cell {
	for i := len(t.cells) - 1; i >= 0 && t.cells[i].slot >= slot; i-- {
		if t.cells[i].slot == slot {
			return t.cells[i]
		}
	}
	c := &cell{at: &t.stack[slot], slot: slot}
	i := len(t.cells)
	t.cells = append(t.cells, c)
	for i > 0 && t.cells[i-1].slot > slot {
		t.cells[i] = t.cells[i-1]
		i--
	}
	t.cells[i] = c
	return c
}

// release gives the variables in registers from slot on memory of their own.
func (t *Thread) release(slot int) {
	n := len(t.cells)
	for n > 0 && t.cells[n-1].slot >= slot {
		n--
		c := t.cells[n]
		c.own = *c.at
		c.at = &c.own
		t.cells[n] = nil
	}
	t.cells = t.cells[:n]
}

// where returns the position of a call: level 1 is the function that has called the running builtin,
// level 2 its caller. p is nil if this function is not in Lua.
func (t *Thread) where(level int) (p *proto, line int) {
	i := len(t.frames) - 1
	if t.direct {
		level--
	}
	for ; level > 1 && i >= 0; i-- {
		if t.frames[i].byGo {
			level--
		}
		level--
	}
	if level != 1 || i < 0 {
		return nil, 0
	}
	f := &t.frames[i]
	return f.fn.proto, int(f.fn.proto.lines[max(f.pc-1, 0)])
}

// locate puts a position in front of a text.
func (p *proto) locate(line int, text string) string {
	return p.chunk + ":" + strconv.Itoa(line) + ": " + text
}

// Position returns where the function in Lua is that has called the running builtin. For a handler of xpcall
// this is where the error was raised. origin is the name that Compile has got, "" if no such function runs.
func (t *Thread) Position() (origin string, line int) {
	e := t.handled
	if p, _ := t.where(1); p != nil || e == nil {
		e = t.Raise(Value{}).(*Error)
	}
	return e.Origin, e.Line
}

// Errorf returns an error with a text behind the present position.
func (t *Thread) Errorf(text string) error {
	if p, line := t.where(1); p != nil {
		text = p.locate(line, text)
	}
	return t.Raise(Text(text))
}

// Fault is Errorf for a mistake that the machine notices, and not a builtin: its text has no position if
// a builtin was at work.
func (t *Thread) Fault(text string) error {
	if t.inGo {
		return t.Raise(Text(text))
	}
	return t.Errorf(text)
}

// Raise returns an error that is a value.
func (t *Thread) Raise(v Value) error {
	e := &Error{Value: v}
	if p, line := t.where(1); p != nil {
		e.Origin, e.Line = p.origin, line
	}
	return e
}
