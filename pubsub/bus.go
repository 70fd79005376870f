package pubsub

import (
	"bytes"
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/base/glob"
	"kvorum/resp"
)

// Kind is a sort of subscription. The same name can be in use in each kind.
type Kind uint8

// The kinds.
const (
	Channel Kind = iota
	Shard        // sharded channels
	Pattern      // patterns, which channels match
	kinds
)

// Bus is all subscriptions of a server. The zero value is ready for use.
type Bus struct {
	live    [kinds]atomic.Int64 // number of channels or patterns with subscribers
	clients atomic.Int64        // see Clients

	mu     sync.Mutex
	topics [kinds]map[string]*topic
	names  [kinds][]string // names of the topics; a topic's name stands at topic.at

	patterns glob.Index[*topic]
	matching []*topic // scratch of PublishFrom
	head     []byte   // scratch of encode

	origins  []*Subscriber // see origin.go
	idleness Idleness
}

// topic is a channel or pattern with subscribers. Guarded by Bus.mu.
type topic struct {
	name    string
	glob    []byte // a pattern's name as bytes; nil for a channel
	kind    Kind
	at      int // index of the topic in Bus.names; a message goes to matching patterns in this order
	count   int // number of subscribers
	origins int // number of origin subscribers among them
	protos  [2]int
	groups  []group
	entry   *glob.Entry[*topic] // of a pattern in Bus.patterns
}

// group is the subscribers of a topic on one loop.
type group struct {
	in      *Inbox
	members []Member
}

// Member is a subscriber in a topic.
type Member struct {
	Sub *Subscriber
	at  int32 // index of the topic in Sub.lists
}

// What messages begin with, by Kind.
var messageHeads = [kinds]string{"*3\r\n$7\r\nmessage\r\n", "*3\r\n$8\r\nsmessage\r\n", "*4\r\n$8\r\npmessage\r\n"}

// Idle reports whether nobody is subscribed to a channel or pattern.
func (b *Bus) Idle() bool { return b.live[Channel].Load() == 0 && b.live[Pattern].Load() == 0 }

// Publish sends a message to the subscribers of a channel and of the patterns that it matches, and
// returns the number of receivers. The bytes are borrowed.
//
// Cost: without subscriptions two loads; else the encoding of the message, with one
// allocation for each protocol (and each matching pattern), a step per loop, and a lookup in the index of patterns.
func (b *Bus) Publish(channel, message []byte) (receivers int) {
	return b.PublishFrom(Here, channel, message)
}

// From says where a message has begun.
type From uint8

// The values of From.
const (
	Here From = iota
	// Elsewhere is for what another server has published too. Origin subscribers do not get it.
	Elsewhere
	// Committed is for a message that shows no uncommitted write of this server, such as one of the cluster bus. Origin subscribers get
	// it, because a proxy chooses among the copies of all masters.
	Committed
)

// classify returns the From of a message, given the server's role: what a client publishes at a replica shows no write. b.mu is held.
func (b *Bus) classify(from From) From {
	if from == Here && b.idleness&IsReplica != 0 {
		return Committed
	}
	return from
}

// PublishFrom is Publish for a message that may have begun elsewhere.
func (b *Bus) PublishFrom(from From, channel, message []byte) (receivers int) {
	if b.Idle() {
		return 0
	}
	b.mu.Lock()
	if t := b.topics[Channel][string(channel)]; t != nil {
		receivers = b.send(t, from, channel, message)
	}
	if len(b.names[Pattern]) > 0 {
		b.matching = b.patterns.AppendMatches(b.matching[:0], channel)
		slices.SortFunc(b.matching, func(t, other *topic) int { return cmp.Compare(t.at, other.at) })
		for _, t := range b.matching {
			receivers += b.send(t, from, channel, message)
		}
		clear(b.matching)
	}
	b.mu.Unlock()
	return receivers
}

// PublishShard is PublishFrom for sharded channels, which no pattern matches.
func (b *Bus) PublishShard(from From, channel, message []byte) (receivers int) {
	if b.live[Shard].Load() == 0 {
		return 0
	}
	b.mu.Lock()
	if t := b.topics[Shard][string(channel)]; t != nil {
		receivers = b.send(t, from, channel, message)
	}
	b.mu.Unlock()
	return receivers
}

// send puts a message into the inboxes of the topic's loops.
func (b *Bus) send(t *topic, from From, channel, message []byte) int {
	from = b.classify(from)
	if from == Elsewhere && t.origins == t.count {
		return 0
	}
	p := Push{From: from}
	size := 0
	for i, n := range t.protos {
		if n > 0 {
			p.Bytes[i] = b.encode(t, channel, message)
			size += len(p.Bytes[i])
		}
	}
	if push := p.Bytes[1]; push != nil {
		push[0] = '>' // a push is encoded like an array but for the first byte
	}
	for i := range t.groups {
		p.To = t.groups[i].members
		t.groups[i].in.add(p, size)
	}
	return t.count
}

// encode returns the message as protocol 2 has it.
func (b *Bus) encode(t *topic, channel, message []byte) []byte {
	const headKept = 4 << 10
	head := append(b.head[:0], messageHeads[t.kind]...)
	if t.kind == Pattern {
		head = resp.AppendBulk(head, t.glob)
	}
	head = resp.AppendBulkHead(resp.AppendBulk(head, channel), len(message))
	if cap(head) <= headKept {
		b.head = head
	}
	return bytes.Join([][]byte{head, message, []byte("\r\n")}, nil) // unlike make, this does not zero the memory first
}

// Count returns the number of channels or patterns that somebody is subscribed to.
func (b *Bus) Count(k Kind) int64 { return b.live[k].Load() }

// Clients returns the number of clients that are subscribed to anything.
func (b *Bus) Clients() int64 { return b.clients.Load() }

// Subscribers returns the number of subscribers of a channel.
func (b *Bus) Subscribers(k Kind, name []byte) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if t := b.topics[k][string(name)]; t != nil {
		return t.count
	}
	return 0
}

// Names returns the channels that somebody is subscribed to, in no order. The slice
// is the caller's. Cost: a copy of the list under the lock, 16 bytes for each.
func (b *Bus) Names(k Kind) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]string(nil), b.names[k]...)
}

// lock locks the bus at a moment when nothing waits in the inbox in. The loop of in calls it.
func (b *Bus) lock(in *Inbox) {
	const tries = 16
	for range tries {
		in.Flush()
		b.mu.Lock()
		if !in.Waiting() {
			return
		}
		b.mu.Unlock()
	}
	b.mu.Lock() // messages come faster than the loop can deliver them
	in.Flush()
}

// topic returns the topic of a name, a new one if there is none.
func (b *Bus) topic(k Kind, name []byte) *topic {
	if t := b.topics[k][string(name)]; t != nil {
		return t
	}
	if b.topics[k] == nil {
		b.topics[k] = make(map[string]*topic)
	}
	t := &topic{name: string(name), kind: k, at: len(b.names[k])}
	b.topics[k][t.name] = t
	b.names[k] = append(b.names[k], t.name)
	if k == Pattern {
		t.glob = []byte(t.name)
		t.entry = b.patterns.Add(t.glob, t)
	}
	b.live[k].Add(1)
	return t
}

// forget removes a topic that has no subscribers any more.
func (b *Bus) forget(t *topic) {
	names := b.names[t.kind]
	last := len(names) - 1
	b.topics[t.kind][names[last]].at = t.at
	names[t.at], names[last] = names[last], ""
	b.names[t.kind] = names[:last]
	if t.kind == Pattern {
		t.entry.Remove()
	}
	delete(b.topics[t.kind], t.name)
	if last == 0 { // a map does not shrink
		b.topics[t.kind], b.names[t.kind] = nil, nil
	}
	b.live[t.kind].Add(-1)
}

// join adds a subscriber to the topic and returns its index among the members of its loop. at is
// the index of the topic in the subscriber's list.
func (t *topic) join(s *Subscriber, at int) int32 {
	t.count++
	if s.origin {
		t.origins++
	}
	t.protos[s.proto-2]++
	for i := range t.groups {
		if g := &t.groups[i]; g.in == s.in {
			g.members = append(g.members, Member{s, int32(at)})
			return int32(len(g.members) - 1)
		}
	}
	t.groups = append(t.groups, group{s.in, []Member{{s, int32(at)}}})
	return 0
}

// leave removes a subscriber, the member at index at of its loop.
func (t *topic) leave(s *Subscriber, at int32) {
	t.count--
	if s.origin {
		t.origins--
	}
	t.protos[s.proto-2]--
	for i := range t.groups {
		g := &t.groups[i]
		if g.in != s.in {
			continue
		}
		last := len(g.members) - 1
		if moved := g.members[last]; int(at) != last {
			g.members[at] = moved
			moved.Sub.lists[t.kind][moved.at].at = at
		}
		g.members[last] = Member{}
		g.members = g.members[:last]
		if last == 0 {
			end := len(t.groups) - 1
			t.groups[i] = t.groups[end]
			t.groups[end] = group{}
			t.groups = t.groups[:end]
		}
		return
	}
}
