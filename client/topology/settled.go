package topology

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/base/nodeinfo"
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
	MasterName string    // by which the Sentinels know the master
	Ignored    []string  // IDs of cluster nodes that may be up or down
	Witnesses  []Process // servers with witness yes
}

// Settled returns nil if the deployment has settled, else the first reason why it has not. Settled means:
//
//  1. Every key has one running master.
//  2. All running nodes know each other, are connected, and agree on the roles, the slots, their epochs and who is down.
//  3. Every running replica has the writes that its master had when it was asked.
//  4. With min-sync-replicas and enough replicas that are not standbys, each master acknowledges writes.
//  5. With min-sync-witness, a running witness is a member, and a running replica could replace the master.
//
// It asks each process a few questions, one after the other, and does not wait: callers repeat it.
func Settled(d Deployment) error {
	if len(d.Servers) == 0 {
		return errors.New("all servers are down")
	}
	servers := make([]surveyed, len(d.Servers))
	for i, p := range d.Servers {
		info, err := client.AskStatus(p.call)
		if err != nil {
			return err
		}
		if info.Recovering {
			return fmt.Errorf("%s is recovering writes from its replicas", p.Name)
		}
		servers[i] = surveyed{p, info}
	}
	if servers[0].Clustered {
		return clusterSettled(servers, d.Ignored)
	}
	at := slices.IndexFunc(servers, func(s surveyed) bool { return s.IsMaster() })
	if at < 0 {
		return errors.New("no running server is a master")
	}
	master, replicas := servers[at], slices.Delete(slices.Clone(servers), at, at+1)
	if err := sentinelsSettled(d, master, replicas); err != nil {
		return err
	}
	if err := replicating(master, replicas); err != nil {
		return err
	}
	return witnessSettled(d.Witnesses, master, len(replicas))
}

// surveyed is a process with its INFO at the beginning of Settled.
type surveyed struct {
	Process
	nodeinfo.Status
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
	active := 0
	for _, replica := range replicas {
		if !replica.Site.IsStandby() {
			active++
		}
		now, err := client.AskStatus(replica.call) // anew, so that its offset is not older than that of the master
		switch {
		case err != nil:
			return err
		case !now.Link.Up || now.Position.OtherStream(master.Position):
			return fmt.Errorf("%s has no link to %s", replica.Name, master.Name)
		case now.Link.Offset < master.Position.Offset:
			return fmt.Errorf("%s lags behind %s", replica.Name, master.Name)
		case now.Group.On && master.Group.On && !isOnlineMember(master.Group, now.Group.MemberID) && !isFull(master.Group, replicas):
			return fmt.Errorf("%s is not an online member of the group of %s", replica.Name, master.Name)
		}
	}
	needed := master.Group.Needed
	online := slices.DeleteFunc(slices.Clone(master.Replicas), func(p nodeinfo.Peer) bool { return !p.Online() }) // also those without a port
	switch {
	case len(online) < len(replicas):
		return fmt.Errorf("%s does not list all its replicas as online", master.Name)
	case needed == 0 || active < needed: // waiting would not help
	case !master.Group.Holds:
		return fmt.Errorf("%s acknowledges no writes: %s", master.Name, master.Group.Reason)
	case master.Group.Changing:
		return fmt.Errorf("the group of %s is changing its members", master.Name)
	case active > needed && master.Group.Size == 1+active && master.Group.NoFailover:
		return fmt.Errorf("%s could not be replaced: %s", master.Name, master.Group.Warning)
	}
	return nil
}

func clusterSettled(servers []surveyed, ignored []string) error {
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
			case slices.Contains(ignored, n.ID):
			case !runs && n.Slots.Len() > 0:
				return fmt.Errorf("the master %s is down, and %s knows of no successor", n.Address(), s.Name)
			case runs == n.Is("fail") || n.Is("fail?") || runs && !n.Connected:
				return fmt.Errorf("%s has not noticed whether %s is up", s.Name, n.Address())
			}
		}
		state, err := client.AskClusterStatus(s.call)
		if err != nil || !state.OK {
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
	roles := map[string]string{master.RunID: "master"} // by run ID, as in the flags of a Sentinel
	for _, r := range replicas {
		roles[r.RunID] = "slave"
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
			role, runs := roles[f.RunID]
			linked := f.LinkUp && f.MasterPort == known[0].Port
			switch {
			case f.WorksAs(role) && runs && (role != "slave" || linked):
				inOrder++
			case runs || !f.Down():
				return fmt.Errorf("the Sentinel %s has not caught up with %s (flags %s)", s.Name, f.Address(), strings.Join(f.Flags, ","))
			}
		}
		if inOrder < len(roles) {
			return fmt.Errorf("the Sentinel %s does not know all nodes", s.Name)
		}
	}
	return nil
}

// monitored returns what a Sentinel knows of a master, and then of its replicas and of the other Sentinels.
func (p Process) monitored(name string) ([]Instance, error) {
	master, err := p.call("SENTINEL", "MASTER", name)
	if err != nil {
		return nil, err
	}
	known := []Instance{ParseInstance(master)}
	for _, what := range []string{"REPLICAS", "SENTINELS"} {
		list, err := p.call("SENTINEL", what, name)
		if err != nil {
			return nil, err
		}
		known = append(known, ParseInstances(list)...)
	}
	return known, nil
}
