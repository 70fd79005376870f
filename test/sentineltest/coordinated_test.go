package sentineltest

import "testing"

// The Sentinels elect the one that was asked for a coordinated failover, and the master hands over.
//
//kvorum:also peers-long
func TestCoordinatedFailover(t *testing.T) {
	t.Parallel()
	r := Start(t, Plan{Masters: []string{"kk"}, Sentinels: "kkk"})
	old, replica := r.Nodes[0][0], r.Nodes[0][1]
	if have := old.Ask("CONFIG", "SET", "replica-priority", "0"); have != "OK" { // a request that comes late must not switch back
		t.Fatal(have)
	}
	r.Until("that the replica is promoted", func() bool { // on a busy machine an attempt may time out
		if role := replica.List("ROLE"); len(role) > 0 && role[0] == "master" {
			return true
		}
		r.Sentinels[0].Ask("SENTINEL", "FAILOVER", Name(0), "COORDINATED")
		return false
	})
	r.AwaitSwitch(0, old)
}
