package quorum

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/base/slot"
	"kvorum/internal/child"
)

// The steps of the operator that add and remove servers and shards.

// manage runs kvorum cluster on the host of a node, and returns the end of its output if it has failed. Faults go on meanwhile.
func (o *operator) manage(at *node, args ...string) (failure string) {
	var log child.Log
	process := o.spawn(at.machine, &log, slices.Concat([]string{"cluster"}, args, []string{"--yes"})...)
	o.until(fmt.Sprint("kvorum cluster ", args, " ends"), func() string { return unless(!process.Alive(), "it says:\n%s", log.Tail()) })
	output := strings.TrimSpace(log.Text())
	last := output[strings.LastIndexByte(output, '\n')+1:]
	o.note("kvorum cluster %s: status %d, %s", strings.Join(args, " "), process.ExitCode(), last)
	return unless(process.ExitCode() == 0, "status %d: %s", process.ExitCode(), last)
}

// insist is until for actions that are too costly to repeat at each poll.
func (o *operator) insist(what string, attempt func() string) {
	o.t.Helper()
	var triedAt time.Time
	missing := ""
	o.until(what, func() string {
		if time.Since(triedAt) > time.Second/2 {
			missing = attempt()
			triedAt = time.Now()
		}
		return missing
	})
}

// newNode returns an empty node for a shard: one that was removed from the cluster, or else a new one.
func (o *operator) newNode(sh *shard) *node {
	i := slices.IndexFunc(o.spares, func(spare *node) bool {
		return !slices.ContainsFunc(sh.nodes, func(n *node) bool { return n.machine == spare.machine })
	})
	if i < 0 {
		return o.startNode(o.freeMachine(sh))
	}
	n := o.spares[i]
	o.spares = slices.Delete(o.spares, i, i+1)
	o.note("%s is reset, to be added again", n)
	o.order(n, "CLUSTER RESET HARD") // the other nodes refuse its old ID for a minute
	for name, value := range o.settings {
		if name == "min-sync-replicas" || name == "replica-serve-stale-data" {
			o.set(n, name, value)
		}
	}
	return n
}

// isAlone reports whether a node knows no other one.
func (n *node) isAlone() bool { return strings.Count(n.ask("CLUSTER NODES"), "\n") == 1 }

// addMember adds a replica at a new address.
func (o *operator) addMember(sh *shard) {
	if o.topology != clustered {
		n := o.startNode(o.freeMachine(sh), o.awaitMaster(sh).replicaOf())
		o.note("%s is new", n)
		n.fresh = true
		sh.nodes = append(sh.nodes, n)
		return
	}
	n := o.newNode(sh)
	o.insist(fmt.Sprint(n, " is a replica"), func() string {
		master := sh.master()
		switch {
		case master == nil:
			return "there is no master"
		case n.isAlone():
			return o.manage(master, "add-node", n.address(), master.address(), "--replica", "--master-id", master.id())
		}
		// A fault has interrupted add-node, which takes only nodes that are alone.
		return errorIn(n.ask("CLUSTER REPLICATE " + master.id()))
	})
	sh.nodes = append(sh.nodes, n)
}

// removeMember takes a server out of its group in order.
func (o *operator) removeMember(sh *shard, n *node) {
	if o.topology == clustered {
		o.deleteNode(sh, n)
		return
	}
	o.switchOver(sh, n)
	o.stop(n)
	o.forget(sh, n)
}

// forget removes a server that is down for good from its group.
func (o *operator) forget(sh *shard, n *node) {
	sh.nodes = sh.without(n)
	o.discard(n)
	if o.topology == clustered {
		return // del-node does the rest
	}
	o.insist(fmt.Sprint(n, " is no member"), func() string {
		master := sh.master()
		if master == nil {
			return "there is no master"
		}
		if info := master.ask("INFO replication"); strings.Contains(info, "sync_promise:holds") && !strings.Contains(info, fmt.Sprintf(",port=%d,", n.port)) {
			return ""
		}
		reply := master.ask("SYNCGROUP FORGET " + n.address())
		o.note("SYNCGROUP FORGET %s at %s: %s", n, master, reply)
		return errorIn(reply)
	})
}

// deleteNode removes a node that runs from the cluster, and keeps it as a spare.
func (o *operator) deleteNode(sh *shard, n *node) {
	o.awaitReachable(n)
	id := n.id()
	o.insist(fmt.Sprint(n, " is deleted"), func() string {
		if served := n.slots(); served.Len() > 0 {
			o.switchOver(sh, n)
		}
		return o.tryDelete(n, id)
	})
	sh.nodes = sh.without(n)
	o.awaitReachable(n)
	if !n.isAlone() { // del-node has not reached it
		o.order(n, "CLUSTER RESET")
	}
	o.spares = append(o.spares, n)
}

// tryDelete calls del-node at a node that still knows an ID, and says why that is not the last time.
func (o *operator) tryDelete(gone *node, id string) string {
	for _, n := range o.nodes() {
		known := n.ask("CLUSTER NODES")
		switch {
		case n == gone:
		case errorIn(known) != "":
			return fmt.Sprint(n, " says ", known)
		case strings.Contains(known, id+" "+gone.host) || strings.Contains(known, id+" :"):
			return fmt.Sprint(n, " knows it. ", o.manage(n, "del-node", n.address(), id))
		}
	}
	return ""
}

// replaceMember adds a server, and removes another one when the new one counts.
func (o *operator) replaceMember(sh *shard) {
	old := pick(o.random, sh.nodes)
	o.addMember(sh)
	o.until("the new server counts", func() string {
		info := sh.nodes[len(sh.nodes)-1].info()
		return unless(info["sync_promise"] == "holds", "it says %q", info["sync_promise_reason"])
	})
	o.removeMember(sh, old)
}

// replaceDeadMember loses a machine for good, and adds another one.
func (o *operator) replaceDeadMember(sh *shard) {
	n := o.chooseVictim(sh)
	o.awaitReachable(n)
	id := n.id()
	o.kill(n)
	o.forget(sh, n)
	if o.topology == clustered {
		o.insist(fmt.Sprint(n, " is deleted"), func() string { return o.tryDelete(n, id) })
	}
	o.addMember(sh)
}

// addShard adds a master with two replicas, and gives it its part of the slots.
func (o *operator) addShard(old *shard) {
	sh := &shard{}
	first := o.newNode(sh)
	o.insist(fmt.Sprint(first, " is a master of the cluster"), func() string {
		if !first.isAlone() {
			return ""
		}
		at := o.awaitMaster(old)
		failure := o.manage(at, "add-node", first.address(), at.address())
		if strings.Contains(failure, "FUNCTION FLUSH") {
			failure += " FUNCTION FLUSH says " + first.ask("FUNCTION FLUSH")
		}
		return failure
	})
	sh.nodes = []*node{first}
	o.shards = append(o.shards, sh)
	o.addMember(sh)
	o.addMember(sh)
	o.awaitWhole()
	o.insist("the new master has slots", func() string {
		at := o.awaitMaster(sh)
		return o.manage(at, "rebalance", at.address(), "--use-empty-masters", "--resume", "--force") // toggle-aof makes shards differ
	})
}

// removeShard gives the slots of a shard to the others, and deletes its nodes.
func (o *operator) removeShard(sh *shard) {
	others := slices.DeleteFunc(slices.Clone(o.shards), func(other *shard) bool { return other == sh })
	o.insist("the shard is drained", func() string {
		served := 0
		for _, other := range others {
			slots := o.awaitMaster(other).slots()
			served += slots.Len()
		}
		if served == slot.Count {
			return ""
		}
		at := o.awaitMaster(pick(o.random, others))
		return fmt.Sprint("the others have ", served, " slots. ", o.manage(at, "drain", at.address(), o.awaitMaster(sh).id(), "--resume", "--force"))
	})
	for len(sh.nodes) > 0 {
		replicas := sh.without(sh.master()) // the replicas of a deleted master would follow another one
		o.deleteNode(sh, append(replicas, sh.nodes...)[0])
	}
	o.shards = others
}
