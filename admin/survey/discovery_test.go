package survey

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/client"
)

func TestFormerBackendsOfAProxyAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy := &member{address: "proxy:1"}
		proxy.info.PoolKind = "sentinels"
		s := &Survey{members: map[string]*member{proxy.address: proxy}}
		for hour := range 240 {
			proxy.backends = map[string]client.Info{fmt.Sprintf("pod%d:1", hour): nil}
			s.dropRetired()
			time.Sleep(time.Hour)
		}
		if len(proxy.pooled) != 25 {
			t.Errorf("%d backends are remembered, want the present one and those of the last day", len(proxy.pooled))
		}
	})
}

// Each master is replaced by its replica, and never returns.
func TestFormerMastersAreReleased(t *testing.T) {
	s := &Survey{members: map[string]*member{}}
	add := func(i int) *member {
		m := &member{address: fmt.Sprintf("pod%d:1", i), stop: func() {}}
		s.members[m.address] = m
		return m
	}
	master := add(0)
	for i := range 10 {
		replica := add(1 + i)
		replica.noteMaster(master)
		s.drop(master.address)
		master = replica
	}
	kept := 0
	for m := master.followed; m != nil; m = m.followed {
		kept++
	}
	if kept != 1 {
		t.Errorf("%d former masters are still in memory, want only the last one", kept)
	}
}
