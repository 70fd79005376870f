//go:build portable

package lab

import "testing"

// TCP repeats a segment 6.2 and 12.6 seconds into an outage. With this node timeout, the failover ends the outage well between the two.
func TestProxiesDoNotAwaitAFormerMasterDuringTCPBackoff(t *testing.T) {
	slower := deployment{"cluster", "cluster --async", 6500 * ms, pauses{harmless: 500 * ms, planned: 500 * ms, silent: 10500 * ms}}
	outage := func(t *trial) {
		for _, s := range t.Services(Server) {
			s.Must("CONFIG", "SET", "cluster-node-timeout", "6500")
		}
		silenceUntilFailover(t)
	}
	Run(t, row{deployment: slower, fault: fault{"silent host", outage, atMaster, silent, wholeHost | cutsOff | mutes}, place: atMaster}.try)
}
