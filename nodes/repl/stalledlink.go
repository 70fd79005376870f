package repl

import (
	"context"

	"kvorum/base/lineage"
	"kvorum/netloop/sock"
	rules "kvorum/rules/repl"
)

// While packets are lost, TCP doubles the time between its retransmissions. So a link stays silent after an outage for up to as long again:
//
//   - A master that needs its replicas refuses writes meanwhile.
//   - A master whose host has lost power and rebooted does not wait that long for a replica that it cannot connect to, and would roll it back.
//
// Closing every stalled link would turn short partitions into full resyncs. So the replica asks on a new connection.

const (
	stallCheckMs = 500 // least time between two checks of a link
	stalledMin   = 2   // retransmissions in a row
)

// stallWatch is what checkStalledLink remembers of a link.
type stallWatch struct {
	checkedAt int64 // monotonic milliseconds
	backedOff bool
	received  uint64 // bytes of the stream at the last check
}

// note reports whether TCP has backed off, and nothing has arrived since. Each direction has its own timer, so the master's may still be
// waiting when the replica's retransmission has got through.
func (w *stallWatch) note(repeats int, received uint64) bool {
	w.backedOff = repeats >= sock.BackedOff || w.backedOff && received == w.received
	w.received = received
	return w.backedOff
}

// checkStalledLink closes a stalled link if the master answers, and has another replication ID now or can continue from its backlog.
// The driver's goroutine calls it, at least with each acknowledgement.
func (r *Node) checkStalledLink() {
	link, now := r.link.Load(), r.NowMs()
	if link == nil || now-link.stall.checkedAt < stallCheckMs {
		return
	}
	link.stall.checkedAt = now
	repeats, received := sock.Retransmissions(link.conn), link.netIn.Load()
	backedOff := link.stall.note(repeats, received)
	if repeats < stalledMin && !backedOff {
		return
	}
	var own lineage.Position
	master := ""
	r.driver.Ask(func(m *rules.Machine) { own, master = m.Position(), masterAddress(m.Link().Host, m.Link().Port) })

	go r.guard(func() {
		ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
		defer cancel()
		a, info, err := r.examinePeer(ctx, master)
		stillSilent := link.netIn.Load() == received
		holdsUp := repeats >= sock.BackedOff || a.Position.Offset > own.Offset // acknowledgements, or the stream
		resumable := info.Backlog.Active && info.Backlog.FirstByte <= own.Offset+1
		switch {
		case err != nil || !a.Position.Known() || r.link.Load() != link:
			// The question has shown nothing, or the link has been replaced meanwhile.
		case !a.Position.SameStream(own):
			r.log.Noticef("The link to the master is stalled, and the server at %s has a new replication ID. Reconnecting.", master)
			link.CloseLink()
		case backedOff && stillSilent && holdsUp && resumable:
			r.log.Noticef("The link to the master is stalled, but %s answers on a new connection. Reconnecting.", master)
			link.CloseLink()
		}
	})
}
