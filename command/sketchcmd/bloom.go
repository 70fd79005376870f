package sketchcmd

import (
	"fmt"
	"math"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/object"
	"kvorum/data/object/sketch"
	"kvorum/resp"
)

const (
	perHash        = "O(k), where k is the number of hash functions of all sub-filters"
	perItemAndHash = "O(k * n), where k is the number of hash functions of all sub-filters and n the number of items"
	perChunk       = "O(n), where n is the size of the chunk"
)

var bloomSpecs = []*command.Spec{
	{
		Name: "bf.reserve", Summary: "Creates an empty Bloom filter.", Complexity: "O(1)", Arity: -4, Flags: writes | fast, Handler: bfReserve,
		Args: []command.Arg{
			{Name: "error_rate", Type: "double"}, {Name: "capacity", Type: "integer"},
			option("EXPANSION", "expansion", "integer"), option("NONSCALING", "nonscaling", "pure-token"),
		},
	},
	{
		Name: "bf.add", Summary: "Adds an item to a Bloom filter, which is created if it is missing.", Complexity: perHash,
		Arity: 3, Flags: writes, Args: argsItem, Handler: func(c *command.Ctx) { bfAdd(c, c.Args[2:], nil, false) },
	},
	{
		Name: "bf.madd", Summary: "Adds items to a Bloom filter, which is created if it is missing.", Complexity: perItemAndHash,
		Arity: -3, Flags: writes, Args: argsItems, Handler: func(c *command.Ctx) { bfAdd(c, c.Args[2:], nil, true) },
	},
	{
		Name: "bf.insert", Summary: "Adds items to a Bloom filter, with parameters for a new one.", Complexity: perItemAndHash,
		Arity: -4, Flags: writes, Handler: bfInsert,
		Args: []command.Arg{
			option("CAPACITY", "capacity", "integer"), option("ERROR", "error", "double"), option("EXPANSION", "expansion", "integer"),
			option("NOCREATE", "nocreate", "pure-token"), option("NONSCALING", "nonscaling", "pure-token"), argItems,
		},
	},
	{
		Name: "bf.exists", Summary: "Reports whether an item may have been added to a Bloom filter.", Complexity: perHash,
		Arity: 3, Flags: reads | fast, Args: argsItem, Handler: bfExists,
	},
	{
		Name: "bf.mexists", Summary: "Reports for each item whether it may have been added to a Bloom filter.", Complexity: perItemAndHash,
		Arity: -3, Flags: reads | fast, Args: argsItems, Handler: bfMExists,
	},
	{Name: "bf.card", Summary: "Returns the number of items added to a Bloom filter.", Complexity: "O(1)", Arity: 2, Flags: reads | fast, Handler: bfCard},
	{
		Name: "bf.info", Summary: "Returns the parameters and the size of a Bloom filter.", Complexity: "O(1)", Arity: -2, Flags: reads | fast, Handler: bfInfo,
		Args: []command.Arg{{Name: "field", Type: "oneof", Optional: true, Args: []command.Arg{
			{Name: "capacity", Type: "pure-token", Token: "CAPACITY"}, {Name: "size", Type: "pure-token", Token: "SIZE"},
			{Name: "filters", Type: "pure-token", Token: "FILTERS"}, {Name: "items", Type: "pure-token", Token: "ITEMS"},
			{Name: "expansion", Type: "pure-token", Token: "EXPANSION"},
		}}},
	},
	{Name: "bf.debug", Summary: "Describes the sub-filters of a Bloom filter.", Complexity: "O(1)", Arity: 2, Flags: reads | fast, Handler: bfDebug},
	{
		Name: "bf.scandump", Summary: "Returns the next chunk of a Bloom filter, for BF.LOADCHUNK.", Complexity: perChunk,
		Arity: 3, Flags: reads, Args: argsCursor, Handler: bfScanDump,
	},
	{
		Name: "bf.loadchunk", Summary: "Restores a chunk of BF.SCANDUMP.", Complexity: perChunk,
		Arity: 4, Flags: writes, Args: argsChunk, Handler: bfLoadChunk,
	},
}

const (
	errBloomRate      = "-ERR error rate must be in the range (0.000000, 1.000000)"
	errBloomCapacity  = "-ERR capacity must be in the range [1, 1073741824]"
	errBloomExpansion = "-ERR expansion must be in the range [0, 32768]"
	errBloomFull      = "-ERR non scaling filter is full"
	errBloomGrowth    = "-ERR problem inserting into filter"
	errBloomData      = "-ERR received bad data"

	bloomRateMax = 0.25 // a higher error rate is lowered to it
)

// bloomOptions are the parameters for a new filter.
type bloomOptions struct {
	rate             float64
	capacity, growth int64
	nonScaling       bool
	noCreate         bool
}

func defaultBloom(c *command.Ctx) bloomOptions {
	rate, _ := num.ParseFloat([]byte(c.Config.String("bf-error-rate")))
	return bloomOptions{rate: rate, capacity: c.Config.Int("bf-initial-size"), growth: c.Config.Int("bf-expansion-factor")}
}

// create makes the filter as a draft; ok is false after the error reply.
func (o bloomOptions) create(c *command.Ctx) (e edit, ok bool) {
	rate, scaling := min(o.rate, bloomRateMax), !o.nonScaling && o.growth != 0
	growth := o.growth
	if !scaling {
		growth = unusedGrowth
	}
	f, err := sketch.NewBloom(target(c), uint64(o.capacity), rate, uint64(growth), scaling, limit(c))
	switch {
	case err == sketch.ErrTooLarge:
		c.Err(errNoMemory)
		return e, false
	case err != nil:
		c.Err("-ERR could not create filter")
		return e, false
	}
	return edit{rec: f.Rec, draft: true, loader: bfLoaderName, header: f.AppendHeader(nil)}, true
}

// unusedGrowth is what a filter that does not scale stores as its growth, whatever the configuration: Redis's default.
const unusedGrowth = 2

func bfReserve(c *command.Ctx) {
	const argsMax = 7
	if len(c.Args) > argsMax {
		wrongArity(c)
		return
	}
	o, ok := defaultBloom(c), false
	o.rate, ok = fraction(c, 2, "-ERR bad error rate", errBloomRate)
	if !ok {
		return
	}
	o.capacity, ok = integer(c, 3, 1, capacityMax, "-ERR bad capacity", errBloomCapacity)
	if !ok {
		return
	}
	firstOption := optionsFrom(c, 4)
	o.nonScaling = find(c, firstOption, "nonscaling") >= 0
	if at := find(c, firstOption, "expansion"); at == len(c.Args)-1 {
		c.Err("-ERR no expansion")
		return
	} else if at >= 0 {
		if n, valid := num.ParseInt64(c.Args[at+1]); valid && n != 0 && o.nonScaling {
			c.Err("-Nonscaling filters cannot expand")
			return
		}
		o.growth, ok = integer(c, at+1, 0, sketch.GrowthMax, "-ERR bad expansion", errBloomExpansion)
		if !ok {
			return
		}
	}
	if !vacant(c, object.Bloom, errExists) {
		return
	}
	if e, ok := o.create(c); ok {
		e.reserved(c)
	}
}

func bfInsert(c *command.Ctx) {
	o := defaultBloom(c)
	for i := 2; i < len(c.Args)-1; i++ {
		word, ok := c.Args[i], true
		switch first := letter(word, 0); {
		case first == 'i':
			bfAdd(c, c.Args[i+1:], &o, true)
			return
		case first == 'e' && letter(word, 1) == 'r':
			i++
			o.rate, ok = fraction(c, i, "-Bad error rate", "-Bad error rate")
		case first == 'e':
			i++
			o.growth, ok = integer(c, i, 0, sketch.GrowthMax, "-Bad expansion", "-Bad expansion")
		case first == 'c':
			i++
			o.capacity, ok = integer(c, i, 1, capacityMax, errBadCapacity, errBadCapacity)
		case first == 'n' && letter(word, 2) == 'c':
			o.noCreate = true
		case first == 'n':
			o.nonScaling = true
		default:
			c.Err(errUnknownWord)
			return
		}
		if !ok {
			return
		}
		if i == len(c.Args)-1 {
			wrongArity(c)
			return
		}
	}
	noItems(c, "iecn")
}

// noItems replies to an INSERT whose last argument is in the place of an option. letters are those with which its options begin.
func noItems(c *command.Ctx, letters string) {
	first := letter(c.Args[len(c.Args)-1], 0)
	for i := range len(letters) {
		if letters[i] == first {
			wrongArity(c)
			return
		}
	}
	c.Err(errUnknownWord)
}

// openBloom begins to add so many items. o is nil for the default parameters. ok is false after the error reply, or if the command
// leaves the loop.
func openBloom(c *command.Ctx, o *bloomOptions, items int) (_ edit, ok bool) {
	e := c.Write(0)
	switch {
	case !c.IsType(e, object.Bloom):
		return edit{}, false
	case e.OK():
		return beginEdit(c, e.Rec, items*lookupSteps(e.Rec))
	case c.Long(items):
		return edit{}, false
	case o == nil:
		return defaultBloom(c).create(c)
	case o.noCreate:
		c.Err(errNotFound)
		return edit{}, false
	}
	return o.create(c)
}

var bfMAddName = []byte("BF.MADD")

// bfAdd adds items. many says that the reply is an array, which ends with the first item that finds the filter full.
func bfAdd(c *command.Ctx, items [][]byte, o *bloomOptions, many bool) {
	e, ok := openBloom(c, o, len(items))
	if !ok {
		return
	}
	f := sketch.BloomOf(e.rec)
	refused, layers := false, f.Arrays()
	c.Words = append(c.Words[:0], bfMAddName, c.Keys[0].Bytes)
	var head resp.Deferred
	if many {
		head = c.W.DeferLen()
	}
	replies := 0
	for _, item := range items {
		e.step(c, lookupSteps(e.rec))
		replies++
		added, err := f.Add(item, limit(c))
		if err == sketch.ErrFull {
			c.W.Err(errBloomFull)
			refused = true
			break
		}
		if err != nil {
			c.W.Err(errBloomGrowth)
			refused = true
			continue
		}
		c.W.Bool(added)
		if added {
			c.Words = append(c.Words, item)
		}
	}
	if many {
		c.W.SetDeferredArray(head, replies)
	}
	if f.Arrays() > layers {
		c.Grown(f.Bytes())
	}
	modified := len(c.Words) > 2
	e.end(c, modified)
	if modified && (e.isNew() || refused) {
		c.Effect(c.Words...)
	}
}

func bfExists(c *command.Ctx) {
	rec := readFilter(c, object.Bloom)
	c.W.Bool(rec != 0 && sketch.BloomOf(rec).Has(c.Args[2]))
}

func bfMExists(c *command.Ctx) {
	rec := readFilter(c, object.Bloom)
	eachItem(c, lookupSteps(rec), func(item []byte) { c.W.Bool(rec != 0 && sketch.BloomOf(rec).Has(item)) })
}

func bfCard(c *command.Ctx) {
	switch e := c.Read(0); {
	case !e.OK():
		c.W.Int(0)
	case c.IsType(e, object.Bloom):
		c.W.Int(int64(sketch.BloomOf(e.Rec).Head().Items))
	}
}

// bloomFields are the arguments of BF.INFO, in the order of its reply.
var bloomFields = [...]string{"capacity", "size", "filters", "items", "expansion"}

func bfInfo(c *command.Ctx) {
	if len(c.Args) > 3 {
		wrongArity(c)
		return
	}
	rec := read(c, 0, object.Bloom, errNotFound)
	if rec == 0 {
		return
	}
	const headBytes, layerBytes = 32, 64 // what RedisBloom counts beside the bits
	f := sketch.BloomOf(rec)
	h, capacity := f.Head(), uint64(0)
	for i := range f.Arrays() {
		capacity += f.Layer(i).Capacity
	}
	fields := [len(bloomFields)]field{
		{"Capacity", int64(capacity)}, {"Size", int64(headBytes + layerBytes*f.Arrays() + f.Bytes())}, {"Number of filters", int64(f.Arrays())},
		{"Number of items inserted", int64(h.Items)}, {"Expansion rate", int64(h.Growth)},
	}
	value := func(i int) {
		if bloomFields[i] == "expansion" && h.Options&sketch.BloomNonScaling != 0 {
			c.W.Null()
		} else {
			c.W.Int(fields[i].value)
		}
	}
	if len(c.Args) == 2 {
		c.W.Map(len(fields))
		for i := range fields {
			c.W.Simple(fields[i].name)
			value(i)
		}
		return
	}
	for i, word := range bloomFields {
		if !c.Is(2, word) {
			continue
		}
		if c.W.Proto == 3 {
			c.W.Map(1)
			c.W.Simple(fields[i].name)
		} else {
			c.W.Array(1)
		}
		value(i)
		return
	}
	c.Err("-Invalid information value")
}

func bfDebug(c *command.Ctx) {
	rec := read(c, 0, object.Bloom, errNotFound)
	if rec == 0 {
		return
	}
	f, width := sketch.BloomOf(rec), 32
	if f.Head().Options&sketch.BloomHash64 != 0 {
		width = 64
	}
	c.W.Array(1 + f.Arrays())
	c.W.BulkString(fmt.Sprintf("size:%d", f.Head().Items))
	for i := range f.Arrays() {
		l := f.Layer(i)
		c.W.BulkString(fmt.Sprintf("bytes:%d bits:%d hashes:%d hashwidth:%d capacity:%d size:%d ratio:%.6g",
			l.Bits/8, l.Bits, l.Hashes, width, l.Capacity, l.Items, l.Error))
	}
}

func bfScanDump(c *command.Ctx) {
	rec := read(c, 0, object.Bloom, errNotFound)
	if rec == 0 {
		return
	}
	iterator, ok := c.IntFrom(2, math.MinInt64, "-Second argument must be numeric")
	if !ok {
		return
	}
	f := sketch.BloomOf(rec)
	if iterator == 0 {
		c.Buf = f.AppendHeader(c.Buf[:0])
		c.W.Array(2)
		c.W.Int(firstChunkIndex)
		c.W.Bulk(c.Buf)
	} else if r, at, found := sketch.Locate(f.Sketch, iterator-firstChunkIndex); found {
		replyChunk(c, iterator, r.B[at:])
	} else {
		replyChunk(c, 0, nil)
	}
}

func bfLoadChunk(c *command.Ctx) {
	iterator, ok := c.IntFrom(2, math.MinInt64, "-ERR Second argument must be numeric")
	if !ok {
		return
	}
	chunk := c.Args[3]
	if iterator == firstChunkIndex && !c.Peek(0).OK() {
		switch f, err := sketch.BloomFromHeader(target(c), chunk, limit(c)); err {
		case nil:
			created(c, f.Sketch)
		case sketch.ErrTooLarge:
			c.Err(errNoMemory)
		default:
			c.Err(errBloomData)
		}
		return
	}
	rec := write(c, object.Bloom, errNotFound)
	if rec == 0 {
		return
	}
	if iterator <= 0 || iterator < int64(len(chunk)) {
		c.Err(errBloomData)
		return
	}
	switch r, at, found := sketch.Locate(object.SketchOf(rec), iterator-firstChunkIndex-int64(len(chunk))); {
	case !found:
		c.Err("-ERR invalid offset - no link found")
	case len(chunk) > len(r.B)-at:
		c.Err("-ERR invalid chunk - Too big for current filter")
	default:
		copy(r.Change(at, len(chunk)), chunk)
		changed(c)
		c.W.OK()
	}
}
