package repl_test

import (
	"strings"
	"testing"

	"kvorum/base/lineage"
	"kvorum/rules/repl"
)

// offers is the request of the replica with a port that has the stream up to an end.
func offers(port int, end int64, o repl.Offer) repl.Psync {
	return repl.Psync{Peer: repl.PeerID(port), ID: masterID, Offset: end + 1, Info: repl.PeerInfo{Addr: "1.2.3.4:9", Port: port, PSYNC2: true, Offer: o}}
}

func TestRecoveryReversesTheConnectionOfTheReplica(t *testing.T) {
	b := failed(t)
	b.step(replicaAnswer(second, 500, false))
	b.step(offers(3, 700, repl.Offer{Reversible: true}))
	b.pass(100, "RoleChanged{Replica:true}\nReverse{Peer:3}")
	b.gives(700)
	b.pass(100, "EndLink{}")
	b.step(repl.LinkEnded{}, "RoleChanged{Replica:false}", "ResumeWrites{}")
	b.over(700)
}

func TestReplicaThatConnectsDuringAFetchIsReversed(t *testing.T) {
	b := failed(t)
	b.step(replicaAnswer(second, 500, false))
	b.step(repl.ReplicaAnswered{Name: third, Reason: "NOAUTH", Refused: true})
	b.pass(100, "RoleChanged{Replica:true}\nDial{Host:1.2.3.4 Port:3}")
	b.step(offers(3, 700, repl.Offer{Reversible: true}), "Hangup{}", "Reverse{Peer:3}")
}

func TestNothingIsRecoveredFromTheReplicaOfAnotherMaster(t *testing.T) {
	b := failed(t)
	b.step(replicaAnswer(second, 500, false))
	taken := replicaAnswer(third, 700, true)
	taken.OtherMaster = "1.2.3.4:1"
	b.step(taken)
	b.step(replicaAnswer(third, 700, true)) // that master has missed one question
	b.pass(4000, "AskReplica{Name:"+third+" Host:1.2.3.4 Port:3}\nResumeWrites{}")
	b.over(500)
}

func TestUnreachableReplicasShareOneDeadline(t *testing.T) {
	for _, refuses := range []bool{true, false} { // else a firewall drops the packets
		b := failed(t)
		begun := b.now
		b.step(repl.ReplicaAnswered{Name: second, Reason: "timeout", Closed: true})
		b.step(repl.ReplicaAnswered{Name: third, Reason: "timeout", Closed: true})
		for port := 2; port < 10; port++ {
			b.step(offers(port, 700, repl.Offer{}))
		}
		var results []repl.Event
		for b.m.Recovering() {
			if len(results) > 0 {
				b.m.Step(b.now, b.view, results[0])
				results = results[1:]
			} else {
				b.now += 100
				b.m.Tick(b.now, b.view)
			}
			for _, out := range b.m.Take() {
				switch a := out.Do.(type) {
				case repl.Log:
					b.log.WriteString(a.Text + "\n")
				case repl.AskReplica:
					results = append(results, repl.ReplicaAnswered{Name: a.Name, Reason: "timeout", Closed: true})
				case repl.EndLink:
					results = append([]repl.Event{repl.LinkEnded{}}, results...)
				case repl.Dial:
					if refuses {
						results = append(results, repl.LinkDown{Reason: "Connection refused"})
					}
				}
			}
		}
		if took := b.now - begun; took > 5000 || !strings.Contains(b.log.String(), "Recovery from the replicas failed") {
			t.Errorf("%d ms\n%s", took, &b.log)
		}
	}
}

func TestMasterThatHasDroppedItsDataTriesTheNextReplica(t *testing.T) {
	b := failed(t)
	b.psync(2, masterID, 651)
	b.asksAhead()
	b.shakeHands(masterID, 501)
	b.step(line("+FULLRESYNC " + masterID + " 700"))
	b.step(line("$EOF:"+otherID), "Receive{Size:0 Mark:"+otherID+"}")
	b.step(repl.DataDropped{})
	b.step(repl.Loaded{Reason: "connection lost", Dropped: true}, "Hangup{}")
	b.m.Tick(b.now+4000, b.view)
	if actions := b.actions(); !strings.Contains(actions, "Dial{Host:1.2.3.4 Port:2}") || strings.Contains(actions, "RoleChanged") {
		t.Error(actions)
	}
}

func TestOnlyTheRememberedMasterOfAnOrphanCanResign(t *testing.T) {
	for _, c := range []struct {
		name, stream             string
		revertible, linked, wins bool
	}{
		{name: "its master", stream: masterID, revertible: true, wins: true},
		{name: "a copy of its master", stream: masterID, revertible: true, linked: true},
		{name: "another master", stream: otherID, revertible: true},
		{name: "a configured replica", stream: masterID},
	} {
		cfg := config()
		cfg.Self = func() repl.Self { return repl.Self{Revertible: c.revertible} }
		b := newBench(t, cfg)
		b.connected(1)
		if !c.linked {
			b.step(repl.LinkDown{}, "Dial{Host:m Port:1}")
			b.step(repl.LinkDown{})
		}
		b.m.Step(b.now, b.view, offers(2, 200, repl.Offer{Reversible: true, Resigned: lineage.Position{ID: c.stream}}))
		if b.m.IsReplica() == c.wins {
			t.Errorf("%s: %s", c.name, b.actions())
		}
		if c.wins {
			b.compare([]string{"PauseWrites{}", "RoleChanged{Replica:false}"})
			b.pass(100, "AskReplica{Name:"+second+" Host:1.2.3.4 Port:2}\nRoleChanged{Replica:true}\nReverse{Peer:2}")
		}
	}
}

func TestSuccessorRecoversFromTheOtherReplicasOfACrashedMaster(t *testing.T) {
	cfg := config()
	cfg.Self = func() repl.Self { return repl.Self{Revertible: true} }
	b := newBench(t, cfg)
	b.connected(1)
	b.step(repl.LinkDown{}, "Dial{Host:m Port:1}")
	b.step(repl.LinkDown{})
	b.logged(offers(2, 50, repl.Offer{Resigned: lineage.Position{ID: masterID}, Replicas: []string{"self:1", third}}))
	b.step(repl.ReplicaAnswered{Name: "self:1", Self: true})
	b.step(replicaAnswer(second, 50, false))
	b.pass(100, "AskReplica{Name:"+third+" Host:1.2.3.4 Port:3}\nReply{Peer:2 Text:\n}")
	b.step(offers(3, 300, repl.Offer{Reversible: true}))
	b.pass(100, "RoleChanged{Replica:true}\nReverse{Peer:3}")
}

func TestReplicaFollowsAnUnrelatedServerTenMinutesAfterTheLastSentinel(t *testing.T) {
	other := newBench(t, config()).m
	other.ChangeID()
	other.RestoreIdentity(lineage.Identity{Dataset: "other", Established: true}, false)
	b := newBench(t, config())
	b.m.Follow("m", 1)
	b.m.RestoreIdentity(lineage.Identity{Dataset: "own", Established: true}, true)
	b.m.Begin(b.now)

	for _, c := range []struct {
		minutes            int64
		sentinels, follows bool
	}{{9, false, false}, {9, true, false}, {9, false, false}, {1, false, true}} {
		b.now += c.minutes * 60_000
		b.view.Sentinels = c.sentinels
		b.m.Tick(b.now, b.view)
		for _, e := range []repl.Event{repl.LinkUp{}, line("+PONG"), line("+OK"), line("+OK"), line("+" + other.Introduction())} {
			b.m.Step(b.now, b.view, e)
		}
		if actions := b.actions(); strings.Contains(actions, "PSYNC") != c.follows {
			t.Errorf("%+v: %s", c, actions)
		}
	}
}
