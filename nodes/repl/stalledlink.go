package repl

import (
	"context"

	"kvorum/base/lineage"
	rules "kvorum/rules/repl"
)

// When the host of a master loses power, no packet ends the link. The rebooted host resets it at the replica's next retransmission, but
// by then TCP has backed off to tens of seconds. A restarted master does not wait that long for a replica that it cannot connect to, and
// would roll it back. Closing every stalled link would turn short partitions into resyncs. So the replica asks on a new connection.

// stallCheckMs is the least time between two checks of a link.
const stallCheckMs = 500

// checkStalledLink closes the link if it is stalled, and the server at the master's address has another replication ID now.
// The driver's goroutine calls it, at least with each acknowledgement.
func (r *Node) checkStalledLink() {
	link, now := r.link.Load(), r.NowMs()
	if link == nil || now-link.checkedAt < stallCheckMs {
		return
	}
	link.checkedAt = now
	if !isRetransmitting(link.conn) {
		return
	}
	var own lineage.Position
	master := ""
	r.driver.Ask(func(m *rules.Machine) { own, master = m.Position(), masterAddress(m.Link().Host, m.Link().Port) })

	go r.guard(func() {
		ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
		defer cancel()
		if a, err := r.askPeer(ctx, master); err == nil && a.Position.Known() && !a.Position.SameStream(own) {
			r.log.Noticef("The link to the master is stalled, and the server at %s has a new replication ID. Reconnecting.", master)
			link.CloseLink()
		}
	})
}
