package script

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"kvorum/base/ascii"
	"kvorum/base/quote"
	"kvorum/resp"
	"kvorum/script/lua"
	"kvorum/script/lua/number"
)

// Debugger runs one script for a client of the kind of "redis-cli --ldb". Before a line on which the
// script has to stop it sends the client what has happened, an array of simple strings, and obeys the
// client's commands until one lets the script go on.
//
//	script ─► stops at a line ─► lines of text ─► client
//	script ◄── goes on ◄─ step, continue ◄─ print, break, eval ... ◄─┘
//
// It belongs to the goroutine that runs the script.
type Debugger struct {
	ask    func(output []byte) (input []byte)
	wake   func()      // lets ask return without input
	killed atomic.Bool // the script has to end: SCRIPT KILL

	source      []string
	pending     []string // lines that the client has not got yet
	input       []byte
	breakpoints []int
	line        int  // the line on which the script is
	stepping    bool // stop on the next line, and show commands and their replies
	called      bool // the script has called redis.breakpoint
	tooLong     bool // the script has run for long without a stop
	gone        bool // there is no client any more
	lineMax     int  // longest value or reply that is shown, in bytes; 0: no limit
	hinted      bool // the client knows how to change lineMax
	r           *Runner
}

const (
	breakpointsMax = 64
	lineMaxDefault = 256
	lineMaxMin     = 60
	valueDepthMax  = 10      // nested tables that are shown
	wordsShown     = 10      // words of a command that are shown
	dialogueMax    = 1 << 20 // bytes of an incomplete command
)

// NewDebugger returns a debugger for a script with the given text. ask sends output to the client and
// waits for input, which it returns, borrowed until the next call; nil when the client is gone. wake
// lets ask return early with an empty slice; any goroutine may call it.
func NewDebugger(text []byte, ask func(output []byte) (input []byte), wake func()) *Debugger {
	return &Debugger{
		ask: ask, wake: wake, source: strings.Split(strings.TrimRight(string(text), "\r\n"), "\n"), stepping: true, lineMax: lineMaxDefault,
	}
}

// TooLong makes the script stop at its next instruction, unless it has stopped meanwhile.
func (d *Debugger) TooLong() { d.tooLong = true }

// Kill ends the script also while it waits for its client. Any goroutine.
func (d *Debugger) Kill() {
	d.killed.Store(true)
	d.wake()
}

// End returns what the client gets before the reply of the script.
func (d *Debugger) End() []byte {
	d.say("<endsession>")
	return d.output()
}

func (d *Debugger) say(line string) { d.pending = append(d.pending, line) }

// sayShort is say for a line with a value, whose length is limited.
func (d *Debugger) sayShort(line string) {
	if d.lineMax == 0 || len(line) <= d.lineMax {
		d.say(line)
		return
	}
	d.say(line[:d.lineMax] + " ...")
	if !d.hinted {
		d.hinted = true
		d.say("<hint> The above reply was trimmed. Use 'maxlen 0' to disable trimming.")
	}
}

// debug is redis.debug.
func (d *Debugger) debug(args []lua.Value) {
	var texts []string
	for _, v := range args {
		texts = append(texts, describe(v, 0))
	}
	d.say("<debug> line " + strconv.Itoa(d.line) + ": " + strings.Join(texts, ", "))
}

// output returns the lines that the client has not got yet.
func (d *Debugger) output() []byte {
	b := resp.AppendArrayHead(nil, len(d.pending))
	for _, line := range d.pending {
		b = append(append(append(b, '+'), oneLine(line)...), "\r\n"...)
	}
	d.pending = d.pending[:0]
	return b
}

var (
	errAborted      = errors.New("script aborted for user request")
	errClientClosed = errors.New("timeout during Lua debugging with client closing connection")
	errDialogue     = errors.New("protocol error")
	// ErrKilled ends scripts because of SCRIPT KILL.
	ErrKilled = errors.New("Script killed by user with SCRIPT KILL...")
)

// trace is lua.Machine.Trace.
func (d *Debugger) trace(t *lua.Thread, line int, begins bool) error {
	if !begins && !d.tooLong {
		return nil
	}
	d.line = line
	reason := "step over"
	switch {
	case d.called:
		reason = "redis.breakpoint() called"
	case slices.Contains(d.breakpoints, line):
		reason = "break point"
	case d.stepping:
	case d.tooLong:
		reason = "timeout reached, infinite loop?"
	default:
		return nil
	}
	late := d.tooLong && !d.called && !d.stepping
	d.stepping, d.called, d.tooLong = false, false, false
	if d.gone {
		if late {
			return t.Raise(errorTable("ERR " + errClientClosed.Error()))
		}
		return nil
	}
	d.say("* Stopped at " + strconv.Itoa(line) + ", stop reason = " + reason)
	d.showLine(line)
	if err := d.obey(t); err != nil {
		return t.Raise(errorTable("ERR " + err.Error()))
	}
	return nil
}

// obey carries out commands until one lets the script go on.
func (d *Debugger) obey(t *lua.Thread) error {
	for {
		words, err := d.command()
		if err != nil {
			return err
		}
		if words == nil { // the script goes on without a client
			d.gone, d.breakpoints = true, nil
			return nil
		}
		word := ascii.Lower(words[0])
		for _, c := range debuggerCommands {
			if word == c.name || word == c.name[:1] {
				word = c.name
			}
		}
		switch word {
		case "step", "next":
			d.stepping = true
			return nil
		case "continue":
			return nil
		case "abort":
			return errAborted
		}
		d.answer(t, word, words[1:])
	}
}

// command sends what the client has not got yet, if there is anything, and returns its next command; nil
// if the client is gone.
func (d *Debugger) command() ([]string, error) {
	limits := resp.DefaultLimits()
	for {
		var parser resp.Parser
		var req resp.Request
		used, ok, _, err := parser.Next(d.input, &req, &limits)
		switch {
		case d.killed.Load():
			return nil, ErrKilled
		case err != nil || len(d.input) > dialogueMax:
			d.input = nil
			return nil, errDialogue
		case ok:
			words := make([]string, len(req.Args))
			for i, arg := range req.Args {
				words[i] = string(arg)
			}
			d.input = d.input[used:]
			return words, nil
		}
		var output []byte
		if len(d.pending) > 0 {
			output = d.output()
		}
		more := d.exchange(output)
		if more == nil {
			return nil, nil
		}
		d.input = append(bytes.Clone(d.input[used:]), more...)
	}
}

// exchange sends output, and waits for input.
func (d *Debugger) exchange(output []byte) (input []byte) {
	d.r.host.Await(func() { input = d.ask(output) })
	return input
}

// debuggerCommands are the commands of the client; their first letters do as well.
var debuggerCommands = []struct{ name, args, help string }{
	{"help", "", "List these commands."},
	{"step", "", "Run the current line, then stop again."},
	{"next", "", "The same as step."},
	{"continue", "", "Run to the next breakpoint."},
	{"list", "[line] [context]", "Show the lines around the current or another line."},
	{"whole", "", "Show the whole script."},
	{"print", "[variable]", "Show all local variables, or the value of one variable, KEYS or ARGV."},
	{"break", "[line] [-line] [0]", "Show the breakpoints; set one, remove one, remove all."},
	{"trace", "", "Show which functions are running."},
	{"eval", "code", "Run Lua code. It does not see local variables."},
	{"redis", "command", "Run a command of the server."},
	{"maxlen", "[length]", "Show or set the length at which values and replies are cut; 0: never."},
	{"abort", "", "End the script. In sync mode its changes stay."},
}

// answer carries out a command after which the script still stands.
func (d *Debugger) answer(t *lua.Thread, word string, args []string) {
	switch {
	case word == "help":
		d.help()
	case word == "trace":
		d.showCalls(t)
	case word == "maxlen":
		d.setLineMax(args)
	case word == "break":
		d.setBreakpoints(args)
	case word == "eval":
		d.eval(t, strings.Join(args, " "))
	case (word == "redis" || word == "server") && len(args) > 0:
		d.call(t, args)
	case word == "print":
		d.print(t, args)
	case word == "list":
		around, context := d.line, 5
		if len(args) > 0 {
			if n := leadingInt(args[0]); n > 0 {
				around = n
			}
		}
		if len(args) > 1 {
			context = leadingInt(args[1])
		}
		d.showLines(around, context)
	case word == "whole":
		d.showLines(1, len(d.source))
	default:
		d.say("<error> Unknown Redis Lua debugger command or wrong number of arguments.")
	}
	if len(d.pending) == 0 {
		d.say("") // the client waits for an answer to each command
	}
}

// leadingInt reads a number as atoi does: what follows it does not matter.
func leadingInt(s string) int {
	end := 0
	for end < len(s) && (s[end] >= '0' && s[end] <= '9' || end == 0 && (s[0] == '-' || s[0] == '+')) {
		end++
	}
	n, _ := strconv.Atoi(s[:end])
	return n
}

func (d *Debugger) help() {
	d.say("Redis Lua debugger help:")
	for _, c := range debuggerCommands {
		d.say((strings.TrimRight("["+c.name[:1]+"]"+c.name[1:]+" "+c.args, " ") + strings.Repeat(" ", 30))[:30] + " " + c.help)
	}
	d.say("")
	d.say("In the script, redis.debug(...) shows values here, and redis.breakpoint() stops on the next line.")
}

func (d *Debugger) showLine(line int) {
	text := "<out of range source code line>"
	if line > 0 && line <= len(d.source) {
		text = d.source[line-1]
	}
	mark := []byte("   ")
	if line == d.line {
		copy(mark, "->")
	}
	if slices.Contains(d.breakpoints, line) {
		mark[2] = '#'
	}
	number := strconv.Itoa(line)
	d.say(string(mark) + number + strings.Repeat(" ", max(3-len(number), 0)) + " " + text)
}

// showLines shows the lines around one, as many as context on both sides.
func (d *Debugger) showLines(around, context int) {
	for line := max(1, around-context); line <= min(len(d.source), around+context); line++ {
		d.showLine(line)
	}
}

func (d *Debugger) showCalls(t *lua.Thread) {
	for i, c := range t.Calls() {
		name, where := c.Name, "From "
		if name == "" {
			name = "top level"
		}
		if i == 0 {
			where = "In "
		}
		d.say(where + name + ":")
		d.showLine(c.Line)
	}
}

func (d *Debugger) setLineMax(args []string) {
	if len(args) == 1 {
		d.hinted = true
		d.lineMax = leadingInt(args[0])
		if d.lineMax != 0 {
			d.lineMax = max(d.lineMax, lineMaxMin)
		}
	}
	if d.lineMax == 0 {
		d.say("<value> replies are unlimited.")
		return
	}
	d.say("<value> replies are truncated at " + strconv.Itoa(d.lineMax) + " bytes.")
}

func (d *Debugger) setBreakpoints(args []string) {
	if len(args) == 0 {
		if len(d.breakpoints) == 0 {
			d.say("No breakpoints set. Use 'b <line>' to add one.")
			return
		}
		d.say(strconv.Itoa(len(d.breakpoints)) + " breakpoints set:")
		for _, line := range d.breakpoints {
			d.showLine(line)
		}
	}
	for _, arg := range args {
		line, err := strconv.Atoi(arg)
		at := slices.Index(d.breakpoints, max(line, -line))
		switch {
		case err != nil:
			d.say("Invalid argument:'" + arg + "'")
		case line == 0:
			d.breakpoints = nil
			d.say("All breakpoints removed.")
		case line < 0 && at < 0:
			d.say("No breakpoint in the specified line.")
		case line < 0:
			d.breakpoints = slices.Delete(d.breakpoints, at, at+1)
			d.say("Breakpoint removed.")
		case len(d.breakpoints) == breakpointsMax:
			d.say("Too many breakpoints set.")
		case line > len(d.source) || at >= 0:
			d.say("Wrong line number.")
		default:
			d.breakpoints = append(d.breakpoints, line)
			d.showLines(line, 1)
		}
	}
}

// eval runs code, which is an expression or statements.
func (d *Debugger) eval(t *lua.Thread, source string) {
	code, err := lua.Compile("@ldb_eval", "return "+source)
	if err != nil {
		code, err = lua.Compile("@ldb_eval", source)
	}
	var v lua.Value
	if err == nil {
		v, err = t.CallOne(code.Function())
	}
	if err != nil {
		d.say("<error> " + err.Error())
		return
	}
	d.sayShort("<retval> " + describe(v, 0))
}

// call runs a command of the server; redis.call shows it and its reply.
func (d *Debugger) call(t *lua.Thread, args []string) {
	values := make([]lua.Value, len(args))
	for i, arg := range args {
		values[i] = lua.Text(arg)
	}
	d.stepping = true
	_, _ = t.CallOne(lua.Go(func(t *lua.Thread, args []lua.Value) error { return d.r.call(t, args, false) }), values...) // shown already
	d.stepping = false
}

// print shows local variables.
func (d *Debugger) print(t *lua.Thread, args []string) {
	calls := t.Calls()
	if len(args) != 1 {
		if len(calls) == 0 || len(calls[0].Locals) == 0 {
			d.say("No local variables in the current context.")
			return
		}
		for _, l := range calls[0].Locals {
			d.sayShort("<value> " + l.Name + " = " + describe(l.Value, 0))
		}
		return
	}
	for _, c := range calls {
		for _, l := range c.Locals {
			if l.Name == args[0] {
				d.sayShort("<value> " + describe(l.Value, 0))
				return
			}
		}
	}
	if args[0] == "KEYS" || args[0] == "ARGV" {
		d.sayShort("<value> " + describe(d.r.m.Globals.GetText(args[0]), 0))
		return
	}
	d.say("No such variable.")
}

// showCommand shows a command that the script calls, if the script is executed step by step.
func (d *Debugger) showCommand(args [][]byte) {
	if !d.stepping {
		return
	}
	line := "<redis>"
	for i, arg := range args {
		if i == wordsShown {
			line += " ... (" + strconv.Itoa(len(args)-i-1) + " more)"
			break
		}
		line += " " + string(arg)
	}
	d.say(line)
}

// showReply shows the reply to a command that the script has called.
func (d *Debugger) showReply(reply []byte) {
	if !d.stepping {
		return
	}
	if reply[0] == '-' {
		line := strings.TrimSuffix(string(reply), "\r\n")
		if strings.HasSuffix(line, " from script") || strings.HasSuffix(line, " from read-only scripts.") {
			d.say("<error> " + strings.TrimPrefix(line, "-ERR ")) // the command has not run
			return
		}
		d.say("<error> " + line)
	}
	text, _ := appendReply([]byte("<reply> "), reply)
	d.sayShort(string(text))
}

// appendReply appends a reply as a person reads it, and returns what follows the reply.
func appendReply(dst, reply []byte) (text, rest []byte) {
	line, rest, _ := bytes.Cut(reply[1:], []byte("\r\n"))
	n := integer(line)
	switch kind := reply[0]; kind {
	case ':':
		return append(dst, line...), rest
	case '+', '-':
		return quote.Append(dst, reply[:1+len(line)]), rest
	case '_':
		return append(dst, "(null)"...), rest
	case '#':
		if line[0] == 't' {
			return append(dst, "#true"...), rest
		}
		return append(dst, "#false"...), rest
	case ',':
		return append(append(dst, "(double) "...), line...), rest
	case '$', '=':
		if n < 0 {
			return append(dst, "NULL"...), rest
		}
		if kind == '$' {
			dst = quote.Append(dst, rest[:n])
		}
		return dst, rest[n+2:]
	case '*', '~', '%':
		if n < 0 {
			return append(dst, "NULL"...), rest
		}
		marks := map[byte][2]string{'*': {"[", "]"}, '~': {"~(", ")"}, '%': {"{", "}"}}[kind]
		dst = append(dst, marks[0]...)
		for i := range n {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst, rest = appendReply(dst, rest)
			if kind == '%' {
				dst, rest = appendReply(append(dst, " => "...), rest)
			}
		}
		return append(dst, marks[1]...), rest
	}
	return dst, rest
}

// describe returns a value as a person reads it.
func describe(v lua.Value, depth int) string {
	if depth == valueDepthMax {
		return "<max recursion level reached! Nested table?>"
	}
	switch v.Kind() {
	case lua.KindNil:
		return "nil"
	case lua.KindBool:
		return strconv.FormatBool(v.Truth())
	case lua.KindNumber:
		return string(number.AppendDigits(nil, v.Float(), 6))
	case lua.KindString:
		return string(quote.Append(nil, v.Raw()))
	case lua.KindTable:
	default:
		return `"` + v.Address() + `"`
	}
	t := v.Table()
	var elements, entries []string
	isList := true
	for k, e, _ := t.Next(lua.Value{}); !k.IsNil(); k, e, _ = t.Next(k) {
		text := describe(e, depth+1)
		elements = append(elements, text)
		entries = append(entries, "["+describe(k, depth+1)+"]="+text)
		n, ok := k.Num()
		isList = isList && ok && n == float64(len(elements))
	}
	if isList {
		entries = elements
	}
	return "{" + strings.Join(entries, "; ") + "}"
}
