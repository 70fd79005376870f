package repl

import (
	"encoding/json"
	"slices"

	"kvorum/base/lineage"
)

// A master often cannot connect to its replicas: they are in protected mode, listen on loopback, or are behind a firewall. So it recovers
// over the connection that the replica has opened, on which the two swap their parts:
//
//	replica ── REPLCONF capa kvorum-offer:{"reversible":true} ──► master
//	replica ── PSYNC ID 901 ────────────────────────────────────► master, whose files end at 500
//	replica ◄── +REVERSE ──────────────────────────────────────── master
//	replica ◄── PING, REPLCONF ..., PSYNC ID 501 ──────────────── master      the usual handshake, without AUTH
//	replica ── 501 to 900, or all data ─────────────────────────► master      which then closes the connection
//
// The replica gives away nothing new, since its master can make it execute any command. But the master lets a client write its data. So
// the driver passes the offer on only if the connection's user may write all keys.

// ReverseLine is the reply to PSYNC after which the connection is reversed.
const ReverseLine = "+REVERSE"

// CapaOffer begins the capability that carries an Offer. Other masters ignore it.
const CapaOffer = "kvorum-offer:"

// Offer is what a replica tells a master that may have restarted.
type Offer struct {
	Reversible bool `json:"reversible,omitempty"` // the replica understands ReverseLine
	Writable   bool `json:"writable,omitempty"`   // it has replica-read-only no
	// Resigned is the stream of which the replica was the master until its restart (resign.go).
	Resigned lineage.Position `json:"resigned,omitzero"`
	// Replicas are those that it had then, if it has crashed. They may have more of that stream than both servers.
	Replicas []string `json:"replicas,omitempty"`
}

// ParseOffer reads what follows CapaOffer. A malformed text offers nothing.
func ParseOffer(text string) (o Offer) {
	if json.Unmarshal([]byte(text), &o) != nil {
		return Offer{}
	}
	return o
}

// offer returns the capability with this replica's Offer, "" if it makes none. Members of a group recover through its elections.
func (m *Machine) offer() string {
	if m.cfg.Offer == nil || m.bound.on || m.Recovering() {
		return ""
	}
	o := m.cfg.Offer()
	o.Resigned = m.resignedStream(o.Resigned)
	text, _ := json.Marshal(o) // strings and numbers cannot fail
	return CapaOffer + string(text)
}

// reverse makes the held connection of the recovery's source the link, and reports false if there is none that can be reversed.
func (m *Machine) reverse() bool {
	r := &m.recovery
	if r.state != recoveryFetching {
		return false
	}
	for i, q := range slices.Backward(r.held) { // an earlier connection of the replica may be dead
		hasTarget := q.name() == r.from && r.endOf(&q) == r.target
		if hasTarget && q.Info.Offer.Reversible {
			r.held = slices.Delete(r.held, i, i+1)
			r.source(r.from).reversed = true
			m.notice("Recovering over the connection that replica %s has opened.", r.from)
			m.do(Reverse{q.Peer})
			return true
		}
	}
	return false
}

// serveMaster handles ReverseLine. The link stays in LinkPsync until the master closes it.
func (m *Machine) serveMaster() {
	if m.offer() == "" || !m.link.cached {
		m.fail("unexpected " + ReverseLine)
		return
	}
	m.notice("The master has restarted with less data than this replica, and recovers them over this connection.")
	m.link.reversed = true
	m.do(ServeMaster{})
}

// isServingMaster reports whether this replica's master recovers from it over a reversed connection.
func (m *Machine) isServingMaster() bool {
	return m.link.reversed && m.link.state == LinkPsync && !m.Recovering()
}
