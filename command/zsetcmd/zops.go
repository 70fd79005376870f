package zsetcmd

import (
	"cmp"
	"math"
	"slices"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/set"
	"kvorum/data/object/zset"
)

// Parts of the rows.
var (
	countedSources = []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, KeyNum: true, NumIndex: 0, FirstKey: 1, NumStep: 1}}
	storedFrom     = []command.KeySpec{
		{Flags: command.OW | command.Update, Index: 1, Step: 1},
		{Flags: command.RO | command.Access, Index: 2, KeyNum: true, NumIndex: 0, FirstKey: 1, NumStep: 1},
	}
	countAdded       = []command.Change{{Since: "8.8.0", Text: "Added `COUNT` aggregate option."}}
	argNumKeys       = command.Arg{Name: "numkeys", Type: "integer"}
	argSources       = command.Arg{Name: "key", Type: "key", Key: 1, Multiple: true}
	argDestination   = command.Arg{Name: "destination", Type: "key", Key: 1}
	argStoredSources = command.Arg{Name: "key", Type: "key", Key: 2, Multiple: true}
	argWithScores    = command.Arg{Name: "withscores", Type: "pure-token", Token: "WITHSCORES", Optional: true}
	argWeights       = command.Arg{Name: "weight", Type: "integer", Token: "WEIGHTS", Optional: true, Multiple: true}
	argAggregate     = command.Arg{Name: "aggregate", Type: "oneof", Token: "AGGREGATE", Optional: true, Args: []command.Arg{
		{Name: "sum", Type: "pure-token", Token: "SUM"},
		{Name: "min", Type: "pure-token", Token: "MIN"},
		{Name: "max", Type: "pure-token", Token: "MAX"},
		{Name: "count", Type: "pure-token", Token: "COUNT", Since: "8.8.0"},
	}}
)

var (
	zunionSpec = combineRow("zunion", "O(N)+O(M*log(M)) with N being the sum of the sizes of the input sorted sets, and M being the number of elements in the resulting sorted set.",
		"Reads the union of sets and sorted sets.", zunion)
	zinterSpec = combineRow("zinter", "O(N*K)+O(M*log(M)) worst case with N being the smallest input sorted set, K being the number of input sorted sets and M being the number of elements in the resulting sorted set.",
		"Reads the intersection of sets and sorted sets.", zinter)
	zunionstoreSpec = combineStoreRow("zunionstore", "O(N)+O(M log(M)) with N being the sum of the sizes of the input sorted sets, and M being the number of elements in the resulting sorted set.",
		"Stores the union of sets and sorted sets under a key.", zunionstore)
	zinterstoreSpec = combineStoreRow("zinterstore", "O(N*K)+O(M*log(M)) worst case with N being the smallest input sorted set, K being the number of input sorted sets and M being the number of elements in the resulting sorted set.",
		"Stores the intersection of sets and sorted sets under a key.", zinterstore)
)

// combineRow makes the row of a command that reads the union or the intersection of sorted sets.
func combineRow(name, complexity, summary string, handler command.Handler) *command.Spec {
	return &command.Spec{
		Name: name, Since: "6.2.0", Group: "sorted-set", Complexity: complexity,
		Summary: summary,
		Arity:   -3, Flags: command.ReadOnly, Categories: command.CatSortedSet,
		History: countAdded,
		Keys:    countedSources,
		Args:    []command.Arg{argNumKeys, argSources, argWeights, argAggregate, argWithScores},
		Handler: handler,
	}
}

// combineStoreRow makes the row of a command that stores the union or the intersection of sorted
// sets.
func combineStoreRow(name, complexity, summary string, handler command.Handler) *command.Spec {
	return &command.Spec{
		Name: name, Since: "2.0.0", Group: "sorted-set", Complexity: complexity,
		Summary: summary,
		Arity:   -4, Flags: command.Write | command.DenyOOM | command.Grows, Categories: command.CatSortedSet,
		History: countAdded,
		Keys:    storedFrom,
		Args:    []command.Arg{argDestination, argNumKeys, argStoredSources, argWeights, argAggregate},
		Handler: handler,
	}
}

var zintercardSpec = &command.Spec{
	Name: "zintercard", Since: "7.0.0", Group: "sorted-set", Complexity: "O(N*K) worst case with N being the smallest input sorted set, K being the number of input sorted sets.",
	Summary: "Counts the members in the intersection of sets and sorted sets.",
	Arity:   -3, Flags: command.ReadOnly, Categories: command.CatSortedSet,
	Keys: countedSources,
	Args: []command.Arg{
		argNumKeys, argSources,
		{Name: "limit", Type: "integer", Token: "LIMIT", Optional: true},
	},
	Handler: zintercard,
}

var zdiffSpec = &command.Spec{
	Name: "zdiff", Since: "6.2.0", Group: "sorted-set", Complexity: "O(L + (N-K)log(N)) worst case where L is the total number of elements in all the sets, N is the size of the first set, and K is the size of the result set.",
	Summary: "Reads the difference of sets and sorted sets: the members that only the first one has.",
	Arity:   -3, Flags: command.ReadOnly, Categories: command.CatSortedSet,
	Keys: countedSources,
	Args: []command.Arg{
		argNumKeys, argSources,
		argWithScores,
	},
	Handler: zdiff,
}

var zdiffstoreSpec = &command.Spec{
	Name: "zdiffstore", Since: "6.2.0", Group: "sorted-set", Complexity: "O(L + (N-K)log(N)) worst case where L is the total number of elements in all the sets, N is the size of the first set, and K is the size of the result set.",
	Summary: "Stores the difference of sets and sorted sets under a key.",
	Arity:   -4, Flags: command.Write | command.DenyOOM | command.Grows, Categories: command.CatSortedSet,
	Keys: storedFrom,
	Args: []command.Arg{
		argDestination, argNumKeys, argStoredSources,
	},
	Handler: zdiffstore,
}

// operation says how the inputs are combined.
type operation uint8

const (
	opUnion operation = iota
	opInter
	opDiff
)

var storeEvent = [...]string{opUnion: "zunionstore", opInter: "zinterstore", opDiff: "zdiffstore"}

// aggregate says how the scores that a member has in several inputs become one.
type aggregate uint8

const (
	aggSum aggregate = iota
	aggMin
	aggMax
	aggCount // the sum, with 1 in the place of each score
)

// weighted returns what an input with a weight contributes for a member with a score.
func (a aggregate) weighted(score, weight float64) float64 {
	if a == aggCount {
		return weight
	}
	return score * weight
}

// join combines two scores. A result that is not a number becomes 0.
func (a aggregate) join(x, y float64) float64 {
	switch {
	case a == aggSum, a == aggCount:
		return orZero(x + y)
	case a == aggMin && y < x, a == aggMax && y > x:
		return y
	}
	return x
}

func orZero(x float64) float64 {
	if math.IsNaN(x) {
		return 0
	}
	return x
}

// combination is one request of ZUNION, ZINTER, ZDIFF or their variants.
type combination struct {
	op         operation
	store      bool
	countOnly  bool
	inputs     []input
	aggregate  aggregate
	newer      bool // the request has a word that servers before Redis 8.8 refuse
	withScores bool
	limit      int64 // LIMIT of ZINTERCARD, the count at which it stops; 0: none
}

// input is a set or a sorted set, or neither if its key is absent. Members of a set have the score
// 1.
type input struct {
	rec    mem.Handle
	isSet  bool
	count  int
	weight float64
	index  *listpack.Index // for find
}

func zunion(c *command.Ctx) { combine(c, combination{op: opUnion}) }

func zunionstore(c *command.Ctx) { combine(c, combination{op: opUnion, store: true}) }

func zinter(c *command.Ctx) { combine(c, combination{op: opInter}) }

func zinterstore(c *command.Ctx) { combine(c, combination{op: opInter, store: true}) }

func zintercard(c *command.Ctx) { combine(c, combination{op: opInter, countOnly: true}) }

func zdiff(c *command.Ctx) { combine(c, combination{op: opDiff}) }

func zdiffstore(c *command.Ctx) { combine(c, combination{op: opDiff, store: true}) }

func combine(c *command.Ctx, o combination) {
	if !o.parse(c) {
		return
	}
	c.ExpectMemory(o.resultBytes(c))
	if c.Long(o.effort()) {
		return
	}
	if o.op != opDiff {
		// The order decides how sums of floating point numbers are rounded.
		slices.SortStableFunc(o.inputs, func(a, b input) int { return cmp.Compare(a.count, b.count) })
	}
	for i := range o.inputs {
		o.inputs[i].index = c.Index(i, o.inputs[0].count)
	}
	if o.countOnly {
		n := int64(0)
		o.common(c, func([]byte, float64) bool {
			n++
			return n != o.limit
		})
		c.W.Int(n)
		return
	}
	dst := c.Keys[0] // for a reply the draft may be in any arena
	d := zset.Begin(c.DB.ArenaOf(dst), dst.Bytes, c.Access, &c.ZSets[1])
	o.fill(c, d.Set)
	if o.store {
		if d.Len() > 0 {
			d.Set.Pack(c.Packing.ZSet, &c.Buf)
		}
		Store(c, dst, &d, storeEvent[o.op])
		if o.newer {
			FeedStored(c, dst)
		}
		return
	}
	pairs(c, d.Len(), o.withScores)
	var at zset.Cursor
	for d.Set.At(0, &at); at.Valid() && c.Step(); at.Next() {
		member(c, &at, o.withScores)
	}
	c.FreeDraft(d.Rec)
}

// effort returns about how many elements or look-ups the operation takes.
func (o *combination) effort() (n int) {
	least := o.inputs[0].count
	for i := range o.inputs {
		n += o.inputs[i].count
		least = min(least, o.inputs[i].count)
	}
	switch o.op {
	case opInter:
		return least * len(o.inputs)
	case opDiff:
		return o.inputs[0].count * len(o.inputs)
	}
	return n
}

// resultBytes estimates the memory of the largest possible result.
func (o *combination) resultBytes(c *command.Ctx) (bytes int) {
	if o.countOnly {
		return 0
	}
	for i, in := range o.inputs {
		switch {
		case i == 0 || o.op == opUnion:
			bytes += c.CopyBytes(in.rec, in.count)
		case o.op == opInter:
			bytes = min(bytes, c.CopyBytes(in.rec, in.count))
		}
	}
	return bytes
}

// parse looks the inputs up and reads the options; ok is false after the error
// reply.
func (o *combination) parse(c *command.Ctx) (ok bool) {
	i, first := 1, 0
	if o.store {
		i, first = 2, 1
	}
	n, ok := c.Int(i)
	if !ok {
		return false
	}
	if n < 1 {
		c.Err("-ERR at least 1 input key is needed for '" + c.Spec.FullName() + "' command")
		return false
	}
	if n > int64(len(c.Args)-i-1) {
		c.Err(command.ErrSyntax)
		return false
	}
	o.inputs = make([]input, n)
	for j := range o.inputs {
		in := &o.inputs[j]
		in.weight = 1
		e := c.Read(first + j)
		if !e.OK() {
			continue
		}
		in.rec = e.Rec
		switch e.Type() {
		case object.Set:
			var s set.Set
			s.Open(e.Rec)
			in.isSet, in.count = true, s.Len()
		case object.ZSet:
			in.count = open(c, e).Len()
		default:
			c.WrongType()
			return false
		}
	}
	return o.options(c, i+1+int(n))
}

// options reads the options from argument i on.
func (o *combination) options(c *command.Ctx, i int) (ok bool) {
	scored := o.op != opDiff && !o.countOnly
	for i < len(c.Args) {
		left := len(c.Args) - i
		switch {
		case scored && left > len(o.inputs) && c.Is(i, "weights"):
			if !o.weights(c, i+1) {
				return false
			}
			i += len(o.inputs) + 1
		case scored && left >= 2 && c.Is(i, "aggregate"):
			switch {
			case c.Is(i+1, "sum"):
				o.aggregate = aggSum
			case c.Is(i+1, "min"):
				o.aggregate = aggMin
			case c.Is(i+1, "max"):
				o.aggregate = aggMax
			case c.Is(i+1, "count"):
				o.aggregate, o.newer = aggCount, true
			default:
				c.Err(command.ErrSyntax)
				return false
			}
			i += 2
		case !o.store && !o.countOnly && c.Is(i, "withscores"):
			o.withScores = true
			i++
		case o.countOnly && left >= 2 && c.Is(i, "limit"):
			if o.limit, ok = c.IntFrom(i+1, 0, "-ERR LIMIT can't be negative"); !ok {
				return false
			}
			i += 2
		default:
			c.Err(command.ErrSyntax)
			return false
		}
	}
	return true
}

func (o *combination) weights(c *command.Ctx, i int) (ok bool) {
	for j := range o.inputs {
		if o.inputs[j].weight, ok = num.ParseFloat(c.Args[i+j]); !ok {
			c.Err("-ERR weight value is not a float")
			return false
		}
	}
	return true
}

// fill puts the result into a new sorted set, which it unpacks.
func (o *combination) fill(c *command.Ctx, dst *zset.Set) {
	var to zset.Collector
	to.Start(dst)
	put := func(name []byte, score float64) bool {
		if place, exists := to.Find(name); exists {
			to.Update(place, o.aggregate.join(place.Score(), score))
		} else {
			to.Add(place, name, score)
			c.Draft(len(name) + command.MemberOverhead)
		}
		return true
	}
	switch o.op {
	case opInter:
		o.common(c, put)
	case opDiff:
		o.first(c, put)
	default:
		// The last input is the largest. The limit keeps the call short.
		to.Reserve(min(o.inputs[len(o.inputs)-1].count, command.LongSteps))
		for i := range o.inputs {
			in := &o.inputs[i]
			in.each(c, func(name []byte, score float64) bool {
				return put(name, orZero(o.aggregate.weighted(score, in.weight)))
			})
		}
	}
	to.Finish()
}

// common calls fn for the members that all inputs have, until fn returns false. The inputs are
// sorted by size.
func (o *combination) common(c *command.Ctx, fn func(name []byte, score float64) bool) {
	o.inputs[0].each(c, func(name []byte, raw float64) bool {
		score := orZero(o.aggregate.weighted(raw, o.inputs[0].weight))
		for i := range o.inputs[1:] {
			in := &o.inputs[1+i]
			value, ok := in.find(name)
			if !ok {
				return true
			}
			score = o.aggregate.join(score, o.aggregate.weighted(value, in.weight))
		}
		return fn(name, score)
	})
}

// first calls fn for the members of the first input that no other input has.
func (o *combination) first(c *command.Ctx, fn func(name []byte, score float64) bool) {
	for i := range o.inputs[1:] {
		if o.inputs[1+i].rec == o.inputs[0].rec {
			return
		}
	}
	o.inputs[0].each(c, func(name []byte, score float64) bool {
		for i := range o.inputs[1:] {
			if _, ok := o.inputs[1+i].find(name); ok {
				return true
			}
		}
		return fn(name, score)
	})
}

// each calls fn for the members until fn returns false.
func (in *input) each(c *command.Ctx, fn func(name []byte, score float64) bool) {
	if in.rec == 0 {
		return
	}
	if in.isSet {
		var s set.Set
		s.Open(in.rec)
		var it set.Iter
		for it.Start(&s); it.Next() && c.Step(); {
			if !fn(it.Member(), 1) {
				return
			}
		}
		return
	}
	var s zset.Set
	s.Open(in.rec)
	var at zset.Cursor
	for s.At(0, &at); at.Valid() && c.Step(); at.Next() {
		if !fn(at.Member(), at.Score()) {
			return
		}
	}
}

// find returns the score of a member.
func (in *input) find(name []byte) (score float64, ok bool) {
	if in.rec == 0 {
		return 0, false
	}
	if in.isSet {
		var s set.Set
		s.Open(in.rec)
		s.UseIndex(in.index)
		return 1, s.Has(name)
	}
	var s zset.Set
	s.Open(in.rec)
	s.UseIndex(in.index)
	return s.Score(name)
}
