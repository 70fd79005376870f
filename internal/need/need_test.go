package need

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// recorder is a test that only notes how it ends.
type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Skipf(format string, args ...any)  { r.end("skip: "+format, args...) }
func (r *recorder) Fatalf(format string, args ...any) { r.end("fail: "+format, args...) }

func (r *recorder) end(format string, args ...any) {
	r.outcome = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestMissingProgramSkipsOrFails(t *testing.T) {
	for _, c := range []struct{ strict, program, want string }{
		{"", "no-such-program", "skip: needs the program no-such-program"},
		{"1", "no-such-program", "fail: needs the program no-such-program"},
		{"1", os.Args[0], "pass"},
	} {
		t.Setenv(strictEnv, c.strict)
		r := &recorder{TB: t, outcome: "pass"}
		var test sync.WaitGroup
		test.Go(func() { Program(r, c.program) })
		test.Wait()
		if !strings.HasPrefix(r.outcome, c.want) {
			t.Errorf("%+v: %s", c, r.outcome)
		}
	}
}
