package engine_test

import (
	"fmt"
	"strings"
	"testing"
)

// A long write to a probabilistic value replies, stores and feeds what it does in one piece. Until it ends, others see the former value.
func TestLongSketchWritesAreThoseOfOnePiece(t *testing.T) {
	var numbers strings.Builder
	for i := range 2000 {
		fmt.Fprint(&numbers, " ", i*7%1999)
	}
	const timed, digest = "\nPEXPIREAT k 9000000000000", "TDIGEST.CREATE k COMPRESSION 50"
	for _, c := range []struct{ before, line string }{
		{"", "BF.MADD k ITEMS"}, {"BF.ADD k a" + timed, "BF.MADD k ITEMS"}, {"BF.MADD k ITEMS", "BF.MADD k ITEMS"},
		{"", "CF.INSERT k i ITEMS"}, {"CF.ADD k a" + timed, "CF.INSERTNX k i ITEMS"},
		{"CMS.INITBYDIM k 100 5" + timed, "CMS.INCRBY k ITEMS"},
		{"TOPK.RESERVE k 20" + timed, "TOPK.ADD k ITEMS"}, {"TOPK.RESERVE k 20", "TOPK.INCRBY k a 100000 b 100000 c wrong"},
		{digest + timed, "TDIGEST.ADD k ITEMS"}, {digest + "\nTDIGEST.ADD k ITEMS", "TDIGEST.MERGE k 200" + strings.Repeat(" k", 200)},
		{"CMS.INITBYDIM from 100000 2", "COPY from k"},
	} {
		t.Run(fmt.Sprintf("%.14s", c.line), func(t *testing.T) {
			b, effects := changeBed(t)
			expand := func(line string) string { return strings.Replace(line, " ITEMS", numbers.String(), 1) }
			inspect := func() string { return b.piece("PEXPIRETIME", "k") + b.piece("DUMP", "k") }
			prepare := func() string {
				b.piece("DEL", "k", "from")
				for line := range strings.Lines(c.before) {
					b.piece(strings.Fields(expand(line))...)
				}
				defer func() { effects.lines = nil }()
				return inspect()
			}
			prepare()
			want := b.piece(strings.Fields(expand(c.line))...)
			wantEffects, wantValue := fmt.Sprint(effects.lines), inspect()
			for try, held := 0, false; try < holdTries && !held; try++ {
				was := prepare()
				var finish func() string
				if finish, held = b.try(expand(c.line)); held {
					if len(effects.lines) > 0 || inspect() != was {
						t.Error("the change shows too early")
					}
					effects.lines = nil
				}
				if reply := finish(); reply != want {
					t.Errorf("replies %.100q, in one piece %.100q", reply, want)
				}
				if have := fmt.Sprint(effects.lines); have != wantEffects {
					t.Errorf("tells\n%.500s\nin one piece\n%.500s", have, wantEffects)
				}
				if inspect() != wantValue {
					t.Error("the value is not that of one piece")
				}
			}
		})
	}
}

func TestFewItemsAreALongCommandIfEachTakesLong(t *testing.T) {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	for create, lines := range map[string][]string{
		"CMS.INITBYDIM k 2 1000":                         {"CMS.QUERY k a b", "CMS.INCRBY k a 1 b 1"},
		"TOPK.RESERVE k 10000":                           {"TOPK.QUERY k a b", "TOPK.COUNT k a b"},
		"TDIGEST.CREATE k COMPRESSION 10000":             {"TDIGEST.CDF k 1 2", "TDIGEST.QUANTILE k 0 1"},
		"CF.RESERVE k 4 MAXITERATIONS 10000 EXPANSION 0": {"CF.INSERTNX k ITEMS a b c"},
		"BF.INSERT k CAPACITY 1 EXPANSION 1 ITEMS" + strings.ReplaceAll(letters, "", " "): {"BF.MEXISTS k a b", "BF.MADD k 1 2"},
	} {
		b, _ := changeBed(t)
		b.piece(strings.Fields(create)...)
		for _, line := range lines {
			finish, _ := b.try(line) // it fails the test unless the command leaves the loop
			if reply := finish(); reply[0] != '*' {
				t.Errorf("%s: %q", line, reply)
			}
		}
	}
}
