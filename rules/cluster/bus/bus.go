// Package bus reads and writes the packets by which the nodes of a Redis Cluster talk to each other.
//
//	| header 2256 | gossip entry 104 | ... | extension | ... |       Ping, Pong, Meet
//	| header 2256 | data of the type |                              other types
//
// Five extensions are kvorum's own: Heard, Pardoned, Placement, Serving and the replication IDs. Only nodes of kvorum get them.
//
// All numbers are big-endian. The header says who sends the packet, which slots the sender (or its
// master) serves, and under which epoch. The length of a packet must be exactly what its type and
// its counts say: other nodes drop everything else.
//
// The package must not know what follows from a packet.
package bus

import "kvorum/base/slot"

// IDLen is the length of the ID of a node or of a shard: lower-case letters and digits.
const IDLen = 40

// ID names a node or a shard. The zero value means none.
type ID [IDLen]byte

// String returns the ID as text, "" for none.
func (id ID) String() string {
	if id == (ID{}) {
		return ""
	}
	return string(id[:])
}

// ParseID returns the ID that a text stands for; ok is false if it stands for none.
func ParseID[T string | []byte](text T) (id ID, ok bool) {
	if len(text) != IDLen {
		return ID{}, false
	}
	for i := range IDLen {
		if c := text[i]; (c < 'a' || c > 'z') && (c < '0' || c > '9') {
			return ID{}, false
		}
		id[i] = text[i]
	}
	return id, true
}

// Type is the type of a packet.
type Type uint16

// The types of packets.
const (
	Ping         Type = iota // asks for a Pong
	Pong                     // answers a Ping, or announces a change
	Meet                     // a Ping that makes the receiver add the sender to its cluster
	Fail                     // a node has failed
	Publish                  // a message for the subscribers of a channel
	VoteRequest              // a replica asks for votes to replace its master
	Vote                     // answers a VoteRequest
	Update                   // another node serves slots that the receiver claims
	PauseRequest             // a replica asks its master to pause writes: a manual failover begins
	Module                   // data of a module
	PublishShard             // like Publish, for a sharded channel
	TypeCount                // number of types
)

// String returns the name that CLUSTER INFO and the log use.
func (t Type) String() string {
	if t >= TypeCount {
		return "unknown"
	}
	return [...]string{
		"ping", "pong", "meet", "fail", "publish", "auth-req", "auth-ack", "update", "mfstart", "module", "publishshard",
	}[t]
}

// Flags say what a node is, or how others see it.
type Flags uint16

// The flags of a node.
const (
	Master       Flags = 1 << iota
	Replica            // "slave" on the wire
	MaybeDown          // has not answered the node that says so for the node timeout
	Down               // a majority of the masters says MaybeDown
	Myself             // the node that says so
	Handshake          // a node whose ID is not known yet
	NoAddress          // a node whose address is not known
	MeetAgain          // gets a Meet instead of a Ping
	MigrateTo          // a master without replicas that may get one from another master
	NoFailover         // a replica that does not replace its master by itself
	Extensible         // understands extensions
	LightHeaders       // only in the header of a packet of Valkey 8 or later
)

// Marks say something about a packet.
type Marks uint8

// The marks of a packet.
const (
	Paused     Marks = 1 << iota // the sender has paused writes for a manual failover
	Forced                       // voters are to vote although the master works
	Extensions                   // the sender understands extensions, and has written those that Header.Extensions counts
)

const (
	// HeaderLen is the length of the header, and of packets without data.
	HeaderLen = 2256
	// PrefixLen is how many bytes a reader needs to know the length of a packet.
	PrefixLen = 8
	// GossipLen is the length of what a packet tells of one node.
	GossipLen = 104

	signature  = "RCmb"
	version    = 1
	ipLen      = 46
	failLen    = IDLen
	updateLen  = 8 + IDLen + len(slot.Set{})
	lengthsLen = 8  // two numbers before a published message: length of the channel, length of the message
	moduleLen  = 13 // ID, length and type before the data of a module
	extHeader  = 8
	spanLen    = IDLen + 8
	extAlign   = 8
)

// Offsets of the fields of the header.
const (
	atLength      = 4
	atVersion     = 8
	atPort        = 10
	atType        = 12
	atCount       = 14
	atEpoch       = 16
	atConfigEpoch = 24
	atOffset      = 32
	atSender      = 40
	atSlots       = 80
	atMaster      = 2128
	atIP          = 2168
	atExtensions  = 2214
	atUnixMs      = 2216
	atRoster      = 2224 // Redis and Valkey leave the bytes from 2216 to 2245 zero, and do not read them
	atWithheld    = 2232
	atPardons     = 2233
	atWaives      = 2234
	atMember      = 2235
	atTimeout     = 2236
	atFence       = 2240
	atSiteRole    = 2244
	atFreshness   = 2245
	atOtherPort   = 2246
	atBusPort     = 2248
	atFlags       = 2250
	atState       = 2252
	atMarks       = 2253
)

// fastBit is Header.Fast in the byte atPardons.
const fastBit = 2

// Types of extensions.
const (
	extHostname   = 0
	extName       = 1
	extForgotten  = 2
	extShard      = 3
	extClientIPv4 = 4 // Redis 8 has this number for a secret of 40 bytes: see ClientAddress
	extClientIPv6 = 5
	extClientPort = 6
	extClientTLS  = 7
	extZone       = 8
	extHeard      = 0x6b76 // only nodes of kvorum get it; far from the numbers that Redis and Valkey count up
	extPardoned   = 0x6b77 // only nodes of kvorum get it, too
	extLineage    = 0x6b78 // likewise: an ID and an offset for each replication ID, the present one last
	extPlacement  = 0x6b79 // likewise
	extServing    = 0x6b7a // likewise: a serving.Reason and the ID of the successor
)
