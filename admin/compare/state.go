package compare

import (
	"hash/maphash"
	"time"
)

// State is what a client sees of a key. The zero value is a key that does not exist.
type State struct {
	Type    string // as TYPE replies it; "" if the key does not exist
	Expiry  Expiry
	Partial bool // no command reads all of the value
	Opaque  bool // kvorum does not know the type, so nothing of the value was read

	Changed  bool // the key was deleted or replaced while it was read
	Redirect Redirect
	Holders  string // the servers that have the key, if only one should. A Reader never sets it

	value   digest
	groups  digest // of a stream: their names and positions
	pending digest // the pending entries of these groups
	fields  fieldTTLs
}

// Redirect says how a server has referred to another node of its cluster.
type Redirect uint8

// The redirects. The zero value is none.
const (
	Moved Redirect = iota + 1
	Ask            // the server is migrating the slot, and does not have the key
)

// Exists reports whether the server has the key.
func (s *State) Exists() bool { return s.Type != "" }

// Same reports whether two complete states of one copy show no change.
func (s *State) Same(other *State) bool {
	a, b := *s, *other
	a.Holders, b.Holders = "", ""
	return s.Holders == other.Holders && States(&a, &b, 0) == Equal
}

// SameValue reports whether two complete states differ at most in the TTLs of the key and its fields.
func (s *State) SameValue(other *State) bool {
	a, b := *s, *other
	a.Expiry, a.fields = b.Expiry, b.fields
	return a.Same(&b)
}

// Expiry is the time at which a key expires. The zero value is a key without a TTL.
type Expiry struct {
	AtMs  int64 // Unix time
	Exact bool  // the server has told it. Otherwise it is the remaining time plus the time of this machine
}

// inexactBy is by how much an Expiry that is not Exact may be off.
const inexactBy = time.Second

// Same reports whether two times differ by at most slack, or by what is uncertain about them.
func (e Expiry) Same(other Expiry, slack time.Duration) bool {
	if e.AtMs == 0 || other.AtMs == 0 {
		return e.AtMs == other.AtMs
	}
	if !e.Exact || !other.Exact {
		slack = max(slack, inexactBy)
	}
	return within(e.AtMs-other.AtMs, slack.Milliseconds())
}

func within(difference, limit int64) bool { return -limit <= difference && difference <= limit }

// fieldTTLs sums up the TTLs of a hash's fields.
type fieldTTLs struct {
	count int64
	names digest // of the fields that have a TTL
	times digest // of these fields with their times
	sumMs int64  // of the times; it may wrap around
}

// Verdict is the result of States.
type Verdict uint8

// The verdicts. If several apply, States returns the one that is listed first, but Equal and NearlyEqual only if no other applies.
const (
	Equal       Verdict = iota
	NearlyEqual         // the fields of a hash expire at different times, but on average within the slack
	Unknown             // a key has changed or moved while it was read
	Duplicate           // a state has Holders
	OnlyFirst
	OnlySecond
	Types
	Values
	Groups // the consumer groups of a stream, or their positions
	FieldTTLs
	TTLs
	Pending // the pending entries of consumer groups
)

// States compares two states of a key. Times of expiry may differ by slack.
func States(a, b *State, slack time.Duration) Verdict {
	switch {
	case a.Changed || b.Changed || a.Redirect != 0 || b.Redirect != 0:
		return Unknown
	case a.Holders != "" || b.Holders != "":
		return Duplicate
	case a.Exists() && !b.Exists():
		return OnlyFirst
	case b.Exists() && !a.Exists():
		return OnlySecond
	case a.Type != b.Type:
		return Types
	case a.value != b.value:
		return Values
	case a.groups != b.groups:
		return Groups
	case a.fields.names != b.fields.names, !within(a.fields.sumMs-b.fields.sumMs, a.fields.count*slack.Milliseconds()):
		return FieldTTLs
	case !a.Expiry.Same(b.Expiry, slack):
		return TTLs
	case a.pending != b.pending:
		return Pending
	case a.fields.times != b.fields.times:
		return NearlyEqual
	}
	return Equal
}

// digest stands for some bytes, or for a sequence or a set of digests. Those of a set are added up, so their order does not matter.
type digest uint64

var seed = maphash.MakeSeed()

func digestOf(b []byte) digest { return digest(maphash.Bytes(seed, b)) }

// then returns the digest of a sequence that is one element longer.
func (d digest) then(next digest) digest {
	return digest(maphash.Comparable(seed, [2]digest{d, next}))
}
