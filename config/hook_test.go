package config

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
)

// writers are the methods of Config that a hook does not call to learn a value.
var writers = []string{"Load", "Set", "SetPidFile", "SetReplicaOf", "OnChange", "AfterAnyChange", "RunHooks"}

// readBy calls a method for a directive, and returns all that the method has told; ok is false if the method is for other kinds.
func readBy(t *testing.T, c *Config, method, directive string) (reported string, ok bool) {
	fn := reflect.ValueOf(c).MethodByName(method)
	var args []reflect.Value
	for i := range fn.Type().NumIn() {
		var arg any
		switch in := fn.Type().In(i); in {
		case reflect.TypeFor[string](), reflect.TypeFor[[]string]():
			arg = directive
		case reflect.TypeFor[func(*Directive) bool]():
			arg = func(d *Directive) bool { reported += d.Name; return true }
		case reflect.TypeFor[[]byte](), reflect.TypeFor[RewriteOptions]():
			arg = reflect.Zero(in).Interface()
		default:
			t.Fatalf("%s takes a %s: give it one here, or list the method among the writers", method, in)
		}
		args = append(args, reflect.ValueOf(arg))
	}
	defer func() { ok = recover() == nil }()
	for _, result := range fn.Call(args) {
		reported += fmt.Sprint(result.Interface())
	}
	return reported, true
}

// otherValue returns a value of a row that is not the default.
func otherValue(row int) value {
	v := defaults[row]
	v.num ^= 1
	v.str = "1" + v.str + "x" // a version changes, too
	if len(v.words) == 0 {
		v.words = []string{"1", "1"}
	} else {
		v.words = slices.Repeat([]string{"1"}, len(v.words))
	}
	return v
}

// Whatever method a hook reads by, also one that is added later: if the result depends on a directive, the hook follows it.
func TestEveryGetterTellsTheHookWhatItReads(t *testing.T) {
	methods := reflect.TypeFor[*Config]()
	for i := range methods.NumMethod() {
		method := methods.Method(i).Name
		if slices.Contains(writers, method) {
			continue
		}
		depends := 0
		for row := range table {
			name := table[row].Name
			c, before, ok := New(Options{}), "", false
			c.OnChange(func() error { before, ok = readBy(t, c, method, name); return nil })
			if _, err := c.RunHooks(); err != nil {
				t.Fatal(err)
			}
			c.values[row], c.isSet[row] = otherValue(row), true
			if after, _ := readBy(t, c, method, name); !ok || after == before {
				continue
			}
			depends++
			if !c.hooks[0].reads[row] {
				t.Errorf("a hook that calls %s misses %s", method, name)
				break
			}
		}
		if depends == 0 {
			t.Errorf("no directive changes the result of %s, so the test says nothing about it", method)
		}
	}
}

func TestHookAfterAnyChangeSeesTheResultsOfOthers(t *testing.T) {
	c := New(Options{})
	var made, seen int64
	c.AfterAnyChange(func() error { c.Int("timeout"); seen = made; return nil })
	c.OnChange(func() error { made = c.Int("port"); return nil })
	if _, err := c.RunHooks(); err != nil || seen != 6379 {
		t.Fatalf("at the start: %d, %v", seen, err)
	}
	mustSet(t, c, "port", "1")
	if seen != 1 {
		t.Errorf("after a directive that only the other hook reads: %d", seen)
	}
	if err := c.Set([][2]string{{"timeout", "5"}, {"port", "2"}}, SetContext{}); err != nil || seen != 2 {
		t.Errorf("after its own directive and the other one: %d, %v", seen, err)
	}
}
