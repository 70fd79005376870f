// Package sketchcmd is the family of the probabilistic types, with a file for each type: BF.*, CF.*, CMS.*, TOPK.* and TDIGEST.*. The
// structures are in data/object/sketch. Replies, error texts and the order of checks are those of RedisBloom 8.8. So is the lenient way
// in which options are recognized, because a Redis master sends its replicas the requests as they came.
//
// Handlers run under the locks of their keys' shards; see package command for what they may do.
//
// I1: what is fed does not depend on the configuration of the reader: a new filter is fed with all its parameters, and an item that was
// refused is not fed. I2: limits of the configuration do not apply to a master's stream, an AOF or a slot migration.
package sketchcmd

import (
	"slices"
	"strconv"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/sketch"
)

// Specs returns the rows of the family.
func Specs() []*command.Spec { return specs }

var specs = slices.Concat(
	inGroup("bf", command.CatBloom, bloomSpecs),
	inGroup("cf", command.CatCuckoo, cuckooSpecs),
	inGroup("cms", command.CatCMS, countMinSpecs),
	inGroup("topk", command.CatTopK, topKSpecs),
	inGroup("tdigest", command.CatTDigest, digestSpecs),
)

// Flags of the rows.
const (
	reads  = command.ReadOnly
	writes = command.Write | command.DenyOOM
	fast   = command.Fast
)

// inGroup completes the rows of a type. All have a key as their first argument, which the rows leave out.
func inGroup(group string, category command.Categories, rows []*command.Spec) []*command.Spec {
	for _, s := range rows {
		s.Since, s.Group, s.Categories = "8.0.0", group, category
		s.Flags |= command.Module
		first := command.KeySpec{Flags: command.RO | command.Access, Index: 1, Step: 1}
		if s.Flags&command.Write != 0 {
			first.Flags = command.RW | command.Access | command.Update
		}
		s.Keys = slices.Insert(s.Keys, 0, first)
		s.Args = slices.Insert(s.Args, 0, command.Arg{Name: "key", Type: "key", Key: 1})
	}
	return rows
}

// Parts of rows.
var (
	argsItem   = []command.Arg{{Name: "item", Type: "string"}}
	argsItems  = []command.Arg{{Name: "item", Type: "string", Multiple: true}}
	argsCursor = []command.Arg{{Name: "iterator", Type: "integer"}}
	argsChunk  = []command.Arg{{Name: "iterator", Type: "integer"}, {Name: "data", Type: "string"}}
	argsCounts = []command.Arg{{Name: "items", Type: "block", Multiple: true, Args: []command.Arg{
		{Name: "item", Type: "string"}, {Name: "increment", Type: "integer"},
	}}}
	argNumKeys = command.Arg{Name: "numkeys", Type: "integer"}
	argSources = command.Arg{Name: "source", Type: "key", Key: 2, Multiple: true}
	argItems   = command.Arg{Name: "item", Type: "string", Token: "ITEMS", Multiple: true}
	keysMerged = []command.KeySpec{{Flags: command.RO | command.Access, Index: 2, KeyNum: true, FirstKey: 1, NumStep: 1}}
)

func option(token, name, kind string) command.Arg {
	return command.Arg{Name: name, Type: kind, Token: token, Optional: true}
}

// Errors that both kinds of filters have.
const (
	errNotFound     = "-ERR not found"
	errExists       = "-ERR item exists"
	errNoMemory     = "-ERR Insufficient memory to create filter"
	errUnknownWord  = "-Unknown argument received"
	errBadCapacity  = "-Bad capacity"
	capacityMax     = 1 << 30
	chunkBytesMax   = 16 << 20 // of SCANDUMP
	firstChunkIndex = 1        // iterator of SCANDUMP after the header; later ones add the bytes so far
)

func wrongArity(c *command.Ctx) { c.Err(c.Spec.ErrArity()) }

// read returns the record of key i. It returns 0 after an error reply: missing, or that for another type.
func read(c *command.Ctx, i int, t object.Type, missing string) mem.Handle {
	e := c.Read(i)
	if !e.OK() {
		c.Err(missing)
		return 0
	}
	if !c.IsType(e, t) {
		return 0
	}
	return e.Rec
}

// write is read for the first key of a command that changes it.
func write(c *command.Ctx, t object.Type, missing string) mem.Handle {
	e := c.Write(0)
	if !e.OK() {
		c.Err(missing)
		return 0
	}
	if !c.IsType(e, t) {
		return 0
	}
	return e.Rec
}

// readFilter returns the record of the first key, 0 if it is missing or has another type: both count as an empty filter.
func readFilter(c *command.Ctx, t object.Type) mem.Handle {
	if e := c.Read(0); e.OK() && e.Type() == t {
		return e.Rec
	}
	return 0
}

// lookupSteps estimates the work of looking for an item in each sub-filter of a filter, which may be 0.
func lookupSteps(rec mem.Handle) int {
	const filtersPerStep = 8
	if rec == 0 {
		return 1
	}
	return 1 + object.SketchOf(rec).Arrays()/filtersPerStep
}

// vacant reports whether the first key is missing. Otherwise it replies exists, or the error for another type.
func vacant(c *command.Ctx, t object.Type, exists string) bool {
	e := c.Write(0)
	if e.OK() && c.IsType(e, t) {
		c.Err(exists)
	}
	return !e.OK()
}

// target says where a value for the first key is made.
func target(c *command.Ctx) sketch.Target {
	return sketch.Target{Arena: c.DB.ArenaOf(c.Keys[0]), Key: c.Keys[0].Bytes, Access: c.Access}
}

// acceptedElsewhere reports whether the command comes from an AOF, a master or the source of a slot migration. Refusing one of its items
// would lose it unnoticed.
func acceptedElsewhere(c *command.Ctx) bool { return c.Sess.Flags&command.Internal != 0 }

// limit returns the size in bytes up to which the command may make a value grow.
//
// COMPAT: sketch-limits: Redis tries to allocate any size.
func limit(c *command.Ctx) int {
	if acceptedElsewhere(c) {
		return sketch.NoLimit
	}
	return int(min(c.SketchBytesMax, sketch.NoLimit))
}

// store puts a new value under the first key.
func store(c *command.Ctx, s object.Sketch) {
	c.Store(c.Keys[0], s.Rec)
	c.Grown(s.Bytes())
}

// created is store for a command that does nothing else, and replies.
func created(c *command.Ctx, s object.Sketch) {
	store(c, s)
	notify(c)
	c.W.OK()
}

// changed records that the value of the first key was changed in place.
func changed(c *command.Ctx) {
	c.DB.Modified(c.Keys[0])
	c.Dirty++
	notify(c)
}

// notify publishes the event of a command, which has its name.
//
// COMPAT: sketch-details: RedisBloom publishes no events.
func notify(c *command.Ctx) { c.Notify(command.NotifyModule, c.Spec.Name, c.Keys[0].Bytes) }

// feed feeds a command about the first key in place of the request.
func feed(c *command.Ctx, name string, words ...string) {
	if c.Feed == nil {
		return
	}
	args := [][]byte{[]byte(name), c.Keys[0].Bytes}
	for _, w := range words {
		args = append(args, []byte(w))
	}
	c.Effect(args...)
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// find returns the index of the first argument from an index on that is a word, or -1.
func find(c *command.Ctx, from int, word string) int {
	for i := from; i < len(c.Args); i++ {
		if c.Is(i, word) {
			return i
		}
	}
	return -1
}

// letter returns byte i of a word in lower case, 0 if the word is shorter.
func letter(word []byte, i int) byte {
	if i >= len(word) {
		return 0
	}
	if b := word[i]; b >= 'A' && b <= 'Z' {
		return b - 'A' + 'a'
	}
	return word[i]
}

// integer returns argument i, which must be from low to high. ok is false after the reply malformed, also for a missing argument, or
// outside.
func integer(c *command.Ctx, i int, low, high int64, malformed, outside string) (n int64, ok bool) {
	if i < len(c.Args) {
		n, ok = num.ParseInt64(c.Args[i])
	}
	switch {
	case !ok:
		c.Err(malformed)
	case n < low || n > high:
		c.Err(outside)
		return 0, false
	}
	return n, ok
}

// fraction returns argument i, which must be above 0 and below 1; ok is false after the error reply.
func fraction(c *command.Ctx, i int, malformed, outside string) (x float64, ok bool) {
	x, ok = num.ParseFloat(c.Args[i])
	switch {
	case !ok:
		c.Err(malformed)
	case x <= 0 || x >= 1:
		c.Err(outside)
		return 0, false
	}
	return x, ok
}

// field is a line of a reply of INFO.
type field struct {
	name  string
	value int64
}

// replyFields writes the pairs of a map.
func replyFields(c *command.Ctx, fields ...field) {
	for _, f := range fields {
		c.W.Simple(f.name)
		c.W.Int(f.value)
	}
}

// eachItem replies an array with an element for each argument after the key. The command only reads, and takes so many steps for each.
func eachItem(c *command.Ctx, steps int, reply func(item []byte)) {
	items := c.Args[2:]
	if c.Long(len(items) * steps) {
		return
	}
	c.W.Array(len(items))
	for i := 0; i < len(items) && c.Step(); i++ {
		reply(items[i])
		if steps > lightSteps {
			c.CheckSoon()
		}
	}
}

// replyChunk replies to SCANDUMP: the bytes of an array from an offset on, which the iterator points to.
func replyChunk(c *command.Ctx, iterator int64, rest []byte) {
	chunk := rest[:min(len(rest), chunkBytesMax)]
	if c.Long(len(chunk) / command.BytesPerElement) {
		return
	}
	c.W.Array(2)
	c.W.Int(iterator + int64(len(chunk)))
	c.W.BulkHead(len(chunk))
	c.Raw(chunk)
	c.W.RawString("\r\n")
}
