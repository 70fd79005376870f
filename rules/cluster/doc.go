// Package cluster decides what a node of a Redis Cluster does. It speaks and behaves like a Redis
// node, in one ring with real ones.
//
//	packets, connections, time ──► Machine ──► Output: save, packets, connections, role, notices
//	CLUSTER commands ────────────► Machine ──► View: who serves which slot
//
// Every node connects to every other one. It sends a Ping through its own connection, and the other
// node answers with a Pong on the same one; so there are two connections for each pair. Every packet
// tells which slots the sender serves and under which epoch: the claim with the higher epoch counts.
//
//	files
//	state.go         what a node knows
//	receive.go       packets that come in
//	links.go         connections, pings
//	gossip.go        what nodes say about others
//	address.go       where nodes are
//	ban.go           nodes that were removed
//	roster.go        the same in large clusters, in fewer bytes
//	massfailure.go   fewer packets and redials when many nodes notice a failure
//	ownership.go     slots and epochs
//	failure.go       who is down; whether the cluster works
//	election.go      a replica replaces its master; votes
//	manual.go        a replica is told to do so: manual failover
//	lease.go         for how long a master takes writes
//	promise.go       for how long this node has let others do so
//	dataage.go       how old a replica's data are
//	restart.go       a replica that has restarted waits for its master
//	missingslots.go  slots whose keys a replica lacks
//	orphans.go       a replica moves to a master without one
//	spread.go        planned failovers that spread the masters over hosts or zones
//	dataloss.go      a master that has lost its data
//	yield.go         a master that answers, but cannot serve
//	group.go         shards with min-sync-replicas
//	fastfailover.go  repl-fast-failover: a crash is suspected before the node timeout
//	silence.go       the same for a host that is lost
//	site.go          the roles of nodes in two sites
//	fence.go         generations
//	standby.go       how far a standby has caught up; sites in INFO and nodes.conf
//	outage.go        a shard whose active nodes have all crashed waits for its standbys
//	move.go          slots that servers move with their keys
//	nodesconf.go     nodes.conf and CLUSTER NODES
//	manage.go        CLUSTER commands that change something
//	view.go          what commands and CLUSTER SLOTS need to know
//	debug.go         disturbs the bus for tests
//
// C1: a master votes at most once per epoch; its vote is on disk before anybody sees it. C2: epochs
// only grow. C3: a master that does not see a majority of the masters takes no writes after the node
// timeout. C4: owner[s] is the only node whose slots contain s. C5: a replica that is told to take over
// from a master that works has all writes of this master. C6: a replica that was elected takes writes only when its old
// master has stopped, if both count the same voters (lease.go).
//
// Times are milliseconds of a clock that never jumps, and not 0, which means never. The package must
// not read clocks, sockets or files, and must not see data. The driver calls Machine under one lock.
package cluster
