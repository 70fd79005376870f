package bus

import (
	"encoding/binary"

	"kvorum/base/lineage"
	"kvorum/base/serving"
	"kvorum/base/slot"
)

// Header is what every packet says about its sender.
type Header struct {
	Type        Type
	Epoch       uint64 // current epoch
	ConfigEpoch uint64 // epoch of the sender's slots; of its master's if it is a replica
	Offset      int64  // replication offset
	Sender      ID
	Master      ID // the sender's master; none if it is a master
	Slots       *slot.Set
	IP          string // address that others are to use; "": the one that they see
	Port        int    // port for clients, by TLS if the bus uses TLS
	OtherPort   int    // the other port for clients; 0 if there is none
	BusPort     int
	Flags       Flags
	Failing     bool // the cluster is down as the sender sees it
	Marks       Marks
	Roster      uint64 // hash of the IDs of all nodes that the sender knows; 0: the sender does not say
	Pardons     bool   // the sender understands Pardoned
	Timeout     int64  // node timeout of the sender, ms; 0: the sender does not say
	UnixMs      int64  // wall clock of the sender; 0: the sender does not say
	Waives      bool   // answers to the packet do not let the sender take writes
	Member      bool   // the sender belongs to a group of min-sync-replicas
	Fast        bool   // the sender has repl-fast-failover; only with Pardons
	SiteRole    SiteRole
	Freshness   Freshness
	Fence       uint32 // the generation that has fenced the sender; 0: none
	Withheld    bool   // the answer does not prolong the time for which its receiver may take writes; see Withhold
}

// Gossip is what a node says about another one.
type Gossip struct {
	ID        ID
	PingSec   uint32 // Unix time of the oldest Ping without an answer; 0: none
	PongSec   uint32 // Unix time of the last Pong
	IP        string
	Port      int // port for clients; the one with TLS if Header.Port has TLS, too
	OtherPort int
	BusPort   int
	Flags     Flags
}

// Extension holds what a node says about itself beyond the header.
type Extension struct {
	Hostname  string // "": none
	Name      string // "": none
	Shard     ID
	Client    ClientAddress
	Forgotten []Forgotten
	Pardoned  []Pardoned       // only for nodes whose packets say Header.Pardons
	Position  lineage.Position // of the sender's data; only for such nodes, too
	Placement Placement        // likewise
	Serving   Serving          // likewise
}

// Serving tells the nodes of a shard whether the sender can serve.
type Serving struct {
	Reason    serving.Reason
	Successor ID // the replica that the sender asks to take over; none: it asks nobody
}

// Forgotten is a node that the operators have removed from the cluster.
type Forgotten struct {
	ID  ID
	Sec uint64 // seconds during which the node must not come back
}

// Pardoned is a Forgotten node that the operators want back.
type Pardoned struct {
	ID ID
	Ms uint64 // ms since an operator has wanted the node back
}

var be = binary.BigEndian

// AppendHeader appends a packet without data to b. The packet must be the first one in b. The other
// Append functions and Finish complete it.
func AppendHeader(b []byte, h *Header) []byte {
	b = append(b, make([]byte, HeaderLen)...)
	copy(b, signature)
	be.PutUint32(b[atLength:], HeaderLen)
	be.PutUint16(b[atVersion:], version)
	be.PutUint16(b[atPort:], uint16(h.Port))
	be.PutUint16(b[atType:], uint16(h.Type))
	be.PutUint64(b[atEpoch:], h.Epoch)
	be.PutUint64(b[atConfigEpoch:], h.ConfigEpoch)
	be.PutUint64(b[atOffset:], uint64(h.Offset))
	copy(b[atSender:], h.Sender[:])
	copy(b[atSlots:], h.Slots[:])
	copy(b[atMaster:], h.Master[:])
	copy(b[atIP:atIP+ipLen-1], h.IP)
	be.PutUint16(b[atOtherPort:], uint16(h.OtherPort))
	be.PutUint16(b[atBusPort:], uint16(h.BusPort))
	be.PutUint16(b[atFlags:], uint16(h.Flags))
	if h.Failing {
		b[atState] = 1
	}
	b[atMarks] = uint8(h.Marks)
	be.PutUint64(b[atRoster:], h.Roster)
	if h.Pardons {
		b[atPardons] = 1
	}
	if h.Fast {
		b[atPardons] |= fastBit
	}
	be.PutUint64(b[atUnixMs:], uint64(h.UnixMs))
	be.PutUint32(b[atTimeout:], uint32(h.Timeout))
	be.PutUint32(b[atFence:], h.Fence)
	b[atSiteRole] = uint8(h.SiteRole)
	b[atFreshness] = uint8(h.Freshness)
	if h.Waives {
		b[atWaives] = 1
	}
	if h.Member {
		b[atMember] = 1
	}
	if h.Withheld {
		Withhold(b)
	}
	return b
}

// Withhold marks the answer to a master that is being replaced, or already was.
func Withhold(b []byte) { b[atWithheld] = 1 }

// AppendGossip adds what the sender says about another node to a Ping, Pong or Meet. Extensions
// come after all of these.
func AppendGossip(b []byte, g *Gossip) []byte {
	at := len(b)
	b = append(b, make([]byte, GossipLen)...)
	e := b[at:]
	copy(e, g.ID[:])
	be.PutUint32(e[40:], g.PingSec)
	be.PutUint32(e[44:], g.PongSec)
	copy(e[48:48+ipLen-1], g.IP)
	be.PutUint16(e[94:], uint16(g.Port))
	be.PutUint16(e[96:], uint16(g.BusPort))
	be.PutUint16(e[98:], uint16(g.Flags))
	be.PutUint16(e[100:], uint16(g.OtherPort))
	return count(b, atCount)
}

// AppendExtensions adds extensions to a Ping, Pong or Meet.
func AppendExtensions(b []byte, e *Extension) []byte {
	if e.Hostname != "" {
		b = appendExtension(b, extHostname, append([]byte(e.Hostname), 0))
	}
	if e.Name != "" {
		b = appendExtension(b, extName, append([]byte(e.Name), 0))
	}
	for _, f := range e.Forgotten {
		b = appendExtension(b, extForgotten, be.AppendUint64(f.ID[:], f.Sec))
	}
	for _, x := range e.Pardoned {
		b = appendExtension(b, extPardoned, be.AppendUint64(x.ID[:], x.Ms))
	}
	if p := &e.Position; p.Known() {
		var spans []byte
		for _, s := range p.Former {
			spans = appendSpan(spans, s.ID, s.To)
		}
		b = appendExtension(b, extLineage, appendSpan(spans, p.ID, p.Offset))
	}
	if s := &e.Serving; s.Reason != serving.Unknown {
		b = appendExtension(b, extServing, append([]byte{byte(s.Reason)}, s.Successor[:]...))
	}
	b = appendPlacement(b, &e.Placement)
	return appendClientAddress(appendExtension(b, extShard, e.Shard[:]), &e.Client)
}

func appendSpan(b []byte, replicationID string, to int64) []byte {
	var id ID
	copy(id[:], replicationID)
	return be.AppendUint64(append(b, id[:]...), uint64(to))
}

// Heard says when every node was last heard, one byte for each. Sender and receiver know the same nodes.
type Heard struct {
	At   int64  // Unix time of the packet, in steps of HeardStep
	Ages []byte // steps from the time at which a node was heard until At, in the order of the nodes' IDs
}

const (
	// HeardStep is the unit of the times in a Heard, in ms.
	HeardStep = 100
	// Unheard is the age of a node of which the sender says nothing: it may be down.
	Unheard = 255
)

// AppendHeard adds an extension with a Heard to a Ping, Pong or Meet.
func AppendHeard(b []byte, h *Heard) []byte {
	return appendExtension(b, extHeard, append(be.AppendUint64(nil, uint64(h.At)), h.Ages...))
}

// appendExtension adds an extension, whose value ends with zero bytes up to a multiple of extAlign.
func appendExtension(b []byte, kind uint16, value []byte) []byte {
	size := (len(value) + extAlign - 1) &^ (extAlign - 1)
	b = be.AppendUint32(b, uint32(extHeader+size))
	b = be.AppendUint16(b, kind)
	b = append(b, 0, 0)
	b = append(b, value...)
	b = append(b, make([]byte, size-len(value))...)
	return count(b, atExtensions)
}

// count adds one to a counter of the header.
func count(b []byte, at int) []byte {
	be.PutUint16(b[at:], be.Uint16(b[at:])+1)
	return b
}

// AppendFail adds the node that has failed to a Fail.
func AppendFail(b []byte, about ID) []byte { return append(b, about[:]...) }

// AppendUpdate adds to an Update which node serves which slots.
func AppendUpdate(b []byte, owner ID, configEpoch uint64, slots *slot.Set) []byte {
	b = be.AppendUint64(b, configEpoch)
	b = append(b, owner[:]...)
	return append(b, slots[:]...)
}

// AppendMessage adds channel and message to a Publish or PublishShard.
func AppendMessage(b, channel, message []byte) []byte {
	b = be.AppendUint32(b, uint32(len(channel)))
	b = be.AppendUint32(b, uint32(len(message)))
	b = append(b, channel...)
	return append(b, message...)
}

// SetMark sets a mark in the header of a packet.
func SetMark(packet []byte, mark Marks) { packet[atMarks] |= uint8(mark) }

// Finish writes the length of the packet into its header. It must be called last.
func Finish(b []byte) []byte {
	be.PutUint32(b[atLength:], uint32(len(b)))
	return b
}
