package keycmd

import (
	"bytes"

	"kvorum/base/ascii"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/keyspace"
)

const errNotDouble = "-ERR One or more scores can't be converted into double"

// sortPattern is what BY or GET names: for each element a string under a key, or a field of the
// hash under the key. As in C, a pattern ends for most purposes at its first zero byte.
//
//	weight_*->field    head * tail -> field
type sortPattern struct {
	self       bool // #: the element itself
	derived    bool // the pattern has a *, which stands for the element; without it BY names no key
	head, tail []byte
	field      []byte // nil: the key holds a string
}

func parsePattern(text []byte) (p sortPattern) {
	c := ascii.CString(text)
	p.self = string(c) == "#"
	star := bytes.IndexByte(c, '*')
	if star < 0 {
		return p
	}
	p.derived = true
	p.head, p.tail = text[:star], text[star+1:]
	arrow := bytes.Index(c[star+1:], []byte("->"))
	if arrow >= 0 && star+1+arrow+len("->") < len(c) {
		p.tail, p.field = p.tail[:arrow], p.tail[arrow+len("->"):]
	}
	return p
}

// appendKey appends the name of the key that the pattern names for an element.
func (p *sortPattern) appendKey(dst, elem []byte) []byte {
	dst = append(dst, p.head...)
	dst = append(dst, elem...)
	return append(dst, p.tail...)
}

// sortOptions are the options of a SORT.
type sortOptions struct {
	desc, alpha bool
	inScript    bool // a script gets the elements of a set in the same order on all servers
	propagated  bool // Session.Propagated
	hasPattern  bool // there is a GET, or a BY with *, even if a later BY overrides it
	unsorted    bool // BY has a pattern without *: the order of the source stays
	by          *sortPattern
	gets        []sortPattern
	offset      int64
	count       int64 // -1: all
	store       int   // number of the argument with the key of STORE; 0: no STORE
}

// parse reads the options; ok is false after the error reply.
func (o *sortOptions) parse(c *command.Ctx, mayStore bool) (ok bool) {
	o.count, o.propagated = -1, c.Sess.Propagated()
	for i := 2; i < len(c.Args); i++ {
		left := len(c.Args) - i - 1
		switch {
		case c.Is(i, "asc"):
			o.desc = false
		case c.Is(i, "desc"):
			o.desc = true
		case c.Is(i, "alpha"):
			o.alpha = true
		case left >= 2 && c.Is(i, "limit"):
			if o.offset, ok = c.Int(i + 1); !ok {
				return false
			}
			if o.count, ok = c.Int(i + 2); !ok {
				return false
			}
			i += 2
		case mayStore && left >= 1 && c.Is(i, "store"):
			i++
			o.store = i
		case left >= 1 && c.Is(i, "by"):
			i++
			p := parsePattern(c.Args[i])
			if p.derived && !allowsPattern(c, "BY", c.Args[i]) {
				return false
			}
			o.by = &p
			o.hasPattern = o.hasPattern || p.derived
			o.unsorted = o.unsorted || !p.derived
		case left >= 1 && c.Is(i, "get"):
			i++
			if !allowsPattern(c, "GET", c.Args[i]) {
				return false
			}
			o.hasPattern = true
			o.gets = append(o.gets, parsePattern(c.Args[i]))
		default:
			c.Err(command.ErrSyntax)
			return false
		}
	}
	return true
}

// allowsPattern reports whether the session may use the pattern of BY or GET, and replies the error if not.
func allowsPattern(c *command.Ctx, option string, pattern []byte) bool {
	var why string
	switch {
	case c.Sess.Propagated():
		return true
	case c.InCluster() && !c.AsRedis8:
		why = "in Cluster mode."
	case c.InCluster() && !staysInSlot(pattern, slot.Of(c.Args[1])):
		why = "in Cluster mode when keys formed by the pattern may be in different slots."
	case !command.MayReadAll(c):
		why = "due to insufficient ACL permissions."
	default:
		return true
	}
	c.Err("-ERR " + option + " option of SORT denied " + why)
	return false
}

// staysInSlot reports whether all keys that a pattern can name are in slot s. As in Redis, every special character of a
// glob counts as a wildcard, although SORT only replaces the first *.
func staysInSlot(pattern []byte, s int) bool {
	wildcard := bytes.IndexAny(pattern, `*?[\`)
	if wildcard < 0 {
		return string(pattern) == "#" || slot.Of(pattern) == s
	}
	prefix := pattern[:wildcard]
	hasTag := len(slot.Tag(prefix)) < len(prefix)
	return hasTag && slot.Of(prefix) == s
}

// keep copies the bytes that the options borrow from the request.
func (o *sortOptions) keep() {
	if o.by != nil {
		o.by.keep()
	}
	for i := range o.gets {
		o.gets[i].keep()
	}
}

func (p *sortPattern) keep() {
	p.head, p.tail = bytes.Clone(p.head), bytes.Clone(p.tail)
	p.field = bytes.Clone(p.field) // nil stays nil
}

// weighs reports whether BY names keys that decide the order.
func (o *sortOptions) weighs() bool { return !o.unsorted && o.by != nil }

// derives reports whether the request looks up keys whose names depend on elements.
func (o *sortOptions) derives() bool { return o.patterns() > 0 }

// patterns returns how many keys are looked up for each element.
func (o *sortOptions) patterns() (n int) {
	if o.weighs() {
		n++
	}
	for i := range o.gets {
		if o.gets[i].derived {
			n++
		}
	}
	return n
}

// window returns the range that LIMIT selects from n elements.
func (o *sortOptions) window(n int) (from, to int) {
	size := int64(n)
	start := min(max(o.offset, 0), size)
	end := size
	if o.count >= 0 {
		end = min(start+min(o.count, size), size)
	}
	return int(start), int(end)
}

// shards marks the shards of all keys whose names depend on elements.
func (s *sorter) shards(want *[keyspace.ShardCount]bool) {
	var key []byte
	mark := func(p *sortPattern) {
		for i := range s.items {
			key = p.appendKey(key[:0], s.element(i))
			want[keyspace.ShardOf(s.ks.Hash(key))] = true
		}
	}
	if s.weighs() {
		mark(s.by)
	}
	for i := range s.gets {
		if s.gets[i].derived {
			mark(&s.gets[i])
		}
	}
}
