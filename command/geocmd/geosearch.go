package geocmd

import (
	"cmp"
	"math"
	"slices"

	"kvorum/base/libm"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/command/zsetcmd"
	"kvorum/data/ds/geohash"
	"kvorum/data/keyspace"
	"kvorum/data/object/zset"
)

const searchComplexity = "O(N+log(M)) where N is the number of elements in the grid-aligned bounding box area around the shape provided as the filter and M is the number of items inside the shape"

// searchArgs describe where to search, in which order to reply, and how many members.
var searchArgs = []command.Arg{
	{Name: "from", Type: "oneof", Optional: true, Args: []command.Arg{
		{Name: "member", Type: "string", Token: "FROMMEMBER"},
		{Name: "fromlonlat", Type: "block", Token: "FROMLONLAT", Args: []command.Arg{
			{Name: "longitude", Type: "double"},
			{Name: "latitude", Type: "double"},
		}},
	}},
	{Name: "by", Type: "oneof", Args: []command.Arg{
		{Name: "circle", Type: "block", Args: []command.Arg{
			{Name: "radius", Type: "double", Token: "BYRADIUS"},
			argUnit,
		}},
		{Name: "box", Type: "block", Args: []command.Arg{
			{Name: "width", Type: "double", Token: "BYBOX"},
			{Name: "height", Type: "double"},
			argUnit,
		}},
		{Name: "polygon", Type: "block", Since: "9.0.0", Args: []command.Arg{
			{Name: "num-vertices", Type: "integer", Token: "BYPOLYGON"},
			{Name: "vertices", Type: "block", Multiple: true, Args: []command.Arg{
				{Name: "longitude", Type: "double"},
				{Name: "latitude", Type: "double"},
			}},
		}},
	}},
	argOrder,
	argCount(""),
}

var polygonAdded = command.Change{Since: "9.0.0", Text: "Added support for the BYPOLYGON option."}

var geosearchSpec = &command.Spec{
	Name: "geosearch", Since: "6.2.0", Group: "geo", Complexity: searchComplexity,
	Summary: "Finds members in a polygon, or in a circle or a box around a position or a member.",
	Arity:   -7, Flags: command.ReadOnly, Categories: command.CatGeo,
	History: []command.Change{unitsAdded, polygonAdded},
	Keys:    []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, Step: 1}},
	Args:    slices.Concat([]command.Arg{argKey}, searchArgs, withArgs),
	Handler: geosearch,
}

var geosearchstoreSpec = &command.Spec{
	Name: "geosearchstore", Since: "6.2.0", Group: "geo", Complexity: searchComplexity,
	Summary: "Stores the members that GEOSEARCH finds under a key.",
	Arity:   -8, Flags: command.Write | command.DenyOOM | command.Grows, Categories: command.CatGeo,
	History: []command.Change{unitsAdded, polygonAdded},
	Keys: []command.KeySpec{
		{Flags: command.OW | command.Update, Index: 1, Step: 1},
		{Flags: command.RO | command.Access, Index: 2, Step: 1},
	},
	Args: slices.Concat([]command.Arg{
		{Name: "destination", Type: "key", Key: 1},
		{Name: "source", Type: "key", Key: 2},
	}, searchArgs, []command.Arg{{Name: "storedist", Type: "pure-token", Token: "STOREDIST", Optional: true}}),
	Handler: geosearchstore,
}

const (
	errMember   = "-ERR could not decode requested zset member"
	errNegative = "-ERR radius cannot be negative"
	errBoxSize  = "-ERR height or width cannot be negative"
	errCount    = "-ERR COUNT must be > 0"
	errCorners  = "-ERR GEOSEARCH BYPOLYGON must have at least 3 vertices"
	errAny      = "-ERR the ANY argument requires COUNT argument"
)

// direction is the order of the results.
type direction int8

const (
	unsorted direction = iota
	ascending
	descending
)

// finder is one search of GEORADIUS, GEOSEARCH or one of their variants.
type finder struct {
	byPlace, byMember bool // the command is a GEORADIUS, a GEORADIUSBYMEMBER
	mayStore          bool // the command has the options STORE and STOREDIST
	searchStore       bool // the command is GEOSEARCHSTORE

	set   *zset.Set // nil: the key is absent
	names []byte    // names of the members found, each with a zero byte behind it
	shape geohash.Shape

	withDist, withHash, withCoord bool
	any                           bool
	count                         int64 // 0: all
	order                         direction
	store                         []byte // key to store the result under; nil: the result is replied
	storeDist                     bool

	fromMember, fromPlace, byRadius, byBox, byPolygon bool
}

func geosearch(c *command.Ctx) { search(c, finder{}) }

func geosearchstore(c *command.Ctx) { search(c, finder{searchStore: true}) }

// plain reports whether the command is GEOSEARCH or GEOSEARCHSTORE.
func (f *finder) plain() bool { return !f.byPlace && !f.byMember }

func search(c *command.Ctx, f finder) {
	source := 0
	if f.searchStore {
		source = 1
		f.store = c.Args[1]
	}
	e := c.Read(source)
	if !isZSet(c, e) {
		return
	}
	if e.OK() {
		f.set = open(c, e)
	}
	at, ok := f.head(c)
	if !ok || !f.options(c, at) || !f.check(c) {
		return
	}
	if f.set == nil {
		f.finish(c, nil)
		return
	}
	if f.count != 0 && f.order == unsorted && !f.any {
		f.order = ascending
	}
	found := f.find(c)
	if c.Leaving() {
		return
	}
	found = f.arrange(c, found)
	f.finish(c, found)
}

// head reads the arguments at fixed places and returns where the options begin; ok
// is false after the error reply.
func (f *finder) head(c *command.Ctx) (at int, ok bool) {
	switch {
	case f.byPlace:
		if f.shape.Center, ok = parsePoint(c, 2); !ok {
			return 0, false
		}
		return 6, f.radius(c, 4)
	case f.byMember:
		if f.set == nil { // what to reply depends on the options
			return 5, true
		}
		return 5, f.member(c, 2) && f.radius(c, 3)
	case f.searchStore:
		return 3, true
	}
	return 2, true
}

// member makes the place of a member, which argument i names, the center.
func (f *finder) member(c *command.Ctx, i int) (ok bool) {
	if f.set == nil {
		return true
	}
	score, ok := f.set.Score(c.Args[i])
	if !ok {
		c.Err(errMember)
		return false
	}
	f.shape.Center = geohash.Decode(score)
	return true
}

// radius reads a radius with its unit from argument i on.
func (f *finder) radius(c *command.Ctx, i int) (ok bool) {
	if f.shape.Radius, ok = parseFloat(c, i, "-ERR need numeric radius"); !ok {
		return false
	}
	if f.shape.Radius < 0 {
		c.Err(errNegative)
		return false
	}
	f.shape.Unit, ok = parseUnit(c, i+1)
	return ok
}

// box reads width and height with their unit from argument i on.
func (f *finder) box(c *command.Ctx, i int) (ok bool) {
	if f.shape.Width, ok = parseFloat(c, i, "-ERR need numeric width"); !ok {
		return false
	}
	if f.shape.Height, ok = parseFloat(c, i+1, "-ERR need numeric height"); !ok {
		return false
	}
	if f.shape.Width < 0 || f.shape.Height < 0 {
		c.Err(errBoxSize)
		return false
	}
	f.shape.Box = true
	f.shape.Unit, ok = parseUnit(c, i+2)
	return ok
}

// polygon reads the number of corners and the corners from argument i on. It returns the number of arguments read.
func (f *finder) polygon(c *command.Ctx, i int) (used int, ok bool) {
	n, ok := num.ParseInt64(c.Args[i])
	if !ok {
		c.Err("-ERR invalid number of vertices")
		return 0, false
	}
	if n < 3 || n > int64(len(c.Args)-i-1)/2 {
		c.Err(errCorners)
		return 0, false
	}
	corners := make([]geohash.Point, n)
	for j := range corners {
		corners[j], ok = parsePoint(c, i+1+2*j)
		if !ok {
			return 0, false
		}
	}
	f.shape.SetPolygon(corners)
	return 1 + 2*len(corners), true
}

// options reads the options from argument i on; ok is false after the error reply.
func (f *finder) options(c *command.Ctx, i int) (ok bool) {
	for i < len(c.Args) {
		used := f.flag(c, i)
		if used == 0 {
			used, ok = f.valued(c, i, len(c.Args)-i-1)
			if !ok {
				return false
			}
		}
		i += used
	}
	return true
}

// flag reads an option without a value. It returns 1, or 0 if argument i is no such option.
func (f *finder) flag(c *command.Ctx, i int) int {
	switch {
	case c.Is(i, "withdist"):
		f.withDist = true
	case c.Is(i, "withhash"):
		f.withHash = true
	case c.Is(i, "withcoord"):
		f.withCoord = true
	case c.Is(i, "any"):
		f.any = true
	case c.Is(i, "asc"):
		f.order = ascending
	case c.Is(i, "desc"):
		f.order = descending
	case c.Is(i, "storedist") && f.searchStore:
		f.storeDist = true
	default:
		return 0
	}
	return 1
}

// valued reads an option with values, which take at most more arguments. It returns the number of
// arguments read; ok is false after the error reply.
func (f *finder) valued(c *command.Ctx, i, more int) (used int, ok bool) {
	switch {
	case c.Is(i, "count") && more >= 1:
		if f.count, ok = c.Int(i + 1); ok && f.count <= 0 {
			c.Err(errCount)
			ok = false
		}
		return 2, ok
	case c.Is(i, "store") && more >= 1 && f.mayStore:
		f.store, f.storeDist = c.Args[i+1], false
		return 2, true
	case c.Is(i, "storedist") && more >= 1 && f.mayStore:
		f.store, f.storeDist = c.Args[i+1], true
		return 2, true
	case c.Is(i, "bypolygon") && more >= 2 && f.plain() && !f.fromMember && !f.fromPlace && !f.byRadius && !f.byBox:
		f.byPolygon = true
		used, ok = f.polygon(c, i+1)
		return 1 + used, ok
	case f.byPolygon: // a polygon has neither a center nor a size
	case c.Is(i, "frommember") && more >= 1 && f.plain() && !f.fromPlace:
		f.fromMember = true
		return 2, f.member(c, i+1)
	case c.Is(i, "fromlonlat") && more >= 2 && f.plain() && !f.fromMember:
		f.fromPlace = true
		f.shape.Center, ok = parsePoint(c, i+1)
		return 3, ok
	case c.Is(i, "byradius") && more >= 2 && f.plain() && !f.byBox:
		f.byRadius = true
		return 3, f.radius(c, i+1)
	case c.Is(i, "bybox") && more >= 3 && f.plain() && !f.byRadius:
		f.byBox = true
		return 4, f.box(c, i+1)
	}
	c.Err(command.ErrSyntax)
	return 0, false
}

// check checks whether the options can be used together; ok is false after the error reply.
func (f *finder) check(c *command.Ctx) (ok bool) {
	switch {
	case f.store != nil && (f.withDist || f.withHash || f.withCoord):
		what := "STORE option in GEORADIUS"
		if f.searchStore {
			what = "GEOSEARCHSTORE"
		}
		c.Err("-ERR " + what + " is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
	case f.plain() && !f.fromMember && !f.fromPlace && !f.byPolygon:
		c.Err("-ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " + string(c.Args[0]))
	case f.plain() && !f.byRadius && !f.byBox && !f.byPolygon:
		c.Err("-ERR exactly one of BYRADIUS and BYBOX can be specified for " + string(c.Args[0]))
	case f.any && f.count == 0:
		c.Err(errAny)
	default:
		return true
	}
	return false
}

// match is a member that was found. It has no pointers: there may be millions of matches.
type match struct {
	name    int // place of the name in finder.names; matches found later have higher places
	nameLen int
	score   float64
	meters  float64 // from the center
}

// nameOf returns the name of a match: borrowed.
func (f *finder) nameOf(m *match) []byte { return f.names[m.name:][:m.nameLen] }

const (
	// elementsPerMember is how many elements can be replied in the time in which the place of one member
	// is decoded and measured.
	elementsPerMember = 4
	// cornersPerElement is how many corners of a polygon are looked at in the time in which an element is replied.
	cornersPerElement = 16
	// spareMatches is the least number of matches beyond COUNT that are collected before the excess
	// is dropped.
	spareMatches = 1000
	// matchBytes is about the working memory of a match and its name, in lists that are copied to grow.
	matchBytes = 2 * command.MemberOverhead
)

// candidates returns the number of members whose scores are in the ranges.
func (f *finder) candidates(ranges []geohash.Range) (n int) {
	var from, to zset.Cursor
	for _, r := range ranges {
		f.set.SeekScore(r.Min, false, &from)
		f.set.SeekScore(r.Max, false, &to)
		n += to.Rank() - from.Rank()
	}
	return n
}

// find returns the members in the shape. With ANY it stops at COUNT members. With COUNT it may
// leave out members that cannot be among the first COUNT. How many members it has to look at shows
// only on the way: if they are many, the command leaves the loop.
func (f *finder) find(c *command.Ctx) (found []match) {
	ranges, n := f.shape.Ranges()
	var at zset.Cursor
	examined, many := 0, max(c.LongFrom/(elementsPerMember+f.shape.Corners()/cornersPerElement), 1)
	limit := math.MaxInt
	if f.order != unsorted && f.count > 0 && f.count < math.MaxInt/2 {
		limit = int(f.count) + max(int(f.count), spareMatches)
	}
	full, last := false, 0.0
	for _, r := range ranges[:n] {
		for f.set.SeekScore(r.Min, false, &at); at.Valid() && !f.enough(len(found)); at.Next() {
			score := at.Score()
			if score >= r.Max {
				break
			}
			examined++
			if examined == many {
				c.ExpectMemory(min(f.candidates(ranges[:n]), limit) * matchBytes)
			}
			if (examined == many && c.Long(c.LongFrom)) || !c.Step() {
				return nil
			}
			meters, ok := f.shape.Contains(geohash.Decode(score))
			if !ok || full && f.compare(last, meters) <= 0 {
				continue
			}
			name := at.Member()
			found = append(found, match{len(f.names), len(name), score, meters})
			f.names = append(append(f.names, name...), 0) // the zero byte gives an empty name a place of its own, too
			if len(found) == limit {
				found = f.arrange(c, found)
				full, last = true, found[len(found)-1].meters
			}
		}
	}
	return found
}

// compare compares two distances in the order of the reply.
func (f *finder) compare(a, b float64) int {
	if f.order == descending {
		a, b = b, a
	}
	return cmp.Compare(a, b)
}

// arrange sorts the matches as the request wants them and keeps the first COUNT. Matches at the
// same distance stay in the order in which they were found.
func (f *finder) arrange(c *command.Ctx, found []match) []match {
	if f.order != unsorted {
		pause := c.Pause()
		slices.SortFunc(found, func(a, b match) int {
			pause()
			if order := f.compare(a.meters, b.meters); order != 0 {
				return order
			}
			return cmp.Compare(a.name, b.name)
		})
	}
	if f.count > 0 && int64(len(found)) > f.count {
		found = found[:f.count]
	}
	return found
}

// enough reports whether n matches are enough for a search with ANY.
func (f *finder) enough(n int) bool { return f.any && n > 0 && int64(n) >= f.count }

// finish stores or replies the matches.
func (f *finder) finish(c *command.Ctx, found []match) {
	if f.store != nil {
		f.keep(c, found)
		return
	}
	parts := 1
	for _, with := range [...]bool{f.withDist, f.withHash, f.withCoord} {
		if with {
			parts++
		}
	}
	c.W.Array(len(found))
	for i := range found {
		if !c.Step() {
			return
		}
		m := &found[i]
		if parts > 1 {
			c.W.Array(parts)
		}
		c.W.Bulk(f.nameOf(m))
		if f.withDist {
			distance(c, m.meters/f.shape.Unit)
		}
		if f.withHash {
			c.W.Int(int64(libm.ToInt(m.score)))
		}
		if f.withCoord {
			point(c, geohash.Decode(m.score))
		}
	}
}

// keep stores the matches as a sorted set.
func (f *finder) keep(c *command.Ctx, found []match) {
	k := f.destination(c)
	d := zset.Begin(c.DB.ArenaOf(k), k.Bytes, c.Access, &c.ZSets[1])
	d.Set.Unpack()
	for i := range found {
		m := &found[i]
		score := m.score
		if f.storeDist {
			score = geohash.ExactDistance(f.shape.Center, geohash.Decode(m.score)) / f.shape.Unit
		}
		c.Draft(m.nameLen + command.MemberOverhead)
		d.Set.Put(f.nameOf(m), score, zset.Limits{}, &c.Buf)
		c.Step()
	}
	if len(found) > 0 {
		d.Set.Pack(c.Packing.ZSet, &c.Buf)
		c.Dirty += len(found) - 1
	}
	event := "georadiusstore"
	if f.plain() {
		event = "geosearchstore"
	}
	zsetcmd.Store(c, k, &d, event)
	if f.byPolygon {
		zsetcmd.FeedStored(c, k)
	}
}

// destination returns the key to store under, if possible the one that the engine has parsed.
func (f *finder) destination(c *command.Ctx) keyspace.Key {
	for _, k := range c.Keys {
		if string(k.Bytes) == string(f.store) {
			return k
		}
	}
	return c.KS.Key(f.store)
}
