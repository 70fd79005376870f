package quorum

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"kvorum/test/peer"
)

// The steps of the operator, as docs/ops describes them. A fault may spoil any action, so each one is repeated until it has worked.
// resize_test.go has the steps that add and remove servers, and persistence_test.go those that change persistence.

// step is something that the manual allows.
type step struct {
	name     string
	harm     harm
	alone    bool                              // no fault overlaps the step: the promise does not hold during it, or too few members would be left
	empties  bool                              // the step deletes all keys
	possible func(o *operator, sh *shard) bool // nil: always
	take     func(o *operator, sh *shard)
}

// upgrade is the first step in a deployment of an earlier release.
var upgrade = step{name: "upgrade", harm: losesMemory, take: (*operator).upgradeAll}

var steps = []step{
	{name: "switchover", take: func(o *operator, sh *shard) { o.switchOver(sh, o.awaitMaster(sh)) }},
	{name: "switchover-and-restarts", harm: losesMemory, take: (*operator).switchOverAndRestart},
	{name: "restart", harm: losesMemory, take: func(o *operator, sh *shard) { o.restart(o.chooseVictim(sh)) }},
	{name: "stale-replicaof", harm: losesMemory, possible: notClustered, take: (*operator).restartWithStaleMaster},
	{name: "restart-without-setting", harm: losesMemory, take: (*operator).restartWithoutSetting},
	{name: "restart-all", harm: losesMemory, possible: persistent, take: func(o *operator, _ *shard) { o.restart(o.nodes()...) }},
	{name: "remove-group-file", harm: losesDisk, take: (*operator).removeGroupFile},
	{name: "off-and-on", alone: true, take: (*operator).turnOffAndOn},
	{name: "raise", possible: canRaise, take: func(o *operator, _ *shard) { o.configure("min-sync-replicas", "2") }},
	{name: "lower", possible: isRaised, take: func(o *operator, _ *shard) { o.configure("min-sync-replicas", "1") }},
	{name: "lower-while-down", alone: true, possible: isRaised, take: (*operator).lowerWhileDown},
	{name: "stale-data", take: (*operator).toggleStaleData},
	{name: "maxclients", harm: losesMemory, take: (*operator).exhaustClients},
	{name: "rewrite", possible: persistent, take: (*operator).rewrite},
	{name: "save", take: (*operator).save},
	{name: "toggle-aof", possible: notPersistent, take: (*operator).toggleAOF},
	{name: "suspend-aof", alone: true, possible: persistent, take: (*operator).suspendAOF},
	{name: "change-dir", alone: true, take: (*operator).changeDir},
	{name: "flushall", empties: true, take: (*operator).flush},
	{name: "function-load", take: (*operator).loadFunctions},
	{name: "add-member", possible: canGrow, take: (*operator).addMember},
	{name: "remove-member", harm: losesDisk, possible: canShrink, take: func(o *operator, sh *shard) { o.removeMember(sh, pick(o.random, sh.nodes)) }},
	{name: "replace-member", harm: losesDisk, take: (*operator).replaceMember},
	{name: "replace-dead-member", harm: losesDisk, possible: canShrink, take: (*operator).replaceDeadMember},
	{name: "add-shard", possible: hasShards(shards), take: (*operator).addShard},
	{name: "drain", harm: losesDisk, possible: hasShards(shards + 1), take: (*operator).removeShard},
}

func notClustered(o *operator, _ *shard) bool  { return o.topology != clustered }
func persistent(o *operator, _ *shard) bool    { return o.persistence != noAOF }
func notPersistent(o *operator, _ *shard) bool { return o.persistence == noAOF }
func isRaised(o *operator, _ *shard) bool      { return o.needed() == 2 }
func canGrow(_ *operator, sh *shard) bool      { return len(sh.nodes) < siteHosts-1 }
func canShrink(o *operator, sh *shard) bool    { return len(sh.nodes)-1 > o.needed() }

func canRaise(o *operator, _ *shard) bool {
	return o.needed() == 1 && !slices.ContainsFunc(o.shards, func(sh *shard) bool { return len(sh.nodes) < 3 })
}

func hasShards(count int) func(*operator, *shard) bool {
	return func(o *operator, _ *shard) bool { return len(o.shards) == count }
}

// switchOver holds planned failovers until a server is not the master of its shard.
func (o *operator) switchOver(sh *shard, from *node) {
	if o.async {
		o.switchOverAsync(sh, from)
		return
	}
	var triedAt time.Time
	reply := "none was tried"
	o.until(fmt.Sprint("a replica takes over from ", from), func() string {
		master := sh.master()
		switch {
		case master != nil && master != from && master.info()["sync_promise"] == "holds":
			return ""
		case master == from && time.Since(triedAt) > 2*time.Second:
			reply = o.orderFailover(from, pick(o.random, sh.without(from)))
			triedAt = time.Now()
		}
		return "the last order had the reply: " + reply
	})
}

// switchOverAndRestart holds a planned failover, and restarts the old and the new master in any order.
func (o *operator) switchOverAndRestart(sh *shard) {
	old := o.awaitMaster(sh)
	o.switchOver(sh, old)
	both := []*node{old, o.awaitMaster(sh)}
	for _, i := range o.random.Perm(len(both)) {
		o.settle()
		o.awaitAcknowledged(3)
		o.restart(both[i])
	}
}

// orderFailover sends one of the commands for a planned failover, and returns its reply.
func (o *operator) orderFailover(from, to *node) (reply string) {
	at, request := to, "REPLICAOF NO ONE"
	switch choice := o.random.IntN(3); {
	case o.topology == clustered:
		request = []string{"CLUSTER FAILOVER", "CLUSTER FAILOVER", "CLUSTER FAILOVER FORCE"}[choice]
	case o.topology == sentinels && choice > 0:
		reply = ask(pick(o.random, o.sentinels), "SENTINEL", "FAILOVER", "main")
		o.note("SENTINEL FAILOVER: %s", reply)
		return reply
	case o.random.IntN(2) == 0:
		at, request = from, fmt.Sprint("FAILOVER TO ", to.host, " ", to.port, " TIMEOUT 1000")
	}
	reply = at.ask(request)
	o.note("%s at %s: %s", request, at, reply)
	return reply
}

// awaitReachable waits until no fault keeps the operator from some servers.
func (o *operator) awaitReachable(nodes ...*node) {
	o.until("the servers run", func() string {
		return unless(len(where(nodes, (*node).reachable)) == len(nodes), "one of %s does not", nodes)
	})
}

// stop shuts servers down in order, all at once.
func (o *operator) stop(nodes ...*node) {
	o.awaitReachable(nodes...)
	o.note("%s get SIGTERM", nodes)
	var signalledAt time.Time
	for _, n := range nodes {
		n.down = true
	}
	// advanceFault comes before each poll, and leaves servers alone that are down.
	o.until("the servers exit", func() string {
		left := where(nodes, func(n *node) bool { return n.Alive() })
		if time.Since(signalledAt) > 3*time.Second { // a server does not exit while it writes its first AOF
			for _, n := range left {
				_ = n.Terminate() // fails if the process has just ended
			}
			signalledAt = time.Now()
		}
		return unless(len(left) == 0, "%s still run", left)
	})
}

// restart stops servers, and starts them again in any order.
func (o *operator) restart(nodes ...*node) {
	o.stop(nodes...)
	for _, i := range o.random.Perm(len(nodes)) {
		o.start(nodes[i])
		o.advanceFault()
	}
}

// editConfig edits the configuration file of a server, and logs it.
func (o *operator) editConfig(n *node, directive, line string) {
	o.note("the configuration of %s has %q for %s", n, line, directive)
	n.editConfig(directive, line)
}

// restartWithStaleMaster restarts a server with a configuration from a time when any member was the master.
func (o *operator) restartWithStaleMaster(sh *shard) {
	n := o.chooseVictim(sh)
	o.stop(n)
	line := ""
	if former := pick(o.random, sh.nodes); former != n {
		line = former.replicaOf()
	}
	o.editConfig(n, "replicaof", line)
	o.start(n)
}

// restartWithoutSetting restarts a server that has got min-sync-replicas by CONFIG SET only, and sets it again a moment later.
func (o *operator) restartWithoutSetting(sh *shard) {
	n := o.chooseVictim(sh)
	o.stop(n)
	o.editConfig(n, "min-sync-replicas", "")
	o.start(n)
	goal := o.tries.Load() + 30
	o.until("the clients go on", func() string { return unless(o.tries.Load() >= goal, "they hang") })
	o.set(n, "min-sync-replicas", o.settings["min-sync-replicas"])
}

// removeGroupFile does what a server with a damaged group file asks for.
func (o *operator) removeGroupFile(sh *shard) {
	n := o.chooseVictim(sh)
	o.stop(n)
	n.must(os.Remove(n.stateFile()))
	n.fresh = true
	o.start(n)
}

// upgradeAll upgrades one server after the other, as in docs/ops/upgrades.md: in each group the master comes last, after a failover.
func (o *operator) upgradeAll(*shard) {
	o.release = peer.Binary(o.t)
	for _, sh := range o.shards {
		master := o.awaitMaster(sh)
		for _, n := range append(sh.without(master), master) {
			o.switchOver(sh, n)
			o.awaitWhole()
			n.install(o.release)
			o.restart(n)
			o.awaitWhole()
		}
	}
}

// set changes a directive of a server, and of its configuration file.
func (o *operator) set(n *node, name, value string) {
	o.until(fmt.Sprint(n, " has ", name, " ", value), func() string {
		return errorIn(n.do("CONFIG", "SET", name, value)) + errorIn(n.ask("CONFIG REWRITE"))
	})
}

// configure changes a directive of all servers that are not down for long, in each group on the master last.
func (o *operator) configure(name, value string, except ...*node) {
	o.note("CONFIG SET %s %s", name, value)
	o.settings[name] = value
	for _, sh := range o.shards {
		master := sh.master()
		for _, n := range append(sh.without(master), master) {
			if n != nil && !slices.Contains(except, n) {
				o.set(n, name, value)
			}
		}
	}
}

// turnOffAndOn lets clients write without the setting for a while. A failover would lose writes then, and a busy machine can cause
// one, so failure detection is suspended.
func (o *operator) turnOffAndOn(*shard) {
	o.detectFailuresAfter(600 * time.Second)
	o.awaitWhole()
	needed := o.settings["min-sync-replicas"]
	o.note("CONFIG SET min-sync-replicas 0")
	for _, sh := range o.shards {
		master := o.awaitMaster(sh)
		for _, n := range append([]*node{master}, sh.without(master)...) {
			o.set(n, "min-sync-replicas", "0")
		}
	}
	o.awaitAcknowledged(int64(1 + o.random.IntN(50)))
	o.configure("min-sync-replicas", needed)
	o.settle()
	o.detectFailuresAfter(0)
}

// detectFailuresAfter adds to the time after which Sentinels or nodes take a server for down.
func (o *operator) detectFailuresAfter(extra time.Duration) {
	for _, s := range o.sentinels {
		o.until("a Sentinel takes another timeout", func() string {
			return errorIn(ask(s, "SENTINEL", "SET", "main", "down-after-milliseconds", fmt.Sprint(downAfterMs+extra.Milliseconds())))
		})
	}
	if o.topology == clustered {
		for _, n := range o.nodes() {
			o.set(n, "cluster-node-timeout", fmt.Sprint(nodeTimeoutMs+extra.Milliseconds())) // also in the file, or a restart brings the long one back
		}
	}
}

// lowerWhileDown lowers min-sync-replicas because a replica is down. It comes back later with the new number.
func (o *operator) lowerWhileDown(sh *shard) {
	n := pick(o.random, sh.without(o.awaitMaster(sh)))
	o.set(n, "min-sync-replicas", "1") // only the master's value counts
	o.stop(n)
	o.configure("min-sync-replicas", "1", n)
	o.awaitWrites()
	o.start(n)
}

func (o *operator) toggleStaleData(*shard) {
	value := "no"
	if o.settings["replica-serve-stale-data"] == "no" {
		value = "yes"
	}
	o.configure("replica-serve-stale-data", value)
}

// exhaustClients keeps a replica at maxclients while the master restarts, whose election needs the answer of each replica.
func (o *operator) exhaustClients(sh *shard) {
	master := o.awaitMaster(sh)
	n := pick(o.random, sh.without(master))
	defer n.release()
	o.until(fmt.Sprint(n, " is at maxclients"), func() string {
		for n.reachable() {
			c, err := n.connect()
			if err != nil {
				return err.Error()
			}
			n.idle = append(n.idle, c)
			if v, err := c.Do("PING"); err != nil || strings.Contains(text(v), "max number of clients") {
				return ""
			}
			n.admin = c
		}
		return "it is down or paused"
	})
	o.note("%s is at maxclients", n)
	o.restart(master)
	o.awaitFaultEnd()
	o.awaitWrites()
}

// rewrite lets all servers of a group rewrite their AOF at once.
func (o *operator) rewrite(sh *shard) {
	for _, n := range sh.nodes {
		o.note("BGREWRITEAOF at %s: %s", n, n.ask("BGREWRITEAOF")) // one may be under way
		o.advanceFault()
	}
}

// atMasters repeats a write until the master of each shard has acknowledged it, and returns how many attempts have failed.
func (o *operator) atMasters(words ...string) (failed int) {
	for _, sh := range o.shards {
		o.until(fmt.Sprint("a master acknowledges ", words[0]), func() string {
			master := sh.master()
			if master == nil {
				return "there is no master"
			}
			reply := errorIn(master.do(words...))
			if reply != "" && !strings.HasPrefix(reply, "-NOREPLICAS") && !strings.HasPrefix(reply, "-READONLY") {
				failed++
			}
			return reply
		})
	}
	return failed
}

// flush deletes all keys. An attempt with an unknown outcome may take effect until the group is whole again. It is recorded as if it
// had: if it has not, the checker puts it right before the attempt that was acknowledged.
func (o *operator) flush(*shard) {
	began := o.now()
	failed := o.atMasters("FLUSHALL")
	o.recordFlush(began)
	o.note("FLUSHALL is acknowledged; %d attempts have an unknown outcome", failed)
	if failed > 0 {
		o.settle()
	}
	for range failed {
		o.recordFlush(began)
	}
}

func (o *operator) loadFunctions(*shard) {
	o.version++
	o.atMasters("FUNCTION", "LOAD", "REPLACE", library(o.version))
	o.note("version %d of the functions is loaded", o.version)
}
