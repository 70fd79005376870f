package sentineltest

import (
	"strings"
	"testing"
)

// The master cannot swap roles with its replica, and SENTINEL FAILOVER loses no write all the same.
func TestFailoverWithoutASwapLosesNothing(t *testing.T) {
	t.Parallel()
	for name, obstacle := range map[string]string{
		"no FAILOVER":      "ACL SETUSER default -failover",
		"no CLIENT PAUSE":  "ACL SETUSER default -failover -client|pause",
		"wrong masterauth": "CONFIG SET masterauth wrong",
	} {
		for _, kinds := range []string{"kk", "rr"} {
			t.Run(name+" "+kinds, func(t *testing.T) {
				t.Parallel()
				r := Start(t, Plan{Sentinels: "k", Masters: []string{kinds}})
				s, old := r.Sentinels[0], r.Nodes[0][0]
				old.Must(strings.Fields(obstacle)...)
				w := r.Write(s, nil)
				w.AwaitMore(old.Server)
				s.Must("SENTINEL", "FAILOVER", "m0")
				now := r.AwaitSwitch(0, old)
				w.AwaitMore(now.Server)
				old.Must("CONFIG", "SET", "masterauth", "")
				r.AwaitHealthy()
				w.End()
				if lost := w.Lost(now.Server); len(lost) > 0 {
					t.Errorf("%d acknowledged writes are lost\n%s", len(lost), s.Log())
				}
			})
		}
	}
}

func TestSentinelThatMissedAFailoverNamesTheNewMaster(t *testing.T) {
	t.Parallel()
	r := Start(t, Plan{Sentinels: "kkk", Masters: []string{"kk"}})
	absent := r.Sentinels[2]
	r.shutDown(absent)
	r.Sentinels[0].Must("SENTINEL", "FAILOVER", "m0")
	now := r.awaitSwitch(r.Sentinels[:2], 0, r.Nodes[0][0])
	r.startAgain(absent)
	if r.Master(absent, 0) != now {
		t.Errorf("the first reply does not name the new master\n%s", absent.Log())
	}
}
