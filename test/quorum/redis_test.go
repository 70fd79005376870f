package quorum

import (
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/need"
	"kvorum/internal/wait"
)

// Clusters in which nodes of Redis stand beside a shard with the setting.

// startMixed starts a shard of three nodes with the setting and a replica of Redis, which has further arguments, and two shards of Redis.
func startMixed(t *testing.T, args ...string) (ours group, replica *member, masters group) {
	ours, replica = startNodes(t, 3), startMember(t, nil, "127.0.0.1", false, append(asNode(t, never), args...)...)
	for range 2 {
		masters = append(masters, startMember(t, nil, "127.0.0.1", false, asNode(t, never)...))
	}
	formCluster(append(ours[:3:3], replica), masters[:1], masters[1:])
	ours.awaitWhole().await("SET {b}x 0", "OK")
	replica.awaitCopy("0")
	return ours, replica, masters
}

// awaitCopy waits until a replica of Redis has a value of the key {b}x.
func (m *member) awaitCopy(value string) {
	m.t.Helper()
	wait.For(m.t, "Redis has the value "+value, func() bool {
		c, err := m.Dial()
		m.must(err)
		defer c.Close()
		_, _ = c.Do("READONLY") // after an error GET fails, too
		v, err := c.Do("GET", "{b}x")
		return err == nil && text(v) == value
	}, m.explain)
}

// hasten gives nodes a short timeout, and waits until they have heard that of the first one: beside nodes of Redis a replica waits
// for the timeout of its master.
func (g group) hasten() {
	const timeoutMs = 1500
	for _, m := range g {
		m.want("CONFIG SET cluster-node-timeout "+strconv.Itoa(timeoutMs), "OK")
	}
	id, since := g[0].id(), time.Now().UnixMilli()
	for _, m := range g[1:] {
		wait.For(m.t, "the first node has answered again", func() bool {
			_, line, _ := strings.Cut("\n"+m.ask("CLUSTER NODES"), "\n"+id)
			pongAt, _ := strconv.ParseInt(strings.Fields(line)[4], 10, 64) // 0 after an error
			return pongAt > since+timeoutMs/2
		}, m.explain)
	}
}

func reshard(t *testing.T, from, to *member, slots int) {
	t.Helper()
	out, err := exec.Command(need.Program(t, "redis-cli"), "--cluster", "reshard", from.address(), "--cluster-from", from.id(), "--cluster-to", to.id(),
		"--cluster-slots", strconv.Itoa(slots), "--cluster-yes").CombinedOutput()
	if err != nil {
		t.Fatalf("redis-cli --cluster reshard: %v\n%s", err, out)
	}
}

// A replica of Redis never counts, masters of Redis vote for a member, and redis-cli moves slots in both directions.
func TestClusterWithNodesOfRedis(t *testing.T) {
	t.Parallel()
	ours, replica, masters := startMixed(t, "--cluster-replica-no-failover", "yes")
	all := slices.Concat(ours, masters, group{replica})
	const firstSlotsKey = "{06S}" // in slot 0
	ours[0].want("SET "+firstSlotsKey+" moves", "OK")
	reshard(t, ours[0], masters[0], 3)
	masters[0].want("INCR "+firstSlotsKey+"n", "1")
	all.awaitAgreement()
	reshard(t, masters[0], ours[0], 2)
	all.awaitAgreement()
	if info := ours[0].ask("CLUSTER INFO"); !strings.Contains(info, "sync_promise:holds") || strings.Contains(info, "sync_warning") {
		t.Fatal(info)
	}

	ours[0].must(ours[1].Pause())
	ours[0].must(ours[2].Pause())
	writer := ours[0].send("SET {b}x confirmed")
	replica.awaitCopy("confirmed")
	if writer.Arrived() {
		t.Fatal("a write was confirmed that only a replica of Redis has")
	}
	ours[0].must(ours[2].Resume())
	writer.want("OK")
	ours[0].must(ours[1].Resume())
	all.hasten()
	ours[0].must(ours[0].Kill())
	var next *member
	wait.For(t, "a member takes over", func() bool {
		i := slices.IndexFunc(ours[1:], func(m *member) bool { return m.ask("GET {b}x") == "confirmed" })
		next = ours[1+i]
		return i >= 0
	}, ours.explain)
	next.await("MGET "+firstSlotsKey+" "+firstSlotsKey+"n", "moves 1")
	next.await("SET {b}x later", "OK")
	replica.awaitCopy("later")
	ours[0].must(ours[0].StartAgain())
	ours.awaitWhole()
	if strings.Contains(replica.Log(), "CRITICAL") {
		t.Errorf("Redis does not understand the stream:\n%s", replica.Log())
	}
}

// A replica of Redis that may take over is a risk, of which the master warns. If it has taken over, the members keep their data.
func TestReplicaOfRedisThatTakesOver(t *testing.T) {
	t.Parallel()
	ours, replica, _ := startMixed(t)
	wait.For(t, "CLUSTER INFO and the log warn", func() bool {
		return strings.Contains(ours[0].ask("CLUSTER INFO"), "sync_warning:a replica") && strings.Contains(ours[0].Log(), "cluster-replica-no-failover yes")
	}, ours.explain)
	replica.must(replica.Pause())
	ours[0].disconnectReplicas(3)
	ours[0].want("SET {b}x confirmed", "OK")
	ours[0].must(ours[0].Kill())
	replica.must(replica.Resume())
	replica.want("CLUSTER FAILOVER TAKEOVER", "OK")
	wait.For(t, "a member says why it does not follow", func() bool {
		return strings.Contains(ours[1].info()["sync_promise_reason"], replica.address()+" refuses")
	}, ours.explain)
	ours[1].takeOver()
	ours[1].await("GET {b}x", "confirmed")
	replica.awaitCopy("confirmed")
}

// Redis 7.0 accepts an XSETID that later versions refuse. Its replica must not take that for a divergence.
func TestReplicaTakesAnXsetidOfRedis(t *testing.T) {
	t.Parallel()
	redis := startMember(t, nil, "127.0.0.1", false)
	replica := startMember(t, nil, "127.0.0.1", true, append(redis.asMaster(), "--enable-debug-command", "yes")...)
	replica.awaitInfo("master_link_status", "up")
	redis.send("XADD s 5-0 f v", "XDEL s 5-0").want("5-0", "1")
	redis.ask("XSETID s 1-0")
	redis.want("SET x later", "OK")
	replica.await("GET x", "later")
	if stats := redis.ask("INFO stats"); !strings.Contains(stats, "sync_full:1\r") {
		t.Errorf("the replica has resynced:\n%s", replica.Log())
	}
	replica.want("DEBUG RELOAD", "OK")
}
