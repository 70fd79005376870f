// Package example lets an Example function, which has no *testing.T, run code that needs one. Only tests may import it,
// and they use its testing.TB from one goroutine.
package example

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

// Test runs a function as if it were a test, and then its cleanups. Errors are printed, so that the example's output differs; fatal ones
// panic. The testing.TB has only the methods that kvorumtest and servertest use.
func Test(test func(t testing.TB)) {
	t := &standIn{}
	defer func() {
		for _, cleanup := range slices.Backward(t.cleanups) {
			cleanup()
		}
	}()
	test(t)
}

type standIn struct {
	testing.TB // nil
	cleanups   []func()
	failed     bool
}

func (t *standIn) Helper()                           {}
func (t *standIn) Name() string                      { return "Example" }
func (t *standIn) Failed() bool                      { return t.failed }
func (t *standIn) Cleanup(f func())                  { t.cleanups = append(t.cleanups, f) }
func (t *standIn) Logf(format string, args ...any)   { fmt.Fprintf(os.Stderr, format+"\n", args...) }
func (t *standIn) Errorf(format string, args ...any) { t.Error(fmt.Sprintf(format, args...)) }
func (t *standIn) Fatalf(format string, args ...any) { t.Fatal(fmt.Sprintf(format, args...)) }

func (t *standIn) Error(args ...any) {
	t.failed = true
	fmt.Println(args...)
}

func (t *standIn) Fatal(args ...any) {
	t.failed = true
	panic(fmt.Sprint(args...))
}

func (t *standIn) TempDir() string {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}
