package sentinel

import (
	"strings"
	"testing"
)

// rejoinStory is one of two Sentinels, both of which are needed for a failover. The other one agrees that the master is down.
type rejoinStory struct {
	*servers
	master, peer *puppetServer
}

func newRejoinStory(t *testing.T) rejoinStory {
	const fastGroup = ourData + ourGroup + "sync_fast_failover:1;"
	r := rejoinStory{master: puppetMaster("a", fastGroup), peer: &puppetServer{runID: firstPeer, votes: "*"}}
	r.master.acks = true
	r.servers = watchServers(t, map[string]*puppetServer{"10.0.0.1": r.master, "10.0.0.2": puppetReplica("b", fastGroup), "10.0.0.8": r.peer},
		"sentinel known-replica m1 10.0.0.2 6379", "sentinel known-sentinel m1 10.0.0.8 26379 "+firstPeer, "sentinel fast-failover m1 yes")
	r.run(10_000)
	return r
}

// cutPeer interrupts the link to the other Sentinel for some time.
func (r rejoinStory) cutPeer(ms int64) {
	r.end("10.0.0.8")
	r.run(ms)
	r.up["10.0.0.8"] = r.peer
}

// triesWithin reports whether the Sentinel has begun a failover after some more time.
func (r rejoinStory) triesWithin(ms int64) bool {
	r.run(ms)
	return strings.Contains(r.log(), "+try-failover")
}

// down-after-milliseconds is 5000, and so is the time that the master gets.
func TestSilenceOfTheMasterIsExcusedOnlyOnce(t *testing.T) {
	r := newRejoinStory(t)
	r.master.mute = true
	r.cutPeer(10_000)
	r.run(1000)
	r.cutPeer(2500)
	if r.triesWithin(0) {
		t.Fatalf("the master gets no time to answer after the outage\n%s", r.log())
	}
	if !r.triesWithin(3000) {
		t.Errorf("a flapping link postpones the failover again\n%s", r.log())
	}
}

func TestCrashOfTheMasterIsNotExcused(t *testing.T) {
	r := newRejoinStory(t)
	r.end("10.0.0.8")
	r.replace("10.0.0.1", &puppetServer{crowded: true})
	r.run(1000)
	r.m.watch("m1").master.crash.Ended(r.now, false, true) // puppets cannot refuse a connection
	r.cutPeer(10_000)
	if !r.triesWithin(3000) {
		t.Error(r.log())
	}
}

func TestPromptReplyOfASentinelExcusesNothing(t *testing.T) {
	r := newRejoinStory(t)
	r.master.mute = true
	r.run(4000)
	if w := r.m.watch("m1"); w.election.notBefore > r.now || !r.triesWithin(3000) {
		t.Errorf("the failover is postponed\n%s", r.log())
	}
}
