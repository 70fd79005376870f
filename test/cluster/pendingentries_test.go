package cluster

import (
	"fmt"
	"strings"
	"testing"
)

func TestMigrationKeepsPendingEntriesWithoutMessages(t *testing.T) {
	t.Parallel()
	c := Start(t, "kkk", "k", "--enable-debug-command", "yes", "--appendonly", "yes")
	from, to, replica := c.Masters[1], c.Masters[0], c.Replicas[0]
	const key, keySlot = "c", "7365"
	for _, line := range []string{
		"XADD c 1 f v", "XADD c 2 f v", "XADD c 3 f v", "XADD c 4 f v", "XGROUP CREATE c g 0",
		"XREADGROUP GROUP g ann COUNT 2 STREAMS c >", "XREADGROUP GROUP g bob STREAMS c >",
		"XCLAIM c g ann 0 1 RETRYCOUNT 7", "XNACK c g FAIL IDS 1 2", "XTRIM c MAXLEN 2", "XDEL c 4",
		"XCLAIM c g ann 0 9 FORCE FORCE", "XNACK c g FAIL IDS 1 9 FORCE FORCE", // no effect for a client
	} {
		from.Must(strings.Fields(line)...)
	}
	check := func(where string, n *Node) {
		t.Helper()
		v, err := n.Do("XPENDING", key, "g", "-", "+", "10")
		have := ""
		for _, p := range v.Elems {
			have += fmt.Sprintf("%s:%s:%d ", p.Elems[0].Str, p.Elems[1].Str, p.Elems[3].Int)
		}
		if want := "1-0:ann:7 2-0::1 3-0:bob:1 4-0:bob:1 "; have != want {
			t.Errorf("%s has %q, want %q (%s, %v)", where, have, want, v.Str, err)
		}
	}
	check("the source", from)

	from.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", keySlot, keySlot, "NODE", to.ID)
	awaitMove(t, c, from, "success")
	c.AwaitSettled()
	check("the target", to)
	c.Promote(replica, to)
	c.AwaitSettled()
	check("the target's replica", replica)
}
