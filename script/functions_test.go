package script

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"kvorum/internal/seed"
	"kvorum/script/library"
)

// loadingHost lets libraries load.
type loadingHost struct{ loneHost }

func (loadingHost) Seconds() float64 { return 0 }

// Use looks only at the libraries that have changed. The result is that of compiling the whole list anew, also when
// libraries have functions of the same name.
func TestChangedLibrariesGiveTheSameFunctions(t *testing.T) {
	random := rand.New(rand.NewPCG(seed.Of(t), 0))
	f := NewFunctions("7.2.4", 0)
	var list library.List
	for step := range 500 {
		name := fmt.Sprint("l", random.IntN(6))
		next, err := list.Delete(name)
		if random.IntN(3) > 0 {
			lib, _ := library.Parse(fmt.Appendf(nil, "#!lua name=%s\nredis.register_function{function_name='f%d', description='%d', callback=function() end}", name, random.IntN(8), step))
			next, err = list.Add(lib, true)
		}
		if err != nil {
			continue
		}
		strict := random.IntN(4) > 0
		anew := NewFunctions("7.2.4", 0)
		have, want := f.Use(next, loadingHost{}, strict), anew.Use(next, loadingHost{}, strict)
		if have != want {
			t.Fatalf("step %d: error %v, want %v", step, have, want)
		}
		if have == nil {
			list = next
		} else if err := anew.Use(list, loadingHost{}, false); err != nil {
			t.Fatal(err)
		}
		if !f.Uses(list) || len(f.Libraries) != len(list) || f.Count() != anew.Count() {
			t.Fatalf("step %d: %d libraries with %d functions, want %d with %d", step, len(f.Libraries), f.Count(), len(list), anew.Count())
		}
		for name, fn := range anew.byName {
			if found := f.Find([]byte(name)); found == nil || found.Description != fn.Description {
				t.Fatalf("step %d: %s is %+v, want that of step %s", step, name, found, fn.Description)
			}
		}
	}
}
