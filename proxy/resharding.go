package proxy

import (
	"bytes"
	"net"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
	"kvorum/proxy/backend"
	"kvorum/proxy/wire"
)

// A command for the whole keyspace gets no redirection, so it does not notice that the layout of a cluster is out of date, or that a
// master without slots has imported keys. Such commands first ask the masters what they and the other masters have.

// holder is a master of a cluster that has answered, as it describes itself.
type holder struct {
	*backend.Backend
	*nodetable.Node
	// target says that the master may have got keys from another one: it imports a slot, or has slots or keys that the layout does not
	// give it.
	target bool
}

// holders is what the masters of a cluster say. It is empty outside of a cluster.
type holders struct {
	all     []holder
	stale   bool   // a slot has another master than in the layout
	missing string // ID of a node that has got slots or keys of a master, and does not answer; "" if there is none
	// stranger is an address of the layout at which another server answers than the master: one that has got the address of a dead
	// node, or the node after a reset. It is "" if there is none.
	stranger string
	silent   *backend.Backend // a master of the layout that is down; nil if there is none
	failure  []byte           // error for the requests of silent
}

// awaitHolders does what askHolders does, and waits for as long as a request may wait until every master of the layout has shown who it is.
func (j *job) awaitHolders(idle bool) holders {
	b := j.loopPool
	for try := 0; ; try++ {
		tried := b.layout
		h, until := j.askHolders(idle), b.group.WaitDeadline(j.since)
		if h.silent != nil {
			j.noteOutage()
			h.silent.NoteFailure(j.loop.now())
			until = h.silent.WaitDeadline(j.since)
		}
		if h.stranger == "" && h.silent == nil || j.canceled || j.loop.now() >= until {
			return h
		}
		b.pool.refreshMasters()
		j.pause(try, until, tried)
	}
}

// askHolders asks the masters of the layout, and then the other masters that these know: with idle also those whose keys no client
// sees. A master of the layout that does not tell is taken to agree with the layout.
func (j *job) askHolders(idle bool) (h holders) {
	b := j.loopPool
	l, masters := b.layout, b.masters
	if l.options.Kind != Cluster || l.held {
		return h
	}
	var lost slot.Set                       // slots that their master in the layout does not claim
	var others, receivers []*nodetable.Node // as the masters list them
	replies, why := j.askAsPool(masters, "CLUSTER", "NODES")
	for shard, reply := range replies {
		if why[shard] == backend.Unable && !masters[shard].Rejects() {
			h.silent, h.failure = masters[shard], reply
		}
		table := tableIn(reply)
		own := table.Myself()
		if own != nil && !l.hasMasterOf(table, shard) || wire.IsError(reply) && bytes.Contains(reply, []byte("cluster support disabled")) {
			h.stranger = masters[shard].Address()
			return h
		}
		if own == nil {
			continue
		}
		var gone slot.Set
		target := len(own.Importing) > 0
		for s := range slot.Count {
			if given, has := l.shardOf(s) == shard, own.Slots.Has(s); given && !has {
				gone.Add(s)
			} else if has && !given {
				target = true
			}
		}
		lost.AddAll(&gone)
		h.all = append(h.all, holder{masters[shard], own, target})
		for i := range table {
			n := &table[i]
			if n == own || n.IsReplica() || n.Is("handshake") {
				continue
			}
			receives := overlap(&n.Slots, &gone) || slices.ContainsFunc(own.Migrating, func(o nodetable.OpenSlot) bool { return o.Peer == n.ID })
			if receives {
				receivers = append(receivers, n)
			}
			if receives || idle || n.Slots.Len() > 0 {
				others = append(others, n)
			}
		}
	}
	h.all = append(h.all, j.askOutsiders(others, h.all, masters)...)
	for _, n := range receivers {
		if at := indexOfHolder(h.all, n.ID); at >= 0 {
			h.all[at].target = true
		} else if !hasAddress(masters, b.nodeAddress(n)) { // a master of the layout is waited for
			h.missing = n.ID
		}
	}
	h.stale = slices.ContainsFunc(h.all, func(m holder) bool { return overlap(&m.Slots, &lost) })
	return h
}

// hasMasterOf reports whether the reply of a server to CLUSTER NODES comes from the master of a shard. A node keeps its ID in a reset,
// so it must also have one of its slots, or know another master.
func (l *layout) hasMasterOf(table nodetable.Table, shard int) bool {
	own := table.Myself()
	if own.ID != l.shards[shard].id {
		return false
	}
	for s := own.Slots.Next(0); s < slot.Count; s = own.Slots.Next(s + 1) {
		if l.shardOf(s) == shard {
			return true
		}
	}
	return slices.ContainsFunc(table.Others(), func(n nodetable.Node) bool { return l.hasID(n.ID) })
}

func (l *layout) hasID(id string) bool {
	return slices.ContainsFunc(l.shards, func(sh shard) bool { return sh.id == id })
}

// askOutsiders returns those of some listed nodes that are masters outside of the layout. Another server may have the address of a node
// by now, so each has to show its ID, and to know one of the masters that have answered.
func (j *job) askOutsiders(listed []*nodetable.Node, known []holder, masters []*backend.Backend) (found []holder) {
	b := j.loopPool
	var backends []*backend.Backend
	var ids []string
	for _, n := range listed {
		if n.Host == "" || n.Is("fail") || n.Is("fail?") || n.Is("noaddr") || indexOfHolder(known, n.ID) >= 0 || slices.Contains(ids, n.ID) {
			continue
		}
		if address := b.nodeAddress(n); !hasAddress(masters, address) {
			backends, ids = append(backends, b.backendAt(address)), append(ids, n.ID)
		}
	}
	replies, _ := j.askAsPool(backends, "CLUSTER", "NODES")
	for i, reply := range replies {
		table := tableIn(reply)
		own := table.Myself()
		if own == nil || own.ID != ids[i] || !slices.ContainsFunc(known, func(m holder) bool { return table.ByID(m.ID) != nil }) {
			continue
		}
		info, _ := j.askAsPool(backends[i:i+1], "INFO", "keyspace")
		hasKeys := wire.IsError(info[0]) || nodeinfo.Parse(string(wire.Text(info[0]))).Keys() > 0
		found = append(found, holder{backends[i], own, !own.IsReplica() && (hasKeys || own.Slots.Len() > 0)})
	}
	return found
}

// askAsPool returns the replies of some servers to a request of the pool's own user: a client's user may lack the permission.
func (j *job) askAsPool(backends []*backend.Backend, words ...string) ([][]byte, []backend.Refusal) {
	e := newSubrequest(nil, true, wire.Words(words...)...)
	e.kind = &backend.Kind{Proto: 2}
	return j.askEach(backends, e)
}

// tableIn reads a reply to CLUSTER NODES. It returns nil for an error.
func tableIn(reply []byte) nodetable.Table {
	if wire.IsError(reply) {
		return nil
	}
	table, _ := nodetable.Parse(string(wire.Text(reply)))
	return table
}

// passOn reports whether a target of a resharding is a source, too.
func (h holders) passOn() bool {
	return slices.ContainsFunc(h.all, func(m holder) bool { return m.target && len(m.Migrating) > 0 })
}

// targets returns the masters that may have got keys from others.
func (h holders) targets() (list []*backend.Backend) {
	for _, m := range h.all {
		if m.target {
			list = append(list, m.Backend)
		}
	}
	return list
}

// targetsSince returns the masters that have become targets, or have got slots, since the masters were asked before.
func (h holders) targetsSince(before holders) (list []*backend.Backend) {
	for _, m := range h.all {
		isNew := m.target
		if at := indexOfHolder(before.all, m.ID); at >= 0 {
			was := before.all[at]
			both := was.Slots
			both.AddAll(&m.Slots)
			isNew = m.target && !was.target || both != was.Slots
		}
		if isNew && !m.IsReplica() {
			list = append(list, m.Backend)
		}
	}
	return list
}

// problem returns the error for a command that has to reach all keys and cannot, else nil.
func (h holders) problem() []byte {
	switch {
	case h.stranger != "":
		return wire.Line("-TRYAGAIN the server at " + h.stranger + " is no longer the master that the cluster had there")
	case h.missing != "":
		return wire.Line("-TRYAGAIN keys have been migrated to the node " + h.missing + ", which does not answer: " +
			"start it. If its data is lost, kvorum cluster fix --fix-with-unreachable-masters closes its slots")
	}
	return h.failure // whatever answers there by now has not shown who it is
}

func indexOfHolder(all []holder, id string) int {
	return slices.IndexFunc(all, func(m holder) bool { return m.ID == id })
}

func hasAddress(list []*backend.Backend, address string) bool {
	return slices.ContainsFunc(list, func(p *backend.Backend) bool { return p.Address() == address })
}

func overlap(a, b *slot.Set) bool {
	for i := range a {
		if a[i]&b[i] != 0 {
			return true
		}
	}
	return false
}

// nodeAddress returns where the proxy reaches a node of CLUSTER NODES.
func (b *loopPool) nodeAddress(n *nodetable.Node) string {
	return b.locate(net.JoinHostPort(strings.Trim(n.Host, "[]"), strconv.Itoa(n.Port)))
}

// locate returns where the proxy reaches the node of a cluster that other nodes name by an address.
func (b *loopPool) locate(address string) string {
	if n := b.loop.proxy.node; n != nil && n.locate != nil {
		return n.locate(address)
	}
	return address
}

// currentHolders does what awaitHolders does, and waits until the layout has the slots that have moved. It returns that layout,
// and an error reply if not all keys can be reached.
func (j *job) currentHolders() (h holders, l *layout, problem []byte) {
	b := j.loopPool
	until := b.group.WaitDeadline(j.loop.now())
	for try := 0; ; try++ {
		l = b.layout
		h = j.awaitHolders(false)
		switch problem = h.problem(); {
		case j.canceled:
			return h, l, errGone
		case problem != nil || b.layout.sharedStamp != l.sharedStamp || !h.stale:
			return h, b.layout, problem
		case j.loop.now() >= until:
			return h, l, []byte(errMoving)
		}
		b.pool.refreshMasters()
		j.pause(try, until, l)
	}
}

// gainedSince reports whether a master may have got keys from another one since the masters were asked before.
func (m holder) gainedSince(before holders) bool {
	at := indexOfHolder(before.all, m.ID)
	if at < 0 || m.target {
		return m.target || before.all != nil
	}
	both := before.all[at].Slots
	both.AddAll(&m.Slots)
	return both != before.all[at].Slots
}

// lostSince reports whether a master may have given keys to another one since the masters were asked before.
func (m holder) lostSince(before holders) bool {
	both, migrates := m.Slots, len(m.Migrating) > 0
	if at := indexOfHolder(before.all, m.ID); at >= 0 {
		both.AddAll(&before.all[at].Slots)
		migrates = migrates || len(before.all[at].Migrating) > 0
	}
	return migrates || both != m.Slots
}
