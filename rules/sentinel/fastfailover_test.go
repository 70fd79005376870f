package sentinel

import (
	"fmt"
	"strings"
	"testing"
)

// Redis must be able to read the file while the option is off.
func TestFastFailoverIsWrittenOnlyWhileOn(t *testing.T) {
	m := New(strings.Repeat("a", runIDSize), Settings{}, 1)
	if err := m.Monitor(1, "m", "127.0.0.1", 6379, 2); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		value          string
		valid, written bool
	}{{"1", false, false}, {"YES", true, true}, {"maybe", false, true}, {"no", true, false}} {
		err := m.Set(1, "m", []string{"fast-failover", step.value})
		if written := strings.Contains(fmt.Sprint(m.Lines()), "fast-failover m "); (err == nil) != step.valid || written != step.written {
			t.Errorf("%+v: error %v, written %t", step, err, written)
		}
		if err := m.Configure([]string{"fast-failover", "m", step.value}); (err == nil) != step.valid {
			t.Errorf("%+v in a file: %v", step, err)
		}
	}
}

func TestMasterWithFullAcceptQueueIsBusy(t *testing.T) {
	for name, test := range map[string]struct {
		pingError           string
		acksMs, downAfterMs int64
	}{
		"busy":              {acksMs: 10_000, downAfterMs: busyMs},
		"silent":            {downAfterMs: 2000},
		"busy, then silent": {acksMs: 1500, downAfterMs: 3000},
		"failing":           {pingError: "NOREPLICAS", acksMs: 10_000, downAfterMs: 2000},
	} {
		master := puppetMaster("a", ourData)
		s := watchPair(t, master, puppetReplica("b", ourData), "sentinel down-after-milliseconds m1 2000", "sentinel fast-failover m1 yes")
		s.run(30_000) // so that the connections are old enough to be replaced
		master.mute, master.crowded, master.pingError = test.pingError == "", true, test.pingError
		h := &s.m.watch("m1").master.health
		for h.silentSince == 0 {
			s.run(tickMs)
		}
		for h.downSince == 0 {
			master.acks = s.now < h.silentSince+test.acksMs
			s.run(tickMs)
		}
		if ms := h.downSince - h.silentSince; ms < test.downAfterMs || ms > test.downAfterMs+tickMs {
			t.Errorf("%s: down after %d ms, want %d", name, ms, test.downAfterMs)
		}
	}
}

// A zone can take a replica with it, which counts as down only after the timeout.
func TestReplicaThatIsLostWithItsMasterIsNotChosen(t *testing.T) {
	const fastGroup = ourData + ourGroup + "sync_fast_failover:1;"
	master, lost := puppetMaster("a", fastGroup), puppetReplica("b", fastGroup)
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": master, "10.0.0.2": lost, "10.0.0.3": puppetReplica("c", fastGroup)},
		"sentinel known-replica m1 10.0.0.2 6379", "sentinel known-replica m1 10.0.0.3 6379", "sentinel fast-failover m1 yes")
	s.m.watch("m1").Quorum = 1
	s.run(10_000)
	master.mute, lost.mute = true, true
	s.run(2500)
	if !strings.Contains(s.log(), "+selected-slave slave 10.0.0.3") {
		t.Error(s.log())
	}
}
