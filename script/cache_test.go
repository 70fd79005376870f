package script

import (
	"fmt"
	"testing"
)

// Eviction chooses the least recently used among the scripts of EVAL, and has no loaded script to look at.
func TestEvictionLooksOnlyAtScriptsOfEval(t *testing.T) {
	var c Cache
	add := func(n int, load bool) *Script {
		s, err := c.Add(fmt.Appendf(nil, "return %d", n), load)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	const loaded = 2 * evalMax
	for n := range loaded {
		add(-1-n, true)
	}
	promoted, used, oldest := add(0, false), add(1, false), add(2, false)
	add(0, true)
	for n := 3; n <= evalMax; n++ {
		add(n, false)
	}
	c.Find([]byte(used.SHA))
	add(evalMax+1, false)

	if promoted.gone.Load() || used.gone.Load() || c.Find([]byte(oldest.SHA)) != nil {
		t.Error("the wrong script was evicted")
	}
	if scripts, _, evicted := c.Stats(); scripts != loaded+1+evalMax || evicted != 1 || len(c.evals) != evalMax {
		t.Errorf("%d scripts, %d evicted, %d candidates", scripts, evicted, len(c.evals))
	}
}
