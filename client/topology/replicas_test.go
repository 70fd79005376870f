package topology

import (
	"fmt"
	"testing"
	"time"
)

func masterAt(offset int) server {
	return always(bulk(fmt.Sprintf("role:master\r\nmaster_replid:one\r\nmaster_repl_offset:%d\r\n"+
		"slave0:ip=c,port=1,state=online,offset=0,lag=0\r\nslave1:ip=b,port=1,state=online,offset=0,lag=0\r\n", offset)))
}

func replicaAt(offset int, replID, link string) server {
	return always(bulk(fmt.Sprintf("role:slave\r\nmaster_replid:%s\r\nslave_repl_offset:%d\r\nmaster_link_status:%s\r\n", replID, offset, link)))
}

// followServer follows the master a:1, whose replicas b:1 and c:1 have all of its data.
func (w *world) followServer() {
	w.set(masterAt(100), "a:1")
	w.set(replicaAt(100, "one", "up"), "b:1", "c:1")
	w.follow(FollowServers, Options{Seeds: []string{"a:1"}, Replicas: true})
	w.expect("a:1=a:1 b:1~0s c:1~0s")
}

func TestLagIsTheAgeOfTheOldestOffsetThatIsMissing(t *testing.T) {
	play(t, func(w *world) {
		w.followServer()
		for offset := 200; offset <= 500; offset += 100 {
			w.set(masterAt(offset), "a:1")
			w.pass(time.Second)
		}
		w.set(replicaAt(450, "one", "up"), "c:1")
		w.pass(time.Second)
		w.expect("a:1=a:1 b:1~4s c:1~1s")
		w.set(replicaAt(500, "one", "up"), "b:1", "c:1")
		w.pass(time.Second)
		w.expect("a:1=a:1 b:1~0s c:1~0s")
		w.set(nil, "a:1") // nobody knows what the master writes from now on
		w.pass(5 * time.Second)
		w.expect("a:1=a:1 b:1~5s c:1~5s")
	})
}

func TestReplicaThatCannotBeTrustedIsLeftOut(t *testing.T) {
	for _, replica := range []server{
		nil, hangs, masterAt(100), replicaAt(100, "one", "down"), replicaAt(100, "another", "up"), replicaAt(99, "one", "up"),
	} {
		play(t, func(w *world) {
			w.followServer()
			w.set(replica, "b:1")
			w.pass(freshFor + measureMax)
			w.expect("a:1=a:1 c:1~0s")
		})
	}
}
