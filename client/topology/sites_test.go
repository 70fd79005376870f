package topology

import (
	"strings"
	"testing"
	"time"
)

var promoted = []string{"c c:1 4294967297 0-99", "d d:1 4294967298 100-16383"}

const viewPromoted = "c=c:1 0-99, d=d:1 100-16383"

// activeSite puts up the nodes a and b of the cluster before, whose replicas are standbys.
func (w *world) activeSite() {
	for _, id := range []string{"a", "b"} {
		_, text, _ := strings.Cut(node(id, before...)("CLUSTER NODES"), "\r\n")
		w.set(always(bulk(strings.ReplaceAll(text, "slave", "slave,nofailover"))), id+":1")
	}
}

func TestPromotedSiteIsFollowedForGood(t *testing.T) {
	for name, disaster := range map[string]func(*world){
		"the old site answers": func(*world) {},
		"the old site hangs":   func(w *world) { w.set(hangs, "a:1", "b:1") },
		"the old site is down": func(w *world) { w.set(nil, "a:1", "b:1") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(w *world) {
				w.activeSite()
				w.follow(FollowCluster, Options{Seeds: []string{"a:1", "b:1"}})
				w.expect(viewBefore)
				disaster(w)
				w.agree("c d", promoted...)
				w.pass(idleEvery)
				w.expect(viewPromoted)

				w.activeSite()
				w.set(nil, "c:1", "d:1")
				w.pass(5 * time.Minute)
				w.expectViews(2)

				w.agree("a", "a a:1 8589934593 0-99", "b b:1 8589934594 100-16383") // promoted in turn
				w.pass(idleEvery)
				w.expect(viewBefore)
			})
		})
	}
}

func TestFirstViewWaitsForTheSeedAtTheDistantSite(t *testing.T) {
	play(t, func(w *world) {
		w.activeSite()
		w.set(late(4*startGrace, node("c", promoted...)), "c:1")
		w.follow(FollowCluster, Options{Seeds: []string{"a:1", "b:1", "c:1"}})
		w.pass(time.Minute + idleEvery/2)
		w.expect(viewPromoted)
		w.expectViews(1)
	})
}

func TestNodeThatJoinsAnotherPromotedClusterIsNoPromotion(t *testing.T) {
	play(t, func(w *world) {
		w.followCluster()
		w.agree("c", "c c:1 4294967298 0-8191", "x x:1 4294967297 8192-16383")
		w.pass(time.Minute)
		w.expectViews(1)
	})
}
