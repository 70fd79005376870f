package all_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"kvorum/command/all"
	"kvorum/command/jsoncmd"
	"kvorum/engine/enginetest"
)

// These requests exceed kvorum's limits, or fail after their first match. Redis would keep the changes up to there.
func TestFailedJSONCommandsChangeNothing(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	deep := strings.Repeat("[", 126) + strings.Repeat("]", 126)
	succeed(t, s, "JSON.SET", "k", "$", `{"n":[1,2,18446744073709551615],"a":[[1,2],[]],"deep":`+deep+`,"many":[`+strings.Repeat("0,", 2000)+`0]}`)
	want, dirty := s.Do("JSON.GET", "k"), s.Dirty()
	s.Effects()
	for _, tc := range []struct {
		reply string
		words []string
	}{
		{"numeric overflow", []string{"JSON.NUMINCRBY", "k", "$.n[0,0,1,2]", "1"}},
		{"index out of bounds", []string{"JSON.ARRINSERT", "k", "$.a[*]", "1", "0"}},
		{"recursion limit exceeded", []string{"JSON.ARRAPPEND", "k", "$.a", deep}},
		{"too many values", []string{"JSON.DEL", "k", "$.deep" + strings.Repeat("[0,0]", 30)}},
		{"exceed 512 MB", []string{"JSON.SET", "k", "$.many[*]", `"` + strings.Repeat("x", 300_000) + `"`}},
		{"exceed 512 MB", []string{"JSON.MSET", "k", "$.n", "1", "k", "$.many[*]", `"` + strings.Repeat("x", 300_000) + `"`}},
		{"Error occurred at position", []string{"JSON.CLEAR", "k", "$.["}},
	} {
		if reply := s.Do(tc.words...); reply[0] != '-' || !strings.Contains(reply, tc.reply) {
			t.Errorf("%.40q: %.80s", tc.words, reply)
		}
		if s.Do("JSON.GET", "k") != want || s.Dirty() != dirty || len(s.Effects()) > 0 {
			t.Fatalf("%.40q has changed something", tc.words)
		}
	}
}

// The names of the events are documented by Redis, not recorded.
func TestJSONChangesAreFedAndPublished(t *testing.T) {
	_, s := enginetest.NewManual(t, 1<<32-1, all.Families()...)
	succeed(t, s, "JSON.SET", "k", "$", `{"n":2,"t":true,"s":"","a":[1]}`)
	for line := range strings.SplitSeq(`set k $.x 1;mset k $.x 2;merge k $.x 3;numincrby k n 1;nummultby k n 2;numpowby k n 2;toggle k t;`+
		`strappend k s "x";arrappend k a 2;arrinsert k a 0 3;arrpop k a;arrtrim k a 0 0;clear k a;del k x;del k`, ";") {
		s.Events()
		s.Effects()
		words := strings.Fields("json." + line)
		succeed(t, s, words...)
		if events := s.Events(); len(events) != 1 || !strings.Contains(events[0], words[0]) {
			t.Errorf("%s publishes %q", line, events)
		}
		if effects := s.Effects(); len(effects) != 1 || !strings.Contains(effects[0], words[0]) {
			t.Errorf("%s feeds %q", line, effects)
		}
	}
}

// AOFs and streams are replayed in RESP2, and by servers that reject surplus arguments.
func TestJSONWritesOfRESP3ClientsAreFedInAPlainForm(t *testing.T) {
	for line, want := range map[string]string{
		"JSON.ARRPOP k FORMAT EXPAND $.a 0":     "JSON.ARRPOP k $.a 0",
		"JSON.ARRPOP k FORMAT EXPAND1 $.*":      "JSON.ARRPOP k $.* -1",
		"JSON.ARRPOP k FORMAT STRINGS FORMAT 0": "JSON.ARRPOP k .FORMAT 0",
		"JSON.ARRPOP k $.a 0.5":                 "JSON.ARRPOP k $.a -1",
		"JSON.ARRPOP k $.a 0 more":              "JSON.ARRPOP k $.a 0",
		"JSON.DEL k $.a more":                   "JSON.DEL k $.a",
		"JSON.NUMINCRBY k .a[*] 1":              "JSON.NUMINCRBY k .a[*] 1",
	} {
		master, replica := enginetest.New(t, all.Families()...), enginetest.New(t, all.Families()...)
		succeed(t, master, "JSON.SET", "k", "$", `{"a":[1,2,3],"FORMAT":[4,5]}`)
		replayEffects(t, master, replica)
		master.Exec("three", 3, bytes.Fields([]byte(line)))
		effects := master.Effects()
		if len(effects) != 1 || !slices.Equal(effectWords(t, effects[0])[1:], strings.Fields(want)) {
			t.Errorf("%s feeds %q", line, effects)
		}
		succeed(t, replica, strings.Fields(want)...)
		if have, want := replica.Do("JSON.GET", "k"), master.Do("JSON.GET", "k"); have != want {
			t.Errorf("after %s the replica has %s, want %s", line, have, want)
		}
	}
}

// Servers do not agree on whether JSON.DEL deletes the key of an emptied document.
func TestEmptiedJSONDocumentIsFedAsDEL(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	succeed(t, s, "JSON.SET", "k", "$", "[1]")
	s.Effects()
	succeed(t, s, "JSON.DEL", "k", "$[0]")
	if effects := s.Effects(); len(effects) != 1 || !strings.HasSuffix(effects[0], " DEL k") {
		t.Errorf("%q", effects)
	}
}

func TestLargeJSONDocumentKeepsItsTTLWhenReplaced(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	succeed(t, s, "JSON.SET", "k", "$", "["+strings.Repeat("1,", 2000)+"1]")
	succeed(t, s, "PEXPIREAT", "k", "33177117420123")
	succeed(t, s, "JSON.SET", "k", "$", "2")
	if have := s.Do("PEXPIRETIME", "k"); read(t, have).Int != 33177117420123 {
		t.Errorf("PEXPIRETIME: %s", have)
	}
}

// FuzzJSONCommands sends any JSON command to a small and a large document. A command that fails must change neither.
func FuzzJSONCommands(f *testing.F) {
	specs := jsoncmd.Specs()
	for i := range specs {
		for _, args := range []string{"", "$..*", "$..* 1", `$..* "s"`, "..a 0 -1", `$..[0,0] {"a":null}`, "$..a 1 [[]]", "$[?(@.a)].b 2 k $ 3"} {
			f.Add(uint8(i), args)
		}
	}
	f.Fuzz(func(t *testing.T, command uint8, args string) {
		s := enginetest.New(t, all.Families()...)
		for _, padding := range []string{"", strings.Repeat(`{"a":[1,true,"s"]},`, 80)} {
			succeed(t, s, "JSON.SET", "k", "$", `{"a":[`+padding+`[2.5,{"a":[]}]],"b":{"a":1,"7":false,"s":"t"}}`)
			before := s.Do("JSON.GET", "k")
			reply := s.Do(slices.Concat([]string{specs[int(command)%len(specs)].Name, "k"}, strings.Fields(args))...)
			if read(t, reply).Type == '-' && s.Do("JSON.GET", "k") != before {
				t.Fatalf("the document has changed after %s", reply)
			}
		}
	})
}

// The operators are those of RedisJSON's grammar for Redis 8.10.
func TestMissingJSONPathOperatorsAreErrors(t *testing.T) {
	s := enginetest.New(t, all.Families()...)
	succeed(t, s, "JSON.SET", "k", "$", `{"a":[5,6],"e":[],"o":[{"in":[1],"size":2}]}`)
	for _, path := range []string{
		"$.a[?(@ in [6,8])]", "$.e[?(@ nin ['x'])]", "$[?@ subsetof[5,6]]", "$[?(@ anyof [5])]", "$[?(@ noneof [5])]", "$.o[?(@.size in [2])]",
		"$[?(@ size 2)]", "$[?(@ empty true)]", "$[?(!@.x)]", "$.a[?(@ + 1 > 6)]", "$[?(@==[5,6])]", "$[?(length(@)>1)]",
		"$.a.length()", ".a.length()", "$.o~", "$~", "$.o[0]~",
	} {
		for _, words := range [][]string{{"JSON.GET", "k"}, {"JSON.GET", "k", "$.a"}, {"JSON.MGET", "k"}, {"JSON.TYPE", "k"}, {"JSON.OBJLEN", "k"}} {
			if reply := s.Do(append(words, path)...); strings.TrimPrefix(reply, "*1\r\n")[0] != '-' {
				t.Errorf("%s %s: %q", words, path, reply)
			}
		}
	}
	if reply := s.Do("JSON.DEL", "k", "$.a[?(@ in [6,8])]"); !strings.Contains(reply, "operator 'in' is not supported") {
		t.Errorf("%q", reply)
	}

	succeed(t, s, "JSON.SET", "k", "$.old~", "2")
	for _, path := range []string{"$.old~", "$.o[?(@in[0]==1)].size", "$.o[?(@size>1)].size", "$.o[?(@.nin[0]!=1)].size"} {
		if reply := s.Do("JSON.GET", "k", path); reply != "$3\r\n[2]\r\n" {
			t.Errorf("the name in %s: %q", path, reply)
		}
	}
}
