package kvorumtest

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/resp"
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
	d.await(d.settled)
}

// await returns when check returns nil.
func (d *Deployment) await(check func() error) {
	d.t.Helper()
	start := time.Now()
	for err := check(); err != nil; err = check() {
		waited := time.Since(start)
		if waited > settleMax {
			d.t.Fatalf("kvorumtest: not settled after %v: %v", settleMax, err)
		}
		time.Sleep(min(time.Millisecond+waited/20, lookMax))
	}
}

// settled returns why the deployment has not settled, nil if it has.
func (d *Deployment) settled() error {
	switch {
	case d.sharded:
		return d.clusterSettled()
	case len(d.sentinels) > 0:
		return d.sentinelsSettled()
	case !d.servers[0].running():
		return fmt.Errorf("%s is down", d.Addr())
	}
	return nil
}

func running(nodes []*node) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !n.running() })
}

func (n *node) info(words ...string) (client.Info, error) {
	reply, err := n.ask(words...)
	return client.ParseInfo(string(reply.Str)), err
}

// replicating returns nil if the replicas follow master, and have all that it has at the call.
func replicating(master *node, replicas []*node) error {
	has, err := master.info("INFO", "replication")
	if err != nil {
		return err
	}
	if has["role"] != "master" {
		return fmt.Errorf("%s is not a master", master.addr)
	}
	for _, n := range replicas {
		got, err := n.info("INFO", "replication")
		switch {
		case err != nil:
			return err
		case got.Number("master_port") != int64(master.port) || got["master_link_status"] != "up":
			return fmt.Errorf("%s has no link to %s", n.addr, master.addr)
		case got["master_replid"] != has["master_replid"] || got.Number("slave_repl_offset") < has.Number("master_repl_offset"):
			return fmt.Errorf("%s lags behind %s", n.addr, master.addr)
		case !listsOnline(has, "slave", n) || got["sync_promise"] != "" && !listsOnline(has, "sync_member", n):
			return fmt.Errorf("%s does not count on its replica %s yet", master.addr, n.addr)
		}
	}
	needed, _ := strconv.Atoi(master.setting("min-sync-replicas"))
	switch {
	case needed == 0 || len(replicas) < needed:
	case has["sync_promise"] != "holds" || has["sync_members_changing"] == "1":
		return fmt.Errorf("%s acknowledges no writes: %s", master.addr, has["sync_promise_reason"])
	case len(replicas) > needed && int(has.Number("sync_members")) == 1+len(replicas) && has["sync_failover_possible"] != "1":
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

// member is a line of CLUSTER NODES.
type member struct {
	id, addr, master string
	flags            []string
	epoch            int64
	linked           bool
	slots            []string
}

func (n *node) members() ([]member, error) {
	reply, err := n.ask("CLUSTER", "NODES")
	var list []member
	for line := range strings.Lines(string(reply.Str)) {
		f := strings.Fields(line)
		m := member{id: f[0], master: f[3], flags: strings.Split(f[2], ","), linked: f[7] == "connected"}
		m.addr, _, _ = strings.Cut(f[1], "@")
		m.epoch, _ = strconv.ParseInt(f[6], 10, 64)
		m.slots = slices.DeleteFunc(f[8:], func(s string) bool { return s[0] == '[' })
		list = append(list, m)
	}
	slices.SortFunc(list, func(a, b member) int { return strings.Compare(a.id, b.id) })
	return list, err
}

func (m *member) serves(slot int) bool {
	return slices.ContainsFunc(m.slots, func(s string) bool {
		from, _ := strconv.Atoi(strings.Split(s, "-")[0])
		to, _ := strconv.Atoi(s[strings.LastIndex(s, "-")+1:])
		return from <= slot && slot <= to
	})
}

func (d *Deployment) clusterSettled() error {
	up := running(d.servers)
	if len(up) == 0 {
		return errors.New("all nodes are down")
	}
	var agreed []member
	for _, n := range up {
		list, err := n.members()
		if err != nil {
			return err
		}
		for _, m := range list {
			runs := slices.Contains(addrsOf(up), m.addr)
			switch {
			case !runs && len(m.slots) > 0:
				return fmt.Errorf("the master %s is down, and %s knows of no successor", m.addr, n.addr)
			case runs == slices.Contains(m.flags, "fail") || slices.Contains(m.flags, "fail?") || runs && !m.linked:
				return fmt.Errorf("%s has not noticed whether %s is up", n.addr, m.addr)
			}
		}
		same := func(a, b member) bool { return a.id == b.id && a.master == b.master && slices.Equal(a.slots, b.slots) }
		if agreed != nil && !slices.EqualFunc(agreed, list, same) {
			return fmt.Errorf("%s and %s disagree on the roles", up[0].addr, n.addr)
		}
		agreed = list
		if state, err := n.info("CLUSTER", "INFO"); err != nil || state["cluster_state"] != "ok" {
			return errors.Join(fmt.Errorf("%s does not report cluster_state:ok", n.addr), err)
		}
	}
	for _, n := range up {
		if m := agreed[slices.IndexFunc(agreed, func(m member) bool { return m.addr == n.addr })]; m.master == "-" {
			if err := replicating(n, d.followers(agreed, m.id)); err != nil {
				return err
			}
		}
	}
	return nil
}

// followers returns the running replicas of the master with an ID.
func (d *Deployment) followers(list []member, id string) []*node {
	return slices.DeleteFunc(running(d.servers), func(n *node) bool {
		return !slices.ContainsFunc(list, func(m member) bool { return m.addr == n.addr && m.master == id })
	})
}

// fieldsOf returns the fields by which a Sentinel describes a node, with its address as "addr".
func fieldsOf(reply resp.Value) client.Info {
	f := client.Info{}
	for pair := range slices.Chunk(reply.Elems, 2) {
		f[string(pair[0].Str)] = string(pair[1].Str)
	}
	f["addr"] = net.JoinHostPort(f["ip"], f["port"])
	return f
}

func (d *Deployment) sentinelsSettled() error {
	s, err := d.locate(0)
	if err != nil {
		return err
	}
	servers, up := running(d.servers), addrsOf(running(d.nodes()))
	at := slices.Index(addrsOf(servers), s.master)
	if at < 0 {
		return fmt.Errorf("the master %s is down, and no replica has been promoted", s.master)
	}
	for _, n := range running(d.sentinels) {
		var known []resp.Value
		for _, what := range []string{"MASTER", "REPLICAS", "SENTINELS"} {
			reply, err := n.ask("SENTINEL", what, MasterName)
			if err != nil {
				return err
			}
			if what == "MASTER" {
				reply.Elems = []resp.Value{reply}
			}
			known = append(known, reply.Elems...)
		}
		if fieldsOf(known[0])["addr"] != s.master || len(known) < len(d.nodes())-1 {
			return fmt.Errorf("the Sentinel %s does not know all nodes in their roles", n.addr)
		}
		for _, reply := range known {
			f := fieldsOf(reply)
			fine := !strings.Contains(f["flags"], ",") && f["runid"] != "" &&
				(f["flags"] != "slave" || f["master-link-status"] == "ok" && f["master-port"] == strconv.Itoa(servers[at].port))
			if runs := slices.Contains(up, f["addr"]); runs && !fine || !runs && !strings.Contains(f["flags"], "s_down") {
				return fmt.Errorf("the Sentinel %s has not caught up with %s (flags %s)", n.addr, f["addr"], f["flags"])
			}
		}
	}
	return replicating(servers[at], slices.Delete(slices.Clone(servers), at, at+1))
}

// shard has the addresses of a master and of its running replicas.
type shard struct {
	master   string
	replicas []string
}

// locate returns the shard that serves a slot. If the nodes disagree, the highest epoch wins.
func (d *Deployment) locate(slot int) (s shard, err error) {
	if !d.sharded && len(d.sentinels) == 0 {
		return shard{master: d.Addr()}, nil
	}
	newest := int64(-1)
	for _, n := range running(d.sentinels) {
		reply, failed := n.ask("SENTINEL", "MASTER", MasterName)
		err = errors.Join(err, failed)
		if f := fieldsOf(reply); failed == nil && f.Number("config-epoch") > newest {
			newest, s.master = f.Number("config-epoch"), f["addr"]
			s.replicas = slices.DeleteFunc(addrsOf(running(d.servers)), func(addr string) bool { return addr == s.master })
		}
	}
	for _, n := range running(d.servers) {
		if !d.sharded {
			break
		}
		list, failed := n.members()
		err = errors.Join(err, failed)
		for _, m := range list {
			if m.serves(slot) && m.epoch > newest {
				newest, s = m.epoch, shard{m.addr, addrsOf(d.followers(list, m.id))}
			}
		}
	}
	if newest < 0 {
		return s, errors.Join(errors.New("no running node knows the master"), err)
	}
	slices.Sort(s.replicas)
	return s, nil
}
