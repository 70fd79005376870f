package handover

import (
	"fmt"
	"strings"
	"testing"
)

const lastsMs = 10_000 // time for a handover

// talk is a handover of which a test gives every event.
type talk struct {
	t    *testing.T
	m    *Machine
	now  int64
	view View
}

// wants checks what the machine has had done since the last call, without its log.
func (k *talk) wants(want string) {
	k.t.Helper()
	var have []string
	for _, out := range k.m.Take() {
		if _, ok := out.Do.(Log); !ok {
			have = append(have, strings.TrimPrefix(fmt.Sprintf("%T%v", out.Do, out.Do), "handover."))
		}
	}
	if strings.Join(have, " ") != want {
		k.t.Fatalf("the machine has %q done, wanted %q", have, want)
	}
}

func (k *talk) begin(want string) {
	k.t.Helper()
	k.m.Begin(k.now, lastsMs, k.view)
	k.wants(want)
}

func (k *talk) step(e Event, want string) {
	k.t.Helper()
	k.m.Step(k.now, k.view, e)
	k.wants(want)
}

func (k *talk) after(ms int64, want string) {
	k.t.Helper()
	k.now += ms
	k.m.Tick(k.now, k.view)
	k.wants(want)
}

// The requests to the leading Sentinel, and the servers that it can name.
const (
	askFailover = "Ask{1 [SENTINEL FAILOVER m]}"
	askMaster   = "Ask{1 [SENTINEL GET-MASTER-ADDR-BY-NAME m]}"
)

var (
	oldMaster  = Replied{Host: "old", Port: 1, Address: "old:1"}
	thisServer = Replied{Host: "this", Port: 1, Address: "this:1"}
	inProgress = Replied{Text: "INPROG Failover already in progress", IsError: true}
	noReplica  = Replied{Text: "NOGOODSLAVE No suitable replica to promote", IsError: true}
)

// watched begins the handover of a server with replicas in step, whose Sentinel has named master in its last message.
func watched(t *testing.T, master Replied) *talk {
	hello := Sentinel{Address: "sentinel:1", IP: "sentinel", Port: 1, Master: "m", MasterHost: master.Host, MasterPort: master.Port}
	k := &talk{t: t, m: New(), now: 1, view: View{HasReplicas: true, InStep: true, Sentinels: []Sentinel{hello}}}
	k.begin("Connect{1 sentinel:1}")
	return k
}

func TestNodeWaitsForTheOldMaster(t *testing.T) {
	k := &talk{t: t, m: NewNode(), now: 1, view: View{Shard: Shard{Joining: true}}}
	k.begin("")
	k.after(lastsMs/4, "")
	k.view.Shard = Shard{Replicas: []string{"old:1"}}
	k.after(pollMs, "Connect{1 old:1}")
	k.step(Connected{Link: 1}, "Ask{1 [CLUSTER FAILOVER]}")
	k.step(Replied{Text: "OK"}, "")
	k.view.IsReplica = true
	k.after(pollMs, "HangUp{1} Done{}")
}

func TestNodeDoesNotWaitForAFailedMaster(t *testing.T) {
	k := &talk{t: t, m: NewNode(), now: 1, view: View{Shard: Shard{Joining: true}}}
	k.begin("")
	k.view.Shard.Joining = false
	k.after(pollMs, "Done{no replica is healthy}")
}

// A real Sentinel promotes a replica even if the master has given up meanwhile, and takes writes again.
func TestNoFailoverBeginsLate(t *testing.T) {
	k := watched(t, thisServer)
	k.view.HasReplicas, k.view.InStep = false, false
	k.step(Connected{Link: 1}, "")
	k.after(lastsMs/2, "HangUp{1} Done{no replica has connected in time}")

	k = watched(t, thisServer)
	k.step(Connected{Link: 1}, "Pause{}")
	k.step(Replied{}, askFailover)
	k.step(inProgress, "")
	k.after(lastsMs/2, askMaster)
	k.step(thisServer, "")
}

func TestWritesWaitOnlyWhenThereIsAReplica(t *testing.T) {
	k := watched(t, thisServer)
	k.view.HasReplicas, k.view.InStep = false, false
	k.step(Connected{Link: 1}, "")
	k.view.HasReplicas = true
	k.after(pollMs, "Pause{}")
	k.step(Replied{}, "")
	k.after(lastsMs/2, "")
	k.view.InStep = true
	k.after(pollMs, askFailover)
}

func TestSentinelIsAskedAgainAfterItsLastFailover(t *testing.T) {
	k := watched(t, thisServer)
	k.step(Connected{Link: 1, Ours: true}, askFailover)
	for _, refusal := range []Replied{inProgress, inProgress, noReplica} {
		k.step(refusal, "")
		k.after(againMs, askMaster)
		k.step(thisServer, askFailover)
	}
	k.step(Replied{Text: "OK"}, "")
	k.after(againMs, askMaster)
	k.step(thisServer, "")
}

// A Sentinel that has not heard of the last failover agrees to replace the old master, and finds that this server has done so.
func TestSentinelIsAskedAgainWhenItHasLearnedOfTheLastFailover(t *testing.T) {
	k := watched(t, oldMaster)
	k.step(Connected{Link: 1, Ours: true}, askFailover)
	k.step(Replied{Text: "OK"}, "")
	k.after(pollMs, askMaster)
	k.step(thisServer, "Connect{2 this:1}")
	k.step(Connected{Link: 2, Itself: true}, "HangUp{2}")
	k.after(againMs, askMaster)
	k.step(thisServer, askFailover)
}

func TestSilenceOfOurSentinelDoesNotEndItsFailover(t *testing.T) {
	k := watched(t, thisServer)
	k.step(Connected{Link: 1, Ours: true}, askFailover)
	k.step(Replied{Text: "OK"}, "")
	k.after(pollMs, askMaster)
	k.step(Broken{Reason: "timeout"}, "")
	k.view.IsReplica, k.view.Sentinels = true, nil
	k.after(pollMs, "")
	k.after(pollMs, "HangUp{1} Done{}")
}

func TestHandoverEndsWhenAllReplicasAreGone(t *testing.T) {
	k := watched(t, thisServer)
	k.step(Connected{Link: 1, Ours: true}, askFailover)
	k.step(Replied{Text: "OK"}, "")
	k.after(pollMs, askMaster)
	k.view.HasReplicas = false
	k.after(aloneMs-pollMs, "")
	k.after(pollMs, "HangUp{1} Done{all replicas are gone}")
}

// A failover in progress may be one that replaces this server. A second one would replace the new master.
func TestSentinelIsNotAskedAgainWhenItHasReplacedTheServer(t *testing.T) {
	k := watched(t, thisServer)
	k.step(Connected{Link: 1, Ours: true}, askFailover)
	k.step(inProgress, "")
	k.after(againMs, askMaster)
	k.step(oldMaster, "Connect{2 old:1}")
	k.step(Connected{Link: 2}, "HangUp{2} Follow{old 1}")
	k.after(againMs, "")
}

func TestSentinelWithoutAGoodReplicaIsGivenUp(t *testing.T) {
	k := watched(t, thisServer)
	k.step(Connected{Link: 1, Ours: true}, askFailover)
	for range refusalsMax {
		k.step(noReplica, "")
		k.after(againMs, askMaster)
		k.step(thisServer, askFailover)
	}
	k.step(noReplica, "HangUp{1} Done{Sentinel sentinel:1 refuses: "+noReplica.Text+"}")
}

// The last message of a Sentinel can be two seconds old, and name the old master.
func TestServerDoesNotFollowItself(t *testing.T) {
	k := watched(t, oldMaster)
	k.step(Connected{Link: 1}, "Pause{}")
	k.step(Replied{}, askFailover)
	k.step(Replied{Text: "OK"}, "")
	k.after(pollMs, askMaster)
	k.step(thisServer, "Connect{2 this:1}")
	k.step(Connected{Link: 2, Itself: true}, "HangUp{2}")
	k.after(pollMs, askMaster)
	k.step(oldMaster, "Connect{3 old:1}")
	k.step(Connected{Link: 3}, "HangUp{3} Follow{old 1} Resume{}")

	hello := &k.view.Sentinels[0]
	hello.MasterHost, hello.ConfigEpoch = thisServer.Host, 1
	k.after(pollMs, "")
	hello.MasterHost, hello.ConfigEpoch = oldMaster.Host, 2
	k.after(pollMs, "HangUp{1} Done{}")
}
