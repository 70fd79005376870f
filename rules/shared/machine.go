package shared

// Anti-entropy. A node that has entries calls its peers; a node without entries calls nobody, and waits to be called.
//
//	digest of the peer ─ equal ─► done
//	        └─► Plan ─► fetch its set and Merge ─► still different? ─► send ours ─► Done
//
// A peer is called when it is new, when its link has come back, and when this node's set has changed. Besides, one peer is called
// every refreshMs, which repairs whatever was missed. So the cost of a quiet node does not grow with the cluster.

import (
	"cmp"
	"errors"
	"slices"
)

const (
	refreshMs     = 5_000
	retryMinMs    = 250
	retryMaxMs    = 4_000
	refusedMaxMs  = 30_000 // between the attempts at a server that refuses the credentials, and logs each
	unsupportedMs = 60_000 // how long a server without shared entries, such as Redis, is left alone
	callsMax      = 16     // calls under way at a time
)

// Relation says how a node is linked to a peer.
type Relation uint8

// The relations.
const (
	Former  Relation = iota // was its master or replica (formerpeers.go)
	Master                  // its master, outside of a cluster
	Replica                 // one of its replicas, outside of a cluster
	Cluster                 // another node of its cluster
)

// Link is a peer as replication or the cluster knows it now.
type Link struct {
	Address  string
	Relation Relation
	Up       bool // the replication link or the bus finds the peer working
}

// Role is a node's place in replication.
type Role string

// The roles.
const (
	IsMaster     Role = "master"
	IsReplica    Role = "replica"
	IsConnecting Role = "connecting" // a replica whose link is not up
)

// Summary is what a node tells of itself in the first step of an exchange.
type Summary struct {
	Set    string // ID of the set; "" if the node has no entries
	Branch string
	Digest string
	Node   string

	// The Machine leaves these empty.
	Role      Role
	ReplID    string // replication ID, which all nodes of a replication tree have in common
	Remembers bool   // the node that asks is one of its peers, or a former one
	Twin      bool   // two of its peers have the ID of the node that asks: one has got the other's file
}

// Call is a peer that is to be called now. Done must follow.
type Call struct {
	Address   string
	Relation  Relation // a Former peer is only asked for its Summary
	Hasty     bool     // the call is not of BeginCalls, and its timeout is short
	Supported bool     // the peer is known to have the commands, so it may be sent credentials at once
}

// Errors of an exchange.
var (
	// ErrUnsupported says that a server has no shared entries: it is Redis or Valkey.
	ErrUnsupported = errors.New("the server does not support shared entries")
	// ErrUnreachable says that a server has not answered.
	ErrUnreachable = errors.New("the server does not answer")
	// ErrEmptyMaster says that a replica keeps its entries from a master that has none, and is not known to belong to its deployment.
	ErrEmptyMaster = errors.New("the master has no shared entries, and may belong to another deployment")
	// ErrStranger says that the server at the address of a replica is not in sync with this node: behind NAT or a tunnel it is another one.
	ErrStranger = errors.New("the server at this address does not replicate this one (check replica-announce-ip and replica-announce-port)")
	// ErrNotYet says that an exchange has to wait for the peer, or for the replication link.
	ErrNotYet = errors.New("the replica has not taken its master's entries yet")
)

// Peer is what a node reports about one of its peers.
type Peer struct {
	Link
	Node     string // its ID; "" until it has answered
	Err      error  // why the last call has failed; nil if it has not
	Separate bool   // a Former peer that was found working outside of this node's replication tree
}

type peer struct {
	Peer
	member     bool // the peer belongs to the deployment of the set, and is in the file
	supported  bool
	busy       bool
	agreed     string // digest that both had after the last call
	calledMs   int64
	nextCallMs int64 // no call before
	retryMs    int64
	formerMs   int64 // since when the peer is Former
	separateMs int64 // since when it is Separate
	answeredMs int64 // end of the last probe of a Former peer
	synced     bool  // its link has been up
	followed   bool  // it is a former master whose data this node has had
}

// Machine is one node. It is not safe for concurrent use. Its times are monotonic milliseconds.
type Machine struct {
	set       Set
	digest    string
	node      string
	peers     []*peer
	replID    string // the node's replication ID
	refreshMs int64  // when the next peer is called although nothing has changed
}

// New returns the machine of a node that starts with the state of its file. state.Node must be set, also without a file.
func New(state State, nowMs int64) *Machine {
	m := &Machine{set: state.Set, digest: state.Set.Digest(), node: state.Node}
	for _, p := range state.Peers {
		m.peers = append(m.peers, &peer{Peer: Peer{Link: Link{Address: p.Address}, Node: p.Node}, member: true, formerMs: nowMs, nextCallMs: nowMs + probeMinMs})
	}
	return m
}

// Set returns the entries.
func (m *Machine) Set() Set { return m.set }

// Summary returns what the node tells its peers.
func (m *Machine) Summary() Summary {
	return Summary{Set: m.set.ID, Branch: m.set.Branch(), Digest: m.digest, Node: m.node}
}

// State returns what belongs in the file. A node without entries has no file.
func (m *Machine) State() State {
	s := State{Set: m.set, Node: m.node}
	for _, p := range m.peers {
		if p.member {
			s.Peers = append(s.Peers, Member{Address: p.Address, Node: p.Node})
		}
	}
	return s
}

// Peers returns all peers, the former ones included.
func (m *Machine) Peers() []Peer {
	list := make([]Peer, len(m.peers))
	for i, p := range m.peers {
		list[i] = p.Peer
	}
	return list
}

// Take takes another set, and returns what Set.Since says about the result. The peers that a node has when it gets its first entries
// count as members of the deployment, so SetLinks comes first. Error: ErrOtherDeployment.
func (m *Machine) Take(other Set, way Way) (changed []Entry, dropped []Key, err error) {
	next, err := m.set.Take(other, way)
	changed, dropped = next.Since(m.set)
	if changed != nil || dropped != nil || next.Branch() != m.set.Branch() {
		m.use(next)
	}
	return changed, dropped, err
}

func (m *Machine) use(next Set) {
	for _, p := range m.peers {
		p.member = p.member || m.set.Empty() && p.Relation != Cluster
		if p.Relation != Former && !errors.Is(p.Err, ErrUnsupported) {
			p.nextCallMs = 0 // the change may bring the credentials that were missing
		}
	}
	m.set, m.digest = next, next.Digest()
}

// Rename gives the node another ID, because another node has the same.
func (m *Machine) Rename(node string) { m.node = node }

// SetLinks tells the machine who the node's peers are now, and its replication ID.
func (m *Machine) SetLinks(nowMs int64, links []Link, replID string) {
	m.replID = replID
	gone := make(map[string]*peer, len(m.peers))
	for _, p := range m.peers {
		gone[p.Address] = p
	}
	for _, link := range links {
		p := gone[link.Address]
		if p == nil && m.find(link.Address) != nil {
			continue // named twice: two servers that swap roles are each other's replica for a moment
		}
		if p == nil {
			p = &peer{}
			m.peers = append(m.peers, p)
		}
		delete(gone, link.Address)
		if p.Relation != link.Relation || link.Up && !p.Up { // it may be another process than before
			p.agreed, p.nextCallMs, p.retryMs, p.Err, p.supported = "", 0, 0, nil, false
		}
		p.Link, p.Separate, p.synced = link, false, link.Up || p.synced && p.Relation == link.Relation
	}
	m.retire(nowMs, gone)
}

func (m *Machine) find(address string) *peer {
	if at := slices.IndexFunc(m.peers, func(p *peer) bool { return p.Address == address }); at >= 0 {
		return m.peers[at]
	}
	return nil
}

// BeginCalls returns the calls that begin now.
func (m *Machine) BeginCalls(nowMs int64) (calls []Call) {
	if m.set.Empty() {
		return nil
	}
	var ready []*peer
	var quietest *peer
	free := callsMax
	for _, p := range m.peers {
		switch {
		case p.busy:
			free--
		case nowMs < p.nextCallMs:
			// It is too early to call this peer again.
		case p.Relation == Former || p.agreed != m.digest:
			ready = append(ready, p)
		case quietest == nil || p.calledMs < quietest.calledMs:
			quietest = p
		}
	}
	if quietest != nil && nowMs >= m.refreshMs {
		m.refreshMs = nowMs + refreshMs
		ready = append(ready, quietest)
	}
	slices.SortStableFunc(ready, func(a, b *peer) int { return cmp.Compare(a.calledMs, b.calledMs) })
	for _, p := range ready[:min(len(ready), max(free, 0))] {
		p.busy, p.calledMs = true, nowMs
		calls = append(calls, Call{Address: p.Address, Relation: p.Relation, Supported: p.supported})
	}
	return calls
}

// Plan is how an exchange goes on after the peer has told its Summary.
type Plan struct {
	Fetch  bool // the peer's set is fetched and taken
	Send   bool // this node's set is sent, if MaySend agrees
	Rename bool // this node takes a new ID first

	way    Way
	digest string // of this node when the plan was made
}

// Plan decides about an exchange. Errors: ErrOtherDeployment, ErrEmptyMaster, ErrStranger, ErrNotYet.
//
// Entries flow into an empty node from its master and from its cluster. From a replica they flow only into a known member: a node
// that replicates another deployment for a while must not plant its users there. A replica drops changes only for a master whose data
// it has taken, too.
func (m *Machine) Plan(address string, theirs Summary) (Plan, error) {
	p := m.find(address)
	if p == nil || m.set.Empty() {
		return Plan{}, nil
	}
	plan := Plan{Fetch: theirs.Set != "", digest: m.digest, Send: p.Relation != Former}
	twins := theirs.Node == m.node && p.Relation != Cluster
	plan.Rename = p.Relation == Master && (theirs.Twin || twins && p.member)
	copied := twins && !p.member // this node is a clone of a single server, and no branch tells their changes apart
	switch {
	case p.Relation == Replica && (theirs.Role == IsMaster || theirs.ReplID != m.replID):
		return Plan{}, ErrStranger
	case theirs.Set != "" && theirs.Set != m.set.ID:
		return Plan{}, ErrOtherDeployment
	case copied && p.Relation == Master && p.Up:
		plan.way = Replace
	case copied, twins && p.Relation == Replica:
		return Plan{}, ErrNotYet
	case theirs.Digest == m.digest:
		return Plan{Rename: plan.Rename}, nil
	case theirs.Set == "" && p.Relation == Master && !p.member:
		return Plan{}, ErrEmptyMaster
	case p.Relation == Master && p.Up:
		plan.way = Follow
	case p.Relation == Master, p.Relation == Former && theirs.Remembers:
		plan.way = Extend
	}
	return plan, nil
}

// WayNow returns how the set is taken that was fetched for a plan. If this node's set has changed meanwhile, the fetched one may be
// older, and nothing is dropped for it. Error: ErrNotYet.
func (m *Machine) WayNow(plan Plan) (Way, error) {
	switch {
	case plan.digest == m.digest:
		return plan.way, nil
	case plan.way == Replace:
		return Keep, ErrNotYet
	}
	return min(plan.way, Extend), nil
}

// MaySend reports whether this node's set goes to a peer. A replica must not offer its own branch to its master.
func (m *Machine) MaySend(call Call, theirs Summary) bool {
	return m.digest != theirs.Digest && (call.Relation != Master || theirs.Set == "" || theirs.Branch == m.set.Branch())
}

// Done ends a call. After a success, theirs has the digest of a set that both have.
func (m *Machine) Done(nowMs int64, call Call, theirs Summary, err error) {
	p := m.find(call.Address)
	if p == nil {
		return
	}
	p.busy = false
	if p.Relation == Former || call.Relation == Former {
		if p.Relation == call.Relation {
			m.probed(nowMs, p, theirs, err)
		}
		return
	}
	if err == nil && theirs.Set != "" && theirs.Branch != m.set.Branch() {
		err = ErrNotYet
	}
	p.Err, p.agreed = err, ""
	switch {
	case err == nil:
		if p.Node == "" { // a node that has returned under another address is not absent any more
			m.peers = slices.DeleteFunc(m.peers, func(other *peer) bool { return other.Relation == Former && other.Node == theirs.Node })
		}
		p.agreed, p.Node, p.retryMs = theirs.Digest, theirs.Node, 0
		p.supported, p.member = true, p.Relation != Cluster
	case errors.Is(err, ErrUnsupported): // a member stays one: it may be upgraded
		p.supported, p.nextCallMs = false, nowMs+unsupportedMs
	default:
		p.member = p.member && !errors.Is(err, ErrOtherDeployment) && !errors.Is(err, ErrStranger)
		limitMs := int64(retryMaxMs)
		if theirs.Node == "" && !errors.Is(err, ErrUnreachable) {
			limitMs = refusedMaxMs
		}
		p.retryMs = min(max(2*p.retryMs, retryMinMs), limitMs)
		p.nextCallMs = nowMs + p.retryMs
	}
}
