//kvorum:also race

package topology

import (
	"cmp"
	"net"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"
)

var (
	asMaster  = always(texts("master"))
	asReplica = always(texts("slave"))
)

// mind is what a Sentinel believes about the master shop. The ID of a Sentinel is its address.
type mind struct {
	id       string
	master   string
	epoch    int
	promoted string // the replica that the Sentinel has promoted in a failover that is not over
	peers    []string
	cutOff   bool // the Sentinel does not hear its peers
	replicas []string
}

func (m mind) reply(command string) string {
	instance := func(address string, more ...string) string {
		host, port, _ := net.SplitHostPort(address)
		return texts(append(more, "ip", host, "port", port, "runid", address)...)
	}
	list := func(addresses []string, more ...string) string {
		var all []string
		for _, address := range addresses {
			all = append(all, instance(address, more...))
		}
		return array(all...)
	}
	master := instance(m.master, "name", "shop", "config-epoch", strconv.Itoa(m.epoch), "quorum", "1", "num-other-sentinels", strconv.Itoa(len(m.peers)))
	switch strings.TrimPrefix(command, "SENTINEL ") {
	case "MYID":
		return bulk(m.id)
	case "MASTERS":
		return array(master)
	case "MASTER shop":
		return master
	case "GET-MASTER-ADDR-BY-NAME shop":
		host, port, _ := net.SplitHostPort(cmp.Or(m.promoted, m.master))
		return texts(host, port)
	case "SENTINELS shop":
		if m.cutOff {
			return list(m.peers, "last-hello-message", "60000")
		}
		return list(m.peers, "last-hello-message", "500")
	case "REPLICAS shop":
		return list(m.replicas)
	case "SUBSCRIBE +switch-master +promoted-slave":
		return texts("subscribe", "+switch-master") + texts("subscribe", "+promoted-slave")
	}
	if strings.Contains(command, "GET-MASTER-ADDR-BY-NAME") {
		return "*-1\r\n"
	}
	return "-ERR No such master with that name\r\n"
}

func shop(seeds ...string) Options { return Options{Seeds: seeds, Names: []string{"shop"}} }

func TestAnnouncedFailoverIsToldAtOnceWhileASentinelHangs(t *testing.T) {
	play(t, func(w *world) {
		w.set(asMaster, "a:1", "[::1]:1")
		w.set(hangs, "s:1")
		w.set(mind{master: "a:1"}.reply, "s:2")
		w.follow(FollowSentinels, shop("s:1", "s:2"))
		w.pass(startGrace)
		w.expect("shop=a:1")
		w.set(mind{master: "a:1", promoted: "[::1]:1", epoch: 1}.reply, "s:2")
		w.announce("s:2", "+promoted-slave")
		w.expect("shop=[::1]:1")
		w.pass(time.Minute)
		w.expectViews(2)
		w.expectProblem("")
		w.expectLoggedOnce("the master of shop is now [::1]:1 instead of a:1")
		w.expectLoggedOnce("Sentinel s:1: Connection timed out")
	})
}

func TestPollNowAsksEvery20MsAndIdlenessEverySecond(t *testing.T) {
	play(t, func(w *world) {
		w.set(asMaster, "a:1")
		w.set(mind{master: "a:1"}.reply, "s:1")
		w.follow(FollowSentinels, shop("s:1"))
		w.sent("")
		w.keepPolling(500 * time.Millisecond)
		if count := w.sent("SENTINEL MASTER shop"); count < 25 || count > 26 {
			t.Errorf("%d questions in half a second of hurry", count)
		}
		w.pass(100 * time.Millisecond)
		w.sent("")
		w.pass(10 * time.Second)
		if count := w.sent("SENTINEL MASTER shop"); count != 10 {
			t.Errorf("%d questions in ten idle seconds", count)
		}
	})
}

func TestSentinelThatIsBehindNeverTakesTheViewBack(t *testing.T) {
	play(t, func(w *world) {
		w.set(asMaster, "a:1", "b:1")
		w.set(mind{master: "a:1", epoch: 1, peers: []string{"s:2", "s:3"}, cutOff: true}.reply, "s:1")
		w.set(mind{master: "b:1", epoch: 2}.reply, "s:2")
		w.follow(FollowSentinels, shop("s:1", "s:2"))
		w.pass(time.Minute)
		w.set(nil, "s:2")
		w.pass(5 * time.Minute)
		w.expect("shop=b:1")
		w.expectViews(1)
	})
}

func TestSentinelsThatWereSetUpAnewAreFollowedInTheEnd(t *testing.T) {
	play(t, func(w *world) {
		w.set(asMaster, "a:1", "b:1", "c:1")
		w.set(mind{master: "a:1", epoch: 9}.reply, "s:1")
		w.follow(FollowSentinels, shop("s:1"))
		w.set(mind{master: "b:1", peers: []string{"s:2"}}.reply, "s:1")
		w.pass(anewAfter)
		w.expect("shop=a:1")
		w.pass(idleEvery)
		w.expect("shop=b:1")
		w.set(mind{master: "c:1", epoch: 1}.reply, "s:1")
		w.announce("s:1", "+switch-master")
		w.expect("shop=c:1")
	})
}

func TestLearnedSentinelIsAskedUnlessAStrangerHasItsAddress(t *testing.T) {
	play(t, func(w *world) {
		w.set(asMaster, "a:1", "b:1", "c:1")
		w.set(mind{master: "a:1", peers: []string{"s:2", "s:3"}}.reply, "s:1")
		w.set(mind{id: "s:2", master: "a:1"}.reply, "s:2")
		w.set(mind{id: "stranger", master: "c:1", epoch: 50}.reply, "s:3")
		w.follow(FollowSentinels, shop("s:1"))
		w.set(nil, "s:1", "s:2")
		w.pass(2 * forgetAfter)
		w.expect("shop=a:1")
		w.expectProblem("no Sentinel answers (Sentinel s:1: Connection refused)")
		w.expectLoggedOnce("no Sentinel answers")
		w.set(mind{id: "s:2", master: "b:1", epoch: 1}.reply, "s:2")
		w.pass(idleEvery)
		w.expect("shop=b:1")
		w.expectProblem("")
	})
}

func TestReplicaIsNotToldAsMaster(t *testing.T) {
	play(t, func(w *world) {
		w.set(asMaster, "a:1")
		w.set(asReplica, "b:1")
		w.set(mind{master: "a:1"}.reply, "s:1")
		w.follow(FollowSentinels, shop("s:1"))
		w.set(mind{master: "b:1", epoch: 1}.reply, "s:1")
		w.keepPolling(100 * time.Millisecond)
		w.expect("shop=a:1")
		w.expectProblem("the Sentinels name b:1 as the master of shop, but it is a replica")
		w.set(asMaster, "b:1")
		w.keepPolling(urgentInterval + time.Millisecond)
		w.expect("shop=b:1")
		w.expectProblem("")
	})
}

func TestMasterThatDoesNotAnswerRoleIsTold(t *testing.T) {
	for _, master := range []server{nil, hangs, always("-NOPERM no\r\n")} {
		play(t, func(w *world) {
			w.set(master, "a:1")
			w.set(mind{master: "a:1"}.reply, "s:1")
			w.follow(FollowSentinels, shop("s:1"))
			w.pass(roleMax)
			w.expect("shop=a:1")
		})
	}
}

func TestKnownAddressesServeOnlyAsMastersWhileNoSentinelAnswers(t *testing.T) {
	for _, sentinel := range []server{nil, hangs, always("-NOAUTH Authentication required.\r\n"), always("+OK\r\n")} {
		play(t, func(w *world) {
			w.set(asMaster, "a:1", "d:1")
			w.set(asReplica, "b:1")
			w.set(sentinel, "s:1")
			w.follow(FollowSentinels, Options{Seeds: []string{"s:1"}, Names: []string{"shop", "two", "three"}, Known: []string{"a:1", "b:1", "c:1"}})
			w.pass(startMax)
			w.expect("shop=a:1, two=, three=")
			w.set(asReplica, "a:1")
			w.pass(idleEvery)
			w.expect("shop=, two=, three=")
			w.set(mind{master: "d:2"}.reply, "s:1")
			w.pass(timeLimit + idleEvery)
			w.expect("shop=d:2, two=, three=")
			w.expectProblem("the Sentinels know no master two, and no server at b:1")
		})
	}
}

// The address in the file is that of a former master that has restarted as a master.
func TestMemoryOutranksTheFileWhileNoSeedAnswers(t *testing.T) {
	play(t, func(w *world) {
		w.set(asMaster, "a:1", "b:2", "c:3")
		memory := Memory{Seeds: []string{"s:1"}, Masters: []NamedMaster{{"shop", "a:1", "shop", "b:2", 1}}, Sentinels: []KnownSentinel{{Address: "t:1"}}}
		w.follow(FollowSentinels, Options{Seeds: []string{"s:1"}, Names: []string{"shop"}, Known: []string{"a:1"}, Memory: memory})
		w.pass(startMax)
		w.expect("shop=b:2")
		if have := w.Memory(); !reflect.DeepEqual(have, memory) {
			t.Errorf("the next follower gets %+v", have)
		}
		w.set(mind{master: "c:3", epoch: 2}.reply, "t:1")
		w.pass(2 * idleEvery)
		w.expect("shop=c:3")
	})
}

// The server may have been reused for another application, or by mistake.
func TestRecalledMasterThatIsAReplicaLeadsOnlyToTheFile(t *testing.T) {
	play(t, func(w *world) {
		w.set(asMaster, "a:1", "c:3")
		w.set(always(array(bulk("slave"), bulk("c"), ":3\r\n")), "b:2")
		memory := Memory{Seeds: []string{"s:1"}, Masters: []NamedMaster{{"shop", "a:1", "shop", "b:2", 1}}}
		w.follow(FollowSentinels, Options{Seeds: []string{"s:1"}, Names: []string{"shop"}, Known: []string{"a:1"}, Memory: memory})
		w.pass(startMax)
		w.expect("shop=")
		w.set(always(array(bulk("slave"), bulk("a"), ":1\r\n")), "b:2")
		w.pass(2 * idleEvery)
		w.expect("shop=a:1")
	})
}

func TestMasterOfAnotherNameIsFoundByItsAddressAndKept(t *testing.T) {
	play(t, func(w *world) {
		w.set(mind{master: "b:2", epoch: 1, replicas: []string{"a:1"}}.reply, "s:1")
		w.follow(FollowSentinels, Options{Seeds: []string{"s:1"}, Names: []string{"server1"}, Known: []string{"a:1"}})
		w.expect("shop=b:2")
		w.set(mind{master: "c:3", epoch: 2}.reply, "s:1")
		w.announce("s:1", "+switch-master")
		w.expect("shop=c:3")
	})
}

func TestSentinelThatRefusesSubscriptionsIsStillAsked(t *testing.T) {
	refusing := func(m mind) server {
		return func(command string) string {
			if strings.HasPrefix(command, "SUBSCRIBE") {
				return "-NOPERM no\r\n"
			}
			return m.reply(command)
		}
	}
	play(t, func(w *world) {
		w.set(refusing(mind{master: "a:1"}), "s:1")
		w.follow(FollowSentinels, shop("s:1"))
		w.pass(5 * time.Second)
		w.set(refusing(mind{master: "b:1", epoch: 1}), "s:1")
		w.keepPolling(time.Millisecond)
		w.expect("shop=b:1")
		w.expectLoggedOnce("Sentinel s:1 refuses SUBSCRIBE")
	})
}
