package setcmd

import (
	"slices"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/object/set"
)

var spopSpec = &command.Spec{
	Name: "spop", Since: "1.0.0", Group: "set",
	Complexity: "Without the count argument O(1), otherwise O(N) where N is the value of the passed count.",
	Summary:    "Removes members of a set at random and replies them.",
	Arity:      -2, Flags: command.Write | command.Fast, Categories: command.CatSet,
	History:     []command.Change{{Since: "3.2.0", Text: "Added the `count` argument."}},
	Tips:        []string{"nondeterministic_output"},
	Keys:        []command.KeySpec{{Flags: command.RW | command.Access | command.Delete, Index: 1, Step: 1}},
	Args:        []command.Arg{argKey, {Name: "count", Type: "integer", Since: "3.2.0", Optional: true}},
	PrefetchArg: 1,
	Handler:     spop,
}

var sremName = []byte("SREM")

func spop(c *command.Ctx) {
	switch {
	case len(c.Args) == 3:
		spopCount(c)
		return
	case len(c.Args) > 3:
		c.Err(command.ErrSyntax)
		return
	}
	e := c.Write(0)
	if !isSet(c, e) {
		return
	}
	if !e.OK() {
		c.W.Null()
		return
	}
	var s set.Set
	s.Open(e.Rec)
	c.Buf = s.Pop(c.Rng, c.Buf[:0])
	changed(c, 0, "spop", 1)
	if s.Len() == 0 {
		c.Remove(c.Keys[0], e)
	} else if c.Next != nil { // the next request is another SPOP from this set
		s.PrefetchPop(c.Rng)
	}
	c.Effect(sremName, c.Args[1], c.Buf)
	c.W.Bulk(c.Buf)
}

// spopCount is SPOP with a count.
func spopCount(c *command.Ctx) {
	count, ok := num.ParseInt64(c.Args[2])
	if !ok || count < 0 {
		c.Err(command.ErrNotPositive)
		return
	}
	e := c.Write(0)
	if !isSet(c, e) {
		return
	}
	if !e.OK() || count == 0 {
		c.W.Set(0)
		return
	}
	var s set.Set
	s.Open(e.Rec)
	if count >= int64(s.Len()) {
		popAll(c, &s)
		return
	}
	n := int(count)
	c.ExpectMemory(n * command.MemberOverhead)
	if c.Long(n) {
		return
	}
	p := popped{c: c, text: c.Buf2[:0], late: c.LeftLoop() && !s.Packed()}
	if p.late {
		c.W.Set(n)
		d := s.PrepareRemoval(c.Rng, n, c.Packing.Set, &c.Buf, p.add, c.Pause())
		s.Open(c.FindAfterWalks(c.Keys[0]).Rec)
		changed(c, 0, "spop", n)
		c.Free(s.FinishRemoval(&d))
	} else {
		changed(c, 0, "spop", n)
		c.W.Set(n)
		c.Free(s.RemoveRandom(c.Rng, n, c.Packing.Set, &c.Buf, p.add))
	}
	p.feed()
	c.NoEffect()
	c.Buf2 = p.text
}

// popAll is SPOP of all members: it replies them and deletes the key.
func popAll(c *command.Ctx, s *set.Set) {
	k := c.Keys[0]
	c.Read(0) // counts a hit, as in Redis, which computes a union of this one set
	if c.Long(s.Len()) {
		return
	}
	n := s.Len()
	replySet(c, s)
	e := c.FindAgain(k)
	changed(c, 0, "spop", n)
	c.Remove(k, e)
	c.Effect(command.Removal(c.LazyRemove), c.Args[1])
}

// effectMax is the largest number of members that one effect removes, as in Redis.
const effectMax = 1024

// popped replies removed members and feeds their removal.
type popped struct {
	c    *command.Ctx
	text []byte // members that are not fed yet
	ends []int
	late bool // members are removed, and fed, only when all are replied
}

func (p *popped) add(member []byte) {
	p.c.W.Bulk(member)
	if p.c.Feed == nil && !p.late { // while the members are replied others run, and the feed may be turned on
		return
	}
	p.text = append(p.text, member...)
	p.ends = append(p.ends, len(p.text))
	if len(p.ends) == effectMax && !p.late {
		p.feed()
	}
}

// feed feeds the removal of the members collected so far.
func (p *popped) feed() {
	words := make([][]byte, 0, 2+min(len(p.ends), effectMax))
	from := 0
	for some := range slices.Chunk(p.ends, effectMax) {
		words = append(words[:0], sremName, p.c.Args[1])
		for _, end := range some {
			words = append(words, p.text[from:end])
			from = end
		}
		p.c.Effect(words...)
	}
	p.text, p.ends = p.text[:0], p.ends[:0]
}
