package link

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/resp"
)

// Shard is a node of a cluster with the slots whose keys it has.
type Shard struct {
	Target
	Slots    []slot.Range
	Replicas []Target // of a master
	Replica  bool     // the node is a replica, and Slots are those of its master
}

// WithReplicas returns the masters, each followed by its replicas.
func WithReplicas(masters []Shard) []Shard {
	var nodes []Shard
	for _, m := range masters {
		nodes = append(nodes, m)
		for _, r := range m.Replicas {
			nodes = append(nodes, Shard{Target: r, Slots: m.Slots, Replica: true})
		}
	}
	return nodes
}

// Masters returns the masters of the cluster that c is connected to, in the order of their first
// slots. The targets are t with another address.
func (t *Target) Masters(c *client.Conn) ([]Shard, error) {
	v, err := c.Do("CLUSTER", "SLOTS")
	switch {
	case err != nil:
		return nil, errors.New(Reason(err))
	case v.IsError():
		return nil, fmt.Errorf("CLUSTER SLOTS: %s", v.Str)
	case v.Type != '*':
		return nil, errors.New("CLUSTER SLOTS: the reply is no list")
	}
	return t.shards(&v)
}

// shards reads the reply of CLUSTER SLOTS: [first, last, [host, port, …], replicas …] …
func (t *Target) shards(v *resp.Value) ([]Shard, error) {
	var list []Shard
	byAddress := map[string]int{}
	for _, row := range v.Elems {
		if len(row.Elems) < 3 || slices.ContainsFunc(row.Elems[2:], func(node resp.Value) bool { return len(node.Elems) < 2 }) {
			return nil, errors.New("CLUSTER SLOTS: unexpected reply")
		}
		s := Shard{Target: t.at(row.Elems[2].Elems)}
		for _, replica := range row.Elems[3:] {
			s.Replicas = append(s.Replicas, t.at(replica.Elems))
		}
		i, known := byAddress[s.Address()]
		if !known {
			i = len(list)
			byAddress[s.Address()] = i
			list = append(list, s)
		}
		list[i].Slots = append(list[i].Slots, slot.Range{First: int(row.Elems[0].Int), Last: int(row.Elems[1].Int)})
	}
	if len(list) == 0 {
		return nil, errors.New("no node of the cluster serves a slot")
	}
	return list, nil
}

// at returns t with the address of a node of CLUSTER SLOTS.
func (t *Target) at(node []resp.Value) Target {
	other := *t
	other.Socket, other.Port = "", int(node[1].Int)
	if host := string(node[0].Str); host != "" && host != "?" {
		other.Host = host // otherwise the host that we are connected to
	}
	return other
}
