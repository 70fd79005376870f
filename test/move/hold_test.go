package move

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/test/peer"
)

// No request fails because it meets the end of a move: not if the end takes longer than the pool's timeout, and not if it comes shortly after
// a moment in which the proxy knew no master. The test writes the entry in the place of the import.
func TestRequestsOutlastTheEndOfAMove(t *testing.T) {
	t.Parallel()
	const timeout = 2 * time.Second // the default of a pool
	w := newWorld(t, "")
	sock, old := filepath.Join(w.dir, "proxy"), peer.StartOracle(t, oldArgs...)
	w.startProxy(sock, w.write("pool.yml", strings.Replace(poolText(sock, []string{old.Sock()}, []string{"moves_to: " + w.nodes()}), "  timeout: 120000\n", "", 1)))
	w.awaitReport("shop", "placement")
	observer := w.connect(sock)
	decide := func(inCluster bool, step string) {
		w.storeOf().Must("HSET", "__kvorum_move__:shop", "entry", fmt.Sprintf(`{"in_cluster":%t,"step":%q,"attempt":"a","hold_ms":100000}`, inCluster, step))
	}
	// hold sends requests of each kind while the entry says Closing, and lets them go on after some time.
	hold := func(inCluster bool, duration time.Duration, then string) {
		decide(inCluster, "closing")
		observer.Await("INFO proxy", "step=closing")
		waiting := map[string]client{}
		for _, request := range []string{
			"INCR a", "MGET a b c", "BLPOP list 0.01", "WATCH a", "WAIT 0 0", "DBSIZE", "SCAN 0", "SCRIPT LOAD return", "PUBLISH news 1", "PROXY WHERE a",
		} {
			waiting[request] = w.connect(sock)
			waiting[request].Say(request)
		}
		time.Sleep(duration) // the time limits of the proxy are what is tested
		decide(true, then)
		for request, c := range waiting {
			if reply := c.Next(); reply[0] == '-' {
				t.Errorf("before the step %s, %s gets %s", then, request, reply)
			}
		}
	}
	decide(false, "copying")
	hold(false, timeout+timeout/10, "moved")
	decide(true, "copying")
	time.Sleep(timeout / 2) // the next hold is shorter than the timeout, and ends later than the timeout after the switch
	hold(true, timeout*3/4, "given-up")
}
