package kvorumtest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/client/topology"
)

const (
	// settleMax is how long a deployment may take to settle. It only ends tests that hang.
	settleMax = time.Minute
	// lookMax is the longest pause between two looks at a deployment.
	lookMax = 25 * time.Millisecond
)

// AwaitSettled returns when every key has a running master, all running nodes agree on the roles and on who is down, and each running
// replica has the writes that its master had when the check began. It fails the test, with the reason, if that takes more than a minute,
// as it does when a dead master has no replica to promote.
func (d *Deployment) AwaitSettled() {
	d.t.Helper()
	start := time.Now()
	for err := d.settled(); err != nil; err = d.settled() {
		waited := time.Since(start)
		if waited > settleMax {
			d.t.Fatalf("kvorumtest: not settled after %v: %v", settleMax, err)
		}
		time.Sleep(min(time.Millisecond+waited/20, lookMax))
	}
}

// settled returns why the deployment has not settled, nil if it has.
func (d *Deployment) settled() error {
	if !d.sharded && d.sentinels == nil && d.servers[0].running() {
		return nil // whatever its users and its role are
	}
	servers := running(d.servers)
	if err := topology.Settled(topology.Deployment{Servers: processes(servers), Sentinels: processes(running(d.sentinels)), MasterName: MasterName}); err != nil {
		return err
	}
	infos := make(map[*node]client.Info)
	for _, n := range servers {
		reply, err := n.ask("INFO", "replication")
		if err != nil {
			return fmt.Errorf("%s: %w", n.addr, err)
		}
		infos[n] = client.ParseInfo(string(reply.Str))
	}
	for _, n := range servers {
		if err := countsOnReplicas(n, infos); err != nil {
			return err
		}
	}
	return nil
}

func running(nodes []*node) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !n.running() })
}

func processes(nodes []*node) (list []topology.Process) {
	for _, n := range nodes {
		list = append(list, topology.Process{Name: n.addr, Do: n.ask})
	}
	return list
}

// countsOnReplicas returns nil if a server finds its running replicas online, which is a moment after they find their link up. Until
// then, a master with min-sync-replicas refuses writes. infos has INFO replication of all running servers.
func countsOnReplicas(master *node, infos map[*node]client.Info) error {
	has, replicas := infos[master], 0
	for n, got := range infos {
		if got.Number("master_port") != int64(master.port) {
			continue
		}
		replicas++
		if !listsOnline(has, "slave", n) || got["sync_promise"] != "" && !listsOnline(has, "sync_member", n) {
			return fmt.Errorf("%s does not count on its replica %s yet", master.addr, n.addr)
		}
	}
	needed, _ := strconv.Atoi(master.setting("min-sync-replicas"))
	switch {
	case needed == 0 || replicas < needed:
	case has["sync_promise"] != "holds" || has["sync_members_changing"] == "1":
		return fmt.Errorf("%s acknowledges no writes: %s", master.addr, has["sync_promise_reason"])
	case replicas > needed && int(has.Number("sync_members")) == 1+replicas && has["sync_failover_possible"] != "1":
		return fmt.Errorf("%s could not be replaced: %s", master.addr, has["sync_warning"])
	}
	return nil
}

// listsOnline reports whether one of the numbered INFO fields with a prefix shows a node as online.
func listsOnline(info client.Info, prefix string, n *node) bool {
	for i := 0; info[prefix+strconv.Itoa(i)] != ""; i++ {
		if strings.Contains(info[prefix+strconv.Itoa(i)], fmt.Sprintf("port=%d,state=online", n.port)) {
			return true
		}
	}
	return false
}
