// Package sentinel decides how a Sentinel watches masters and replaces those that fail. It is a pure
// machine: it gets events and the time, and returns what to do, which package nodes/sentinel
// carries out. A simulation uses the same driver as the program.
//
//	links, peers, clients ─► Step, Tick, Vote, Monitor … ─► rules ─► Take(): outputs ─► driver
//
// A Watch is one monitored master: its settings, the node that is master now, the replicas, the
// other Sentinels that watch it, and the failover under way. A Node is one data server. Its role
// may change, and so may the process at its address: identity.go decides whether that belongs to the
// deployment. A Peer is another Sentinel as one Watch knows it.
//
// A Link is a connection. Each Node has two, one for commands and one for messages. All Watches
// share the one link to a Sentinel.
//
// # Who may call what
//
// A Machine belongs to one goroutine at a time. After each call of a method that takes the time,
// the driver calls Take and carries out the outputs, as package machine says: it saves Lines when Version has grown,
// and holds back those requests that need the saved state.
//
// # Invariants
//
//	S1  A Sentinel votes once per epoch and master, across restarts: a vote leaves after it was saved.
//	S2  Epochs only grow.
//	S3  No failover begins by itself without the quorum and a majority.
//	S4  Sentinels that can reach each other name one master in the end.
//	S5  A replica without data, or with older data, is not promoted while a better one can be.
//	S6  A replica that has not replicated since its start is promoted only after the master has had time to come back.
//	S7  A server that is known to be unrelated gets no order, is not believed, and counts as down.
//	S8  SENTINEL FAILOVER of a responding master promotes only a replica that has all its writes: see fence.go.
//	S9  No server is told to replicate itself, and none on another host to replicate a loopback address: see alias.go.
//
// The package must not open sockets or files, read a clock, start goroutines, or resolve names.
// All times are monotonic, in milliseconds.
package sentinel
