package sketchcmd

import (
	"fmt"
	"math"

	"kvorum/command"
	"kvorum/data/object"
	"kvorum/data/object/sketch"
)

const (
	perTable        = "O(k), where k is the number of sub-filters"
	perKick         = "O(k + i), where k is the number of sub-filters and i is MAXITERATIONS"
	perItemAndKick  = "O(n * (k + i)), where n is the number of items, k the number of sub-filters and i is MAXITERATIONS"
	perItemAndTable = "O(k * n), where k is the number of sub-filters and n the number of items"
)

var argsCuckooInsert = []command.Arg{option("CAPACITY", "capacity", "integer"), option("NOCREATE", "nocreate", "pure-token"), argItems}

var cuckooSpecs = []*command.Spec{
	{
		Name: "cf.reserve", Summary: "Creates an empty cuckoo filter.", Complexity: "O(1)", Arity: -3, Flags: writes | fast, Handler: cfReserve,
		Args: []command.Arg{
			{Name: "capacity", Type: "integer"}, option("BUCKETSIZE", "bucketsize", "integer"),
			option("MAXITERATIONS", "maxiterations", "integer"), option("EXPANSION", "expansion", "integer"),
		},
	},
	{
		Name: "cf.add", Summary: "Adds an item to a cuckoo filter, which is created if it is missing.", Complexity: perKick,
		Arity: 3, Flags: writes, Args: argsItem, Handler: func(c *command.Ctx) { cfAdd(c, c.Args[2:], cuckooInsert{}) },
	},
	{
		Name: "cf.addnx", Summary: "Adds an item to a cuckoo filter unless it may be there already.", Complexity: perKick,
		Arity: 3, Flags: writes, Args: argsItem, Handler: func(c *command.Ctx) { cfAdd(c, c.Args[2:], cuckooInsert{onlyNew: true}) },
	},
	{
		Name: "cf.insert", Summary: "Adds items to a cuckoo filter, with a capacity for a new one.", Complexity: perItemAndKick,
		Arity: -4, Flags: writes, Args: argsCuckooInsert, Handler: func(c *command.Ctx) { cfInsert(c, false) },
	},
	{
		Name: "cf.insertnx", Summary: "Adds those items to a cuckoo filter that are certainly not there.", Complexity: perItemAndKick,
		Arity: -4, Flags: writes, Args: argsCuckooInsert, Handler: func(c *command.Ctx) { cfInsert(c, true) },
	},
	{
		Name: "cf.exists", Summary: "Reports whether an item may be in a cuckoo filter.", Complexity: perTable,
		Arity: 3, Flags: reads | fast, Args: argsItem, Handler: cfExists,
	},
	{
		Name: "cf.mexists", Summary: "Reports for each item whether it may be in a cuckoo filter.", Complexity: perItemAndTable,
		Arity: -3, Flags: reads | fast, Args: argsItems, Handler: cfMExists,
	},
	{
		Name: "cf.count", Summary: "Estimates how many times an item is in a cuckoo filter.", Complexity: perTable,
		Arity: 3, Flags: reads | fast, Args: argsItem, Handler: cfCount,
	},
	{
		Name: "cf.del", Summary: "Removes one occurrence of an item from a cuckoo filter.", Complexity: perTable + "; now and then that of CF.COMPACT",
		Arity: 3, Flags: command.Write | fast, Args: argsItem, Handler: cfDel,
	},
	// COMPAT: sketch-details: RedisBloom calls the command read-only.
	{
		Name: "cf.compact", Summary: "Moves items to older sub-filters of a cuckoo filter, and frees empty ones.",
		Complexity: "O(n), where n is the size of the filter", Arity: 2, Flags: command.Write, Handler: cfCompact,
	},
	{Name: "cf.info", Summary: "Returns the parameters and the size of a cuckoo filter.", Complexity: "O(1)", Arity: 2, Flags: reads | fast, Handler: cfInfo},
	{Name: "cf.debug", Summary: "Describes a cuckoo filter in one line.", Complexity: "O(1)", Arity: 2, Flags: reads | fast, Handler: cfDebug},
	{
		Name: "cf.scandump", Summary: "Returns the next chunk of a cuckoo filter, for CF.LOADCHUNK.", Complexity: perChunk,
		Arity: 3, Flags: reads, Args: argsCursor, Handler: cfScanDump,
	},
	{
		Name: "cf.loadchunk", Summary: "Restores a chunk of CF.SCANDUMP.", Complexity: perChunk,
		Arity: 4, Flags: writes, Args: argsChunk, Handler: cfLoadChunk,
	},
}

const (
	errCuckooCapacity = "-Capacity must be in the range [2 * BUCKETSIZE, 1073741824]"
	errInsertCapacity = "-Capacity must be in the range [cf-bucket-size * 2, 1073741824]"
	errPosition       = "-Invalid position"
)

// cuckooOptions are the parameters for a new filter.
type cuckooOptions struct{ capacity, bucketSize, kicks, growth int64 }

func defaultCuckoo(c *command.Ctx) cuckooOptions {
	v := c.Config
	return cuckooOptions{v.Int("cf-initial-size"), v.Int("cf-bucket-size"), v.Int("cf-max-iterations"), v.Int("cf-expansion-factor")}
}

// create makes the filter as a draft; ok is false after the error reply.
func (o cuckooOptions) create(c *command.Ctx) (e edit, ok bool) {
	f, err := sketch.NewCuckoo(target(c), uint64(o.capacity), uint64(o.bucketSize), uint64(o.kicks), uint64(o.growth), limit(c))
	switch {
	case err == sketch.ErrTooLarge:
		c.Err(errNoMemory)
		return e, false
	case err != nil:
		c.Err("-ERR Could not create filter")
		return e, false
	}
	return edit{rec: f.Rec, draft: true, loader: cfLoaderName, header: f.AppendHeader(nil)}, true
}

func cfReserve(c *command.Ctx) {
	if len(c.Args)%2 == 0 {
		wrongArity(c)
		return
	}
	o, ok := defaultCuckoo(c), false
	o.capacity, ok = c.IntFrom(2, math.MinInt64, errBadCapacity)
	if !ok {
		return
	}
	for _, p := range [...]struct {
		word, name string
		value      *int64
		low, high  int64
	}{
		{"maxiterations", "MAXITERATIONS", &o.kicks, 1, sketch.KicksMax},
		{"bucketsize", "BUCKETSIZE", &o.bucketSize, 1, sketch.BucketSizeMax},
		{"expansion", "EXPANSION", &o.growth, 0, sketch.GrowthMax},
	} {
		at := find(c, optionsFrom(c, 3), p.word)
		if at < 0 {
			continue
		}
		outside := fmt.Sprintf("-%s: value must be in the range [%d, %d]", p.name, p.low, p.high)
		*p.value, ok = integer(c, at+1, p.low, p.high, "-Couldn't parse "+p.name, outside)
		if !ok {
			return
		}
	}
	if o.capacity < 2*o.bucketSize || o.capacity > capacityMax {
		c.Err(errCuckooCapacity)
		return
	}
	if !vacant(c, object.Cuckoo, errExists) {
		return
	}
	if e, ok := o.create(c); ok {
		e.reserved(c)
	}
}

// cuckooInsert says how items are added.
type cuckooInsert struct {
	onlyNew  bool
	many     bool // the reply is an array
	noCreate bool
	capacity int64 // 0: the default
}

func cfInsert(c *command.Ctx, onlyNew bool) {
	how := cuckooInsert{onlyNew: onlyNew, many: true}
	for i := 2; i < len(c.Args)-1; i++ {
		switch letter(c.Args[i], 0) {
		case 'i':
			cfAdd(c, c.Args[i+1:], how)
			return
		case 'n':
			how.noCreate = true
		case 'c':
			i++
			least := 2 * c.Config.Int("cf-bucket-size")
			if acceptedElsewhere(c) {
				least = 1
			}
			capacity, ok := integer(c, i, least, capacityMax, errBadCapacity, errInsertCapacity)
			if !ok {
				return
			}
			how.capacity = capacity
		default:
			c.Err(errUnknownWord)
			return
		}
		if i == len(c.Args)-1 {
			wrongArity(c)
			return
		}
	}
	noItems(c, "inc")
}

// kickSteps estimates the work of adding each of so many items. Only a filter that is getting full and cannot grow uses up its kicks
// again and again.
func kickSteps(h sketch.CuckooHead, items int) int {
	const kicksPerStep = 64
	if h.Growth > 0 || h.Items+uint64(items) <= h.Buckets*h.BucketSize/2 {
		return 1
	}
	return 1 + int(h.Kicks/kicksPerStep)
}

// open begins to add so many items. ok is false after the error reply, or if the command leaves the loop.
func (how cuckooInsert) open(c *command.Ctx, items int) (_ edit, ok bool) {
	e := c.Write(0)
	switch {
	case !c.IsType(e, object.Cuckoo):
		return edit{}, false
	case e.OK():
		return beginEdit(c, e.Rec, items*kickSteps(sketch.CuckooOf(e.Rec).Head(), items))
	case how.noCreate:
		c.Err(errNotFound)
		return edit{}, false
	}
	o := defaultCuckoo(c)
	if how.capacity != 0 {
		o.capacity = how.capacity
	}
	planned := sketch.CuckooHead{Buckets: uint64(o.capacity), BucketSize: 1, Kicks: uint64(o.kicks), Growth: uint64(o.growth)}
	if c.Long(items * kickSteps(planned, items)) {
		return edit{}, false
	}
	return o.create(c)
}

// reply writes the result for an item: 1 if it was added, 0 if it was there, -1 after the error err.
func (how cuckooInsert) reply(c *command.Ctx, result int64, err error) {
	switch {
	case !how.many && err == sketch.ErrFull:
		c.Err("-Filter is full")
	case !how.many && err != nil:
		c.Err("-ERR Insufficient memory")
	case c.W.Proto == 3 && !(how.many && how.onlyNew):
		c.W.Bool(result == 1)
	default:
		c.W.Int(result)
	}
}

var cfInsertName, itemsWord = []byte("CF.INSERT"), []byte("ITEMS")

func cfAdd(c *command.Ctx, items [][]byte, how cuckooInsert) {
	e, ok := how.open(c, len(items))
	if !ok {
		return
	}
	f := sketch.CuckooOf(e.rec)
	refused, tables, steps := false, f.Arrays(), kickSteps(f.Head(), len(items))
	if int64(tables) >= c.Config.Int("cf-max-expansions") && !acceptedElsewhere(c) {
		e.end(c, false)
		c.Err("-Maximum expansions reached")
		return
	}
	c.Words = append(c.Words[:0], cfInsertName, c.Keys[0].Bytes, itemsWord)
	if how.many {
		c.W.Array(len(items))
	}
	for _, item := range items {
		e.step(c, steps)
		if how.onlyNew && f.Has(item) {
			how.reply(c, 0, nil)
		} else if err := f.Add(item, limit(c)); err != nil {
			how.reply(c, -1, err)
			refused = true
		} else {
			how.reply(c, 1, nil)
			c.Words = append(c.Words, item)
		}
	}
	if f.Arrays() > tables {
		c.Grown(f.Bytes())
	}
	modified := len(c.Words) > 3
	e.end(c, modified)
	if modified && (e.isNew() || refused || how.capacity != 0) {
		c.Effect(c.Words...)
	}
}

func cfExists(c *command.Ctx) {
	rec := readFilter(c, object.Cuckoo)
	c.W.Bool(rec != 0 && sketch.CuckooOf(rec).Has(c.Args[2]))
}

func cfMExists(c *command.Ctx) {
	rec := readFilter(c, object.Cuckoo)
	eachItem(c, lookupSteps(rec), func(item []byte) { c.W.Bool(rec != 0 && sketch.CuckooOf(rec).Has(item)) })
}

func cfCount(c *command.Ctx) {
	n := 0
	if rec := readFilter(c, object.Cuckoo); rec != 0 {
		n = sketch.CuckooOf(rec).Count(c.Args[2])
	}
	c.W.Int(int64(n))
}

// writeCuckoo returns the filter for a command that has one error for a missing key and for another type.
func writeCuckoo(c *command.Ctx, missing string) (f sketch.Cuckoo, ok bool) {
	e := c.Write(0)
	if !e.OK() || e.Type() != object.Cuckoo {
		c.Err(missing)
		return f, false
	}
	return sketch.CuckooOf(e.Rec), true
}

func cfDel(c *command.Ctx) {
	f, ok := writeCuckoo(c, "-Not found")
	if !ok {
		return
	}
	found := f.Delete(c.Args[2])
	if found {
		changed(c)
	}
	c.W.Bool(found)
}

func cfCompact(c *command.Ctx) {
	if f, ok := writeCuckoo(c, "-Cuckoo filter was not found"); ok {
		f.Compact(true)
		changed(c)
		c.W.OK()
	}
}

func cfInfo(c *command.Ctx) {
	rec := read(c, 0, object.Cuckoo, errNotFound)
	if rec == 0 {
		return
	}
	const headBytes, tableBytes = 40, 16 // what RedisBloom counts beside the buckets
	f := sketch.CuckooOf(rec)
	h := f.Head()
	fields := [...]field{
		{"Size", int64(headBytes + tableBytes*f.Arrays() + f.Bytes())}, {"Number of buckets", int64(h.Buckets)}, {"Number of filters", int64(f.Arrays())},
		{"Number of items inserted", int64(h.Items)}, {"Number of items deleted", int64(h.Deletes)},
		{"Bucket size", int64(h.BucketSize)}, {"Expansion rate", int64(h.Growth)}, {"Max iterations", int64(h.Kicks)},
	}
	c.W.Map(len(fields))
	replyFields(c, fields[:]...)
}

func cfDebug(c *command.Ctx) {
	if rec := read(c, 0, object.Cuckoo, errNotFound); rec != 0 {
		f := sketch.CuckooOf(rec)
		h := f.Head()
		c.W.BulkString(fmt.Sprintf("bktsize:%d buckets:%d items:%d deletes:%d filters:%d max_iterations:%d expansion:%d",
			h.BucketSize, h.Buckets, h.Items, h.Deletes, f.Arrays(), h.Kicks, h.Growth))
	}
}

func cfScanDump(c *command.Ctx) {
	iterator, ok := c.IntFrom(2, 0, errPosition)
	if !ok {
		return
	}
	rec := read(c, 0, object.Cuckoo, errNotFound)
	if rec == 0 {
		return
	}
	f := sketch.CuckooOf(rec)
	switch r, at, found := sketch.Locate(f.Sketch, iterator-firstChunkIndex); {
	case f.Head().Items == 0, !found && iterator != 0:
		c.W.Array(2)
		c.W.Int(0)
		c.W.Null()
	case iterator == 0:
		c.W.Array(2)
		c.W.Int(firstChunkIndex)
		c.W.Bulk(f.AppendHeader(c.Scratch[:0]))
	default:
		replyChunk(c, iterator, r.B[at:])
	}
}

func cfLoadChunk(c *command.Ctx) {
	iterator, ok := c.IntFrom(2, math.MinInt64, errPosition)
	if !ok {
		return
	}
	chunk := c.Args[3]
	switch iterator {
	case 0:
		c.Err(errPosition)
		return
	case firstChunkIndex:
		cfLoadHeader(c, chunk)
		return
	}
	rec := write(c, object.Cuckoo, errNotFound)
	if rec == 0 {
		return
	}
	r, at, found := sketch.Locate(object.SketchOf(rec), max(iterator, 0)-firstChunkIndex-int64(len(chunk)))
	if !found || len(chunk) == 0 || len(chunk) > len(r.B)-at {
		c.Err("-Couldn't load chunk!")
		return
	}
	copy(r.Change(at, len(chunk)), chunk)
	changed(c)
	c.W.OK()
}

func cfLoadHeader(c *command.Ctx, header []byte) {
	if !vacant(c, object.Cuckoo, errExists) {
		return
	}
	if len(header) != sketch.CuckooHeaderSize {
		c.Err("-Invalid header")
		return
	}
	f, err := sketch.CuckooFromHeader(target(c), header, limit(c))
	if err != nil {
		c.Err("-Couldn't create filter!")
		return
	}
	if f.Head().Items > 0 && c.Sess.Replays() && c.World.Dialect().IsRedis() {
		c.ReportUncertain("probabilistic.md#exchanging-data-with-redis", func() string {
			return fmt.Sprintf("The cuckoo filter %.100q may lack its items, because Redis does not propagate the data of CF.LOADCHUNK", c.Keys[0].Bytes)
		})
	}
	created(c, f.Sketch)
}
