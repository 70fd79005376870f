package command

import (
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/list"
	"kvorum/data/object/zset"
)

// Working memory is what a command takes only while it runs: scratch memory on Go's heap, and drafts, which are values that no key
// has. It does not count towards maxmemory, and has a bound of its own (engine/workingmemory.go). A handler that may take much calls ExpectMemory
// before Long, and Draft while a draft grows.

const (
	// workingMin is the least need in bytes that the engine is told of.
	workingMin = 64 << 10
	// draftStep is how many bytes of a draft are reported at a time, before they are allocated.
	draftStep = 16 << 10
	// MemberOverhead is about how many bytes an element of a draft, or of a scratch list, takes besides its text.
	MemberOverhead = 48
)

// working is the working memory of the running command, in bytes.
type working struct {
	used     bool
	need     int // the estimate that the engine knows
	draft    int
	reported int // what the engine knows of draft
}

// ExpectMemory declares that the command may take so many bytes of working memory in all, drafts included. If it leaves the loop
// afterwards, it waits until the bound has capacity for them.
func (c *Ctx) ExpectMemory(bytes int) {
	if w := &c.working; bytes >= w.need+workingMin {
		c.World.AddWorkingMemory(bytes-w.need, 0)
		w.used, w.need = true, bytes
	}
}

// ExpectedMemory returns what ExpectMemory has declared, 0 if that is little.
func (c *Ctx) ExpectedMemory() int { return c.working.need }

// Draft declares that a draft grows by about so many bytes. If it is stored, it counts as data when the handler has returned.
func (c *Ctx) Draft(bytes int) {
	const rounding = 4 // blocks are up to a quarter larger than their contents
	w := &c.working
	w.used = true
	w.draft += bytes + bytes/rounding
	if w.draft > max(w.reported, draftStep) {
		c.World.AddWorkingMemory(0, w.draft+draftStep-w.reported)
		w.reported = w.draft + draftStep
	}
}

// MayCopy reports whether there is memory for a draft that is a copy of so many bytes, and declares it if so.
func (c *Ctx) MayCopy(bytes int) bool {
	if !c.World.CanAffordCopy(c.working.draft + bytes) {
		return false
	}
	c.Draft(bytes)
	return true
}

// EndWorking ends ExpectMemory and Draft. The engine calls it when the handler has returned.
//
//kvorum:inline
func (c *Ctx) EndWorking() {
	if c.working.used {
		c.endWorking()
	}
}

func (c *Ctx) endWorking() {
	if w := c.working; w.need+w.reported > 0 {
		c.World.AddWorkingMemory(-w.need, -w.reported)
	}
	c.working = working{}
}

// CopyBytes estimates from samples the working memory for a copy of n elements of a list, a set or a sorted set that has so many at
// least. Few elements are not sampled.
func (c *Ctx) CopyBytes(rec mem.Handle, n int) int {
	const samples, sampledMin = 4, 512
	if n < sampledMin {
		return n * MemberOverhead
	}

	text := 0
	switch object.Load(rec).Type() {
	case object.List:
		var l list.List
		var at list.Cursor
		l.Open(rec, list.Limits{}, &c.Buf)
		for i := range samples {
			l.At(i*n/samples, &at)
			text += len(at.Take().Bytes(c.Scratch[:]))
		}
	case object.ZSet:
		var z zset.Set
		var at zset.Cursor
		z.Open(rec)
		for i := range samples {
			z.At(i*n/samples, &at)
			text += len(at.Member())
		}
	default:
		return n*MemberOverhead + object.Weigh(rec, samples)
	}
	return n * (MemberOverhead + text/samples)
}
