package script

import (
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"

	"kvorum/base/libm"
	"kvorum/base/num"
	"kvorum/resp"
	"kvorum/script/lua"
	"kvorum/script/lua/number"
	"kvorum/script/lualib"
)

// Host executes what a script asks for.
type Host interface {
	// Call executes a command and returns its reply, encoded in version proto of the protocol. The
	// reply is borrowed until the next call; args are borrowed for this one. A nil reply ends the script with
	// the error of Pause.
	Call(args [][]byte, proto uint8) (reply []byte)
	// Pause is called again and again while a script runs. An error ends the script.
	Pause() error
	// Reserve is called before a large string or reply of up to size bytes is made, or a table of this size doubles.
	// An error ends the script.
	Reserve(size int) error
	// Await calls a function that waits for the client of a debugger. Other clients are served
	// meanwhile.
	Await(wait func())
	// Log writes a line; level is 0 (debug) to 3 (warning).
	Log(level int, text string)
	// Replicate says who gets the effects of the following commands: bit 0 the AOF, bit 1 replicas.
	Replicate(to int)
	// MayRun reports whether the client may run a command; ok is false if there is no such command.
	MayRun(args [][]byte) (may, ok bool)
	// Seconds returns the processor time for os.clock.
	Seconds() float64
}

// Runner runs scripts.
type Runner struct {
	host  Host
	m     *lua.Machine
	libs  *lualib.Libraries
	name  string // what errors call the running script
	proto uint8  // version of the protocol in which commands reply: redis.setresp

	keys, argv *lua.Table // KEYS and ARGV of scripts
	debugger   *Debugger  // follows the running script; nil: nobody does

	scratch []byte   // arguments of a command
	ends    []int    // where each of them ends in scratch
	args    [][]byte // the arguments in scratch, as slices

	replied int   // number of values that the reply has
	stopped error // why the reply is given up; nil while it is written
}

// NewRunner returns a runner without scripts.
func NewRunner(h Host, version string, versionNumber int) *Runner {
	r := &Runner{host: h, m: lua.NewMachine()}
	r.m.Pause = func() error { return r.host.Pause() }
	r.m.Reserve = func(size int) error { return r.host.Reserve(size) }
	r.libs = lualib.Open(r.m)
	r.openRedis(version, versionNumber)
	r.wrapPcall()
	r.m.Globals.SetText(errorHandler, lua.Go(locatedError))
	r.keys, r.argv = lua.NewTable(0, 0), lua.NewTable(0, 0)
	r.m.Globals.SetText("KEYS", r.keys.Value())
	r.m.Globals.SetText("ARGV", r.argv.Value())
	r.protect()
	return r
}

// wrapPcall lets pcall return the text of an error table instead of the table, as in Redis 7.
func (r *Runner) wrapPcall() {
	r.m.Globals.SetText("pcall", lua.Go(func(t *lua.Thread, args []lua.Value) error {
		if err := lua.Pcall(t, args); err != nil {
			return err
		}
		if len(t.Ret) == 2 && !t.Ret[0].Truth() {
			if e := t.Ret[1].Table(); e != nil {
				if text := e.GetText("err"); !text.IsNil() {
					t.Ret[1] = text
				}
			}
		}
		return nil
	}))
}

// errorHandler is the global name of locatedError, which only scripts see, and not functions.
const errorHandler = "__redis__err__handler"

// locatedError is a handler for xpcall. It returns an error as a table with the text, and with the program and
// the line in which the error was raised.
func locatedError(t *lua.Thread, args []lua.Value) error {
	v := lua.Arg(args, 1)
	if v.Table() == nil {
		s, err := t.ToString(v)
		if err != nil {
			return err
		}
		text, _ := lua.ToText(s)
		v = errorTable("ERR " + text)
	}
	if origin, line := t.Position(); origin != "" {
		v.Table().SetText("source", lua.Text(origin))
		v.Table().SetText("line", lua.Number(float64(line)))
	}
	return t.Give1(v)
}

// protect makes all globals read-only, so that scripts cannot leave anything behind.
func (r *Runner) protect() {
	g := r.m.Globals
	os := r.m.Open("os", lua.Library{"clock": func(t *lua.Thread, _ []lua.Value) error {
		return t.Give1(lua.Number(r.host.Seconds()))
	}})
	os.ReadOnly = true
	for k, v, _ := g.Next(lua.Value{}); !k.IsNil(); k, v, _ = g.Next(k) {
		if t := v.Table(); t != nil && t != r.keys && t != r.argv {
			t.ReadOnly = true
		}
	}
	g.SetMetatable(missingGlobals())
	g.ReadOnly = true
	r.m.ProtectStrings()
}

// missingGlobals returns a metatable that makes it an error to read a global that does not exist.
func missingGlobals() *lua.Table {
	meta := lua.NewTable(0, 1)
	meta.SetText("__index", lua.Go(func(t *lua.Thread, args []lua.Value) error {
		name, _ := lua.ToText(lua.Arg(args, 2))
		return t.Errorf("Script attempted to access nonexistent global variable '" + name + "'")
	}))
	meta.ReadOnly = true
	return meta
}

// Outcome says what the reply of a script is, for statistics.
type Outcome uint8

// The outcomes.
const (
	Fine    Outcome = iota
	Failed          // an error of the script itself
	Relayed         // an error of one of its commands, which the Host has counted
)

// Run runs a script and writes its reply.
func (r *Runner) Run(s *Script, keys, args [][]byte, w *resp.Writer) Outcome {
	return r.runMain(s, s.main, keys, args, w)
}

// Debug is Run for a script that a debugger follows.
func (r *Runner) Debug(d *Debugger, s *Script, keys, args [][]byte, w *resp.Writer) Outcome {
	code, err := lua.CompileTraced("@user_script", s.source())
	if err != nil {
		w.Err("-ERR " + err.Error()) // cannot happen: the same text has been compiled before
		return Failed
	}
	r.debugger, d.r, r.m.Trace = d, r, d.trace
	defer func() { r.debugger, r.m.Trace = nil, nil }()
	return r.runMain(s, code.Function(), keys, args, w)
}

func (r *Runner) runMain(s *Script, main lua.Value, keys, args [][]byte, w *resp.Writer) Outcome {
	// No script can keep these tables: nothing of it is left when it ends.
	words := lua.Texts(append(append(r.args[:0], keys...), args...))
	r.keys.Fill(words[:len(keys)])
	r.argv.Fill(words[len(keys):])
	result := r.run(s.SHA, w, main)
	r.keys.Fill(nil)
	r.argv.Fill(nil)
	return result
}

// run calls a function of Lua and writes its reply. name is what errors call the program.
func (r *Runner) run(name string, w *resp.Writer, f lua.Value, args ...lua.Value) Outcome {
	r.name, r.proto = name, 2
	r.host.Replicate(replicateAll)
	results, err := r.m.Call(f, args...)
	r.libs.Reset()
	if cap(r.scratch) > scratchKept {
		r.scratch, r.args = nil, nil
	}
	if err != nil {
		w.Err("-" + r.describe(err))
		var e *lua.Error
		if errors.As(err, &e) {
			return outcome(e.Value, Failed)
		}
		return Failed
	}
	var v lua.Value
	if len(results) > 0 {
		v = results[0]
	}
	start := len(w.B)
	r.replied, r.stopped = 0, nil
	r.reply(w, v, 0)
	if r.stopped != nil {
		w.Rewind(start)
		w.Err("-" + r.describe(r.stopped))
		return Failed
	}
	return outcome(v, Fine)
}

// scratchKept is the largest buffer for arguments, in bytes, that is kept for the next script.
const scratchKept = 1 << 20

// counted is the field of error tables that come from commands. Scripts can see it, as in Redis.
const counted = "ignore_error_stats_update"

// outcome returns the outcome for a result or an error; otherwise is that of a value which is no
// error reply.
func outcome(v lua.Value, otherwise Outcome) Outcome {
	t := v.Table()
	if t == nil {
		return otherwise
	}
	if _, ok := t.GetText("err").Str(); !ok {
		return otherwise
	}
	if t.GetText(counted).Truth() {
		return Relayed
	}
	return Failed
}

func list(words [][]byte) lua.Value {
	t := lua.NewTable(len(words), 0)
	for i, word := range words {
		t.SetIndex(i+1, lua.Bytes(word))
	}
	return t.Value()
}

// describe returns the error reply for an error that a script did not catch, without "-".
func (r *Runner) describe(err error) string {
	text, where := "ERR "+err.Error(), ""
	var e *lua.Error
	if errors.As(err, &e) {
		if e.Value.IsNil() {
			text = "ERR nil"
		}
		if e.Origin != "" {
			where = ", on " + e.Origin + ":" + strconv.Itoa(e.Line)
		}
		if t := e.Value.Table(); t != nil {
			if s, ok := t.GetText("err").Str(); ok {
				text = s
			} else {
				text = "ERR unknown error"
			}
		}
	}
	return text + " script: " + r.name + where + "."
}

// replicateAll and the others are the values of redis.REPL_ALL and so on.
const (
	replicateNone = 0
	replicateAOF  = 1
	replicateRepl = 2
	replicateAll  = 3
)

func (r *Runner) openRedis(version string, number int) {
	t := r.m.Open("redis", lua.Library{
		"call":               func(t *lua.Thread, args []lua.Value) error { return r.call(t, args, true) },
		"pcall":              func(t *lua.Thread, args []lua.Value) error { return r.call(t, args, false) },
		"error_reply":        errorReply,
		"status_reply":       statusReply,
		"sha1hex":            sha1hex,
		"log":                r.log,
		"setresp":            r.setResp,
		"set_repl":           r.setRepl,
		"acl_check_cmd":      r.checkCommand,
		"replicate_commands": func(t *lua.Thread, _ []lua.Value) error { return t.Give1(lua.Bool(true)) },
		"breakpoint":         r.breakpoint,
		"debug":              r.debug,
	})
	for name, n := range map[string]int{
		"LOG_DEBUG": 0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3,
		"REPL_NONE": replicateNone, "REPL_AOF": replicateAOF, "REPL_SLAVE": replicateRepl, "REPL_REPLICA": replicateRepl, "REPL_ALL": replicateAll,
		"REDIS_VERSION_NUM": number,
	} {
		t.SetText(name, lua.Number(float64(n)))
	}
	t.SetText("REDIS_VERSION", lua.Text(version))
	r.m.Globals.SetText("server", t.Value())
}

// errorTable returns the form in which scripts see an error reply.
func errorTable(text string) lua.Value {
	t := lua.NewTable(0, 1)
	t.SetText("err", lua.Text(text))
	return t.Value()
}

// fail ends redis.call or redis.pcall with an error.
func fail(t *lua.Thread, text string, raise bool) error {
	v := errorTable(text)
	if raise {
		return t.Raise(v)
	}
	return t.Give1(v)
}

// Errors of redis.call, redis.pcall and redis.acl_check_cmd.
const (
	errNoArguments = "ERR Please specify at least one argument for this redis lib call"
	errArguments   = "ERR Lua redis lib command arguments must be strings or integers"
	errTooLong     = "ERR Lua redis lib command arguments are too long"
)

// argumentsMax is how many bytes the arguments of one command have at most together.
const argumentsMax = lua.TextMax

// call is redis.call, or redis.pcall, which returns errors instead of raising them.
func (r *Runner) call(t *lua.Thread, args []lua.Value, raise bool) error {
	if len(args) == 0 {
		return fail(t, errNoArguments, raise)
	}
	if text := r.take(args); text != "" {
		return fail(t, text, raise)
	}
	if r.debugger != nil {
		r.debugger.showCommand(r.args)
	}
	reply := r.host.Call(r.args, r.proto)
	if reply == nil {
		return t.Pause()
	}
	if r.debugger != nil {
		r.debugger.showReply(reply)
	}
	if len(reply) > 0 && reply[0] == '-' {
		v := errorTable(strings.TrimSuffix(string(reply[1:]), "\r\n"))
		v.Table().SetText(counted, lua.Bool(true))
		if raise {
			return t.Raise(v)
		}
		return t.Give1(v)
	}
	v, _ := r.value(reply, 0)
	return t.Give1(v)
}

// take puts arguments into r.args as commands get them. It returns an error if they are no text or numbers.
func (r *Runner) take(args []lua.Value) (problem string) {
	r.scratch, r.ends, r.args = r.scratch[:0], r.ends[:0], r.args[:0]
	size := 0
	for _, v := range args {
		if v.Kind() == lua.KindString {
			size += len(v.Raw())
		}
	}
	if size > argumentsMax {
		return errTooLong
	}
	for _, v := range args {
		switch v.Kind() {
		case lua.KindString:
			r.scratch = append(r.scratch, v.Raw()...)
		case lua.KindNumber:
			r.scratch = appendArgument(r.scratch, v.Float())
		default:
			return errArguments
		}
		r.ends = append(r.ends, len(r.scratch))
	}
	from := 0
	for _, end := range r.ends {
		r.args = append(r.args, r.scratch[from:end:end])
		from = end
	}
	return ""
}

// appendArgument appends a number as an argument of a command: an integer, or the shortest text that
// reads back equal.
func appendArgument(dst []byte, f float64) []byte {
	const exact = 1 << 62
	if i := int64(f); f >= -exact && f <= exact && float64(i) == f {
		return strconv.AppendInt(dst, i, 10)
	}
	if f != f {
		return number.Append(dst, f) // a NaN is written with its sign
	}
	return num.AppendGrisu(dst, f)
}

func (r *Runner) breakpoint(t *lua.Thread, _ []lua.Value) error {
	if r.debugger != nil {
		r.debugger.called = true
	}
	return t.Give1(lua.Bool(r.debugger != nil))
}

func (r *Runner) debug(t *lua.Thread, args []lua.Value) error {
	if r.debugger != nil {
		r.debugger.debug(args)
	}
	return t.Give()
}

func errorReply(t *lua.Thread, args []lua.Value) error {
	s, ok := oneText(args)
	if !ok {
		return t.Give1(errorTable("ERR wrong number or type of arguments"))
	}
	s = strings.TrimPrefix(s, "-")
	if !strings.Contains(s, " ") {
		s = "ERR " + s
	}
	return t.Give1(errorTable(s))
}

func statusReply(t *lua.Thread, args []lua.Value) error {
	s, ok := oneText(args)
	if !ok {
		return t.Give1(errorTable("ERR wrong number or type of arguments"))
	}
	return t.Give1(statusTable(s))
}

func statusTable(text string) lua.Value {
	t := lua.NewTable(0, 1)
	t.SetText("ok", lua.Text(text))
	return t.Value()
}

func oneText(args []lua.Value) (string, bool) {
	if len(args) != 1 {
		return "", false
	}
	return args[0].Str()
}

func sha1hex(t *lua.Thread, args []lua.Value) error {
	if len(args) != 1 {
		return t.Raise(errorTable("ERR wrong number of arguments"))
	}
	s, _ := lua.ToText(args[0])
	sum := sha1.Sum([]byte(s))
	return t.Give1(lua.Text(hex.EncodeToString(sum[:])))
}

func (r *Runner) log(t *lua.Thread, args []lua.Value) error {
	if len(args) < 2 {
		return t.Raise(errorTable("ERR redis.log() requires two arguments or more."))
	}
	level, ok := args[0].Num()
	if !ok {
		return t.Raise(errorTable("ERR First argument must be a number (log level)."))
	}
	if level < 0 || level > 3 {
		return t.Raise(errorTable("ERR Invalid debug level."))
	}
	var words []string
	for _, v := range args[1:] {
		if s, ok := lua.ToText(v); ok {
			words = append(words, s)
		}
	}
	r.host.Log(int(level), strings.Join(words, " "))
	return t.Give()
}

func (r *Runner) setResp(t *lua.Thread, args []lua.Value) error {
	if len(args) != 1 {
		return t.Raise(errorTable("ERR redis.setresp() requires one argument."))
	}
	n, _ := lua.ToNumber(args[0])
	if n != 2 && n != 3 {
		return t.Raise(errorTable("ERR RESP version must be 2 or 3."))
	}
	r.proto = uint8(n)
	return t.Give()
}

func (r *Runner) setRepl(t *lua.Thread, args []lua.Value) error {
	if len(args) != 1 {
		return t.Raise(errorTable("ERR redis.set_repl() requires one argument."))
	}
	n, _ := lua.ToNumber(args[0])
	to := libm.ToInt(n)
	if to&^replicateAll != 0 {
		return t.Raise(errorTable("ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE."))
	}
	r.host.Replicate(to)
	return t.Give()
}

func (r *Runner) checkCommand(t *lua.Thread, args []lua.Value) error {
	if len(args) == 0 {
		return t.Raise(errorTable(errNoArguments))
	}
	if text := r.take(args); text != "" {
		return t.Raise(errorTable(text))
	}
	may, ok := r.host.MayRun(r.args)
	if !ok {
		return t.Raise(errorTable("ERR Invalid command passed to redis.acl_check_cmd()"))
	}
	return t.Give1(lua.Bool(may))
}
