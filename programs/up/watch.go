package up

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// slotsEvery is the shortest time between two lines about moved slots: a resharding moves many.
const slotsEvery = 2 * time.Second

// watcher compares what the nodes say with what they said before.
type watcher struct {
	before     []state
	owners     [slot.Count]string // master that serves a slot, as last told
	reportedAt time.Time          // when moved slots were last reported
	trouble    bool               // some node is not healthy
	since      time.Time          // begin of the trouble
}

func (w *watcher) begin(r *run) {
	w.before = states(r)
	w.owners = owners(w.before)
}

func states(r *run) []state {
	list := make([]state, len(r.nodes))
	for i, n := range r.nodes {
		list[i] = n.seen
	}
	return list
}

// compare reports what has changed since the last call.
func (w *watcher) compare(r *run) {
	trouble, all := false, "all nodes"
	for i, n := range r.nodes {
		old, now := &w.before[i], &n.seen
		if n.stays {
			all = "all running nodes"
		}
		if now.trouble != "" {
			trouble = trouble || !n.stays
		}
		if silent(now) || !n.hasData() {
			if silent(now) && !silent(old) && !n.ended() {
				r.event("%d %s", n.port, now.trouble)
			}
			if silent(now) {
				now.master = old.master // a node that is silent keeps its role
			}
			continue
		}
		compareGroup(r, n, old)
		if now.loading {
			now.master = old.master // look does not read the role of a node that is loading
			continue
		}
		if now.broken && now.master != 0 {
			now.master = old.master // a candidate reports a master that it only copies from, or itself
			continue
		}
		switch {
		case old.master == now.master:
		case now.master == 0 && r.d.Kind == replication && n.isRemoved():
			r.event("%d was removed from the deployment", n.port)
			r.keepRole(n)
		case now.master == 0:
			r.event("%d was promoted to master, replacing %d", n.port, old.master)
			r.keepRole(n)
		default:
			r.event("%d is now a replica of %d", n.port, now.master)
			r.keepRole(n)
		}
	}
	w.before = states(r)
	w.compareSlots(r)
	trouble = trouble || w.trouble && r.jointTrouble() != "" // a failover is no trouble by itself, but what it leaves may prolong one
	if trouble && !w.trouble {
		w.since = time.Now()
	}
	if !trouble && w.trouble {
		r.event("%s are healthy again, after %.1f s", all, time.Since(w.since).Seconds())
	}
	w.trouble = trouble
}

// compareGroup reports when a server begins to refuse writes or ceases to count for min-sync-replicas, and when a master has a new warning.
func compareGroup(r *run, n *node, old *state) {
	now := &n.seen
	if now.broken && !old.broken {
		r.event("%d %s", n.port, now.trouble)
	}
	if now.warning != "" && now.warning != old.warning {
		r.event("%d %s", n.port, now.warning)
	}
}

func silent(s *state) bool {
	return s.trouble == unresponsive || s.trouble == notRunning || s.trouble == locked
}

// keepRole makes a node begin with its new role the next time. Nodes of a cluster and those that Sentinels
// watch do so by themselves.
func (r *run) keepRole(n *node) {
	if r.d.Kind != replication {
		return
	}
	if _, err := n.ask("CONFIG", "REWRITE"); err != nil {
		r.event("%d cannot save its new role: %v", n.port, err)
	}
}

// savedRoles returns the master with which each server has started, where keepRole has to save another. A group saves its own.
func (r *run) savedRoles() map[*node]int {
	roles := map[*node]int{}
	for _, n := range r.nodes {
		if r.d.Kind == replication && !r.d.Sync && n.hasData() {
			roles[n] = n.nextMaster()
		}
	}
	return roles
}

// keepRolesAtStart saves the roles that an operator changes while the start waits, and updates saved.
func (r *run) keepRolesAtStart(saved map[*node]int) {
	for n, master := range saved {
		if !silent(&n.seen) && !n.seen.loading && n.seen.master != master {
			saved[n] = n.seen.master
			r.keepRole(n)
		}
	}
}

// compareSlots reports which slots are served by another master than before.
func (w *watcher) compareSlots(r *run) {
	if !r.d.isCluster() || time.Since(w.reportedAt) < slotsEvery {
		return
	}
	now := owners(w.before)
	type move struct{ from, to string }
	moved := map[move]*slot.Set{}
	for s := range slot.Count {
		if now[s] == "" || now[s] == w.owners[s] {
			continue
		}
		m := move{w.owners[s], now[s]}
		if moved[m] == nil {
			moved[m] = &slot.Set{}
		}
		moved[m].Add(s)
		w.owners[s] = now[s]
	}
	if len(moved) == 0 {
		return
	}
	w.reportedAt = time.Now()
	for _, m := range slices.SortedFunc(maps.Keys(moved), func(a, b move) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to)) }) {
		set := moved[m]
		r.event("%s now serves %d slots, previously on %s: %s", m.to, set.Len(), cmp.Or(m.from, "no node"), ranges(set))
	}
}

// ranges names the first ranges of a set.
func ranges(set *slot.Set) string {
	const limit = 3
	text := ""
	for i, r := range set.Ranges() {
		if i == limit {
			return text + " ..."
		}
		if i > 0 {
			text += " "
		}
		if r.First == r.Last {
			text += fmt.Sprint(r.First)
		} else {
			text += fmt.Sprintf("%d-%d", r.First, r.Last)
		}
	}
	return text
}

// owners returns the master of each slot: its port, or the address of a node on another host. A node knows
// best which slots it serves itself; if two claim a slot, the later epoch counts.
func owners(views []state) (list [slot.Count]string) {
	lines := map[string]*nodetable.Node{}
	for i := range views {
		for j := range views[i].cluster {
			n := &views[i].cluster[j]
			if known := lines[n.ID]; known == nil || n.Is("myself") {
				lines[n.ID] = n
			}
		}
	}
	var epochs [slot.Count]uint64
	for _, n := range lines {
		for s := n.Slots.Next(0); s < slot.Count; s = n.Slots.Next(s + 1) {
			if list[s] == "" || n.Epoch > epochs[s] {
				list[s], epochs[s] = strings.TrimPrefix(n.Address(), host+":"), n.Epoch
			}
		}
	}
	return list
}
