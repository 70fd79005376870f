package lualib

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/need"
	"kvorum/internal/seed"
	"kvorum/script/lua"
)

// prelude has what random programs call: show prints values, tables with all that is in them; tick ends
// a program that runs for long; cut keeps texts short.
const prelude = `
local depth, ticks = 0, 0
setmetatable(_G, {__index = function(t, k) error("no global " .. k, 2) end})
function text(v)
  local t = type(v)
  if t == "table" or t == "function" or t == "thread" then return t end
  return tostring(v)
end
local function describe(v)
  if type(v) == "string" then return string.format("%q", v) end
  if type(v) ~= "table" then return text(v) end
  if depth > 3 then return "..." end
  depth = depth + 1
  local parts = {}
  for k, e in pairs(v) do
    if #parts < 40 then parts[#parts + 1] = describe(k) .. "=" .. describe(e) end
  end
  depth = depth - 1
  return "{" .. table.concat(parts, " ") .. "}"
end
function show(...)
  local parts = {}
  for i = 1, select("#", ...) do parts[i] = describe((select(i, ...))) end
  print(unpack(parts))
end
function tick()
  ticks = ticks + 1
  if ticks > 300 then error("too long") end
end
function cut(v, ...)
  if type(v) == "string" and #v > 30 then return v:sub(1, 30) end
  return v, ...
end
function try(f, ...) show(pcall(f, ...)) end
function object(n)
  return setmetatable({n = n}, {__add = function(a, b) return "sum" end, __lt = function(a, b) return a.n < b.n end,
    __index = function(t, k) return k end, __call = function(self, x) return x end})
end
`

// driver runs programs that it reads from its standard input: a line with the length, then the text. A
// length with a minus means that the program is only compiled.
const driver = `
local prelude = io.read((io.read("*n", "*l")))
while true do
  local size = io.read("*n", "*l")
  if not size then break end
  local source = io.read(math.abs(size)) or ""
  local f, err = loadstring(source, "=p")
  if f and size > 0 then
    local globals = {}
    for k, v in pairs(_G) do globals[k] = v end
    globals._G = globals
    local p = loadstring(prelude, "=prelude")
    setfenv(p, globals)()
    setfenv(f, globals)
    local ok, e = pcall(f, 1, "two")
    if not ok then print("error: " .. (type(e) == "string" and e or type(e))) end
  elseif err then
    print(err)
  end
  io.write("\0end\n")
end
`

// incomparable is what differs: addresses that tostring shows, and positions in the driver.
var incomparable = regexp.MustCompile(`0x[0-9a-f]{8,}|\(command line\):\d+: `)

// realLua returns what the real Lua prints for each of some programs.
func realLua(t *testing.T, programs []string, compileOnly bool) []string {
	t.Helper()
	var in bytes.Buffer
	fmt.Fprintf(&in, "%d\n%s", len(prelude), prelude)
	for _, p := range programs {
		size := len(p)
		if compileOnly {
			size = -size
		}
		fmt.Fprintf(&in, "%d\n%s", size, p)
	}
	cmd := exec.Command("lua5.1", "-e", driver)
	var problems strings.Builder
	cmd.Stdin, cmd.Stderr = &in, &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("lua5.1: %v after %d of %d programs: %s", err, bytes.Count(out, []byte("\x00end\n")), len(programs), &problems)
	}
	parts := strings.Split(string(out), "\x00end\n")
	return parts[:len(parts)-1]
}

// ourLua returns what our machine prints for a program.
func ourLua(source string, compileOnly bool) string {
	var b strings.Builder
	code, err := lua.Compile("=p", source)
	switch {
	case err != nil:
		return err.Error() + "\n"
	case compileOnly:
		return ""
	}
	m := printing(&b)
	begin, err := lua.Compile("=prelude", prelude)
	if err == nil {
		_, err = m.Call(begin.Function())
	}
	if err != nil {
		return "prelude: " + err.Error()
	}
	program := code.Function()
	for range 2 { // the real Lua calls its driver, and the driver calls the program
		inner := program
		program = lua.Go(func(t *lua.Thread, args []lua.Value) error { return t.Call(inner, args...) })
	}
	if _, err := m.Call(program, lua.Number(1), lua.Text("two")); err != nil {
		text := err.Error()
		if e, ok := err.(*lua.Error); ok && e.Value.Kind() != lua.KindString {
			text = e.Value.Kind().String()
		}
		b.WriteString("error: " + text + "\n")
	}
	return b.String()
}

func sameOutput(a, b string) bool {
	return a == b || incomparable.ReplaceAllString(a, "") == incomparable.ReplaceAllString(b, "")
}

// differs runs one program on both machines.
func differs(t *testing.T, source string, compileOnly bool) bool {
	return !sameOutput(ourLua(source, compileOnly), realLua(t, []string{source}, compileOnly)[0])
}

// shrink removes lines from a program as long as the machines print different things.
func shrink(t *testing.T, source string, compileOnly bool) string {
	lines := strings.SplitAfter(source, "\n")
	for size, before := len(lines)/2, 0; size > 0; size /= 2 {
		if size == 1 && len(lines) != before {
			before, size = len(lines), 2 // once more, until nothing changes
		}
		for at := 0; at+size <= len(lines); {
			less := append(append([]string(nil), lines[:at]...), lines[at+size:]...)
			if text := strings.Join(less, ""); differs(t, text, compileOnly) && compiles(text) == compiles(source) {
				lines = less
			} else {
				at++
			}
		}
	}
	return strings.Join(lines, "")
}

func compiles(source string) bool {
	_, err := lua.Compile("=p", source)
	return err == nil
}

// damage changes some words of a program, so that most results do not compile.
func damage(seed uint64, source string) string {
	r := rand.New(rand.NewPCG(seed, 1))
	tokens := regexp.MustCompile(`\w+|\s+|.`).FindAllString(source, -1)
	tokens = tokens[:min(len(tokens), 20+r.IntN(300))]
	for range 1 + r.IntN(2) {
		at, from := r.IntN(len(tokens)), r.IntN(len(tokens))
		switch r.IntN(3) {
		case 0:
			tokens[at] = ""
		case 1:
			tokens[at] = tokens[from]
		default:
			tokens[at] += tokens[from]
		}
	}
	return strings.Join(tokens, "")
}

// Random programs print the same with our machine and with the real Lua, errors with their lines
// included, and wrong programs get the same messages. KVORUM_LUA=N runs N programs;
// KVORUM_LUA_SEED=S begins with the program of a seed that a failure has named.
func TestRandomPrograms(t *testing.T) {
	need.Program(t, "lua5.1")
	chosen, _ := strconv.ParseUint(os.Getenv("KVORUM_LUA_SEED"), 10, 64) // 0 if it is not set
	n, first := 1000, seed.Or(t, chosen)
	if many, err := strconv.Atoi(os.Getenv("KVORUM_LUA")); err == nil {
		n = many
	}
	const batch = 500
	for from := uint64(0); from < uint64(n); from += batch {
		var programs, wrong []string
		for seed := first + from; seed < first+min(from+batch, uint64(n)); seed++ {
			programs = append(programs, program(seed))
			wrong = append(wrong, damage(seed, programs[len(programs)-1]))
		}
		comparePrograms(t, first+from, programs, false)
		comparePrograms(t, first+from, wrong, true)
		if t.Failed() {
			return
		}
	}
}

func comparePrograms(t *testing.T, seed uint64, programs []string, compileOnly bool) {
	failures := 0
	for i, want := range realLua(t, programs, compileOnly) {
		if sameOutput(ourLua(programs[i], compileOnly), want) {
			continue
		}
		failures++
		if failures > 5 {
			return
		}
		small := shrink(t, programs[i], compileOnly)
		t.Errorf("KVORUM_LUA_SEED=%d\n%s\n--- have\n%s--- want\n%s", seed+uint64(i), small, ourLua(small, compileOnly), realLua(t, []string{small}, compileOnly)[0])
	}
}
