package repl_test

import (
	"strings"
	"testing"

	"kvorum/base/lineage"
	"kvorum/rules/repl"
)

const (
	second = "1.2.3.4:2"
	third  = "1.2.3.4:3"
)

// failed starts a master whose machine has failed: it has loaded the history up to offset 500, and the replicas with the
// ports 2 and 3 were connected. It has asked both how much they have.
func failed(t *testing.T) *bench {
	b := newBench(t, config())
	b.view.Start, b.view.End = 100, 500
	b.m.Restore(b.now, masterID, 500, lineage.Position{})
	b.m.Recover(b.view, repl.LastRun{Position: lineage.Position{ID: masterID}, Replicas: []string{second, third}})
	b.compare([]string{"KeepStream{}", "PauseWrites{}"})
	b.pass(100, "AskReplica{Name:"+second+" Host:1.2.3.4 Port:2}\nAskReplica{Name:"+third+" Host:1.2.3.4 Port:3}")
	return b
}

// replicaAnswer is the answer of a replica whose link to its master is down, or up.
func replicaAnswer(name string, end int64, linked bool) repl.ReplicaAnswered {
	return repl.ReplicaAnswered{Name: name, ID: masterID, End: end, Linked: linked}
}

// gives lets the master connect to a replica and get the stream from offset 500 to an end.
func (b *bench) gives(end int64) {
	b.t.Helper()
	b.shakeHands(masterID, 501)
	b.step(line("+CONTINUE "+masterID), "Apply{FromValkey:false}")
	b.view.End = end
}

// The master takes the missing part of the stream from the replica that has most of it, which it lets believe that its
// link is up. Its AOF names the old replication ID until then, because the machine may fail again.
func TestMissingPartComesFromReplica(t *testing.T) {
	b := failed(t)
	b.step(replicaAnswer(third, 700, false))
	b.psync(2, masterID, 601)
	b.pass(900)
	b.psync(3, masterID, 701)
	b.pass(100, "Reply{Peer:3 Text:+CONTINUE "+masterID+"\r\n}\nRoleChanged{Replica:true}\nDial{Host:1.2.3.4 Port:3}\nReply{Peer:2 Text:\n}")
	if b.m.Saved() != masterID || !b.m.Recovering() {
		t.Error(b.m.Saved())
	}
	b.gives(650)
	b.pass(1000, "Send{Args:[REPLCONF ACK 650]}\nReply{Peer:2 Text:\n}") // and nothing to the other one
	b.view.End = 700
	b.pass(100, "EndLink{}")
	b.m.Step(b.now, b.view, repl.LinkEnded{})
	own, before, to := b.m.ReplIDs()
	if before != masterID || to != 701 {
		t.Error(own, before, to)
	}
	b.compare([]string{
		"RoleChanged{Replica:false}",
		"Reply{Peer:2 Text:+CONTINUE " + own + "\r\n}", "Stream{Peer:2 From:600}", "Drop{Peer:3}", "ResumeWrites{}",
	})
	if b.m.Saved() != own || b.m.Recovering() || b.m.IsReplica() {
		t.Error(b.m.Saved())
	}
}

// A replica that has not noticed the failure takes its link for up, and gives the missing part although it asks for
// nothing. It may notice at any time.
func TestMissingPartComesFromReplicaWithStaleLink(t *testing.T) {
	b := failed(t)
	b.step(replicaAnswer(second, 500, false))
	b.step(replicaAnswer(third, 650, true)) // the replica may still execute what it got before the failure
	b.pass(200, "AskReplica{Name:"+third+" Host:1.2.3.4 Port:3}")
	b.step(replicaAnswer(third, 700, true))
	b.pass(200, "AskReplica{Name:"+third+" Host:1.2.3.4 Port:3}")
	b.step(replicaAnswer(third, 700, true))
	b.pass(100, "RoleChanged{Replica:true}\nDial{Host:1.2.3.4 Port:3}")
	b.shakeHands(masterID, 501)
	b.step(line("-NOMASTERLINK Can't SYNC while not connected with my master"), "Hangup{}")
	b.step(repl.Psync{Peer: 3, ID: masterID, Offset: 701, Info: repl.PeerInfo{Addr: "1.2.3.4:9", Port: 3, PSYNC2: true}},
		"Reply{Peer:3 Text:+CONTINUE "+masterID+"\r\n}")
	b.pass(1000, "Dial{Host:1.2.3.4 Port:3}")
	b.gives(700)
	b.pass(100, "EndLink{}")
	b.step(repl.LinkEnded{}, "RoleChanged{Replica:false}", "Drop{Peer:3}", "ResumeWrites{}")
}

func TestMasterAtItsReplicasFormerAddressWaitsForThatReplica(t *testing.T) {
	b := failed(t)
	b.step(replicaAnswer(third, 500, false))
	b.step(repl.ReplicaAnswered{Name: second, Self: true})
	b.pass(200, "AskReplica{Name:"+second+" Host:1.2.3.4 Port:2}")
	if !b.m.Recovering() {
		t.Error("the master accepts writes before the replica can have connected")
	}
}

// If the replica's backlog does not reach back to the end of the AOF, the master takes all data.
func TestAllDataInPlaceOfMissingPart(t *testing.T) {
	b := failed(t)
	b.psync(2, masterID, 501)
	b.asksAhead()
	b.shakeHands(masterID, 501)
	b.step(line("+FULLRESYNC " + masterID + " 700"))
	b.pass(5000, strings.Repeat("Reply{Peer:2 Text:\n}\n", 4)+"Reply{Peer:2 Text:\n}") // the snapshot is being made
	b.step(line("$EOF:"+otherID), "Receive{Size:0 Mark:"+otherID+"}")
	b.adopts(repl.Loaded{OK: true, Keys: 5, Kept: 4}, masterID, 700)
	b.pass(100, "EndLink{}")
	b.m.Step(b.now, b.view, repl.LinkEnded{})
	b.over(700)
}

// The master never takes data of another history than that of its AOF, nor older ones.
func TestWrongDataInPlaceOfMissingPart(t *testing.T) {
	for _, answer := range []string{"+FULLRESYNC " + otherID + " 700", "+CONTINUE " + otherID, "+CONTINUE", "-ERR unknown command", "+FULLRESYNC " + masterID + " 500"} {
		b := failed(t)
		b.psync(2, masterID, 501)
		b.asksAhead()
		b.shakeHands(masterID, 501)
		b.step(line(answer), "Hangup{}")
		b.m.Tick(b.now+1600, b.view) // Sentinels have had time to connect
		b.over(500)
	}
}

// asksAhead lets the replica with the port 3 ask for the stream behind offset 700, so that the master follows it.
func (b *bench) asksAhead() {
	b.t.Helper()
	b.psync(3, masterID, 701)
	b.pass(100, "Reply{Peer:3 Text:+CONTINUE "+masterID+"\r\n}\nRoleChanged{Replica:true}\nDial{Host:1.2.3.4 Port:3}")
}

// over checks that the recovery is over and the server a master, which has the old history up to an offset.
func (b *bench) over(offset int64) {
	b.t.Helper()
	if _, id2, to := b.m.ReplIDs(); id2 != masterID || to != offset+1 || b.m.Recovering() || b.m.IsReplica() {
		b.t.Errorf("history %s up to %d, recovering %v, replica %v\n%s", id2, to, b.m.Recovering(), b.m.IsReplica(), &b.log)
	}
	b.actions()
}

// A replica that does not let the master ask for INFO is asked for the stream itself. When it has sent nothing for a
// while the master has everything.
func TestMissingPartComesFromSilentReplica(t *testing.T) {
	b := failed(t)
	b.step(replicaAnswer(second, 500, false))
	b.step(repl.ReplicaAnswered{Name: third, Reason: "NOPERM", Refused: true})
	b.pass(100, "RoleChanged{Replica:true}\nDial{Host:1.2.3.4 Port:3}")
	b.gives(650)
	b.pass(900, "Send{Args:[REPLCONF ACK 650]}")
	b.view.End = 700
	b.pass(1000, "Send{Args:[REPLCONF ACK 700]}")
	b.pass(100, "EndLink{}")
	b.m.Step(b.now, b.view, repl.LinkEnded{})
	b.over(700)

	b = failed(t) // the replica notices the failure, and has nothing more
	b.step(replicaAnswer(second, 500, false))
	b.step(repl.ReplicaAnswered{Name: third, Reason: "NOPERM", Refused: true})
	b.pass(100, "RoleChanged{Replica:true}\nDial{Host:1.2.3.4 Port:3}")
	b.psync(3, masterID, 501, "Reply{Peer:3 Text:+CONTINUE "+masterID+"\r\n}")
	b.pass(100, "EndLink{}")
	b.m.Step(b.now, b.view, repl.LinkEnded{})
	b.over(500)
}

// Clients do not wait when no replica has more, nor for long when one stays away or does not give its part. A client or
// a Sentinel can end the wait at any time.
func TestMissingPartStaysAway(t *testing.T) {
	b := failed(t) // no replica has more
	b.step(replicaAnswer(second, 500, false))
	b.psync(3, masterID, 301)
	own, _, _ := b.m.ReplIDs()
	b.pass(100, "Reply{Peer:3 Text:+CONTINUE "+own+"\r\n}\nStream{Peer:3 From:300}\nResumeWrites{}")

	b = failed(t) // nobody is there
	b.step(repl.ReplicaAnswered{Name: second, Reason: "Connection refused"})
	b.pass(3800, "AskReplica{Name:"+second+" Host:1.2.3.4 Port:2}")
	b.pass(200, "ResumeWrites{}")

	b = failed(t) // the replica has more, and cannot be reached
	b.psync(2, masterID, 601)
	b.psync(3, masterID, 301)
	b.pass(100, "Reply{Peer:2 Text:+CONTINUE "+masterID+"\r\n}\nRoleChanged{Replica:true}\nDial{Host:1.2.3.4 Port:2}")
	b.step(repl.LinkDown{Reason: "Connection refused"})
	for !strings.Contains(b.actions(), "EndLink{}") {
		b.now += 100
		b.m.Tick(b.now, b.view)
	}
	b.m.Step(b.now, b.view, repl.LinkEnded{})
	if _, id2, to := b.m.ReplIDs(); id2 != masterID || to != 501 || b.m.IsReplica() {
		t.Error(id2, to)
	}
	b.actions()
	if log := b.log.String(); !strings.Contains(log, "Replica "+second+" may have 100 bytes of writes that the data files lack, which this server could not recover (Connection refused).") {
		t.Error(log)
	}

	b = failed(t) // the replica has more, and does not come back
	b.step(replicaAnswer(second, 500, false))
	b.step(replicaAnswer(third, 700, false))
	b.pass(config().Timeout + 3900)
	b.pass(200, "ResumeWrites{}")

	b = failed(t)
	b.step(repl.NoOne{By: "x"}, "ResumeWrites{}")

	b = failed(t)
	b.psync(2, masterID, 601)
	b.step(repl.ReplicaOf{Host: "m", Port: 1}, "Refuse{Peer:2 Text:-NOMASTERLINK Can't SYNC while not connected with my master\r\n}",
		"ResumeWrites{}", "RoleChanged{Replica:true}", "Dial{Host:m Port:1}")
	b.shakeHands(masterID, 501)
}

// A replica that comes after the wait still gives its part, unless a client has written.
func TestLateReplicaGivesMissingPart(t *testing.T) {
	for _, changes := range []uint64{0, 1} {
		b := failed(t)
		b.pass(4000, "ResumeWrites{}")
		b.view.Changes = changes
		if changes > 0 {
			b.psync(3, masterID, 701, "TakeSnapshot{Snapshot:1 Filter:}")
			continue
		}
		b.psync(3, masterID, 701, "PauseWrites{}")
		b.pass(100, "Reply{Peer:3 Text:+CONTINUE "+masterID+"\r\n}\nRoleChanged{Replica:true}\nDial{Host:1.2.3.4 Port:3}")
		b.gives(700)
		b.m.Tick(b.now+100, b.view)
		b.m.Step(b.now+100, b.view, repl.LinkEnded{})
		b.over(700)
	}
}

// Which starts look for more data, and which positions of a replica count as more.
func TestOnlyTheStreamOfTheLastRunIsRecovered(t *testing.T) {
	last := lineage.Position{ID: otherID, Offset: 900, Former: []lineage.Span{{ID: masterID, To: 600}}}
	foreign := strings.Repeat("c", repl.IDLen)
	for _, c := range []struct {
		name           string
		files, replica lineage.Span
		run            repl.LastRun
		fetches        bool
	}{
		{name: "a snapshot from before the promotion", files: span(masterID, 500), replica: span(otherID, 700), fetches: true},
		{name: "a snapshot from before a full resync", files: span(foreign, 5000), replica: span(otherID, 700), fetches: true},
		{name: "no snapshot", replica: span(otherID, 700), fetches: true},
		{name: "SHUTDOWN NOSAVE", files: span(otherID, 650), replica: span(otherID, 700), run: repl.LastRun{Stopped: true}, fetches: true},
		{name: "a lagging replica", files: span(otherID, 800), replica: span(otherID, 700)},
		{name: "a replica with the old master's last writes", files: span(masterID, 500), replica: span(masterID, 700)},
		{name: "an unrelated server", replica: span(foreign, 700)},
		{name: "a complete AOF without a position", replica: span(otherID, 700), run: repl.LastRun{Complete: true}},
	} {
		b := newBench(t, config())
		b.view.End = c.files.To
		if c.files.ID != "" {
			b.m.Restore(b.now, c.files.ID, c.files.To, last)
		}
		c.run.Position, c.run.Replicas = last, []string{second}
		b.m.Recover(b.view, c.run)
		b.logged(repl.Psync{Peer: 2, ID: c.replica.ID, Offset: c.replica.To + 1, Info: repl.PeerInfo{Addr: "1.2.3.4:9", Port: 2, PSYNC2: true}})
		b.m.Tick(b.now+100, b.view)
		if b.m.IsReplica() != c.fetches || b.m.Recovering() != c.fetches {
			t.Errorf("%s: %s", c.name, b.actions())
		}
	}
}

func span(id string, to int64) lineage.Span { return lineage.Span{ID: id, To: to} }

func TestRecoveryFromAReplicaThatRefusesPing(t *testing.T) {
	for _, reply := range []string{"-MISCONF Errors writing to the AOF file", "-MASTERDOWN Link with MASTER is down"} {
		b := failed(t)
		b.psync(2, masterID, 501)
		b.asksAhead()
		b.step(repl.LinkUp{}, "Send{Args:[PING]}")
		b.m.Step(b.now, b.view, line(reply))
		if link := b.m.Link(); link.State != repl.LinkHandshake {
			t.Errorf("%s: %+v", reply, link)
		}
	}
}
