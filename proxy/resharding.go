package proxy

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
)

// A command for the whole keyspace gets no redirection, so it does not notice that the layout of a cluster is out of date, or that a
// master without slots has imported keys. Such commands ask the masters whether a resharding is under way.

// resharding is what the masters of a layout say about their slots.
type resharding struct {
	open    bool               // a slot is being migrated key by key
	moved   bool               // a slot has another master than in the layout
	targets []*backend.Backend // the nodes that have got keys in either way
}

// askResharding asks the masters about their slots. A master that does not tell is taken to agree with the layout.
func (j *job) askResharding() (r resharding) {
	b := j.loopPool
	l, masters := b.layout, b.masters
	if l.options.Kind != Cluster || l.held {
		return r
	}
	e := newSubrequest(nil, true, wire.Words("CLUSTER", "NODES")...)
	e.kind = &backend.Kind{Proto: 2} // the client's user may lack the permission
	replies, _ := j.askEach(masters, e)
	for shard, reply := range replies {
		table, err := nodetable.Parse(string(wire.Text(reply)))
		own := table.Myself()
		if err != nil || own == nil {
			continue
		}
		var targets []*nodetable.Node
		for _, open := range own.Migrating {
			r.open, targets = true, append(targets, table.ByID(open.Peer))
		}
		for i := range table {
			if n := &table[i]; n != own && l.givesAnyOf(&n.Slots, shard) {
				r.moved, targets = true, append(targets, n)
			}
		}
		for _, n := range targets {
			if n != nil && !n.IsReplica() && n.Host != "" {
				r.targets = append(r.targets, b.backendAt(b.locate(net.JoinHostPort(strings.Trim(n.Host, "[]"), strconv.Itoa(n.Port)))))
			}
		}
	}
	return r
}

// givesAnyOf reports whether a layout of a cluster gives one of some slots to a shard.
func (l *layout) givesAnyOf(slots *slot.Set, shard int) bool {
	for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
		if l.shardOf(s) == shard {
			return true
		}
	}
	return false
}

// locate returns where the proxy reaches the node of a cluster that other nodes name by an address.
func (b *loopPool) locate(address string) string {
	if n := b.loop.proxy.node; n != nil && n.locate != nil {
		return n.locate(address)
	}
	return address
}

// withTargets returns some masters followed by the targets that are not among them.
func withTargets(masters, targets []*backend.Backend) []*backend.Backend {
	all := slices.Clip(masters)
	for _, t := range targets {
		if !slices.ContainsFunc(all, func(p *backend.Backend) bool { return p.Address() == t.Address() }) {
			all = append(all, t)
		}
	}
	return all
}

// awaitMovedSlots returns when the layout has the slots that have moved, or when a request may wait no longer.
func (j *job) awaitMovedSlots() {
	b := j.loopPool
	tried := b.layout
	if !j.askResharding().moved {
		return
	}
	until := b.group.PatientUntil(j.loop.now())
	for try := 0; b.layout.sharedStamp == tried.sharedStamp && !j.gone && j.loop.now() < until; try++ {
		b.pool.hurry()
		j.pause(try, until, b.layout)
	}
}
