package health

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"kvorum/internal/child"
)

// A member that cannot serve is not ready. Where servers start one after the other it is ready while it waits for one that does not run.
func TestMembersThatCannotServe(t *testing.T) {
	lines := func(fields string) string { return strings.ReplaceAll(fields, ";", "\r\n") }
	peerWith := func(fields string) int {
		return fakeAt(t, "tcp", "127.0.0.1:0", map[string]string{"INFO": lines(fields)}).(*net.TCPAddr).Port
	}
	down, release, err := child.ReservePort()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = release() }()
	leader, candidate := peerWith("role:master;sync_id:b;sync_promise:holds"), peerWith("role:slave;sync_id:b;sync_promise:broken")
	third, plain := peerWith("role:slave;sync_id:c"), peerWith("role:master")
	admitting := peerWith("role:master;sync_id:b;sync_group:g;sync_promise:holds")
	stuck := peerWith("role:master;sync_id:b;sync_group:g;sync_promise:broken")
	fellow := peerWith("role:slave;sync_id:b;sync_group:g;sync_promise:holds")

	const broken = "sync_promise:broken;sync_promise_reason:why;sync_id:a;sync_replicas_needed:1;"
	const founder = broken + "role:master;sync_members:1;sync_member0:id=a,ip=,port=1;"
	itself := peerWith("role:slave;sync_id:a")
	member := func(b, c int) string {
		return broken + fmt.Sprintf("sync_members:3;sync_member0:id=a,ip=127.0.0.1,port=1;sync_member1:id=b,ip=127.0.0.1,port=%d;sync_member2:id=c,ip=127.0.0.1,port=%d;", b, c)
	}
	outsider := func(b, c int) string {
		return broken + fmt.Sprintf("sync_group:g;sync_members:2;sync_member0:id=b,ip=127.0.0.1,port=%d;sync_member1:id=c,ip=127.0.0.1,port=%d;", b, c)
	}
	follows := func(port int, link string) string {
		return fmt.Sprintf("role:slave;master_host:127.0.0.1;master_port:%d;master_link_status:%s;", port, link)
	}
	listing := func(c int) int { // a replica that lists one more member
		return peerWith(fmt.Sprintf("role:slave;sync_id:b;sync_members:1;sync_member0:id=c,ip=127.0.0.1,port=%d", c))
	}
	for name, row := range map[string]struct {
		info             string
		usually, ordered int // exit statuses
	}{
		"the promise holds":                    {"role:master;sync_promise:holds", 0, 0},
		"a master recovers":                    {"role:master;master_recovering:1", 1, 1},
		"and fetches from a replica":           {follows(plain, "up") + "master_recovering:1", 1, 1},
		"a new master has no replicas":         {founder + "uptime_in_seconds:5", 1, 0},
		"or it has just lost its disk":         {founder + "uptime_in_seconds:1", 1, 1},
		"a master has lost its replicas":       {member(down, down) + "role:master", 1, 0},
		"replicas have dropped the setting":    {member(plain, plain) + "role:master", 1, 0},
		"a master has all, and a bad disk":     {member(candidate, third) + "role:master", 1, 1},
		"the master is down":                   {member(down, third) + follows(down, "down"), 1, 0},
		"an election lacks a member":           {member(candidate, down) + follows(candidate, "down"), 1, 0},
		"an election has all members":          {member(candidate, third) + follows(candidate, "down"), 1, 1},
		"a member catches up":                  {member(leader, down) + follows(leader, "up"), 1, 1},
		"a member is in a full resync":         {member(candidate, down) + follows(candidate, "down") + "master_sync_in_progress:1", 1, 1},
		"the master lacks the setting":         {broken + follows(plain, "up"), 0, 0},
		"a new replica is no member yet":       {outsider(admitting, third) + follows(admitting, "up"), 1, 1},
		"its master cannot admit it":           {outsider(stuck, down) + follows(stuck, "up"), 1, 0},
		"a chained replica":                    {outsider(fellow, third) + follows(fellow, "up"), 0, 0},
		"a lost disk, and a stuck master":      {outsider(stuck, itself) + follows(stuck, "up"), 1, 1},
		"a lost disk, and an election":         {outsider(candidate, itself) + follows(candidate, "down"), 1, 1},
		"a lost disk, and a chain":             {outsider(fellow, itself) + follows(fellow, "up"), 1, 1},
		"a lost disk, and no master":           {outsider(down, itself) + follows(down, "down"), 1, 0},
		"its master's group is complete":       {broken + follows(listing(third), "down"), 1, 1},
		"its master's group lacks a member":    {broken + follows(listing(down), "down"), 1, 0},
		"its master's group lists its address": {broken + follows(listing(itself), "up"), 1, 1},
		"a member's former ID is still listed": {member(itself, third) + "role:master", 1, 1},
		"a plain replica of a candidate":       {follows(peerWith(broken+follows(down, "down")), "down"), 0, 0},
		"a plain replica of a sound member":    {follows(fellow, "down"), 1, 1},
		"a new replica waits for its data":     {broken + follows(plain, "down"), 1, 1},
		"a new replica waits for an election":  {broken + follows(candidate, "down"), 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			socket := fake(t, map[string]string{"INFO": lines(row.info)})
			want(t, 0, "live", "live", "-s", socket)
			t.Setenv(OrderedVariable, "")
			want(t, row.usually, "ready", "-s", socket)
			t.Setenv(OrderedVariable, "yes")
			want(t, row.ordered, "ready", "-s", socket)
		})
	}
}

// A master of a cluster whose promise is broken is ready if it has no slots, or if it serves all but some.
func TestClusterMastersWithABrokenPromise(t *testing.T) {
	const refusal = "-NOREPLICAS Not enough good replicas"
	for _, row := range []struct {
		slots, dbsize string
		status        int
	}{{" 0-100", refusal, 1}, {" 0-100", "7", 0}, {"", refusal, 0}} {
		socket := fake(t, map[string]string{
			"INFO": "role:master\r\ncluster_enabled:1\r\nsync_promise:broken", "CLUSTER INFO": "cluster_state:ok", "DBSIZE": row.dbsize,
			"CLUSTER NODES": strings.Repeat("a", 40) + " 127.0.0.1:1@2 myself,master - 0 0 1 connected" + row.slots + "\n",
		})
		want(t, row.status, "ready", "-s", socket)
	}
}
