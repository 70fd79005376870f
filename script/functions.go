package script

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"kvorum/base/ascii"
	"kvorum/resp"
	"kvorum/script/library"
	"kvorum/script/lua"
)

// Function is a function of a library, which clients call by name.
type Function struct {
	Name        string
	Description string
	Described   bool // the library has given a description, perhaps an empty one
	Flags       Flags
	callback    lua.Value
}

// Functions are the compiled libraries of a server. All of them share one machine, so that the
// variables of a library keep their values whoever calls. It may only be used by a goroutine that
// runs exclusively.
type Functions struct {
	Libraries  []*Library   // all libraries, in the order in which they were first loaded
	list       library.List // what Libraries are compiled from
	runner     *Runner
	byName     map[string]*Function // functions by their names in lower case
	shadowed   bool                 // two libraries have a function of the same name, which only a file or a master can cause
	registered map[string]bool      // names of the functions of loading, in lower case
	loading    *Library             // library whose code registers functions now
	full       *lua.Table           // globals of running functions
	few        *lua.Table           // globals of a library that is being loaded
	version    string
	number     int
	count      atomic.Int64 // number of functions, for Count
}

// Library is a compiled library.
type Library struct {
	library.Library
	Functions []*Function
}

// NewFunctions returns the functions of a server without libraries. version and number are those
// that scripts read.
func NewFunctions(version string, number int) *Functions {
	return &Functions{version: version, number: number, byName: make(map[string]*Function)}
}

// Count returns the number of functions. Any goroutine.
func (f *Functions) Count() int64 { return f.count.Load() }

// Find returns a function by its name, in upper or lower case, or nil.
func (f *Functions) Find(name []byte) *Function { return f.byName[ascii.Lower(string(name))] }

// Use makes the functions those of a list of libraries. Libraries that are compiled already stay as
// they are, with the values of their variables. If strict, a library that cannot be used is an error,
// the text of a reply without "ERR", and nothing has changed; else it is there without functions.
func (f *Functions) Use(list library.List, h Host, strict bool) error {
	if f.Uses(list) {
		return nil
	}
	// The libraries f.Libraries[from:oldEnd] give way to list[from:newEnd]: a command pays for those that it changes.
	from, oldEnd, newEnd := f.difference(list)
	removed := f.Libraries[from:oldEnd]
	added, err := f.compileAll(list[from:newEnd], removed, h, strict)
	if err != nil {
		return err
	}
	if f.shadowed || !f.exchangeNames(removed, added) {
		all := slices.Concat(f.Libraries[:from], added, f.Libraries[oldEnd:])
		if err := f.indexNames(all, strict); err != nil {
			return err
		}
	}
	f.list, f.Libraries = list, slices.Replace(f.Libraries, from, oldEnd, added...)
	f.count.Store(int64(len(f.byName)))
	return nil
}

// difference returns how many libraries at the beginning of a list are in use, and where those at its end begin that are
// in use: in f.list, and in list.
func (f *Functions) difference(list library.List) (from, oldEnd, newEnd int) {
	oldEnd, newEnd = len(f.list), len(list)
	if list.Begins(f.list) {
		return oldEnd, oldEnd, newEnd
	}
	for from < min(oldEnd, newEnd) && codeOf(f.list[from]) == codeOf(list[from]) {
		from++
	}
	for from < min(oldEnd, newEnd) && codeOf(f.list[oldEnd-1]) == codeOf(list[newEnd-1]) {
		oldEnd--
		newEnd--
	}
	return from, oldEnd, newEnd
}

// codeOf identifies the command that has loaded a library: code never changes, and is never empty.
func codeOf(lib library.Library) *byte { return &lib.Code[0] }

// compileAll returns the compiled form of some libraries. It takes it from have if it is there.
func (f *Functions) compileAll(list library.List, have []*Library, h Host, strict bool) ([]*Library, error) {
	byCode := make(map[*byte]*Library, len(have))
	for _, lib := range have {
		byCode[codeOf(lib.Library)] = lib
	}
	all := make([]*Library, len(list))
	for i, lib := range list {
		all[i] = byCode[codeOf(lib)]
		if all[i] != nil {
			continue
		}
		compiled, err := f.compile(lib, h)
		if err != nil && strict {
			return nil, err
		}
		if err != nil {
			h.Log(logWarning, "The functions of library "+lib.Name+" cannot be used: "+err.Error())
			compiled = &Library{Library: lib}
		}
		all[i] = compiled
	}
	return all, nil
}

// exchangeNames replaces the functions of some libraries by those of others in byName. If two functions would have the
// same name it changes nothing, and returns false.
func (f *Functions) exchangeNames(removed, added []*Library) bool {
	gone, _ := namesOf(removed)
	come, twice := namesOf(added)
	if twice != nil {
		return false
	}
	for name := range come {
		if f.byName[name] != nil && gone[name] == nil {
			return false
		}
	}
	for name := range gone {
		delete(f.byName, name)
	}
	maps.Copy(f.byName, come)
	return true
}

// indexNames makes byName anew. If strict, two functions of one name are an error, and nothing changes.
func (f *Functions) indexNames(all []*Library, strict bool) error {
	byName, twice := namesOf(all)
	if twice != nil && strict {
		return Error("Function " + twice.Name + " already exists")
	}
	f.byName, f.shadowed = byName, twice != nil
	return nil
}

// namesOf returns the functions of libraries by their names in lower case. Of several with one name the last one counts;
// twice is the first function that has the name of an earlier one, or nil.
func namesOf(libs []*Library) (byName map[string]*Function, twice *Function) {
	byName = make(map[string]*Function)
	for _, lib := range libs {
		for _, fn := range lib.Functions {
			name := ascii.Lower(fn.Name)
			if byName[name] != nil && twice == nil {
				twice = fn
			}
			byName[name] = fn
		}
	}
	return byName, twice
}

const logWarning = 3 // level for Host.Log

// Uses reports whether Use was last called with this list, in constant time: every FCALL asks.
func (f *Functions) Uses(list library.List) bool {
	return len(list) == len(f.list) && list.Begins(f.list)
}

// compile runs the code of a library, which registers its functions.
func (f *Functions) compile(lib library.Library, h Host) (*Library, error) {
	if f.runner == nil {
		f.open(h)
	}
	f.runner.host = loader{h, h.Seconds()}
	if err := lib.CheckEngine(); err != nil {
		return nil, err
	}
	_, rest, _ := strings.Cut(string(lib.Code), "\n")
	code, err := lua.Compile("@user_function", "\n"+rest)
	if err != nil {
		return nil, Error("Error compiling function: " + err.Error())
	}
	f.loading, f.registered = &Library{Library: lib}, make(map[string]bool)
	f.runner.m.Globals = f.few
	_, err = f.runner.m.Call(code.Function())
	f.runner.m.Globals = f.full
	compiled := f.loading
	f.loading, f.registered = nil, nil
	if err != nil {
		return nil, Error("Error registering functions: " + errorText(err))
	}
	if len(compiled.Functions) == 0 {
		return nil, Error("No functions registered")
	}
	return compiled, nil
}

// loader is the Host of a library's code, which runs when the library is loaded.
type loader struct {
	Host
	began float64 // Host.Seconds at the beginning
}

// loadSeconds is how long the code of a library may run when the library is loaded.
const loadSeconds = 0.5

var errLoadTimeout = errors.New("FUNCTION LOAD timeout")

// Pause implements Host.
func (l loader) Pause() error {
	if l.Seconds()-l.began > loadSeconds {
		return errLoadTimeout
	}
	return nil
}

// errorText returns the text of an error that a program has raised.
func errorText(err error) string {
	var e *lua.Error
	if errors.As(err, &e) {
		if t := e.Value.Table(); t != nil {
			if s, ok := t.GetText("err").Str(); ok {
				return s
			}
		}
	}
	return "ERR " + err.Error()
}

// open makes the machine of the functions. While a library is being loaded its code has only the
// table redis, with few functions.
func (f *Functions) open(h Host) {
	f.runner = NewRunner(h, f.version, f.number)
	f.full = f.runner.m.Globals
	f.full.SetText("KEYS", lua.Value{})
	f.full.SetText("ARGV", lua.Value{})
	f.full.SetText(errorHandler, lua.Value{})
	redis := f.full.GetText("redis").Table()
	redis.SetText("replicate_commands", lua.Value{})
	redis.SetText("breakpoint", lua.Value{})
	redis.SetText("debug", lua.Value{})
	few := lua.NewTable(0, 8)
	few.SetText("register_function", lua.Go(f.register))
	for _, name := range [...]string{"log", "LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING", "REDIS_VERSION", "REDIS_VERSION_NUM"} {
		few.SetText(name, redis.GetText(name))
	}
	few.SetMetatable(missingGlobals())
	few.ReadOnly = true
	f.few = lua.NewTable(0, 2)
	f.few.SetText("redis", few.Value())
	f.few.SetText("server", few.Value())
	f.few.SetMetatable(missingGlobals())
	f.few.ReadOnly = true
}

// Call calls a function and writes its reply.
func (f *Functions) Call(h Host, fn *Function, keys, args [][]byte, w *resp.Writer) Outcome {
	f.runner.host = h
	return f.runner.run(fn.Name, w, fn.callback, list(keys), list(args))
}

// functionFlags are the names of Flags for register_function, in any case.
func functionFlags(v lua.Value) (Flags, bool) {
	flags := Declared
	t := v.Table()
	for i := 1; i <= t.Len(); i++ {
		name, _ := t.Get(lua.Number(float64(i))).Str()
		f, ok := flagNames[ascii.Lower(name)]
		if !ok {
			return 0, false
		}
		flags |= f
	}
	if flags&NoWrites != 0 {
		flags |= AllowOOM
	}
	return flags, true
}

// FlagNames returns the names of the flags that are set, in Redis's order.
func (f Flags) FlagNames() []string {
	var names []string
	for _, name := range [...]string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"} {
		if f&flagNames[name] != 0 && !(name == "allow-oom" && f&NoWrites != 0) {
			names = append(names, name)
		}
	}
	return names
}

const registerName = "redis.register_function"

// register is redis.register_function.
func (f *Functions) register(t *lua.Thread, args []lua.Value) error {
	refuse := func(text string) error { return t.Raise(errorTable("ERR " + text)) }
	if f.loading == nil {
		return refuse(registerName + " can only be called on FUNCTION LOAD command")
	}
	fn := &Function{Flags: Declared}
	named := false
	switch len(args) {
	case 1:
		if args[0].Table() == nil {
			return refuse("calling " + registerName + " with a single argument is only applicable to Lua table (representing named arguments).")
		}
		if text := fn.fromTable(args[0].Table()); text != "" {
			return refuse(text)
		}
	case 2:
		if fn.Name, named = lua.ToText(args[0]); !named {
			return refuse("first argument to " + registerName + " must be a string")
		}
		fn.callback = args[1]
		if fn.callback.Kind() != lua.KindFunction {
			return refuse("second argument to " + registerName + " must be a function")
		}
	default:
		return refuse("wrong number of arguments to " + registerName)
	}
	if !library.ValidName(fn.Name) {
		return refuse("Library names can only contain letters, numbers, or underscores(_) and must be at least one character long")
	}
	if f.registered[ascii.Lower(fn.Name)] {
		return refuse("Function already exists in the library")
	}
	f.registered[ascii.Lower(fn.Name)] = true
	f.loading.Functions = append(f.loading.Functions, fn)
	return t.Give()
}

// fromTable reads named arguments, and returns why it cannot.
func (fn *Function) fromTable(t *lua.Table) (problem string) {
	for k, v, _ := t.Next(lua.Value{}); !k.IsNil(); k, v, _ = t.Next(k) {
		name, ok := k.Str()
		if !ok {
			return "named argument key given to " + registerName + " is not a string"
		}
		switch name {
		case "function_name":
			if fn.Name, ok = lua.ToText(v); !ok {
				return "function_name argument given to " + registerName + " must be a string"
			}
		case "description":
			if fn.Description, ok = lua.ToText(v); !ok {
				return "description argument given to " + registerName + " must be a string"
			}
			fn.Described = true
		case "callback":
			fn.callback = v
			if v.Kind() != lua.KindFunction {
				return "callback argument given to " + registerName + " must be a function"
			}
		case "flags":
			if v.Table() == nil {
				return "flags argument to " + registerName + " must be a table representing function flags"
			}
			if fn.Flags, ok = functionFlags(v); !ok {
				return "unknown flag given"
			}
		default:
			return "unknown argument given to " + registerName
		}
	}
	switch {
	case fn.Name == "":
		return registerName + " must get a function name argument"
	case fn.callback.IsNil():
		return registerName + " must get a callback argument"
	}
	return ""
}
