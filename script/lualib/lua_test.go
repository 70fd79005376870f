package lualib

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/need"
	"kvorum/script/lua"
)

// printing returns a machine with the standard Library whose print writes to b.
func printing(b *strings.Builder) *lua.Machine {
	m := lua.NewMachine()
	Open(m)
	toString := m.Globals.GetText("tostring")
	m.Globals.SetText("print", lua.Go(func(t *lua.Thread, args []lua.Value) error {
		for i, v := range args {
			if i > 0 {
				b.WriteByte('\t')
			}
			s, err := t.CallOne(toString, v) // a call as in the real Lua, where it may be one too many
			if err != nil {
				return err
			}
			text, _ := s.Str()
			b.WriteString(text)
		}
		b.WriteByte('\n')
		return t.Give()
	}))
	return m
}

// run runs a source and returns what it prints, and its error.
func run(name, source string) string {
	var b strings.Builder
	m := printing(&b)
	code, err := lua.Compile("="+name, source)
	if err == nil {
		_, err = m.Call(code.Function())
	}
	if err != nil {
		b.WriteString("error: " + err.Error() + "\n")
	}
	return b.String()
}

// The scripts of testdata print the same as with the real Lua 5.1.
func TestScriptsPrintTheSame(t *testing.T) {
	lua := need.Program(t, "lua5.1")
	files, err := filepath.Glob("testdata/*.lua")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			cmd := exec.Command(lua, file)
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatal(err, string(out))
			}
			compare(t, run(file, string(source)), string(out))
		})
	}
}

// The libraries for data work as in Valkey 7.2.7: testdata/data.want is what "redis-cli --raw --eval
// testdata/data.redis" printed with it.
func TestDataLibraries(t *testing.T) {
	source, err := os.ReadFile("testdata/data.redis")
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile("testdata/data.want")
	if err != nil {
		t.Fatal(err)
	}
	m := lua.NewMachine()
	Open(m)
	code, err := lua.Compile("@user_script", string(source))
	if err != nil {
		t.Fatal(err)
	}
	ret, err := m.Call(code.Function())
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for i, tab := 1, ret[0].Table(); i <= tab.Len(); i++ {
		s, _ := tab.Get(lua.Number(float64(i))).Str()
		b.WriteString(s + "\n")
	}
	compare(t, b.String(), string(want))
}

// compare reports the lines in which two texts differ.
func compare(t *testing.T, haveText, wantText string) {
	t.Helper()
	have, want := strings.Split(haveText, "\n"), strings.Split(wantText, "\n")
	for i := range max(len(have), len(want)) {
		h, w := "(nothing)", "(nothing)"
		if i < len(have) {
			h = have[i]
		}
		if i < len(want) {
			w = want[i]
		}
		if h != w {
			t.Errorf("line %d of the output\nhave %.300s\nwant %.300s", i+1, h, w)
		}
	}
}
