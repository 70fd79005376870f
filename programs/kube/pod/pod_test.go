package pod

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"kvorum/base/nodeinfo"
)

func replicaWith(host string, keys, offset int) server {
	return server{host, nodeinfo.Parse(fmt.Sprintf("role:slave\nmaster_repl_offset:%d\ndb0:keys=%d,expires=0", offset, keys))}
}

// outcome names a choice in one word.
func outcome(c choice) string {
	switch {
	case c.follow != nil:
		return "follow " + c.follow.master
	case c.fetch != nil:
		return "fetch " + c.fetch.host
	case c.replaceBy != nil:
		return "failover"
	case c.needsPods:
		return "wait, ready"
	case c.wait != "":
		return "wait"
	}
	return "master"
}

// The pod is a, of three. A wrong "master" would lose writes, and a wait that is not ready would keep the next pod from starting.
func TestPodAmongSentinelsIsMasterOnlyWithMajorityAndData(t *testing.T) {
	me, silent := opinion{master: "a"}, server{host: "c"}
	empty, full := replicaWith("b", 0, 900), replicaWith("b", 5, 100)
	for _, row := range []struct {
		view roleView
		want string
	}{
		{roleView{hasData: true}, "wait, ready"},
		{roleView{hasData: true, opinions: []opinion{me}, waited: time.Hour}, "wait, ready"},
		{roleView{hasData: true, opinions: []opinion{me, me}}, "master"},
		{roleView{hasData: true, opinions: []opinion{{master: "b", epoch: 1}, me, me}}, "follow b"},
		{roleView{hasData: true, opinions: []opinion{{host: "c", master: "b"}}}, "wait, ready"},
		{roleView{hasData: true, opinions: []opinion{{host: "a", master: "b"}}}, "follow b"},
		{roleView{opinions: []opinion{{host: "c", master: "b"}}}, "follow b"},
		{roleView{hasData: true, opinions: []opinion{me, {master: "a", failingOver: true}}}, "wait"},
		{roleView{hasData: true, opinions: []opinion{me, me}, servers: []server{{"b", nodeinfo.Parse("role:master")}}}, "wait"},
		{roleView{opinions: []opinion{me, me}, servers: []server{empty, empty}}, "master"},
		{roleView{opinions: []opinion{me, me}, servers: []server{empty, silent}}, "wait, ready"},
		{roleView{opinions: []opinion{me, me}, servers: []server{empty, silent}, waited: time.Hour}, "master"},
		{roleView{opinions: []opinion{me, me}, servers: []server{empty, {"c", nodeinfo.Parse("role:slave\nloading:1")}}, waited: time.Hour}, "wait"},
		{roleView{opinions: []opinion{me, me}, servers: []server{full, silent}, waited: othersWait}, "fetch b"},
		{roleView{opinions: []opinion{me, me}, servers: []server{empty, full, replicaWith("c", 1, 200)}}, "fetch c"},
		{roleView{opinions: []opinion{me, {master: "a", working: []string{"b"}}}, servers: []server{full}}, "failover"},
	} {
		row.view.own, row.view.pods, row.view.emptyWait = "a", 3, time.Minute
		if have := outcome(row.view.choose()); have != row.want {
			t.Errorf("%+v: have %q, want %q", row.view, have, row.want)
		}
	}
}

func TestPodIsMissingOnlyIfTheNameServiceSaysSo(t *testing.T) {
	p := &set{name: "n", size: 3, domain: "d"}
	leaving := func(failure *net.DNSError) ([]string, error) {
		return p.leaving(func(host string) ([]string, error) {
			if host == "n-3.d" || host == "n-5.d" {
				return nil, nil
			}
			return nil, failure
		})
	}
	if hosts, err := leaving(&net.DNSError{IsNotFound: true}); err != nil || !slices.Equal(hosts, []string{"n-3.d", "n-5.d"}) {
		t.Errorf("the pods that leave are %v: %v", hosts, err)
	}
	if hosts, err := leaving(&net.DNSError{IsTimeout: true}); err == nil {
		t.Errorf("a name service that does not answer gives %v and no error", hosts)
	}
}

// A wrong moveLead would lose the stand-in's writes, and a wrong movePromote those of the master.
func TestMasterTakesItsRoleBackOnlyWithAllWrites(t *testing.T) {
	info := func(role string, offset int, more ...string) nodeinfo.Status {
		text := fmt.Sprintf("role:%s\nmaster_repl_offset:%d\ndb0:keys=1\nmaster_failover_state:no-failover\n", role, offset)
		for ; len(more) > 0; more = more[2:] {
			text += more[0] + ":" + more[1] + "\n"
		}
		return nodeinfo.Parse(text)
	}
	alone, linked := info("slave", 100), info("slave", 100, "master_link_status", "up")
	for _, row := range []struct {
		other, own nodeinfo.Status
		want       move
	}{
		{info("slave", 50, "master_recovering", "1"), alone, moveWait},
		{nodeinfo.Status{}, alone, moveWait},
		{info("master", 200), nodeinfo.Status{}, moveWait},
		{info("master", 200), alone, moveWait},
		{info("master", 200), linked, moveSwap},
		{info("master", 200+lagBytesMax), linked, moveWait},
		{info("slave", 100, "master_failover_state", "failover-in-progress", "master_host", "own"), linked, moveWait},
		{info("slave", 100, "master_failover_state", "failover-in-progress", "master_host", "former"), alone, moveAbort},
		{info("slave", 200), info("master", 100), moveDone},
		{info("slave", 200), alone, movePromote},
		{info("slave", 0), alone, movePromote},
		{info("slave", 0, "loading", "1"), alone, moveWait},
		{info("slave", 200), info("slave", 0, "loading", "1"), moveWait},
		{info("slave", 0, "db0", "keys=0"), alone, moveLead},
		{info("slave", 50), alone, moveLead},
	} {
		if have := nextMove(row.other, row.own, "own"); have != row.want {
			t.Errorf("%+v: have %d", row, have)
		}
	}
}

func TestRollbackIsRefusedOnlyIfAnotherArchitectureRuns(t *testing.T) {
	for _, row := range []struct {
		running []string
		failure *net.DNSError
		refused bool
	}{
		{[]string{"master-0"}, &net.DNSError{IsNotFound: true}, false},
		{[]string{"master-0", "node-0"}, &net.DNSError{IsNotFound: true}, false},
		{nil, &net.DNSError{IsNotFound: true}, false},
		{nil, &net.DNSError{IsTimeout: true}, false},
		{[]string{"node-0"}, &net.DNSError{IsNotFound: true}, true},
		{[]string{"cluster-0"}, &net.DNSError{IsNotFound: true}, true},
	} {
		err := checkRollback([]string{"master-0", "cluster-0", "node-0"}, func(host string) ([]string, error) {
			if slices.Contains(row.running, host) {
				return nil, nil
			}
			return nil, row.failure
		})
		if (err != nil) != row.refused {
			t.Errorf("%+v: have %v", row, err)
		}
	}
}
