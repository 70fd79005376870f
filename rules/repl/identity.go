package repl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"kvorum/base/lineage"
)

// An address is not an identity: after a failure another server may have it. So a master introduces itself in the handshake, and the
// replica checks whom it has reached before it sends PSYNC:
//
//	replica ── REPLCONF ... capa kvorum-identity ──► master
//	replica ◄── +OK {"identity":...} ─────────────── master      other servers ignore the word
//
//	in a cluster      the server must have the node ID of the master
//	under Sentinel    it must not belong to another deployment than the master that was there before
//	after a failover  the same, if the address comes only from the record: nobody has configured it
//	in a group        it must have the replication ID that the group has agreed on (groupbinding.go)
//	otherwise         nobody would name another master, so the replica follows whoever has the address
//
// COMPAT: repl-identity: a replica of Redis copies any server at its master's address.

// CapaIdentity is the capability by which a replica asks for the Introduction.
const CapaIdentity = "kvorum-identity"

// ReasonUnrelated is the reason of a MasterLink that has reached another server than its master.
const ReasonUnrelated = "the server at the master's address is unrelated"

// sentinelsGoneMs is how long a replica runs without hearing a Sentinel until it no longer counts on one to name another master.
const sentinelsGoneMs = 10 * 60 * 1000

// Self is what a server tells a peer that is starting (start.go).
type Self struct {
	Runs       []string `json:"runs,omitempty"`       // the run IDs of the last starts from its directory, the present one last
	Stopping   bool     `json:"stopping,omitempty"`   // it is shutting down
	Sentinels  bool     `json:"sentinels,omitempty"`  // a Sentinel monitors it
	Promoted   bool     `json:"promoted,omitempty"`   // it is configured as a replica, and remembers being a master
	Revertible bool     `json:"revertible,omitempty"` // it is configured as a master, and remembers being a replica
}

func (m *Machine) self() Self {
	if m.cfg.Self == nil {
		return Self{}
	}
	return m.cfg.Self()
}

// introduction is what a master tells a replica about itself.
type introduction struct {
	Identity    lineage.Identity `json:"identity"`
	Established bool             `json:"established,omitempty"`
	Node        string           `json:"node,omitempty"` // "" outside of a cluster
	Position    lineage.Position `json:"position"`
	Master      string           `json:"master,omitempty"` // HOST:PORT; "" on a master
	Linked      bool             `json:"linked,omitempty"`
	Self
}

// Introduction returns the status reply to CapaIdentity.
func (m *Machine) Introduction() string {
	i := introduction{Identity: m.identity, Established: m.identity.Established, Position: m.Position(), Self: m.self()}
	if m.IsReplica() && !m.Recovering() {
		i.Master, i.Linked = m.link.host+":"+strconv.Itoa(m.link.port), m.link.state == LinkConnected
	}
	if m.cfg.NodeID != nil {
		i.Node = m.cfg.NodeID()
	}
	text, _ := json.Marshal(i) // strings and numbers cannot fail
	return "OK " + string(text)
}

// parseIntroduction returns nil if the reply to REPLCONF has no introduction.
func parseIntroduction(line string) *introduction {
	var i introduction
	if text, ok := strings.CutPrefix(line, "+OK "); !ok || json.Unmarshal([]byte(text), &i) != nil {
		return nil
	}
	i.Identity.Established = i.Established
	return &i
}

// Complete adds the reply to CapaIdentity to what INFO has told, and reports whether that reply alone is a whole answer. Unlike INFO it
// has all former replication IDs, and needs no more permissions than a replica has.
func (a *Answer) Complete(line string) (whole bool) {
	i := parseIntroduction(line)
	if i == nil {
		return false
	}
	a.Position, a.Node, a.Self = i.Position, i.Node, i.Self
	a.Master, a.Linked = i.Master, i.Linked
	return true
}

// Identity returns to which deployment the data belong.
func (m *Machine) Identity() lineage.Identity { return m.identity }

// RestoreIdentity sets the identity that the server has recorded. watched says that it has replicated from its present master under
// Sentinels. It is called before the first event and after Follow.
func (m *Machine) RestoreIdentity(i lineage.Identity, watched bool) {
	if i.Dataset == "" {
		return
	}
	m.identity = i
	if watched && m.IsReplica() {
		m.link.expects, m.link.watched = i.Dataset, true
	}
}

// ExpectRememberedMaster says that the address of the master, if there is one, comes from the record. It is called after RestoreIdentity.
func (m *Machine) ExpectRememberedMaster() {
	if m.IsReplica() {
		m.link.expects, m.link.remembered = m.identity.Dataset, true
	}
}

// nameDataset gives a master an identity if it has none. Its replication ID is as good as any random number.
func (m *Machine) nameDataset() { m.identity.Dataset = cmp.Or(m.identity.Dataset, m.id) }

// inheritIdentity is called when the data have become those of the server at the other end of the link.
func (m *Machine) inheritIdentity() {
	own, dataset := &m.identity, ""
	if m.link.peer != nil {
		dataset = m.link.peer.Identity.Dataset
	}
	if dataset != own.Dataset && !m.Recovering() { // a recovery only brings this server's own data back
		own.Dataset, own.Former = dataset, cmp.Or(own.Dataset, own.Former)
	}
	own.Established = own.Dataset != ""
	m.link.expects = own.Dataset
}

// stranger returns why the server that has answered the handshake is not the master; "" if it is, or if that cannot be told.
func (m *Machine) stranger() string {
	l, peer := &m.link, m.link.peer
	if peer == nil || m.bound.on || m.Recovering() { // the last two check the replication ID in the reply to PSYNC
		return ""
	}

	if m.cfg.MasterNode != nil {
		if want := m.cfg.MasterNode(l.host, l.port); want != "" && peer.Node != want {
			return fmt.Sprintf("its node ID is %s, not %s. This replica keeps its data", cmp.Or(peer.Node, "missing"), want)
		}
		return ""
	}

	foreign := peer.Identity.ForeignTo(l.expects) && !lineage.Compare(m.Position(), peer.Position).Related()
	if foreign && l.remembered {
		return fmt.Sprintf("its dataset_id is %s, not %s. This replica keeps its data until its master connects, or REPLICAOF names one",
			peer.Identity.Dataset, l.expects)
	}
	watched := m.view.Sentinels || (l.watched && m.now-m.sentinelsAt < sentinelsGoneMs)
	if foreign && watched {
		return fmt.Sprintf("its dataset_id is %s, not %s. This replica keeps its data until the Sentinels name another master, or "+
			"have been silent for ten minutes. To replace them by those of that server, run REPLICAOF %s %d here",
			peer.Identity.Dataset, l.expects, l.host, l.port)
	}
	return ""
}

// endHandshake asks for the stream, unless the link has reached an unrelated server.
func (m *Machine) endHandshake() {
	why := m.stranger()
	if why == "" {
		m.askStream()
		return
	}
	if m.link.reason != ReasonUnrelated {
		m.warn("The server at %s:%d is not this replica's master: %s.", m.link.host, m.link.port, why)
	}
	m.fail(ReasonUnrelated)
}
