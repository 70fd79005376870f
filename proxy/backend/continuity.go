package backend

import "slices"

// WAIT may confirm a write only if the server has not restarted or failed over since. Both end all connections, so a connection that has
// been open since the write is the evidence. Single connections also end while the server works: the proxy closes unused ones, and the
// server closes idle ones after its timeout. Such a connection names a successor that has overlapped with it:
//
//	private  ├── write ──┤ closed by the proxy
//	heavy         ├──────────── reply ───┤ closed by the server
//	light               ├───────────────────── reply ───── WAIT

// Witness returns a connection that is to the same server process as k was: k, or the open one of its successors; nil if there is
// none. A host that fails without a word leaves its connections open, so only a reply of the witness shows that the process still runs.
func (k *Conn) Witness() *Conn {
	if k.readyAt == 0 && !k.Lost { // it has carried nothing so far
		return k
	}
	for k != nil && (k.state == broken || k.Lost) {
		k = k.successor
	}
	return k
}

// Overlaps reports whether a witness has had a reply since another connection became ready, so that both are to the same process.
func (k *Conn) Overlaps(other *Conn) bool {
	return k == other || other.readyAt != 0 && other.readyAt <= k.RepliedAt
}

// Deputy returns a shared connection that can be asked instead of a private witness, which another client may have by now. Without
// one, mayHaveFailed says whether a connection to the server has been lost since the witness's last reply.
func (k *Conn) Deputy() (deputy *Conn, mayHaveFailed bool) {
	for _, c := range k.Backend.Shared {
		if c.Kind.CarriesRequests() && c.Ready() && (k.Overlaps(c) || !k.outlivedOthers()) {
			return c, false
		}
	}
	return nil, k.outlivedOthers()
}

// outlivedOthers reports whether a connection to the server has been lost since the last reply on k, which may be just as dead.
func (k *Conn) outlivedOthers() bool { return k.Backend.lostAt > max(k.RepliedAt, k.readyAt) }

// Unused reports whether a connection has carried no request, and never will: it could not be made, or has no socket.
func (k *Conn) Unused() bool { return k.readyAt == 0 && (k.state == broken || k.CreatedAt == 0) }

// Inherit stands for a connection that another process of the proxy has just closed. Its successor is the one of a kind.
func (p *Backend) Inherit(kind Kind) *Conn {
	successor, _ := p.Conn(kind)
	return &Conn{Backend: p, Lost: true, successor: successor}
}

// chooseSuccessor finds the successor of a connection that was ready and has just ended.
func (k *Conn) chooseSuccessor() {
	p := k.Backend
	g := p.Group
	mayHaveWritten := (k.Kind.CarriesRequests() || k.Kind.Use == Private) && g.Settings.Dialect.Protocol == nil
	if !mayHaveWritten || k.Lost && k.problem != closedByServer {
		return
	}
	worksNow := !k.Lost && !k.outlivedOthers()
	for _, c := range p.Shared {
		overlaps := worksNow || k.Overlaps(c)
		if overlaps && c.Kind.CarriesRequests() && (k.successor == nil || c.RepliedAt > k.successor.RepliedAt) {
			k.successor = c
		}
	}
	if k.successor == nil && worksNow && g.Loop.Context.Err() == nil && slices.Contains(g.Masters, p) {
		k.successor, _ = p.Conn(Kind{Proto: 2}) // CloseUnused keeps this one
	}
}
