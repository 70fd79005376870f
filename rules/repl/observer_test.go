package repl_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/base/lineage"
	"kvorum/rules/repl"
)

// observer returns the request of an observer. It has the address that bench.psync gives a replica with this number.
func observer(peer repl.PeerID, id string, offset int64) repl.Psync {
	return repl.Psync{Peer: peer, ID: id, Offset: offset, Info: repl.PeerInfo{Addr: "1.2.3.4:5", Port: int(peer), EOF: true, PSYNC2: true, Observer: true}}
}

// continues checks that an observer gets the stream from an offset on, under the present ID.
func (b *bench) continues(e repl.Psync) {
	b.t.Helper()
	own, _, _ := b.m.ReplIDs()
	b.step(e, fmt.Sprintf("Reply{Peer:%d Text:+CONTINUE %s\r\n}", e.Peer, own), fmt.Sprintf("Stream{Peer:%d From:%d}", e.Peer, e.Offset-1))
}

// observed returns a restarted master at offset 500 whose only follower is observer 1, which has acknowledged offset 450.
func observed(t *testing.T, cfg repl.Config) *bench {
	b := newBench(t, cfg)
	b.view.Start, b.view.End = 100, 500
	b.m.Restore(b.now, masterID, 500, lineage.Position{})
	b.compare([]string{"KeepStream{}"})
	b.continues(observer(1, masterID, 401))
	b.step(repl.Ack{Peer: 1, Offset: 450, Synced: 450})
	return b
}

func TestObserverCountsForNothing(t *testing.T) {
	b := observed(t, config())
	if m := b.m; m.Observers() != 1 || len(m.Peers()) > 0 || m.Online() != nil || m.Good(b.now, 1000) > 0 || m.Behind(500) {
		t.Error(m.Observers(), m.Peers(), m.Online(), m.Good(b.now, 1000), m.Behind(500))
	}
	if applied, synced := b.m.Acked(400); applied+synced > 0 {
		t.Error(applied, synced)
	}
	if text := b.m.CheckFailover(repl.Failover{}); text != "FAILOVER requires connected replicas." {
		t.Error(text)
	}
	b.step(repl.AskAcks{})
	b.step(repl.Ending{On: true, Waits: true})
}

func TestFailoverPassesOverAnObserver(t *testing.T) {
	b := observed(t, config())
	own, _, _ := b.m.ReplIDs()
	b.psync(2, masterID, 401, "Reply{Peer:2 Text:+CONTINUE "+own+"\r\n}", "Stream{Peer:2 From:400}")
	if text := b.m.CheckFailover(repl.Failover{Host: "1.2.3.4", Port: 1}); text != "FAILOVER target HOST and PORT is not a replica." {
		t.Error(text)
	}
	b.step(repl.Failover{}, "PauseWrites{}", "Control{Command:[REPLCONF GETACK *]}")
	b.step(repl.Ack{Peer: 1, Offset: 500})
	b.step(repl.Ack{Peer: 2, Offset: 500}, "AcksChanged{}", "RoleChanged{Replica:true}", "Dial{Host:1.2.3.4 Port:2}")
}

func TestObserverPromotesNobody(t *testing.T) {
	b := newBench(t, config())
	b.connected(5)
	e := observer(1, masterID, 101)
	e.Failover = true
	b.continues(e)
}

// The backlog would be freed after a second without followers.
func TestObserverGetsPingsAndKeepsTheBacklogUntilItTimesOut(t *testing.T) {
	cfg := config()
	cfg.BacklogTTL, cfg.Timeout = 1000, 15_000
	b := observed(t, cfg)
	b.pass(15_000, "Control{Command:[ping]}")
	b.pass(100, "Drop{Peer:1}")
	b.pass(1000, "ForgetStream{}")
}

// An observer may have more than the AOF, but cannot give it back. It waits like a replica, and does not stand in for one.
func TestRecoveryPassesOverAnObserver(t *testing.T) {
	b := failed(t)
	b.step(observer(2, masterID, 901))
	b.step(observer(4, masterID, 401))
	b.step(replicaAnswer(third, 500, false))
	b.pass(100)
	b.step(replicaAnswer(second, 500, false))
	own, _, _ := b.m.ReplIDs()
	b.pass(100, "TakeSnapshot{Snapshot:1 Filter:}", "Reply{Peer:4 Text:+CONTINUE "+own+"\r\n}", "Stream{Peer:4 From:400}", "ResumeWrites{}")
}

// A restarted master that has written nothing asks for the ID that other servers know, although an observer knows its new one.
func TestObserverDoesNotPreventTheReturnToTheOldID(t *testing.T) {
	b := observed(t, config())
	own, _, _ := b.m.ReplIDs()
	b.step(repl.ReplicaOf{Host: "m", Port: 1}, "RoleChanged{Replica:true}", "Dial{Host:m Port:1}")
	for _, e := range []repl.Event{repl.LinkUp{}, line("+PONG"), line("+OK"), line("+OK")} {
		b.logged(e)
	}
	b.step(line("+OK"), "Drop{Peer:1}", "Send{Args:[PSYNC "+masterID+" 501]}")
	b.step(line("+CONTINUE "+masterID), "Apply{FromValkey:true}")
	b.view.End = 600
	b.continues(observer(2, own, 501))
	b.step(observer(3, own, 502), "TakeSnapshot{Snapshot:1 Filter:}")
}

func nthID(n int) string { return fmt.Sprintf("%s%02d", strings.Repeat("c", repl.IDLen-2), n) }

// afterFailovers returns a replica that has left masterID at offset 110, nthID(1) at 120, and so on.
func afterFailovers(t *testing.T, count int) *bench {
	b := newBench(t, config())
	b.connected(5)
	for n := 1; n <= count; n++ {
		b.view.End += 10
		b.step(repl.LinkDown{Reason: "reset"}, "Dial{Host:m Port:1}")
		b.shakeHands(b.id, b.view.End+1)
		b.step(line("+CONTINUE "+nthID(n)), "Apply{FromValkey:false}")
	}
	return b
}

func TestObserverContinuesFromAnAncestor(t *testing.T) {
	b := afterFailovers(t, 2)
	b.continues(observer(1, masterID, 111))
	b.view.End = 130
	b.leaves(repl.NoOne{By: "x"}, "RoleChanged{Replica:false}", "Drop{Peer:1}")
	b.continues(observer(2, masterID, 101))
	b.continues(observer(3, nthID(1), 121))
	afterFailovers(t, 17).continues(observer(1, masterID, 111))
}

func TestAncestorsHaveLimits(t *testing.T) {
	const full = "TakeSnapshot{Snapshot:1 Filter:}"
	for name, check := range map[string]func(b *bench){
		"after the fork":     func(b *bench) { b.step(observer(1, masterID, 112), full) },
		"before the backlog": func(b *bench) { b.step(observer(1, masterID, 100), full) },
		"replica":            func(b *bench) { b.psync(1, masterID, 111, full) },
		"too old":            func(b *bench) { afterFailovers(b.t, 18).step(observer(1, masterID, 111), full) },
		"new history": func(b *bench) {
			b.m.ChangeID()
			b.step(observer(1, masterID, 111), full)
		},
		"full resync": func(b *bench) {
			b.step(repl.LinkDown{Reason: "reset"}, "Dial{Host:m Port:1}")
			b.shakeHands(nthID(2), 121)
			b.step(line("+FULLRESYNC " + otherID + " 105"))
			b.step(line("$EOF:"+otherID), "Receive{Size:0 Mark:"+otherID+"}")
			b.adopts(repl.Loaded{OK: true, Keys: 5}, otherID, 105)
			b.view.End = 200
			b.step(observer(1, masterID, 111), full)
		},
	} {
		t.Run(name, func(t *testing.T) { check(afterFailovers(t, 2)) })
	}
}
