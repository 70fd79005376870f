package sentinel

import (
	"fmt"
	"testing"

	"kvorum/base/serving"
)

func TestMastersTimeBeginsAgainWhenTheReplicasDiskRecovers(t *testing.T) {
	const state = ourData + "kvorum_version:0.3.0;serving_state:%s;serving_state_ms:%d;"
	healthy := fmt.Sprintf(state, serving.OK, 0)
	master, replica := puppetMaster("a", healthy), puppetReplica("b", healthy)
	master.offset = 100
	s := watchPair(t, master, replica)
	s.run(30_000)

	const recoversAt = 8000
	master.pingError = serving.StalledError
	ms := 0
	for ; ms < 20_000 && !replica.was("SLAVEOF NO ONE"); ms += tickMs {
		master.says = infoLines(fmt.Sprintf(state, serving.DiskStalled, ms))
		replica.says = master.says
		if ms >= recoversAt {
			replica.says = infoLines(healthy)
		}
		s.run(tickMs)
	}
	if waited := ms - recoversAt; waited < 4500 || waited > 6000 {
		t.Errorf("promoted %d ms after its recovery\n%s", waited, s.log())
	}
}
