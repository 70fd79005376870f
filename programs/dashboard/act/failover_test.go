package act

import "testing"

// No connection is made: the addresses are only compared with those of this host.
func TestLoopbackAddressIsNotSentToAnotherHost(t *testing.T) {
	const remote = "203.0.113.7:6379" // reserved for documentation
	p := &planner{ctx: t.Context()}
	for _, c := range []struct {
		from, to string
		refused  bool
	}{{remote, "127.0.0.1:6379", true}, {remote, "localhost:6379", true}, {remote, "[::1]:6379", true},
		{remote, "203.0.113.8:6379", false}, {"127.0.0.2:6379", "127.0.0.1:6379", false}} {
		if err := p.checkReachable(c.from, c.to); (err != nil) != c.refused {
			t.Errorf("%s to %s: %v", c.from, c.to, err)
		}
	}
}
