package survey

import (
	"strings"
	"testing"

	"kvorum/base/nodeinfo"
)

func TestLibrariesAreComparedByNameOrElseByNumber(t *testing.T) {
	master := func(count int64, names ...string) *Node {
		return &Node{Address: "m", member: &member{info: nodeinfo.Status{Libraries: count}, libraries: names}}
	}
	for _, c := range []struct {
		n, other *Node
		want     string
	}{
		{master(0), master(0), ""},
		{master(0), master(2, "a", "b"), "problem.libraries m m a, b"},
		{master(1, "a"), master(1, "b"), "problem.libraries m m b"},
		{master(2, "a", "b"), master(1, "b"), ""},
		{master(1), master(1, "b"), ""}, // the monitoring user may not list them
		{master(1), master(2), "problem.libraries.fewer m m"},
	} {
		says, lacks := lackOfLibraries(c.n, c.other)
		if have := strings.TrimSpace(says.Key + " " + strings.Join(says.Args, " ")); have != c.want || lacks != (c.want != "") {
			t.Errorf("have %q, want %q", have, c.want)
		}
	}
}
