package backend

import "slices"

// WAIT may confirm a write only if the server has not restarted or failed over since. Both end all connections, so a connection that has
// been open since the write is the evidence. Single connections also end while the server works: the proxy closes unused ones, and the
// server closes idle ones after its timeout. Such a connection names a successor that has overlapped with it:
//
//	private  ├── write ──┤ closed by the proxy
//	heavy         ├──────────── reply ───┤ closed by the server
//	light               ├───────────────────── reply ───── WAIT

// Witness returns a connection that shows that the server has been running since k carried its requests: k, or one of its successors.
// It returns nil if nothing shows this, or not yet.
func (k *Conn) Witness() *Conn {
	if k.readyAt == 0 && !k.Lost { // it has carried nothing so far
		return k
	}
	lostAt := int64(-1)
	for ; k != nil && (k.state == broken || k.Lost); k = k.successor {
		if k.Lost {
			lostAt = k.endedAt
		}
	}
	if k == nil || k.RepliedAt <= lostAt { // without a later reply, it may be just as dead
		return nil
	}
	return k
}

// chooseSuccessor finds the successor of a connection that was ready and has just ended.
func (k *Conn) chooseSuccessor() {
	p := k.Backend
	g := p.Group
	k.endedAt = g.Loop.Net.Now
	mayHaveWritten := (k.Kind.CarriesRequests() || k.Kind.Use == Private) && g.Settings.Dialect.Protocol == nil
	if !mayHaveWritten || k.Lost && k.problem != closedByServer {
		return
	}
	for _, c := range p.Shared {
		overlaps := !k.Lost || c.state == ready && c.readyAt <= k.RepliedAt
		if overlaps && c.Kind.CarriesRequests() && (k.successor == nil || c.RepliedAt > k.successor.RepliedAt) {
			k.successor = c
		}
	}
	if k.successor == nil && !k.Lost && g.Loop.Context.Err() == nil && slices.Contains(g.Masters, p) {
		k.successor, _ = p.Conn(Kind{Proto: 2}) // CloseUnused keeps this one
	}
}
