package repl_test

import (
	"strings"
	"testing"

	"kvorum/rules/repl"
)

// online gives the master a replica at 1.2.3.4:1 that has the whole stream.
func (b *bench) online() {
	b.t.Helper()
	b.psync(1, "?", -1, "KeepStream{}", "TakeSnapshot{Snapshot:1 Filter:}")
	id, _, _ := b.m.ReplIDs()
	b.step(repl.SnapshotBegun{Snapshot: 1}, "Reply{Peer:1 Text:+FULLRESYNC "+id+" 0\r\n}", "GiveSnapshot{Peer:1 Snapshot:1 EOF:true}")
	b.step(repl.SnapshotEnded{Snapshot: 1, OK: true}, "FreeSnapshot{Snapshot:1}")
	b.step(repl.PayloadSent{Peer: 1})
	b.step(repl.Ack{Peer: 1, Synced: -1}, "AcksChanged{}", "Stream{Peer:1 From:0}")
}

// handOver runs a failover up to the request to take over, and returns the replication ID.
func (b *bench) handOver() string {
	b.t.Helper()
	b.online()
	b.m.Step(b.now, b.view, repl.Failover{Host: "1.2.3.4", Port: 1})
	b.actions()
	b.pass(100, "RoleChanged{Replica:true}\nDial{Host:1.2.3.4 Port:1}")
	id, _, _ := b.m.ReplIDs()
	b.askedToTakeOver(id)
	return id
}

func (b *bench) askedToTakeOver(id string) {
	b.t.Helper()
	b.step(repl.LinkUp{}, "Send{Args:[PING]}")
	b.step(line("+PONG"), "Send{Args:[REPLCONF listening-port 6379]}", "Send{Args:[REPLCONF capa eof capa psync2 capa kvorum capa kvorum-no-group]}", "Send{Args:[REPLCONF version 9.1.0 capa kvorum-identity]}")
	b.step(line("+OK"))
	b.step(line("-ERR Unrecognized REPLCONF option: version"))
	b.step(line("+OK"), "Send{Args:[PSYNC "+id+" 1 FAILOVER]}")
}

// Unless the replica accepts the request to take over, the master remains a master with its old
// history.
func TestFailoverIsRefused(t *testing.T) {
	for _, reply := range []string{"-ERR no", "-NOPERM no", "-NOMASTERLINK no", "-LOADING no", "what"} {
		b := newBench(t, config())
		id := b.handOver()
		b.step(line(reply), "Hangup{}", "RoleChanged{Replica:false}", "ResumeWrites{}")
		if now, _, _ := b.m.ReplIDs(); b.m.IsReplica() || now != id {
			t.Error("no longer the master that it was")
		}
		for _, want := range []string{"FAILOVER requested to 1.2.3.4:1.", "FAILOVER to 1.2.3.4:1 aborted: Failover target rejected psync request"} {
			if !strings.Contains(b.log.String(), want) {
				t.Errorf("%s: no %q in\n%s", reply, want, b.log.String())
			}
		}
	}
}

// The answer of a replica that has taken over may be lost. When it is asked again it replies that
// it is a master, which ends the failover just as well.
func TestFailoverAnswerIsLost(t *testing.T) {
	b := newBench(t, config())
	id := b.handOver()
	b.step(repl.LinkDown{Reason: "reset"})
	b.pass(1000, "Dial{Host:1.2.3.4 Port:1}")
	b.askedToTakeOver(id)
	b.step(line("-ERR PSYNC FAILOVER can't be sent to a master."), "ResumeWrites{}", "Send{Args:[PSYNC "+id+" 1]}")
	b.step(line("+CONTINUE "+otherID), "Drop{Peer:1}", "Apply{FromValkey:true}")
}

// The replica may have been promoted when the abort comes, so its answer decides.
func TestAbortAwaitsTheAnswerOfTheTarget(t *testing.T) {
	b := newBench(t, config())
	b.handOver()
	b.step(repl.AbortFailover{})
	b.step(line("+CONTINUE "+otherID), "ResumeWrites{}", "Drop{Peer:1}", "Apply{FromValkey:true}")

	b = newBench(t, config())
	b.handOver()
	b.step(repl.AbortFailover{})
	b.step(line("-ERR no"), "Hangup{}", "RoleChanged{Replica:false}", "ResumeWrites{}")
}

func TestAbortAsksAgainIfTheAnswerIsLost(t *testing.T) {
	b := newBench(t, config())
	id := b.handOver()
	b.step(repl.LinkDown{Reason: "reset"})
	b.step(repl.AbortFailover{})
	b.pass(1000, "Dial{Host:1.2.3.4 Port:1}")
	b.askedToTakeOver(id)
	b.step(line("-ERR PSYNC FAILOVER can't be sent to a master."), "ResumeWrites{}", "Send{Args:[PSYNC "+id+" 1]}")
}

// A second abort does not extend the wait.
func TestAbortGivesUpOnASilentTarget(t *testing.T) {
	b := newBench(t, config())
	b.handOver()
	b.step(repl.AbortFailover{})
	b.pass(repl.AbortWaitMs - 100)
	b.step(repl.AbortFailover{})
	b.pass(100, "Hangup{}\nRoleChanged{Replica:false}\nResumeWrites{}")
	if !strings.Contains(b.log.String(), "there are two masters now") {
		t.Errorf("no warning in\n%s", b.log.String())
	}
}

func TestAbortBeforeTheRequestDoesNotWait(t *testing.T) {
	b := newBench(t, config())
	b.online()
	b.m.Step(b.now, b.view, repl.Failover{Host: "1.2.3.4", Port: 1})
	b.actions()
	b.pass(100, "RoleChanged{Replica:true}\nDial{Host:1.2.3.4 Port:1}")
	b.step(repl.AbortFailover{}, "Hangup{}", "RoleChanged{Replica:false}", "ResumeWrites{}")
}

// The first error is that of Redis. A member of a group becomes the master by an election only.
func TestReplicaRefusesAFailoverThatCouldLoseWrites(t *testing.T) {
	for _, test := range []struct {
		id     string
		member bool
		want   string
	}{
		{otherID, false, "-ERR PSYNC FAILOVER replid must match my replid.\r\n"},
		{masterID, true, "min-sync-replicas"},
	} {
		b := newBench(t, config())
		b.connected(5)
		if test.member {
			b.step(repl.Bind{Host: "m", Port: 1, ReplID: masterID})
		}
		b.m.Step(b.now, b.view, repl.Psync{Peer: 1, ID: test.id, Offset: 101, Failover: true, Info: repl.PeerInfo{PSYNC2: true}})
		actions := b.actions()
		if id, _, _ := b.m.ReplIDs(); !b.m.IsReplica() || id != masterID || !strings.HasPrefix(actions, "Refuse{") || !strings.Contains(actions, test.want) {
			t.Errorf("member: %t; the server is a replica: %t, with the ID %s, after %s", test.member, b.m.IsReplica(), id, actions)
		}
	}
}
