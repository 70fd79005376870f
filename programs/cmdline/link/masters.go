package link

import (
	"errors"
	"fmt"

	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/resp"
)

// Shard is a master of a cluster with its slots.
type Shard struct {
	Target
	Slots []slot.Range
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
		if len(row.Elems) < 3 || len(row.Elems[2].Elems) < 2 {
			return nil, errors.New("CLUSTER SLOTS: unexpected reply")
		}
		s := Shard{Target: *t}
		s.Socket = ""
		master := row.Elems[2].Elems
		if host := string(master[0].Str); host != "" && host != "?" {
			s.Host = host // otherwise the host that we are connected to
		}
		s.Port = int(master[1].Int)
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
