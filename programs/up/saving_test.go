package up

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
)

func TestStopWaitsOnlyForASaveThatProgresses(t *testing.T) {
	const exitSecond = 200
	for name, c := range map[string]struct {
		file    string
		size    func(second int) int
		awaited bool
	}{
		"slow save":       {"temp-1.rdb", func(s int) int { return s / 10 }, true},
		"replaced BGSAVE": {"temp-1.rdb", func(s int) int { return (s + 995) % 1000 }, true},
		"stalled save":    {"temp-1.rdb", func(s int) int { return min(s, 30) }, false},
		"full disk":       {"temp-1.rdb", func(s int) int { return s % 5 }, false},
		"only log lines":  {logFile, func(s int) int { return s }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, second := &node{dir: t.TempDir(), done: make(chan struct{})}, 0
			file, err := os.Create(filepath.Join(n.dir, c.file))
			if err != nil {
				t.Fatal(err)
			}
			defer file.Close()
			server := func() {
				second++
				if err := file.Truncate(int64(c.size(second))); err != nil {
					t.Fatal(err)
				}
				if second == exitSecond {
					close(n.done)
				}
			}
			if awaited := n.awaitExit(server, nil); awaited != c.awaited {
				t.Errorf("%s: after %d s, awaited is %t", name, second, awaited)
			}
		})
	}
}
