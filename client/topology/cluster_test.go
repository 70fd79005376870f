package topology

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"kvorum/client/topology/nodetable"
)

// node returns the node with an ID that knows some nodes, each as "ID ADDRESS EPOCH SLOTS...", or as "ID ADDRESS EPOCH
// of MASTER" if it is a replica.
func node(id string, lines ...string) server {
	text := ""
	for _, line := range lines {
		words := strings.Fields(line)
		flags, master, slots := "master", "-", words[3:]
		if len(slots) > 0 && slots[0] == "of" {
			flags, master, slots = "slave", slots[1], nil
		}
		if words[0] == id {
			flags = "myself," + flags
		}
		text += fmt.Sprintf("%s %s@9 %s %s 0 0 %s connected %s\n", words[0], words[1], flags, master, words[2], strings.Join(slots, " "))
	}
	return always(bulk(text))
}

// agree puts nodes at their addresses, ID:1, that all know the same lines.
func (w *world) agree(ids string, lines ...string) {
	for _, id := range strings.Fields(ids) {
		w.set(node(id, lines...), id+":1")
	}
}

var (
	before = []string{"a a:1 1 0-99", "b b:1 2 100-16383", "c c:1 1 of a", "d d:1 2 of b"}
	after  = []string{"a a:1 3 of c", "b b:1 2 100-16383", "c c:1 3 0-99", "d d:1 2 of b"}
	other  = []string{"x x:1 70 0-16383", "y y:1 70 of x"}
)

const (
	viewBefore = "a=a:1 0-99, b=b:1 100-16383"
	viewAfter  = "c=c:1 0-99, b=b:1 100-16383"
)

// followCluster follows the cluster before through a seed of its own address.
func (w *world) followCluster() {
	w.agree("a b c d", before...)
	w.set(node("a", before...), "seed:1")
	w.follow(FollowCluster, Options{Seeds: []string{"seed:1"}})
	w.expect(viewBefore)
}

func TestFailoverIsToldSoonWhileNodesHangOrAreBehind(t *testing.T) {
	play(t, func(w *world) {
		w.followCluster()
		w.set(hangs, "b:1", "c:1")
		w.agree("d", after...)
		w.keepPolling(urgentInterval + time.Millisecond)
		w.expect(viewAfter)
		w.set(nil, "b:1", "c:1", "d:1") // only the old master answers
		w.pass(5 * time.Minute)
		w.expectViews(2)
		w.expectLoggedOnce("the master of 100 slots from 0 on is now c:1 instead of a:1")
	})
}

func TestIdleClusterGetsOneQuestionASecond(t *testing.T) {
	play(t, func(w *world) {
		w.followCluster()
		w.sent("")
		w.pass(time.Minute)
		if count := w.sent("CLUSTER NODES"); count != 60 {
			t.Errorf("%d questions in a minute", count)
		}
		w.expectViews(1)
		w.expectProblem("")
	})
}

func TestSlotThatMovesWithoutANewEpochIsFollowed(t *testing.T) {
	play(t, func(w *world) {
		w.followCluster()
		w.agree("a b", "a a:1 1 0-100", "b b:1 2 101-16383", "c c:1 1 of a", "d d:1 2 of b")
		w.keepPolling(2 * urgentInterval)
		w.expect("a=a:1 0-100, b=b:1 101-16383")
		w.pass(time.Minute) // c and d still say that the master with the higher epoch has the slot
		w.expectViews(2)

		w.agree("a", "a a:1 1 1-100", "b b:1 2 101-16383")
		w.pass(10 * time.Second)
		w.expect("a=a:1 1-100, b=b:1 101-16383")
		w.expectProblem("some slots of the cluster have no master")
	})
}

func TestNodeOfAnotherClusterDoesNotTakeTheViewOver(t *testing.T) {
	play(t, func(w *world) {
		w.followCluster()
		w.set(node("x", other...), "a:1", "seed:1")
		w.set(node("c", append(other, "c c:1 70 of x")...), "c:1") // was reset, and has kept its ID
		w.keepPolling(100 * time.Millisecond)
		w.pass(time.Minute)
		w.set(nil, "b:1", "d:1", "seed:1")
		w.pass(5 * time.Minute)
		w.expectViews(1)
		w.expectLoggedOnce("node a:1: The server belongs to another cluster")
		w.expectProblem("no node of the cluster answers (node seed:1: Connection refused)")
	})
}

func TestMostSeedsDecideWhichClusterIsFollowed(t *testing.T) {
	play(t, func(w *world) {
		w.agree("x", other...)
		for _, id := range []string{"a", "b"} {
			w.set(late(startGrace/2, node(id, before...)), id+":1")
		}
		w.follow(FollowCluster, Options{Seeds: []string{"x:1", "a:1", "b:1"}})
		w.pass(idleEvery / 2)
		w.expect(viewBefore)
		w.expectViews(1)
	})
}

func TestSuccessorOfTheOnlyMasterIsFollowedAfterItsRemoval(t *testing.T) {
	play(t, func(w *world) {
		w.agree("a b", "a a:1 1 0-16383", "b b:1 0")
		w.follow(FollowCluster, Options{Seeds: []string{"a:1"}})
		w.pass(idleEvery)
		w.expect("a=a:1 0-16383")
		w.agree("a", "a a:1 1")
		w.agree("b", "b b:1 2 0-16383")
		w.pass(5 * idleEvery)
		w.expect("b=b:1 0-16383")
	})
}

func TestOneForeignSeedOfThreeIsNeverFollowed(t *testing.T) {
	play(t, func(w *world) {
		w.agree("x", other...)
		w.set(late(2*startGrace, node("a", before...)), "a:1") // and c is down
		w.follow(FollowCluster, Options{Seeds: []string{"x:1", "a:1", "c:1"}})
		w.pass(idleEvery)
		w.expect(viewBefore)
		w.set(nil, "a:1")
		w.pass(time.Minute)
		w.expectViews(1)
	})
}

func TestKnownClusterIsFollowedAlthoughTheSeedHasLeftIt(t *testing.T) {
	play(t, func(w *world) {
		known, err := nodetable.Parse("a a:1 myself,master - 0 0 1 connected 0-99\nb b:1 master - 0 0 2 connected 100-16383\n")
		if err != nil {
			t.Fatal(err)
		}
		w.agree("x", other...)
		w.agree("a b c d", after...)
		w.follow(FollowCluster, Options{Seeds: []string{"x:1"}, Memory: Memory{Seeds: []string{"x:1"}, Nodes: known}})
		w.pass(time.Minute)
		w.expect(viewAfter)
	})
}

func TestSeedNamesThatWerePointedToAnotherClusterAreFollowed(t *testing.T) {
	for _, all := range []bool{true, false} {
		play(t, func(w *world) {
			known, err := nodetable.Parse("a a:1 myself,master - 0 0 1 connected 0-16383\n")
			if err != nil {
				t.Fatal(err)
			}
			w.agree("a", "a a:1 1 0-16383")
			w.agree("x y", "x x:1 1 0-16383", "y y:1 1 of x")
			want, seeds := "x:1", []string{"x:1", "y:1"}
			if !all {
				want, seeds = "a:1", append(seeds, "z:1")
			}
			w.follow(FollowCluster, Options{Seeds: seeds, Memory: Memory{Seeds: seeds, Nodes: known}, SeedsMayMove: true})
			w.pass(time.Minute)
			if have := w.Memory().Nodes; have.ByID(want[:1]) == nil {
				t.Errorf("follows %v, want the cluster of %s", have[0].ID, want)
			}
		})
	}
}

func TestReplicaOfAReplacedClusterDoesNotHoldTheFollower(t *testing.T) {
	play(t, func(w *world) {
		w.agree("a b", "a a:1 1 0-16383", "b b:1 1 of a")
		w.follow(FollowCluster, Options{Seeds: []string{"a:1"}})
		w.pass(idleEvery)
		w.set(node("x", "x a:1 1 0-16383"), "a:1")
		w.pass(2 * anewAfter)
		if w.Memory().Nodes.ByID("x") == nil {
			t.Error("the new cluster is not followed")
		}
	})
}

func TestReplicaThatReplacesTheOnlyMasterAndForgetsItIsFollowed(t *testing.T) {
	play(t, func(w *world) {
		w.agree("a b", "a a:1 1 0-16383", "b b:1 1 of a")
		w.follow(FollowCluster, Options{Seeds: []string{"a:1"}})
		w.pass(idleEvery)
		w.set(nil, "a:1")
		w.agree("b", "b b:1 2 0-16383")
		w.pass(5 * idleEvery)
		w.expect("b=b:1 0-16383")
	})
}

func TestSeedsLeadToNodesThatHaveMoved(t *testing.T) {
	for _, gone := range []server{nil, hangs} {
		play(t, func(w *world) {
			w.followCluster()
			w.set(gone, "a:1", "b:1", "c:1", "d:1")
			w.set(node("c", "a ::1:2 1 0-99", "b b:2 2 100-16383", "c c:2 1 of a"), "seed:1")
			w.pass(idleEvery + seedsAfter)
			w.expect("a=[::1]:2 0-99, b=b:2 100-16383")
		})
	}
}

func TestClusterThatWasSetUpAnewAtTheSeedsIsFollowedInTheEnd(t *testing.T) {
	play(t, func(w *world) {
		w.followCluster()
		w.set(nil, "a:1", "b:1", "c:1", "d:1")
		w.set(node("x", "x x:1 0 0-16383"), "seed:1")
		w.pass(anewAfter)
		w.expect(viewBefore)
		w.pass(idleEvery)
		w.expect("x=x:1 0-16383")
		w.expectProblem("")
	})
}

func TestProblemSaysWhyThereIsNoViewOfACluster(t *testing.T) {
	for want, seed := range map[string]server{
		"Connection refused": nil,
		"no reply":           hangs,
		"ERR This instance has cluster support disabled": always("-ERR This instance has cluster support disabled\r\n"),
		"The reply to CLUSTER NODES cannot be read":      always(bulk("a b c")),
		"": node("a", "a :1 0"),
	} {
		play(t, func(w *world) {
			w.set(seed, "seed:1")
			w.follow(FollowCluster, Options{Seeds: []string{"seed:1"}})
			w.pass(5 * time.Second)
			w.expect("no view")
			if want != "" {
				want = "no node of the cluster answers (node seed:1: " + want + ")"
			}
			w.expectProblem(cmp.Or(want, "no node of the cluster has slots"))
			w.set(node("a", "a :1 0 0-16383"), "seed:1")
			w.pass(timeLimit)
			w.expect("a=seed:1 0-16383")
			w.expectProblem("")
		})
	}
}
