package bus

import (
	"bytes"
	"errors"
	"fmt"
	"math"

	"kvorum/base/lineage"
	"kvorum/base/serving"
	"kvorum/base/slot"
)

// ErrNoPacket says that what a connection has sent is not the beginning of a packet.
var ErrNoPacket = errors.New("Bad message length or signature received on the Cluster bus")

// Len returns the length of the packet that begins with the PrefixLen bytes of b.
func Len(b []byte) (int, error) {
	n := be.Uint32(b[atLength:])
	if string(b[:len(signature)]) != signature || n < HeaderLen {
		return 0, ErrNoPacket
	}
	return int(n), nil
}

// controlLenMax is the size limit of all packets but those with a client's message. The most gossip entries that the format
// allows take 6.5 MiB.
const controlLenMax = 8 << 20

// CheckLen returns an error if a packet is too long for its type. head has at least its first PrefixLen bytes; until it has
// the type, too, the largest limit applies. messageMax is the size limit of a channel and a message together.
//
// COMPAT: cluster-packet-size: Redis buffers a packet of up to 4 GB, whatever its type.
func CheckLen(head []byte, messageMax int64) error {
	size, limit := int64(be.Uint32(head[atLength:])), controlLenMax+min(messageMax, math.MaxUint32)
	if len(head) >= atType+2 {
		if t := Type(be.Uint16(head[atType:])); t != Publish && t != PublishShard && t != Module {
			limit = controlLenMax
		}
	}
	if size > limit {
		return fmt.Errorf("Cluster bus packet of %d bytes exceeds the limit of %d bytes", size, limit)
	}
	return nil
}

// Packet is a packet that was received. All bytes are borrowed from the receive buffer.
type Packet struct {
	Header              // without Slots and IP
	Claims []byte       // the sender's slots, or its master's: a slot.Set
	From   []byte       // address that the sender announces; empty: the one of the connection
	Gossip []GossipView // what a Ping, Pong or Meet tells about other nodes
	Extension
	Heard      Heard    // Heard.Ages may have up to seven bytes more than there are nodes
	About      ID       // node that a Fail or an Update is about
	AboutEpoch uint64   // configuration epoch of the node in an Update
	AboutSlots []byte   // slots of the node in an Update
	Channel    []byte   // channel of a Publish or PublishShard
	Message    []byte   // message of a Publish or PublishShard
	Unknown    []uint16 // types of extensions that this version does not know
}

// GossipView is a Gossip whose address is borrowed.
type GossipView struct {
	Gossip        // without IP
	Addr   []byte // the IP
}

// Parse reads the packet in b into p, whose slices it uses again. It returns an error that says
// what is wrong, as a line of the log, and nil for a packet that is to be dropped silently; ok is
// false in both cases.
func (p *Packet) Parse(b []byte) (ok bool, err error) {
	if len(b) < HeaderLen {
		return false, ErrNoPacket
	}
	if be.Uint16(b[atVersion:]) != version {
		return false, nil
	}
	gossip, unknown, forgotten, pardoned := p.Gossip[:0], p.Unknown[:0], p.Forgotten[:0], p.Pardoned[:0]
	*p = Packet{Header: Header{
		Type: Type(be.Uint16(b[atType:])), Epoch: be.Uint64(b[atEpoch:]), ConfigEpoch: be.Uint64(b[atConfigEpoch:]),
		Offset: int64(be.Uint64(b[atOffset:])), Sender: ID(b[atSender:]), Master: ID(b[atMaster:]),
		Port: int(be.Uint16(b[atPort:])), OtherPort: int(be.Uint16(b[atOtherPort:])), BusPort: int(be.Uint16(b[atBusPort:])),
		Flags: Flags(be.Uint16(b[atFlags:])), Failing: b[atState] != 0, Marks: Marks(b[atMarks]),
		Roster: be.Uint64(b[atRoster:]), Withheld: b[atWithheld] != 0, Pardons: b[atPardons] != 0,
		Timeout: int64(be.Uint32(b[atTimeout:])), Waives: b[atWaives] != 0, Member: b[atMember] != 0,
		UnixMs: int64(be.Uint64(b[atUnixMs:])), Fence: be.Uint32(b[atFence:]), SiteRole: SiteRole(b[atSiteRole]),
		Freshness: Freshness(b[atFreshness]), Fast: b[atPardons]&fastBit != 0,
	}}
	p.Gossip, p.Unknown, p.Forgotten, p.Pardoned = gossip, unknown, forgotten, pardoned
	p.Claims, p.From = b[atSlots:atSlots+len(slot.Set{})], text(b[atIP:atIP+ipLen])
	data := b[HeaderLen:]
	switch p.Type {
	case Ping, Pong, Meet:
		return p.parseGossip(b, data)
	case Fail:
		if len(data) == failLen {
			p.About = ID(data)
			return true, nil
		}
		return p.wrongLength(b, failLen)
	case Publish, PublishShard:
		return p.parseMessage(b, data)
	case Update:
		if len(data) == updateLen {
			p.AboutEpoch, p.About, p.AboutSlots = be.Uint64(data), ID(data[8:]), data[8+IDLen:]
			return true, nil
		}
		return p.wrongLength(b, updateLen)
	case VoteRequest, Vote, PauseRequest:
		if len(data) == 0 {
			return true, nil
		}
		return p.wrongLength(b, 0)
	case Module:
		if len(data) < moduleLen {
			return p.wrongLength(b, moduleLen)
		}
		if want := moduleLen + int(be.Uint32(data[8:])); len(data) != want {
			return p.wrongLength(b, want)
		}
	}
	return true, nil
}

// text returns the bytes before the first zero byte.
func text(b []byte) []byte {
	if end := bytes.IndexByte(b, 0); end >= 0 {
		return b[:end]
	}
	return b
}

func (p *Packet) wrongLength(b []byte, data int) (bool, error) {
	return false, fmt.Errorf("Received invalid %s packet of length %d but expected length %d", p.Type, len(b), HeaderLen+data)
}

func (p *Packet) parseMessage(b, data []byte) (bool, error) {
	if len(data) < lengthsLen {
		return p.wrongLength(b, lengthsLen)
	}
	channel, message := int(be.Uint32(data)), int(be.Uint32(data[4:]))
	if len(data) != lengthsLen+channel+message {
		return p.wrongLength(b, lengthsLen+channel+message)
	}
	data = data[lengthsLen:]
	p.Channel, p.Message = data[:channel], data[channel:]
	return true, nil
}

func (p *Packet) parseGossip(b, data []byte) (bool, error) {
	entries := int(be.Uint16(b[atCount:]))
	if len(data) < entries*GossipLen {
		return p.wrongLength(b, entries*GossipLen)
	}
	for range entries {
		e := data[:GossipLen]
		p.Gossip = append(p.Gossip, GossipView{Gossip{
			ID: ID(e), PingSec: be.Uint32(e[40:]), PongSec: be.Uint32(e[44:]), Port: int(be.Uint16(e[94:])),
			BusPort: int(be.Uint16(e[96:])), Flags: Flags(be.Uint16(e[98:])), OtherPort: int(be.Uint16(e[100:])),
		}, text(e[48 : 48+ipLen])})
		data = data[GossipLen:]
	}
	if p.Marks&Extensions != 0 {
		for range be.Uint16(b[atExtensions:]) {
			rest, err := p.parseExtension(len(b), data)
			if err != nil {
				return false, err
			}
			data = rest
		}
	}
	if len(data) > 0 {
		return p.wrongLength(b, len(b)-HeaderLen-len(data))
	}
	return true, nil
}

// parseExtension reads the extension that data begins with, and returns what follows it.
func (p *Packet) parseExtension(packetLen int, data []byte) (rest []byte, err error) {
	size := extHeader
	if len(data) >= extHeader {
		size = int(be.Uint32(data))
	}
	switch {
	case size%extAlign != 0 || size < extHeader:
		return nil, fmt.Errorf("Received a %s packet without proper padding (%d bytes)", p.Type, size)
	case size > len(data):
		return nil, fmt.Errorf("Received invalid %s packet with extension data that exceeds total packet length (%d)", p.Type, packetLen)
	}
	value := data[extHeader:size]
	switch kind := be.Uint16(data[4:]); {
	case kind == extHostname:
		p.Hostname = string(text(value))
	case kind == extName:
		p.Name = string(text(value))
	case kind == extForgotten && len(value) >= IDLen+8:
		p.Forgotten = append(p.Forgotten, Forgotten{ID(value), be.Uint64(value[IDLen:])})
	case kind == extPardoned && len(value) >= IDLen+8:
		p.Pardoned = append(p.Pardoned, Pardoned{ID(value), be.Uint64(value[IDLen:])})
	case kind == extShard && len(value) >= IDLen:
		p.Shard = ID(value)
	case kind == extClientIPv4:
		p.Client.IPv4 = string(text(value))
	case kind == extClientIPv6:
		p.Client.IPv6 = string(text(value))
	case kind == extClientPort && len(value) >= 2:
		p.Client.Port = int(be.Uint16(value))
	case kind == extClientTLS && len(value) >= 2:
		p.Client.TLSPort = int(be.Uint16(value))
	case kind == extZone:
		p.Client.Zone = string(text(value))
	case kind == extPlacement && len(value) > 0:
		p.Placement = parsePlacement(value)
	case kind == extServing && len(value) > IDLen:
		p.Serving = Serving{serving.Reason(value[0]), ID(value[1:])}
	case kind == extLineage:
		p.Position = parsePosition(value)
	case kind == extHeard && len(value) >= 8:
		p.Heard = Heard{int64(be.Uint64(value)), value[8:]}
	default:
		p.Unknown = append(p.Unknown, kind)
	}
	return data[size:], nil
}

func parsePosition(spans []byte) (p lineage.Position) {
	for ; len(spans) >= spanLen; spans = spans[spanLen:] {
		if p.Known() {
			p.Former = append(p.Former, lineage.Span{ID: p.ID, To: p.Offset})
		}
		p.ID, p.Offset = string(text(spans[:IDLen])), int64(be.Uint64(spans[IDLen:]))
	}
	return p
}
