package cluster

import (
	"cmp"
	"testing"
)

// SCAN and KEYS find all keys that match, and SCAN walks only one slot if the pattern names it.
func TestPatternsWithAHashTag(t *testing.T) {
	t.Parallel()
	n := Start(t, "k", "", "--enable-debug-command", "yes").Masters[0]
	n.Must("DEBUG", "POPULATE", "5000")
	n.Must("DEBUG", "POPULATE", "5000", "{big}") // so many are listed off the loop
	for _, key := range []string{"cart:{u42}:1", "cart:{u42}:2", "cart:{u43}:1", "{x}{u42}", "{06S}first", "{6ZJ}last", "{}a", "{}b", "{a", "{a}", ""} {
		n.Must("SET", key, "v")
	}
	const many = 1000
	for _, row := range []struct {
		pattern        string
		keys, callsMax int
	}{
		{"cart:{u42}:*", 2, 1}, {"cart:{u42}:[2-9]", 1, 1}, {"{none}*", 0, 1}, {"{06S}*", 1, 1}, {"{6ZJ}*", 1, 1}, {"{x}{u4?}", 1, 1},
		{"key:7", 1, 1}, {"", 1, 1}, {"{big}*", 5000, 51},
		{"*{u42}*", 3, many}, {"cart:{u4?}:*", 3, many}, {"cart:{u4[23]}:1", 2, many}, {`cart:{u\42}:*`, 2, many}, {`cart:\{u42}:*`, 2, many},
		{"{}*", 2, many}, {"{a*", 2, many},
	} {
		seen, calls := map[string]bool{}, 0
		for cursor := ""; cursor != "0" && calls <= many; calls++ {
			v := n.Must("SCAN", cmp.Or(cursor, "0"), "MATCH", row.pattern, "COUNT", "100")
			cursor = string(v.Elems[0].Str)
			for _, key := range v.Elems[1].Elems {
				seen[string(key.Str)] = true
			}
		}
		atOnce := len(n.Must("SCAN", "0", "MATCH", row.pattern, "COUNT", "100000").Elems[1].Elems)
		listed := len(n.Must("KEYS", row.pattern).Elems)
		if len(seen) != row.keys || atOnce != row.keys || listed != row.keys || calls > row.callsMax {
			t.Errorf("%q: SCAN finds %d keys in %d calls and %d in one, KEYS %d; want %d in at most %d calls",
				row.pattern, len(seen), calls, atOnce, listed, row.keys, row.callsMax)
		}
	}
}
