package engine_test

import (
	"testing"

	"kvorum/resp"
)

// BenchmarkEval runs a short script, on the stack of the caller and on a coroutine, one and sixteen
// requests at a time.
func BenchmarkEval(b *testing.B) {
	one := resp.AppendCommandStrings(nil, "EVAL", "return redis.call('GET', KEYS[1])", "1", "k")
	var many []byte
	for range 16 {
		many = append(many, one...)
	}
	for _, onCoroutine := range []bool{false, true} {
		for name, in := range map[string][]byte{"one": one, "sixteen": many} {
			if onCoroutine {
				name += " apart"
			}
			b.Run(name, func(b *testing.B) {
				bed := newBed(b)
				if onCoroutine {
					bed.w.SuspendScripts(func(run func()) { run() })
				}
				out := make([]byte, 0, 1<<16)
				b.ReportAllocs()
				for b.Loop() {
					bed.serve(b, in, out)
				}
			})
		}
	}
}
