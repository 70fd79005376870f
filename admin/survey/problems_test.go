package survey

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/client/topology/nodetable"
)

// overviewOf returns the overview of servers that have given these replies to INFO, one a second. The fields of a reply are
// separated by semicolons.
func overviewOf(replies map[string][]string, rings ...*ring) *Overview {
	ctx, end := context.WithCancel(context.Background())
	end() // no probe asks anybody
	s := &Survey{ctx: ctx, members: map[string]*member{}}
	began := time.Now()
	for address, list := range replies {
		s.members[address] = &member{address: address, state: Asked}
		for i, reply := range list {
			r := &report{from: s.members[address], at: began.Add(time.Duration(i) * time.Second)}
			r.read(strings.ReplaceAll(reply, ";", "\r\n"))
			r.commands = r.fields
			s.take(r)
		}
	}
	s.sort()
	p := s.compose(rings, nil)
	p.Problems = problemsOf(p)
	return p
}

func TestProblemsOfAMaster(t *testing.T) {
	for replies, want := range map[string]string{
		"sync_promise:holds": "",
		"sync_promise:holds;sync_failover_possible:0;sync_warning:add a replica":            "problem.sync.failover add a replica",
		"sync_promise:holds;sync_failover_possible:1;sync_warning:no member":                "problem.sync.warning no member",
		"sync_promise:broken;sync_promise_reason:a;sync_failover_possible:0;sync_warning:b": "problem.promise a problem.sync.failover b",
		"sync_promise:broken;sync_promise_reason:one replica is away":                       "problem.promise one replica is away",
		"|min_slaves_good_slaves:1;errorstat_NOREPLICAS:count=1":                            "problem.few",
		"min_slaves_good_slaves:0": "problem.few",
		"aof_last_write_status:err;used_memory:95;maxmemory:100;maxmemory_policy:noeviction":     "problem.disk aof_last_write_status:err problem.memory.nearly",
		"used_memory:100;maxmemory:100;maxmemory_policy:allkeys-lru":                             "", // a full cache
		"|used_memory:100;maxmemory:100;maxmemory_policy:volatile-lru;errorstat_OOM:count=3":     "problem.memory.full",
		"used_memory:100;mem_not_counted_for_evict:50;maxmemory:100;maxmemory_policy:noeviction": "",
		"|connected_clients:10;maxclients:10;rejected_connections:1":                             "problem.clients.full",
		"connected_clients:9;maxclients:10;rejected_connections:1":                               "problem.clients.nearly", // clients were turned away long ago
		"sync_full:500":                                          "",
		"sync_full:5|sync_full:6|sync_full:7":                    "", // backups
		"sync_full:5|sync_full:6|sync_full:7;sync_partial_err:2": "problem.syncs",
		"sync_full:5|sync_full:8;sync_partial_err:3;connected_slaves:3|sync_full:9;sync_partial_err:3": "", // replicas have come and gone
		"sync_full:5|sync_full:7;sync_partial_err:2;sync_partial_last_err:other_history":               "problem.empty.refused",
		"run_id:a|run_id:b;sync_full:3":       "", // the server has restarted
		"loading:1;loading_loaded_perc:40.00": "problem.loading",
	} {
		var list []string
		for reply := range strings.SplitSeq(replies, "|") {
			list = append(list, "role:master;"+reply)
		}
		have := ""
		for _, p := range overviewOf(map[string][]string{"a:1": list}).Problems {
			have = strings.TrimSpace(have + " " + p.Says.Key + " " + p.Reason)
		}
		if have != want {
			t.Errorf("%s: have %q, want %q", replies, have, want)
		}
	}
}

// All members of a group have its warning, which is one problem. It stays while the master is down.
func TestSyncWarningIsShownOnce(t *testing.T) {
	const warning = "sync_promise:holds;sync_failover_possible:0;sync_warning:w"
	replica := []string{"role:slave;master_host:a;master_port:1;master_link_status:up;" + warning}
	for _, master := range [][]string{{"role:master;" + warning}, nil} {
		count := 0
		for _, p := range overviewOf(map[string][]string{"a:1": master, "b:1": replica, "c:1": replica}).Problems {
			if p.Says.Key == "problem.sync.failover" {
				count++
			}
		}
		if count != 1 {
			t.Errorf("the master says %q, and the warning is shown %d times", master, count)
		}
	}
}

func TestNoSalvageIsAdvisedWhereWaitingSuffices(t *testing.T) {
	const member = "role:slave;master_host:a;master_port:1;master_link_status:down;sync_group:g;sync_promise:broken;sync_failover_possible:0"
	for wait, want := range map[string]string{
		"": "problem.election", ";sync_restart_wait_ms:9000": "problem.election.waits", ";sync_restart_wait_ms:0": "problem.master.manual",
	} {
		p := overviewOf(map[string][]string{"a:1": nil, "b:1": {member + wait}, "c:1": {member + wait}})
		p.Node("a:1").State = Silent
		problems := problemsOf(p)
		if problems[0].Says.Key != want || strings.Contains(fmt.Sprint(problems), "SALVAGE") != (wait == "") {
			t.Errorf("%q: %v", wait, problems)
		}
	}
}

// A replica is as far behind as the oldest answer of its master with a higher offset is old.
func TestReplicaBehind(t *testing.T) {
	for stuckAt, want := range map[int]string{2000: "0 0 0", 1500: "400 4000 0", 500: "1400 14000 1"} {
		var master, replica []string
		for second := range 21 {
			master = append(master, fmt.Sprint("role:master;master_repl_offset:", 100*second))
			replica = append(replica, fmt.Sprint("role:slave;master_host:a;master_port:1;master_link_status:up;slave_repl_offset:", min(100*second, stuckAt)))
		}
		p := overviewOf(map[string][]string{"a:1": master, "b:1": replica})
		if have := fmt.Sprint(p.Node("b:1").BehindBytes, p.Node("b:1").BehindMs, len(p.Problems)); have != want {
			t.Errorf("stuck at %d: bytes, milliseconds and problems are %s, want %s", stuckAt, have, want)
		}
	}
}

// Of the replicas of a master that has never answered, the one with the newest data is chosen, unless it must never be a master.
func TestSuccessor(t *testing.T) {
	replica := func(fields string) []string { return []string{"role:slave;master_host:a;master_port:1;" + fields} }
	p := overviewOf(map[string][]string{
		"a:1": nil, "b:1": replica("slave_repl_offset:1"), "c:1": replica("slave_repl_offset:80;db0:keys=7,expires=0"), "d:1": replica("slave_repl_offset:90;slave_priority:0"),
	})
	if successor := p.Successor(p.Groups[0]); successor.Address != "c:1" || p.Total.Keys != 7 {
		t.Errorf("the successor is %s, and the deployment has %d keys", successor.Address, p.Total.Keys)
	}
}

// The history forgets what is older than its ring, and servers that are gone.
func TestHistoryIsBounded(t *testing.T) {
	s, now := &Survey{}, time.Now()
	add := func(ago time.Duration, address string, keys string) {
		p := overviewOf(map[string][]string{address: {"role:master;db0:keys=" + keys + ",expires=0"}})
		p.AtMs = now.Add(-ago).UnixMilli()
		s.history.add(p)
	}
	add(5*time.Hour, "a:1", "9")
	add(2*time.Hour, "b:1", "7")
	add(2*time.Hour, "b:1", "3")
	var have []Value
	for _, point := range s.History("", 24*time.Hour).Points {
		if point != nil {
			have = append(have, point[SeriesKeys])
		}
	}
	if fmt.Sprint(have) != "[7]" || len(s.history.tracks) != 2 {
		t.Errorf("the history has the keys %v, in %d rings", have, len(s.history.tracks))
	}
}

// Replicas of each other are one problem, unless they are just swapping roles.
func TestCircleOfReplicas(t *testing.T) {
	follows := func(host string, seconds int) []string {
		return slices.Repeat([]string{"role:slave;master_port:1;master_link_status:up;master_host:" + host}, seconds)
	}
	for seconds, want := range map[int]string{1: "", 3: "problem.circle [b:1, c:1]"} {
		have := ""
		for _, p := range overviewOf(map[string][]string{"a:1": follows("b", 5), "b:1": follows("c", 5), "c:1": follows("b", seconds)}).Problems {
			have += fmt.Sprint(p.Says.Key, " ", p.Says.Args)
		}
		if have != want {
			t.Errorf("after %d answers: have %q, want %q", seconds, have, want)
		}
	}
}

func TestSuccessorIsAMemberOfTheSyncGroup(t *testing.T) {
	const replica = "role:slave;master_host:a;master_port:1;"
	for master, want := range map[string]string{"role:master;run_id:a;sync_promise:holds": "c:1", "": "c:1", "role:master;run_id:a": "b:1"} {
		p := overviewOf(map[string][]string{
			"a:1": strings.Fields(master), "b:1": {replica + "slave_repl_offset:9"}, "c:1": {replica + "slave_repl_offset:5;sync_promise:holds"},
		})
		if successor := p.Successor(p.Groups[0]); successor.Address != want {
			t.Errorf("the master says %q, and its successor is %s", master, successor.Address)
		}
	}
}

// The problem of an empty master lists all copies of its data, and the attempts of its replicas are no resync loop.
func TestEmptyMaster(t *testing.T) {
	const waits = "role:slave;master_host:a;master_link_status:down;master_sync_last_error:the master is empty;master_replid:old;"
	for upstream, counters := range map[string]string{"1": ";sync_full:9;sync_partial_err:9", "2": ""} { // a:2 is a replica itself
		p := overviewOf(map[string][]string{
			"a:1": {"role:master;master_replid:new", "role:master;master_replid:new" + counters},
			"a:2": {"role:slave;master_host:a;master_port:1;master_link_status:up;master_replid:new"},
			"b:1": {waits + "slave_repl_offset:50;db0:keys=5;master_port:" + upstream},
			"c:1": {"role:master;master_replid:next;master_replid2:old;master_repl_offset:90;db0:keys=7"},
			"d:1": {"role:master;master_replid:other;db0:keys=9"},
		})
		const want = "a:2 role=slave keys=0 offset=0 replid=new; b:1 role=slave keys=5 offset=50 replid=old; c:1 role=master keys=7 offset=90 replid=next"
		if len(p.Problems) != 1 || p.Problems[0].Says.Key != "problem.empty" || p.Problems[0].Reason != want {
			t.Errorf("the problems are %v", p.Problems)
		}
	}
}

// The master and the replica from which it fetches name each other, which is no replication loop.
func TestRecoveringMasterStaysTheMaster(t *testing.T) {
	p := overviewOf(map[string][]string{
		"a:1": {"role:slave;master_recovering:1;master_host:b;master_port:1;master_link_status:down"},
		"b:1": {"role:slave;master_host:a;master_port:1;master_link_status:down;master_sync_last_error:the master is empty;db0:keys=1"},
	})
	if p.Node("a:1").Role != Master || len(p.Problems) != 1 || p.Problems[0].Says.Key != "problem.recovering" {
		t.Errorf("role %s, problems %+v", p.Node("a:1").Role, p.Problems)
	}
}

func TestDeadNodeIsListedOnceThoughItsHostnameWasGiven(t *testing.T) {
	s := &Survey{options: Options{Seeds: []string{"a:1"}}, members: map[string]*member{}, aliases: map[string]*alias{}}
	s.view = &clusterView{lines: nodetable.Table{{Host: "127.0.0.1", Port: 1, Hostname: "a"}, {Host: "127.0.0.2", Port: 1}}}
	for address, state := range map[string]string{"a:1": Silent, "127.0.0.1:1": Silent, "127.0.0.2:1": Answers} {
		s.members[address] = &member{address: address, state: state, stop: func() {}}
	}
	for range 2 {
		s.find()
		if len(s.sorted) != 2 || s.canonical("a:1") != "127.0.0.1:1" {
			t.Fatalf("the members are %v", s.members)
		}
	}
}
