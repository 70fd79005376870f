package repl

import (
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/client"
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/quorum"
	rules "kvorum/rules/repl"
)

// With min-sync-replicas the server's group says whose data it takes, and when it becomes a master (package nodes/quorum). A
// member tells its master after each piece of the stream how much it has: REPLCONF HAVE offset member epoch. Negative offsets report
// work on a piece that takes long: quorum.StillExecuting and quorum.ReceivedReport.

// Group is what replication needs from the group of a server.
type Group interface {
	// On reports whether the group decides about the role of the server. Any goroutine.
	On() bool
	// ChangeMaster is given the orders to follow a master, and with host "" to become one. by is nil if the server itself gives the
	// order; foreign says that the master's data are wanted even if it belongs to another group. ChangeMaster returns why the
	// order was not carried out; "": it was.
	ChangeMaster(host string, port int, by *command.Session, foreign bool) (reason string)
	// Promoted is called when the server has become a master. HandOver asks a replica to hold an election. Neither waits.
	Promoted()
	HandOver(host string, port int)
	// Successors returns the addresses of the replicas that can hold such an election. Any goroutine.
	Successors() []rules.Address
	// IsCommitted is that of command.GroupHost.
	IsCommitted(replID string, offset int64) (committed, busy bool)
	// Sending is called before the stream up to an offset is sent to a replica. Any goroutine.
	Sending(end int64)
	// Synced is called when OnDisk has grown. Any goroutine.
	Synced()
	// Applying and Applied are called around each piece of a master's stream. changes is false if the piece concerned no data.
	Applying()
	Applied(changes bool)
	// Replacing is called while no command runs, before the data of a master replace those of this server.
	Replacing()
}

// SetGroup gives the node the group of its server. It is called before HookConfig.
func (r *Node) SetGroup(g Group) { r.group = g }

// confirmer tells a master how much of its stream this member has.
type confirmer struct {
	on         atomic.Bool  // to.Epoch is not 0
	last       atomic.Int64 // offset of the last confirmation to the master of to, -1 if there was none
	grantedAt  atomic.Int64 // monotonic milliseconds of the last confirmation
	reportedAt atomic.Int64 // monotonic milliseconds of the last report of received bytes; 0: none

	mu        sync.Mutex // guards the following fields
	to        quorum.Replicate
	link      *masterConn // link of the last confirmation
	conn      *client.Conn
	confirmed int64 // offset of the last confirmation
	request   []byte
}

// confirmTimeout is how long the socket may take to accept a confirmation.
const confirmTimeout = time.Second

// confirm tells the master how much of the stream this server has, if that has changed. Any goroutine.
func (r *Node) confirm() {
	c := &r.confirmer
	if !c.on.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	link := r.link.Load()
	if link == nil || c.to.Epoch == 0 || r.ReplID() != c.to.ReplID {
		return
	}
	if link != c.link {
		c.link, c.conn, c.confirmed = link, client.New(link.conn, confirmTimeout), -1
	}
	end := min(r.eng.Feed.Offset(), r.files.Durable(c.to.ReplID))
	if end <= c.confirmed {
		return
	}
	c.confirmed = end
	c.last.Store(end)
	c.grantedAt.Store(r.NowMs())
	c.send(end)
}

const (
	// reportReceivedMs is the least time between a report of received bytes and the report or confirmation before it.
	reportReceivedMs = 20
	// receivingMs is for how long after such a report the member counts as receiving.
	receivingMs = 1000
)

// reportReceived tells the master how much of the stream has arrived, if this member cannot confirm it yet: a large command is
// incomplete, or awaits its fsync. That grants no lease. The link's goroutine calls it.
func (r *Node) reportReceived(end int64) {
	c := &r.confirmer
	if !c.on.Load() || end <= c.last.Load() {
		return
	}
	now := r.NowMs()
	if now-max(c.grantedAt.Load(), c.reportedAt.Load()) < reportReceivedMs {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link == r.link.Load() && c.confirmed >= 0 { // a master of an earlier version ignores the report only after a confirmation
		c.reportedAt.Store(now)
		c.send(quorum.ReceivedReport(end))
	}
}

// Receiving reports whether this member has just received a part of a command that is not complete yet. Any goroutine.
func (r *Node) Receiving() bool {
	at := r.confirmer.reportedAt.Load()
	return at != 0 && r.NowMs()-at < receivingMs && r.confirmer.last.Load() == r.eng.Feed.Offset()
}

// ReportExecuting tells the master that this member is still executing its stream. That grants no lease. Any goroutine.
func (r *Node) ReportExecuting() {
	c := &r.confirmer
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link != nil && c.link == r.link.Load() {
		c.send(quorum.StillExecuting)
	}
}

// send sends a confirmation. The mutex is held.
func (c *confirmer) send(end int64) {
	c.request = resp.AppendCommandStrings(c.request[:0], "REPLCONF", "HAVE", strconv.FormatInt(end, 10), c.to.ID, strconv.FormatUint(c.to.Epoch, 10))
	if c.conn.Send(c.request) != nil {
		c.link.conn.Close() // the next link confirms again
	}
}

// confirmTo says to whom the server confirms from now on. When it returns, no confirmation to anybody else is under way.
func (r *Node) confirmTo(b quorum.Replicate) {
	c := &r.confirmer
	c.mu.Lock()
	defer c.mu.Unlock()
	c.to, c.link = b, nil
	c.last.Store(-1)
	c.on.Store(b.Epoch != 0)
}

// OnDisk returns the offset up to which the AOF has the stream on disk if that counts for the group, else the largest number. Any
// goroutine.
func (r *Node) OnDisk() int64 { return r.files.Durable(r.ReplID()) }

// Progress returns how this member stands with its master. Any goroutine.
func (r *Node) Progress() (p Progress) {
	acknowledged := r.confirmer.last.Load()
	r.driver.Ask(func(m *rules.Machine) { p = ProgressOf(m, acknowledged) })
	if p.NoAckReason == "" { // only a linked replica asks: the group of a master must not wait for the lock of the AOF
		p.NoAckReason = r.files.Undurable()
	}
	return p
}

// GrantedAt returns the monotonic time in milliseconds at which this member has last confirmed something. Any goroutine.
func (r *Node) GrantedAt() int64 { return r.confirmer.grantedAt.Load() }

// ReplID returns the replication ID of the data, "" if that is not known. Any goroutine.
func (r *Node) ReplID() string { return *r.replID.Load() }

// StartBound makes the server a replica from its start on that takes no data. It is called before data are loaded.
func (r *Node) StartBound(host string, port int) {
	r.driver.Change(func(m *rules.Machine) { m.FollowBound(host, port) })
}

// Bind makes the server a replica that takes only what its group allows. It returns when no other data come any more.
func (r *Node) Bind(b quorum.Replicate) {
	// Acknowledgements end first, and resume last. In between, an offset of the new master's stream could reach the old master, which would
	// commit a write that this server does not have.
	r.confirmTo(quorum.Replicate{})
	r.driver.Call(rules.Bind{Host: b.From.Host, Port: b.From.Port, ReplID: b.ReplID, Least: b.Least, Any: b.Any})
	r.files.RequirePosition(b.Least)
	r.confirmTo(b)
	r.confirm()
}

// Promote makes the server a master, and returns when it is one. replID is the replication ID that it gets, "" for a random one;
// alone says that it belongs to no group any more.
func (r *Node) Promote(replID string, alone bool) {
	r.confirmTo(quorum.Replicate{})
	r.files.RequirePosition(0)
	r.driver.Call(rules.Promote{ReplID: replID, Alone: alone})
	r.eng.Feed.DropMessages(false)
}

// NameData gives the data of a replica without a link a new replication ID.
func (r *Node) NameData() { r.driver.Call(rules.NameData{}) }

// AskToLead implements driver.Node.
func (r *Node) AskToLead(host string, port int) { r.group.HandOver(host, port) }

// Announced returns the address that this server tells others; host is "" if they are to use that of its connections. The
// configuration is locked, or the server does not run yet.
func (r *Node) Announced() (host string, port int) {
	cfg := r.replConfig()
	return cfg.AnnounceIP, cfg.Port
}
