package pubsub

import (
	"bytes"
	"slices"

	"kvorum/resp"
)

// A proxy that must not miss a message in a failover has to listen at the replicas before one is promoted, and would then get everything
// several times. An origin subscriber gets only what begins at this server, and notices that say whether anything is to be expected:
//
//	old master  ─ source ─ a ─ b ─ idle ──────────
//	new master  ─ idle ──────────────── source ─ c ─
//
// So the subscriptions at all servers of a deployment together have each message once, and a connection that ends while its server is idle
// has lost nothing.

// OriginCapability is the argument of CLIENT CAPA that makes a client an origin subscriber. It is also the first word of a notice.
const OriginCapability = "origin"

// The second word of a notice.
const (
	// Source comes before the first message of a new master, and again whenever a node of a cluster gains slots.
	Source = "source"
	// Idle comes behind the last message of a server that has become a replica, or has lost its last slot.
	Idle = "idle"
)

// Idleness is a set of reasons why a server is not the source of messages.
type Idleness uint8

// The reasons.
const (
	IsReplica Idleness = 1 << iota
	HasNoSlots
)

// sourceNotice and idleNotice are the notices as they are sent, in both protocols. Nobody changes them.
var (
	sourceNotice = resp.AppendCommandStrings(nil, OriginCapability, Source)
	idleNotice   = resp.AppendCommandStrings(nil, OriginCapability, Idle)
)

// IsNotice reports whether some output is one notice.
func IsNotice(b []byte) bool { return bytes.Equal(b, sourceNotice) || bytes.Equal(b, idleNotice) }

// IsOrigin reports whether the subscriber gets only the messages that begin at this server.
func (s *Subscriber) IsOrigin() bool { return s.origin }

// MakeOrigin makes a subscriber without subscriptions an origin subscriber until Drop, and returns its first notice.
func (b *Bus) MakeOrigin(s *Subscriber) (notice []byte) {
	b.lock(s.in)
	defer b.mu.Unlock()
	if !s.origin {
		s.origin, b.origins = true, append(b.origins, s)
	}
	if b.idleness != 0 {
		return idleNotice
	}
	return sourceNotice
}

// dropOrigin undoes MakeOrigin.
func (b *Bus) dropOrigin(s *Subscriber) {
	b.lock(s.in)
	defer b.mu.Unlock()
	s.origin, b.origins = false, slices.DeleteFunc(b.origins, func(other *Subscriber) bool { return other == s })
}

// BeginIdleness is called after the server's last message as a source, and may be called again. Any goroutine.
func (b *Bus) BeginIdleness(why Idleness) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.idleness == 0 {
		b.notify(idleNotice)
	}
	b.idleness |= why
}

// EndIdleness is called before the server's first message as a source, and may be called again. gains says that it gets further keys.
// Any goroutine.
func (b *Bus) EndIdleness(why Idleness, gains bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	wasIdle := b.idleness != 0
	b.idleness &^= why
	if b.idleness == 0 && (wasIdle || gains) {
		b.notify(sourceNotice)
	}
}

func (b *Bus) notify(notice []byte) {
	for _, s := range b.origins {
		s.in.Push(s.Owner, notice)
	}
}
