package backend

import "slices"

// WAIT may confirm a write only if the server has not restarted or failed over since. Both end all connections, so a connection that has
// been open since the write is the evidence. Single connections also end while the server works: the proxy closes unused ones, and the
// server closes idle ones after its timeout. Such a connection names a successor that has overlapped with it:
//
//	private  ├── write ──┤ closed by the proxy
//	heavy         ├──────────── reply ───┤ closed by the server
//	light               ├───────────────────── reply ───── WAIT
//
// Nothing less is evidence, because a host that fails silently ends no connection. So the proxy sees to an overlap before it uses a private
// connection, and before it closes an unused one.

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

// Deputy returns the shared connection with the newest reply among those that overlap with k; nil if there is none. It can be asked
// instead of a private witness, which another client may have by now.
func (k *Conn) Deputy() (deputy *Conn) {
	for _, c := range k.Backend.Shared {
		usable := c != k && c.Kind.CarriesRequests() && c.Ready()
		if usable && k.Overlaps(c) && (deputy == nil || c.RepliedAt > deputy.RepliedAt) {
			deputy = c
		}
	}
	return deputy
}

// PrepareDeputy is for a private connection of a kind that is about to be used. It returns a shared connection that has to be ready
// before, so that it can be the Deputy; nil if one is ready, or none can be made.
func (p *Backend) PrepareDeputy(kind Kind) *Conn {
	for _, c := range p.Shared {
		if c.Kind.CarriesRequests() && c.Ready() {
			return nil
		}
	}
	kind.Use = Light
	k, _ := p.Conn(kind)
	return k
}

// prepareSuccessor is for an idle connection that the proxy wants to close. It reports whether the connection needs no successor, or
// overlaps with the one that CloseUnused keeps. If not, it takes a step towards that.
func (k *Conn) prepareSuccessor() bool {
	if !k.Ready() || !k.mayHaveWritten() || !slices.Contains(k.Backend.Group.Masters, k.Backend) {
		return true
	}
	kept, _ := k.Backend.Conn(Kind{Proto: 2})
	if kept == nil || !kept.Ready() {
		return false
	}
	if !k.Overlaps(kept) {
		k.query(0, k.ProbeRequest(), 1, nil)
	}
	return k.Overlaps(kept)
}

// mayHaveWritten reports whether the connection is of a kind that carries writes for which a client can send WAIT.
func (k *Conn) mayHaveWritten() bool {
	return (k.Kind.CarriesRequests() || k.Kind.Use == Private) && k.Backend.Group.Settings.Dialect.Protocol == nil
}

// Unused reports whether a connection has carried no request, and never will: it could not be made, or has no socket.
func (k *Conn) Unused() bool { return k.readyAt == 0 && (k.state == broken || k.CreatedAt == 0) }

// Inherit stands for a connection that another process of the proxy has just closed. Its successor is the one of a kind.
func (p *Backend) Inherit(kind Kind) *Conn {
	successor, _ := p.Conn(kind)
	return &Conn{Backend: p, Lost: true, successor: successor}
}

// chooseSuccessor finds the successor of a connection that was ready and has just ended.
func (k *Conn) chooseSuccessor() {
	if k.mayHaveWritten() && (!k.Lost || k.problem == closedByServer) {
		k.successor = k.Deputy()
	}
}
