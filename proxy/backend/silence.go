package backend

import (
	"cmp"
	"slices"
	"time"

	"kvorum/proxy/wire"
)

// A host that loses power closes no connections. Every write that is sent to it is ambiguous: it cannot go to the successor, because it
// may have been executed. So a connection whose server has owed a reply for SilenceShort stalls: it queues further requests as usual,
// but keeps their bytes, as during its handshake.
//
//	sending ──no reply for SilenceShort──► stalled ──the connection ends──► the kept requests count as unsent
//	   ▲                                      │
//	   └──────────────any reply───────────────┘
//
// The server may only be slow. A stall does no harm then: the kept requests would have waited behind the slow one anyway, and they keep
// their order and their timeouts. The server's idle connections, on all event loops, stall behind a probe, which a working server
// answers at once. A blocking command has a private connection, whose silence means nothing.

// refreshEvery is how often the topology is asked for while a server is silent.
const refreshEvery = 100 * time.Millisecond

// failsOver reports whether the masters of a pool get successors.
func (s *Settings) failsOver() bool { return s.Cluster || s.CheckRole }

// Stalled reports whether the connection keeps new requests until its server answers.
func (k *Conn) Stalled() bool { return k.state == ready && !k.sending }

// noteSilence is called again and again for a shared connection that has waited for its server for SilenceShort or longer.
func (k *Conn) noteSilence(now int64) {
	g := k.Backend.Group
	if !g.Settings.failsOver() || now-k.RepliedAt < int64(SilenceShort) {
		return
	}
	if now >= g.refreshAt {
		g.refreshAt = now + int64(refreshEvery)
		g.owner.Refresh()
	}
	if !k.sending {
		return
	}
	k.stall()
	for _, p := range k.Backend.Server.open.all() {
		p.Group.Loop.Net.Post(p.probeShared)
	}
}

// probeShared probes the connections that may carry writes.
func (p *Backend) probeShared() {
	for _, k := range p.Shared {
		if k.Kind.CarriesRequests() && !k.Kind.Replica {
			k.stallBehindProbe()
		}
	}
}

// ProbeIfSilent is for a private connection that is about to carry a write. If the server is silent on a shared connection, the write is
// sent only when the server has answered on this one.
func (k *Conn) ProbeIfSilent() {
	if slices.ContainsFunc(k.Backend.Shared, (*Conn).Stalled) {
		k.stallBehindProbe()
	}
}

// stallBehindProbe stalls a connection until its next reply. A request that is under way serves as the probe.
func (k *Conn) stallBehindProbe() {
	if !k.sending || k.Closing() {
		return
	}
	if k.Idle() {
		k.query(0, k.ProbeRequest(), 1, nil)
	}
	k.stall()
}

func (k *Conn) stall() {
	k.sendCoalesced()
	unanswered, _ := k.Unanswered()
	k.sending, k.sentUpTo = false, k.Replies+unanswered
}

// endStall is called when the server has sent something on a stalled connection.
func (k *Conn) endStall() {
	switch {
	case k.Backend.deposals > 0 && !k.Idle(): // it may close the connection behind its last reply, so the kept requests go to its successor
		if k.Replies >= k.sentUpTo {
			k.Abort(leftPool)
		}
	case !k.Closing():
		k.startSending()
	case k.Replies >= k.sentUpTo: // no further reply can come
		k.hangUp()
	}
}

// startSending sends the requests that the connection has kept. Those that it coalesces are newer.
func (k *Conn) startSending() {
	k.sending = true
	k.write(k.waiting)
	k.waiting = nil
}

// failStalled does what Fail does for a connection that has ended during a stall. lost is the error for the requests that were sent.
func (k *Conn) failStalled(lost []byte) {
	p := k.Backend
	k.FailSent(lost, k.sentUpTo-k.Replies)
	k.Fail(p.Group.Settings.Dialect.ServerError(wire.NoConnection+p.Server.Title+": "+cmp.Or(k.problem, "it does not answer")), true)
}
