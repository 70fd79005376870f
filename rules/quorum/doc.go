// Package quorum decides who may be the master of servers that have min-sync-replicas, and what this master may confirm.
// Such servers form a group. Sentinels, a cluster or an operator say which server shall be the master; the group holds an
// election, gives this server the newest data, and keeps every older master from confirming anything.
//
//	Lead ─► PreVote ─────► prepare ─► wait for leases ─► fetch the newest data ─► new term ─► members poll, and follow
//	        would enough   those who answer leave
//	        answer?        all older masters
//
// A group has n members, and k is min-sync-replicas. A write needs k+1 of them, an election n−k, so the two always have a
// member in common. Package rules/repl moves the data; this package tells it which replication ID it may accept.
//
//	state.go        what outlives the process
//	message.go      what members send each other
//	action.go       events and actions
//	status.go       what INFO shows
//
//	elect.go        the steps and decisions of an election, on both sides
//	campaign.go     a candidate's requests, and the answers
//	follow.go       a server that is not the master
//	lead.go         the master begins its term, and changes the list of members
//	tally.go        the master counts what the members have
//	commit.go       what is committed
//	progress.go     when a commit has taken too long, and when writers wait
//	release.go      when a held reply may leave
//
//	start.go        what a start concludes
//	rank.go         how new loaded data are
//	intact.go       whose AOF can be trusted
//	restartwait.go  when intact members elect without the others
//	resign.go       a restarted master leaves the election to the others
//
//	exclude.go      the master goes on without members that are gone
//	salvage.go      an operator forces an election without a quorum
//	leave.go        a server leaves its group
//	probe.go        whether members reach each other
//	shard.go        the group of a shard in a cluster
//	outage.go       an election recovers from the standby site
//	witness.go      two data members and a witness: invariants W1 to W7, which refine Q1, Q4 and Q7
//
// # Invariants
//
//	Q1  A write is committed when k members beside the master have the stream up to its end.
//	Q2  Nothing is shown to a client before it is committed. Package frontend holds replies and messages for that.
//	Q3  A member that answers in an election takes no more data of older epochs, and its disk knows that before the answer leaves.
//	Q4  A master has the newest data among n−k complete answers. Nothing is committed in its term before k members have all
//	    that it has inherited.
//	Q5  A master without k members confirms nothing, and drops nothing unless another master has been chosen.
//	Q6  While the list of members or k changes, writes and elections need enough members of the old list and of the new one.
//	Q7  A master answers reads only during a lease of k members, and a new master waits for the end of the leases.
//	Q8  A server that has started is incomplete until it has caught up with a master. A server without its file has a new ID.
//	Q9  A note that is settled is known to all later masters, or a salvage drops it. Slots that move rely on it:
//	    the Ledger of package rules/slotmove.
//	Q10 Whatever a crash leaves on a member's disk, the member knows which epoch and offset these data have reached.
//	Q11 If a member starts intact, its AOF has all that it has acknowledged, except for the end that was not fsynced.
//	Q12 Intact members count for Q4 only after min-sync-restart-wait, and not while another member loads. No write is lost that k+1
//	    members have acknowledged and fsynced. A change of members waits until its intact members have fsynced the earlier writes.
//	S1  Output that was made before uncommitted changes may have been lost is never sent: its connection ends with errors.
//
// The package must not open sockets or files, read a clock, or look at the data. Package nodes/quorum carries out what is
// decided here. docs/design/quorum.md states the protocol and has the reasons. The directory model has its model for Spin.
package quorum
