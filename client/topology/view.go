// Package topology follows, in the background, which server is the master of what: by asking Sentinels, by asking the nodes
// of a cluster, or for fixed masters whose replicas are wanted.
//
//	Sentinels, nodes ◄── questions ── Follower ── Options.Changed ──► View
//	                                     ▲
//	                                   PollNow: a request has failed or was redirected
//
// A Follower asks about once a second, and every 20 ms while PollNow is called. One goroutine owns all of its state. Each
// question has a goroutine of its own, which hands the answer to the owner.
//
//  1. A View never changes after it is published.
//  2. The owner never waits for the network, and a server has at most one question open: a server that hangs delays
//     nothing.
//  3. A lower epoch replaces a higher one only if the deployment was set up anew, which takes some seconds to believe.
//  4. The newest View stays when nobody answers. Problem says so.
//  5. The log has each change of a master, and each problem once.
//
// Settled is the other half of the package: one poll of all processes of a deployment, which says whether it has converged.
// Programs that assess a deployment in their own way use AskAll, AskNodes and AskMaster.
//
// The package must not know the clients of the proxy, or how to log in: it gets its connections from Options.
package topology

import (
	"context"
	"slices"
	"time"

	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/client/resolve"
)

// Node is a server.
type Node struct {
	Address string        // HOST:PORT or path of a Unix socket
	Zone    string        // availability_zone of INFO; "" if it has none, and without Options.Replicas
	Lag     time.Duration // how old the data of a replica may be, as far as one measurement a second shows
}

// Shard is a master with its replicas.
type Shard struct {
	Name     string // the Sentinels' name of the master, the ID of the node, or the address of the fixed server
	Master   Node   // Address is "" while no master is known
	Replicas []Node // only with Options.Replicas: those that are connected, synchronized, not down and at the active site, sorted by address
	// Standbys are the addresses of the replicas that answer and have the master's data, however old, also if they have lost their
	// connection to it. They are sorted, and found only with Options.Replicas.
	Standbys []string
	// Candidates are the addresses of the replicas that the Sentinels or the cluster list and do not take for down: one of them is
	// promoted in a failover. They are sorted, and found only with Options.Candidates.
	Candidates []string
}

// View says where the masters are. It is never changed after it is published.
type View struct {
	// Shards are in the order of Options.Names for Sentinels, and of Options.Seeds for fixed servers. In a cluster they
	// are the masters that have slots, ordered by their lowest slot.
	Shards []Shard
	// Slots has for each of the 16384 slots of a cluster 1 + the index of its shard, or 0 if nobody serves the slot. It
	// is nil without a cluster.
	Slots []uint16
	// Spares are the addresses of a cluster's masters without slots that are not down. They are sorted, and found only with Options.Candidates.
	Spares []string
}

// Options say what a Follower follows.
type Options struct {
	Seeds []string // addresses of Sentinels, of cluster nodes, or of the fixed servers
	Names []string // Sentinels: the masters to follow
	// Memory is that of an earlier Follower, or empty. Its cluster is followed if the seeds are the same, even if they have left it. Its
	// Sentinels and masters count while no seed answers, if a seed is in common.
	Memory Memory
	// ReplID may be "". If several seeds of FollowReplication are masters, it prefers one that has or had this replication ID.
	ReplID string
	// SeedsMayMove says that the seeds are host names. If all lead to one other cluster than that of Memory, they were pointed to it.
	SeedsMayMove bool
	// Known has for each of Names the address that the file gives; it may be nil. If the Sentinels know no master of
	// the name, the master is the one that has or had this address as master or replica.
	Known      []string
	Replicas   bool // also find replicas, their lag and zone
	Candidates bool // also tell Shard.Candidates, for which no replica is asked anything

	// DialServer and DialSentinel return a connection that is logged in and has its time limit. Several goroutines call
	// them at the same time.
	DialServer   func(ctx context.Context, address string) (*client.Conn, error)
	DialSentinel func(ctx context.Context, address string) (*client.Conn, error)

	// Changed is called from one goroutine at a time, with the first view and then whenever masters, slots or replicas
	// differ; with Replicas also when lags were measured anew, about once a second. The Follower waits for it.
	Changed func(*View)
	Log     *logx.Logger // nil: no log
	Title   string       // begins each line of the log, such as "Pool shop"

	// Prefetch, if not nil, is regularly told the hosts of the masters and candidates, to resolve them in advance. It must not wait.
	Prefetch func(hosts ...string)

	Resolver *resolve.Resolver // compares host names; nil for the operating system's
}

// equal reports whether two views say the same.
func (v *View) equal(other *View) bool {
	return slices.Equal(v.Slots, other.Slots) && slices.Equal(v.Spares, other.Spares) && slices.EqualFunc(v.Shards, other.Shards, func(a, b Shard) bool {
		return a.Name == b.Name && a.Master == b.Master && slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.Standbys, b.Standbys) &&
			slices.Equal(a.Candidates, b.Candidates)
	})
}
