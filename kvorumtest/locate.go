package kvorumtest

import (
	"errors"
	"slices"

	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
)

// shard is a master with its running replicas, as one node sees them.
type shard struct {
	master   string
	replicas []string
	epoch    uint64 // of the failover that has made the master
}

// locate returns the shard that serves a slot. A node that has just been restarted may not know of the last failover, so locate asks
// all nodes, and the highest epoch wins.
func (d *Deployment) locate(slot int) (newest shard, err error) {
	asked, ask := d.sentinels, d.askSentinel
	if d.sharded {
		asked, ask = d.servers, func(n *node) (shard, error) { return d.askClusterNode(n, slot) }
	}
	if len(asked) == 0 {
		return shard{master: d.Addr()}, nil
	}
	for _, n := range running(asked) {
		s, failed := ask(n)
		err = errors.Join(err, failed)
		if s.master != "" && (newest.master == "" || s.epoch > newest.epoch) {
			newest = s
		}
	}
	if newest.master == "" {
		return newest, errors.Join(errors.New("no running node knows the master"), err)
	}
	slices.Sort(newest.replicas)
	return newest, nil
}

func (d *Deployment) askSentinel(n *node) (shard, error) {
	reply, err := n.ask("SENTINEL", "MASTER", MasterName)
	if err != nil {
		return shard{}, err
	}
	f := topology.ParseInstance(reply)
	s := shard{master: f.Address(), epoch: uint64(f.Epoch)}
	s.replicas = slices.DeleteFunc(addrsOf(running(d.servers)), func(addr string) bool { return addr == s.master })
	return s, nil
}

// askClusterNode returns no master if the node knows of none for the slot.
func (d *Deployment) askClusterNode(n *node, slot int) (shard, error) {
	table, err := topology.AskNodes(n.ask)
	at := slices.IndexFunc(table, func(m nodetable.Node) bool { return m.Slots.Has(slot) })
	if at < 0 {
		return shard{}, err
	}
	s, up := shard{master: table[at].Address(), epoch: table[at].Epoch}, addrsOf(running(d.servers))
	for _, m := range table {
		if m.MasterID == table[at].ID && slices.Contains(up, m.Address()) {
			s.replicas = append(s.replicas, m.Address())
		}
	}
	return s, nil
}
