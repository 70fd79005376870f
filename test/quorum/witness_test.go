package quorum

import (
	"strings"
	"testing"
	"time"

	"kvorum/internal/wait"
)

// startWitnessed starts two data servers and their witness.
func startWitnessed(t *testing.T, args ...string) (g group, witness *member) {
	witness = startMember(t, nil, "127.0.0.1", true, "--witness", "yes")
	g = startGroup(t, 2, append(args, "--appendonly", "yes", "--min-sync-witness", witness.address())...)
	g.awaitWitnessed(witness)
	return g, witness
}

// awaitWitnessed waits until all three know the witness as a member and nobody as behind, and returns the master.
func (g group) awaitWitnessed(witness *member) (master *member) {
	witness.t.Helper()
	wait.For(witness.t, "the group is whole", func() bool {
		own := witness.info()
		for _, m := range g {
			info := m.info()
			if !strings.HasPrefix(info["sync_witness"], "id="+own["sync_id"]+",") || info["sync_witness_online"] != "1" || info["sync_intact"] != "1" {
				return false
			}
		}
		master = g.whole()
		return master != nil && own["sync_behind"] == ""
	}, g.explain)
	return master
}

func TestWitnessGroupSurvivesEachServerInTurn(t *testing.T) {
	t.Parallel()
	g, witness := startWitnessed(t)
	witness.must(witness.Kill())
	g[0].want("INCR x", "1")
	witness.loseDisk()
	witness.must(witness.StartAgain())
	g.awaitWitnessed(witness)

	g[1].must(g[1].Kill())
	g[0].want("INCR x", "2")
	g[0].must(g[0].Kill())
	g[1].must(g[1].StartAgain())
	wait.For(t, "the replica learns of its mark", func() bool { return g[1].info()["sync_behind"] != "" }, g.explain)
	g[1].await("SYNCGROUP SALVAGE", "-ERR Nothing is salvaged yet: the member at "+g[0].address()+" has continued without its replica")
	g[1].must(g[1].Kill())

	g[0].must(g[0].StartAgain())
	g[0].await("GET x", "2")
	g[1].must(g[1].StartAgain())
	g.awaitWitnessed(witness).want("INCR x", "3")
}

func TestLoneMasterFsyncsWhateverTheSettingSays(t *testing.T) {
	t.Parallel()
	g, _ := startWitnessed(t, "--appendfsync", "no")
	g[1].must(g[1].Terminate())
	g[1].must(g[1].AwaitEnd(time.Minute))
	g[0].send("SET x 1", "WAITAOF 1 0 0").want("OK", "1 0")
	if info := g[0].info(); info["sync_alone"] != "1" || info["sync_failover_possible"] != "0" || !strings.Contains(info["sync_warning"], "alone") {
		t.Error(info)
	}
}

func TestWitnessTakesNoData(t *testing.T) {
	t.Parallel()
	g, witness := startWitnessed(t)
	replicaOf := func(m *member) string { return "REPLICAOF " + strings.Join(m.asMaster()[1:], " ") }
	for _, request := range []string{"SET x 1", "GET x", "EVAL return 0", "FUNCTION FLUSH", "PSYNC ? -1", "SYNC", "FAILOVER", "SYNCGROUP SALVAGE", "SYNCGROUP LEAVE", replicaOf(g[0])} {
		witness.want(request, "-ERR This server is a witness")
	}
	witness.want("CONFIG SET min-sync-replicas 1", "-ERR CONFIG SET failed")
	g[0].want("CONFIG SET min-sync-replicas 2", "-ERR CONFIG SET failed")
	g[0].want("CONFIG SET min-sync-witness without-a-port", "-ERR CONFIG SET failed")
}

func TestBusyReplicaIsMarked(t *testing.T) {
	t.Parallel()
	g, witness := startWitnessed(t, "--busy-reply-threshold", "10")
	script := g[1].send("EVAL_RO repeat(type)(1)until(false) 0")
	g[1].await("PING", "-BUSY")
	g[0].want("INCR x", "1")
	g[1].want("SCRIPT KILL", "OK")
	script.want("-ERR")
	g.awaitWitnessed(witness).want("INCR x", "2")
}

func TestLoneMasterIsSalvagedAfterBothOthersHaveLostTheirDisks(t *testing.T) {
	t.Parallel()
	g, witness := startWitnessed(t)
	g[1].must(g[1].Kill())
	g[0].want("INCR x", "1")
	witness.must(witness.Kill())
	for _, m := range []*member{witness, g[1]} {
		m.loseDisk()
		m.must(m.StartAgain())
	}
	g[0].awaitInfo("sync_warning", "SALVAGE")
	g[0].await("SYNCGROUP SALVAGE ACCEPT-LOSS", "OK")
	g.awaitWitnessed(witness).want("INCR x", "2")
}
