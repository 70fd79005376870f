package interop

import (
	"strconv"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/netns"
	"kvorum/test/peer"
)

// No packet tells the replica that its master's host has lost power, and it accepts no connection from there.
func TestProtectedReplicaFindsItsMasterAfterAPowerLoss(t *testing.T) {
	t.Parallel()
	network := netns.New(t, 1, 2)
	on := func(host int) starter {
		return func(t testing.TB, args ...string) *peer.Server {
			return peer.StartUnder(t, network.Enter(host), true, args...)
		}
	}
	master := startNode(t, on(0), "--save", "3600 1", "--protected-mode", "no")
	replica := startNode(t, on(1), "--protected-mode", "yes", "--replicaof", network.Host(0), strconv.Itoa(master.port))
	replica.await(t, "master_link_status", "up")
	master.addKeys(t, "early", 10, 10)
	master.replies(t, "OK", "SAVE")
	master.addKeys(t, "late", 20, 10)

	network.Isolate(0, true, true)
	noError(t, master.Kill())
	// TCP retransmits after about 13 and 26 seconds.
	wait.For(t, "that TCP has backed off", func() bool {
		silence, _ := strconv.Atoi(replica.info(t, "master_last_io_seconds_ago")) // 0 if the field is missing
		return silence >= 16
	})
	network.Isolate(0, false, false)
	master.comeBack(t)
	bothHave(t, master, replica, 30)
}
