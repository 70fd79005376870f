package topology

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/client"
	"kvorum/client/topology/nodetable"
	"kvorum/resp"
)

// Process is a running server or Sentinel, and a way to ask it.
type Process struct {
	Name string // for messages
	Do   client.Sender
}

// Deployment lists what runs of a cluster, or of a master with its replicas and Sentinels. All other nodes count as down. Nodes are
// told apart by their IDs, so the addresses at which they reach each other do not matter.
type Deployment struct {
	Servers    []Process
	Sentinels  []Process
	MasterName string // by which the Sentinels know the master
}

// Settled returns nil if the deployment has settled, else the first reason why it has not. Settled means:
//
//  1. Every key has one running master.
//  2. All running nodes know each other, are connected, and agree on the roles, the slots, their epochs and who is down.
//  3. Every running replica has the writes that its master had when it was asked.
//  4. With min-sync-replicas and enough replicas, each master acknowledges writes.
//
// It asks each process a few questions, one after the other, and does not wait: callers repeat it.
func Settled(d Deployment) error {
	if len(d.Servers) == 0 {
		return errors.New("all servers are down")
	}
	servers := make([]surveyed, len(d.Servers))
	for i, p := range d.Servers {
		info, err := client.AskInfo(p.call)
		if err != nil {
			return err
		}
		servers[i] = surveyed{p, info}
	}
	if servers[0].Info["cluster_enabled"] == "1" {
		return clusterSettled(servers)
	}
	at := slices.IndexFunc(servers, func(s surveyed) bool { return s.Info["role"] == "master" })
	if at < 0 {
		return errors.New("no running server is a master")
	}
	master, replicas := servers[at], slices.Delete(slices.Clone(servers), at, at+1)
	if err := sentinelsSettled(d, master, replicas); err != nil {
		return err
	}
	return replicating(master, replicas)
}

// surveyed is a process with its INFO at the beginning of Settled.
type surveyed struct {
	Process
	client.Info
}

func (p Process) call(words ...string) (resp.Value, error) {
	v, err := p.Do.Call(words...)
	if err != nil {
		return v, fmt.Errorf("%s: %s: %w", p.Name, strings.Join(words, " "), err)
	}
	return v, nil
}

// replicating checks that a master counts on its replicas, and that they have its writes.
func replicating(master surveyed, replicas []surveyed) error {
	members := online(master.Info, "sync_member")
	for _, replica := range replicas {
		now, err := client.AskInfo(replica.call) // anew, so that its offset is not older than that of the master
		isIt := func(member client.Info) bool { return member["id"] == now["sync_id"] }
		switch {
		case err != nil:
			return err
		case now["master_link_status"] != "up" || now["master_replid"] != master.Info["master_replid"]:
			return fmt.Errorf("%s has no link to %s", replica.Name, master.Name)
		case now.Number("slave_repl_offset") < master.Number("master_repl_offset"):
			return fmt.Errorf("%s lags behind %s", replica.Name, master.Name)
		case now["sync_promise"] != "" && master.Info["sync_promise"] != "" && !slices.ContainsFunc(members, isIt):
			return fmt.Errorf("%s is not an online member of the group of %s", replica.Name, master.Name)
		}
	}
	has, needed := master.Info, int(master.Number("sync_replicas_needed"))
	switch {
	case len(online(has, "slave")) < len(replicas):
		return fmt.Errorf("%s does not list all its replicas as online", master.Name)
	case needed == 0 || len(replicas) < needed: // waiting would not help
	case has["sync_promise"] != "holds" || has["sync_members_changing"] == "1":
		return fmt.Errorf("%s acknowledges no writes: %s", master.Name, has["sync_promise_reason"])
	case len(replicas) > needed && int(has.Number("sync_members")) == 1+len(replicas) && has["sync_failover_possible"] != "1":
		return fmt.Errorf("%s could not be replaced: %s", master.Name, has["sync_warning"])
	}
	return nil
}

// online returns those of the numbered INFO fields with a prefix that have state=online.
func online(info client.Info, prefix string) []client.Info {
	return slices.DeleteFunc(info.Numbered(prefix), func(pairs client.Info) bool { return pairs["state"] != "online" })
}

func clusterSettled(servers []surveyed) error {
	tables := make([]nodetable.Table, len(servers))
	for i, s := range servers {
		table, err := AskNodes(s.call)
		if err != nil {
			return err
		}
		tables[i] = table
	}
	if err := nodetable.Agree(tables); err != nil {
		return err
	}
	if err := nodetable.AgreeOnEpochs(tables); err != nil {
		return err
	}
	running := map[string]bool{}
	replicas := map[string][]surveyed{} // by the ID of their master
	for i, s := range servers {
		own := tables[i].Myself()
		running[own.ID] = true
		replicas[own.MasterID] = append(replicas[own.MasterID], s)
	}
	for i, s := range servers {
		for _, n := range tables[i] {
			runs := running[n.ID]
			switch {
			case !runs && n.Slots.Len() > 0:
				return fmt.Errorf("the master %s is down, and %s knows of no successor", n.Address(), s.Name)
			case runs == n.Is("fail") || n.Is("fail?") || runs && !n.Connected:
				return fmt.Errorf("%s has not noticed whether %s is up", s.Name, n.Address())
			}
		}
		state, err := client.AskClusterInfo(s.call)
		if err != nil || state["cluster_state"] != "ok" {
			return errors.Join(fmt.Errorf("%s does not report cluster_state:ok", s.Name), err)
		}
	}
	for i, s := range servers {
		if own := tables[i].Myself(); !own.IsReplica() {
			if err := replicating(s, replicas[own.ID]); err != nil {
				return err
			}
		}
	}
	return nil
}

// sentinelsSettled checks that each Sentinel finds the running processes in order and in their roles, and all others down.
func sentinelsSettled(d Deployment, master surveyed, replicas []surveyed) error {
	roles := map[string]string{master.Info["run_id"]: "master"} // by run ID, as in the flags of a Sentinel
	for _, r := range replicas {
		roles[r.Info["run_id"]] = "slave"
	}
	for _, s := range d.Sentinels {
		id, err := s.call("SENTINEL", "MYID")
		if err != nil {
			return err
		}
		roles[string(id.Str)] = "sentinel"
	}
	for _, s := range d.Sentinels {
		known, err := s.monitored(d.MasterName)
		if err != nil {
			return err
		}
		inOrder := 1 // itself
		for _, f := range known {
			// Valkey shows what a Sentinel has said about an earlier master until it asks about the next one.
			flags := strings.TrimSuffix(f["flags"], ",master_down")
			role, runs := roles[f["runid"]]
			switch {
			case runs && flags == role && (role != "slave" || f["master-link-status"] == "ok" && f["master-port"] == known[0]["port"]):
				inOrder++
			case runs || !strings.Contains(flags, "s_down"):
				return fmt.Errorf("the Sentinel %s has not caught up with %s (flags %s)", s.Name, addressOf(f), f["flags"])
			}
		}
		if inOrder < len(roles) {
			return fmt.Errorf("the Sentinel %s does not know all nodes", s.Name)
		}
	}
	return nil
}

// monitored returns what a Sentinel knows of a master, and then of its replicas and of the other Sentinels.
func (p Process) monitored(name string) ([]client.Info, error) {
	master, err := p.call("SENTINEL", "MASTER", name)
	if err != nil {
		return nil, err
	}
	known := []client.Info{client.Fields(master)}
	for _, what := range []string{"REPLICAS", "SENTINELS"} {
		list, err := p.call("SENTINEL", what, name)
		if err != nil {
			return nil, err
		}
		for _, v := range list.Elems {
			known = append(known, client.Fields(v))
		}
	}
	return known, nil
}
