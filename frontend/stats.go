package frontend

import (
	"sync/atomic"

	"kvorum/netloop"
)

// loopCounts are the counts of one loop: plain counters, used on the loop only, and their
// published copies.
type loopCounts struct {
	turns       uint64
	busyNs      int64 // time spent on requests, without waiting and without background work
	busyNsMax   int64 // longest round
	commands    uint64
	commandsWas uint64 // value of commands before this round
	commandsMax uint64 // most commands in one round
	netIn       uint64 // bytes of requests
	netOut      uint64 // bytes of replies
	reads       uint64 // Loop.Reads at the end of the last round
	heartbeats  uint64 // Worker.Heartbeats at the end of the last round
	worked      uint64 // rounds that read anything else
	publishNs   int64  // Mono at which the counters are published next

	_   [64]byte // padding: other goroutines read pub, which must not share a cache line with the counters
	pub published
}

// add counts what one call of Serve did.
func (c *loopCounts) add(commands, in, out uint64) {
	c.commands += commands
	c.netIn += in
	c.netOut += out
}

// publishEveryNs is how old the published counts may be, in nanoseconds.
const publishEveryNs = 20_000_000

// published are counts of a loop that any goroutine may read at any time. They are at most
// publishEveryNs old, or show the last round of an idle loop.
type published struct {
	cycles, busyNs, busyNsMax, commandsMax atomic.Uint64
	sliceNs                                atomic.Uint64
	reads, writes                          atomic.Uint64
	commands, netIn, netOut                atomic.Uint64
	heartbeats, worked                     atomic.Uint64
}

// cycle ends the part of a loop's round that serves requests; background work follows.
func (st *loopState) cycle(l *netloop.Loop, nowMono int64) {
	c := &st.counts
	c.turns++
	busy := nowMono - l.Now
	c.busyNs += busy
	c.busyNsMax = max(c.busyNsMax, busy)
	c.commandsMax = max(c.commandsMax, c.commands-c.commandsWas)
	c.commandsWas = c.commands
	heartbeats := st.worker.Heartbeats()
	if l.Reads-c.reads > heartbeats-c.heartbeats {
		c.worked++
		st.f.CronIdle.end()
	}
	c.reads, c.heartbeats = l.Reads, heartbeats
	if nowMono >= c.publishNs {
		c.publishNs = nowMono + publishEveryNs
		st.publish(l)
	}
}

func (st *loopState) publish(l *netloop.Loop) {
	c, p := &st.counts, &st.counts.pub
	p.cycles.Store(c.turns)
	p.busyNs.Store(uint64(c.busyNs))
	p.sliceNs.Store(uint64(st.worker.BackgroundNs()))
	p.busyNsMax.Store(uint64(c.busyNsMax))
	p.commandsMax.Store(c.commandsMax)
	p.reads.Store(l.Reads)
	p.writes.Store(l.Writes)
	p.heartbeats.Store(c.heartbeats)
	p.worked.Store(c.worked)
	p.commands.Store(c.commands)
	p.netIn.Store(c.netIn)
	p.netOut.Store(c.netOut)
}

// LoopSums are the published stats of all loops, since the start.
type LoopSums struct {
	Cycles, BusyNs, BusyNsMax uint64 // rounds of the loops, and how long they took without background work
	SliceNs                   uint64 // time of background work
	CommandsMax               uint64 // most commands in one round
	Reads, Writes             uint64 // attempts to read from sockets and to write to them
	Heartbeats, Worked        uint64 // calls of the engine with heartbeats of other servers only; rounds that read anything else
	Commands, NetIn, NetOut   uint64 // commands of clients, bytes of requests and replies
}

// SumLoops returns what all loops have published. Any goroutine.
func (f *Frontend) SumLoops() (sum LoopSums) {
	for _, l := range f.loops {
		p := &l.counts.pub
		sum.Cycles += p.cycles.Load()
		sum.BusyNs += p.busyNs.Load()
		sum.SliceNs += p.sliceNs.Load()
		sum.BusyNsMax = max(sum.BusyNsMax, p.busyNsMax.Load())
		sum.CommandsMax = max(sum.CommandsMax, p.commandsMax.Load())
		sum.Reads += p.reads.Load()
		sum.Writes += p.writes.Load()
		sum.Heartbeats += p.heartbeats.Load()
		sum.Worked += p.worked.Load()
		sum.Commands += p.commands.Load()
		sum.NetIn += p.netIn.Load()
		sum.NetOut += p.netOut.Load()
	}
	return sum
}

// SinceReset returns the sums of all loops: the number of rounds, their time, reads and writes
// since the last CONFIG RESETSTAT, the rest since the start.
func (f *Frontend) SinceReset() LoopSums {
	sum := f.SumLoops()
	if at := f.stats.resetAt.Load(); at != nil {
		sum.Cycles -= at.Cycles
		sum.BusyNs -= at.BusyNs
		sum.SliceNs -= at.SliceNs
		sum.Reads -= at.Reads
		sum.Writes -= at.Writes
	}
	return sum
}

// counters count what happened to connections since the last CONFIG RESETSTAT.
type counters struct {
	accepted, rejected atomic.Uint64
	evicted            atomic.Uint64            // clients closed for the memory that they took
	greedy, slow       atomic.Uint64            // clients closed for too much input, and for too much output
	resetAt            atomic.Pointer[LoopSums] // what the loops had done at the last CONFIG RESETSTAT
}

// ResetStats sets to zero what CONFIG RESETSTAT resets. Any goroutine.
func (f *Frontend) ResetStats() {
	sum := f.SumLoops()
	f.stats.resetAt.Store(&sum)
	for _, n := range []*atomic.Uint64{
		&f.stats.accepted, &f.stats.rejected, &f.stats.evicted, &f.stats.greedy, &f.stats.slow,
		&f.replyCapacities.shrinks, &f.replyCapacities.grows,
	} {
		n.Store(0)
	}
}

// Stats are the numbers of INFO about clients.
type Stats struct {
	Clients, ClientsMax                  int64 // connections, replicas included; maxclients
	Blocked, Timed                       int64 // clients that wait; clients that wait for keys until a certain time
	InputMax, OutputMax                  int64 // bytes of the largest buffers in the last seconds
	Accepted, Rejected                   uint64
	Evicted                              uint64 // clients closed for the memory that they took
	BadHandshakes                        int64  // clients closed because their TLS handshake failed; CONFIG RESETSTAT keeps the number
	Greedy, Slow                         uint64 // clients closed for too much input, and for too much output
	ReplyBufferShrinks, ReplyBufferGrows uint64 // changes of Session.ReplyCapacity
}

// Stats returns the numbers of INFO about clients. Any goroutine.
func (f *Frontend) Stats() Stats {
	in, out := f.recent.max()
	st := &f.stats
	return Stats{
		Clients: f.clients.Load(), ClientsMax: f.maxClients.Load(), Blocked: f.blocked.Load(), Timed: f.timed.Load(),
		InputMax: in, OutputMax: out,
		Accepted: st.accepted.Load(), Rejected: st.rejected.Load(), Evicted: st.evicted.Load(),
		BadHandshakes: f.net.FailedHandshakes(), Greedy: st.greedy.Load(), Slow: st.slow.Load(),
		ReplyBufferShrinks: f.replyCapacities.shrinks.Load(), ReplyBufferGrows: f.replyCapacities.grows.Load(),
	}
}
