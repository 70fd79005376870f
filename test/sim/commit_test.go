package sim

import (
	"math"
	"slices"
	"strconv"
	"time"

	"kvorum/base/clock"
	"kvorum/rules/quorum"
	"kvorum/rules/repl"
)

// The path of a write under min-sync-replicas, with the real CommitTracker. The AOF is fsynced at once.
//
//	client ─► write ─► stream ─► replica: acknowledge ─► REPLCONF HAVE ─► master: have ─► release ─► the client has its reply

const (
	trackerTickMs = 100
	drainMs       = 200 // for how long a master that steps down lets its last writes be committed
)

// commits is the state of that path in one server.
type commits struct {
	tracker  quorum.CommitTracker
	position uint64
	held     []heldReply
	ticking  bool

	// The following fields concern a replica.
	source       quorum.Replicate // to whom it acknowledges
	via          *conn            // link of the last acknowledgement
	acknowledged int64
	grantedAt    int64
}

// heldReply is the reply to a write that is not committed yet.
type heldReply struct {
	wait  quorum.CommitWait
	shard *syncShard
	log   []byte // the data after the write
}

func (g *group) nowNs() int64 { return g.n.w.now * clock.NsPerMs }

func (g *group) startCommits() {
	g.acknowledged = -1
	g.tracker.Configure(quorum.CommitSettings{Lease: syncLeaseMs * time.Millisecond, Timeout: syncTimeoutMs * time.Millisecond, Cluster: g.cfg.Cluster})
}

func (g *group) closeIfPlain() {
	if g.tracker.Mode() == quorum.Plain {
		g.setRule(quorum.Rule{Mode: quorum.Closed})
	}
}

// serve carries out the action Serve.
func (g *group) serve(r quorum.Rule, done func()) {
	wait := int64(0)
	draining := g.tracker.Drain(g.nowNs(), r)
	if draining && len(g.held) > 0 {
		wait = drainMs
	}
	g.n.later(wait, func() {
		g.setRule(r)
		done()
	})
}

func (g *group) setRule(r quorum.Rule) {
	if g.tracker.NeedsPosition(r) {
		g.position++
	}
	g.tracker.SetRule(g.nowNs(), r, quorum.ServerState{Position: g.position, End: g.n.end(), OnDisk: math.MaxInt64})
	g.release()
	if !g.ticking {
		g.tickTracker()
	}
}

// tickTracker repeats itself for as long as the server is a master. Nobody reads at replicas here.
func (g *group) tickTracker() {
	g.ticking = g.tracker.Tally() != nil
	if !g.ticking {
		return
	}
	effects := g.tracker.Tick(g.nowNs(), len(g.held) > 0, g.position, g.status)
	if effects.Probe {
		g.n.append([]byte("?"))
	}
	g.release()
	g.n.later(trackerTickMs, g.tickTracker)
}

// admits reports whether the group lets commands with data run. g may be nil.
func (g *group) admits() bool {
	return g == nil || g.tracker.QuorumState(g.nowNs(), g.status) == quorum.QuorumState{}
}

// write executes a write on a master, and holds its reply.
func (g *group) write() bool {
	shard := g.servedShard()
	if shard == nil {
		return false
	}
	g.position++
	g.n.append([]byte{g.n.w.sync.nextValue()})

	mark := g.tracker.Watermark()
	wait := quorum.CommitWait{Since: g.nowNs(), Position: g.position, Generation: mark.Generation, Wrote: true}
	wait.Begin(&mark, 0)
	g.held = append(g.held, heldReply{wait, shard, g.n.log})
	g.release()
	return true
}

// release sends the replies whose writes are committed, and drops those that get an error.
func (g *group) release() {
	mark := g.tracker.Watermark()
	g.held = slices.DeleteFunc(g.held, func(h heldReply) bool {
		ok, aborted := h.wait.Releasable(&mark)
		if ok {
			h.shard.acknowledge(g, h.log)
		}
		return ok || aborted || h.wait.TimedOut(g.nowNs()-syncTimeoutMs*clock.NsPerMs)
	})
}

// hasLease reports whether this master would answer a read of committed data at once.
func (g *group) hasLease() bool {
	if g.tracker.Mode() == quorum.Replica {
		return false
	}
	mark := g.tracker.Watermark()
	read := quorum.CommitWait{Since: g.nowNs(), Position: mark.Position, Generation: mark.Generation}
	read.Begin(&mark, 0)
	ok, _ := read.Releasable(&mark)
	return ok
}

// streamGrew is called before new bytes of the stream are sent to replicas.
func (g *group) streamGrew() {
	g.tracker.Mark(g.nowNs(), g.position, g.n.end())
	if g.tracker.Alone() {
		g.tracker.Synced(g.nowNs(), math.MaxInt64)
	}
	g.acknowledge()
}

func (g *group) acknowledgeTo(source quorum.Replicate) {
	g.source, g.via, g.acknowledged = source, nil, -1
	g.acknowledge()
}

// acknowledge tells the master how much of its stream this member has, if that has changed.
func (g *group) acknowledge() {
	n := g.n
	follows := g.source.Epoch != 0 && n.m.Saved() == g.source.ReplID && n.m.Link().State == repl.LinkConnected
	if !follows || g.via == n.up && n.end() <= g.acknowledged {
		return
	}
	g.via, g.acknowledged, g.grantedAt = n.up, n.end(), n.w.now
	n.request([]string{"REPLCONF", "HAVE", strconv.FormatInt(n.end(), 10), g.source.ID, strconv.FormatUint(g.source.Epoch, 10)})
}

// have executes the request that acknowledge has sent.
func (g *group) have(args []string) {
	offset, _ := strconv.ParseInt(args[2], 10, 64)
	epoch, _ := strconv.ParseUint(args[4], 10, 64)
	g.tracker.Acknowledged(g.nowNs(), []byte(args[3]), epoch, offset)
	g.release()
}
