package topology

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvorum/resp"
)

// withholding is a Sentinel that has found an unrelated server at a:1, the address of the master shop.
func withholding(command string) string {
	switch command {
	case "SENTINEL MASTER shop":
		return texts("name", "shop", "ip", "a", "port", "1", "config-epoch", "0", "flags", "s_down,master")
	case "SENTINEL GET-MASTER-ADDR-BY-NAME shop":
		return "*-1\r\n"
	}
	return mind{master: "a:1"}.reply(command)
}

// saying returns a server whose INFO has some fields, which are separated by spaces.
func saying(fields string) server { return always(bulk(strings.ReplaceAll(fields, " ", "\r\n"))) }

func TestMasterIsWithdrawnWhileTheSentinelsFindAnUnrelatedServer(t *testing.T) {
	for epoch, next := range []string{"a:1", "b:1"} { // the master returns, or is replaced
		play(t, func(w *world) {
			w.set(asMaster, "a:1", "b:1")
			w.set(mind{master: "a:1"}.reply, "s:1")
			w.set(withholding, "s:2")
			w.follow(FollowSentinels, shop("s:1", "s:2"))
			w.expect("shop=a:1")
			w.set(withholding, "s:1")
			w.pass(idleEvery)
			w.expect("shop=")
			w.expectProblem("an unrelated server has the address a:1 of the master of shop")
			w.set(mind{master: next, epoch: epoch}.reply, "s:1")
			w.pass(idleEvery)
			w.expect("shop=" + next)
			w.expectProblem("")
		})
	}
}

func TestRecalledAddressIsNotUsedIfAnUnrelatedServerHasIt(t *testing.T) {
	play(t, func(w *world) {
		w.set(asMaster, "a:1")
		w.set(withholding, "s:1")
		o := shop("s:1")
		o.Memory = Memory{Seeds: o.Seeds, Masters: []NamedMaster{{Name: "shop", Called: "shop", Address: "a:1"}}}
		w.follow(FollowSentinels, o)
		w.pass(time.Minute)
		w.expect("shop=")
		w.expectViews(1)
	})
}

func TestPromotedReplicaIsPreferredToAForeignServerAtTheMastersAddress(t *testing.T) {
	for established, want := range []string{"a:1=a:1", "a:1=b:1"} { // a new, empty server is not foreign
		play(t, func(w *world) {
			w.set(saying("role:master master_replid:one dataset_id:ours slave0:ip=b,port=1,state=online"), "a:1")
			w.follow(FollowReplication, Options{Seeds: []string{"a:1"}})
			w.set(saying(fmt.Sprint("role:master master_replid:other dataset_id:theirs dataset_established:", established)), "a:1")
			w.set(saying("role:master master_replid:two master_replid2:one dataset_id:ours dataset_established:1"), "b:1")
			w.pass(idleEvery)
			w.expect(want)
		})
	}
}

func TestRecoveringMasterIsFollowed(t *testing.T) {
	recovering := func(command string) string {
		if command == "ROLE" {
			return array(bulk("slave"), bulk("b"), ":1\r\n")
		}
		return saying("role:slave master_recovering:1 master_host:b master_port:1")(command)
	}
	play(t, func(w *world) {
		w.set(recovering, "a:1")
		w.set(saying("role:slave master_host:a master_port:1"), "b:1")
		w.follow(FollowReplication, Options{Seeds: []string{"b:1"}})
		w.expect("b:1=a:1")
	})
	play(t, func(w *world) {
		w.set(recovering, "a:1")
		w.set(mind{master: "a:1"}.reply, "s:1")
		w.follow(FollowSentinels, shop("s:1"))
		w.expect("shop=a:1")
	})
}

func TestRecoveringMasterHasNotSettled(t *testing.T) {
	do := func(...string) (resp.Value, error) {
		return resp.Value{Type: '$', Str: []byte("role:master\r\nmaster_recovering:1\r\n")}, nil
	}
	if Settled(Deployment{Servers: []Process{{"a", do}}}) == nil {
		t.Error("it has settled")
	}
}
