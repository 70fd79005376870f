package sketchcmd

import (
	"math"

	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/sketch"
)

const perItemOfTopK = "O(n * (k + d)), where n is the number of items, k that of the top items and d the depth"

var topKSpecs = []*command.Spec{
	{
		Name: "topk.reserve", Summary: "Creates a top-k, which tracks the most frequent items.", Complexity: "O(1)", Arity: -3, Flags: writes | fast, Handler: topKReserve,
		Args: []command.Arg{{Name: "topk", Type: "integer"}, {Name: "params", Type: "block", Optional: true, Args: []command.Arg{
			{Name: "width", Type: "integer"}, {Name: "depth", Type: "integer"}, {Name: "decay", Type: "double"},
		}}},
	},
	{
		Name: "topk.add", Summary: "Counts items in a top-k, and returns those that they expel.", Complexity: perItemOfTopK,
		Arity: -3, Flags: writes, Args: argsItems, Handler: topKAdd,
	},
	{
		Name: "topk.incrby", Summary: "Increases the counts of items in a top-k, and returns those that they expel.",
		Complexity: "O(n * (k + d * i)), where n is the number of items, k that of the top items, d the depth and i the increment",
		Arity:      -4, Flags: writes, Args: argsCounts, Handler: topKIncrBy,
	},
	{
		Name: "topk.query", Summary: "Reports for each item whether it is among the top items.", Complexity: perItemOfTopK,
		Arity: -3, Flags: reads, Args: argsItems, Handler: topKQuery,
	},
	{
		Name: "topk.count", Summary: "Estimates the counts of items in a top-k.", Complexity: perItemOfTopK,
		Arity: -3, Flags: reads, Args: argsItems, Handler: topKCount,
	},
	{
		Name: "topk.list", Summary: "Returns the top items, the most frequent first.", Complexity: "O(k * log(k)), where k is the number of top items",
		Arity: -2, Flags: reads, Args: []command.Arg{option("WITHCOUNT", "withcount", "pure-token")}, Handler: topKList,
	},
	{Name: "topk.info", Summary: "Returns the parameters of a top-k.", Complexity: "O(1)", Arity: 2, Flags: reads | fast, Handler: topKInfo},
}

const (
	errTopKMissing   = "-TopK: key does not exist"
	errTopKIncrement = "-TopK: increment must be an integer greater or equal to 0                            and smaller or equal to 100,000"

	incrementMax = 100_000
)

func topKReserve(c *command.Ctx) {
	const decayAt = 5
	if len(c.Args) != 3 && len(c.Args) != decayAt+1 {
		wrongArity(c)
		return
	}
	if c.Write(0).OK() {
		c.Err("-TopK: key already exists")
		return
	}
	sizes, decay := [...]uint64{0, 8, 7}, 0.9
	for i, invalid := range []string{"-TopK: invalid k", "-TopK: invalid width", "-TopK: invalid depth"}[:min(len(c.Args), decayAt)-2] {
		n, ok := integer(c, 2+i, 1, math.MaxUint32, invalid, invalid)
		if !ok {
			return
		}
		sizes[i] = uint64(n)
	}
	if len(c.Args) > decayAt {
		given, ok := num.ParseFloat(c.Args[decayAt])
		if !ok || given <= 0 || given > 1 {
			c.Err("-TopK: invalid decay value. must be '<= 1' & '> 0'")
			return
		}
		decay = given
	}
	t, err := sketch.NewTopK(target(c), sketch.TopKHead{K: sizes[0], Width: sizes[1], Depth: sizes[2], Decay: decay}, limit(c))
	if err != nil {
		c.Err("-ERR Insufficient memory to create topk data structure")
		return
	}
	created(c, t.Sketch)
}

// countSteps estimates the work of counting an item n times: the search in the heap, and a draw for each occurrence in each row.
func countSteps(rec mem.Handle, n int64) int {
	const entriesPerStep, drawsPerStep = 128, 64
	h := sketch.TopKOf(rec).Head()
	return 1 + int(h.K/entriesPerStep+uint64(n)*h.Depth/drawsPerStep)
}

// countItem counts an item n times, and replies the item that it expels.
func countItem(c *command.Ctx, e *edit, item []byte, n uint32) {
	e.step(c, countSteps(e.rec, int64(n)))
	var expelled bool
	c.Buf, expelled = sketch.TopKOf(e.rec).Add(c.Buf[:0], item, n)
	if expelled {
		c.W.Bulk(c.Buf)
	} else {
		c.W.Null()
	}
}

func topKAdd(c *command.Ctx) {
	rec := write(c, object.TopK, errTopKMissing)
	if rec == 0 {
		return
	}
	items := c.Args[2:]
	e, ok := beginEdit(c, rec, len(items)*countSteps(rec, 1))
	if !ok {
		return
	}
	c.W.Array(len(items))
	for _, item := range items {
		countItem(c, &e, item, 1)
	}
	e.end(c, true)
}

// topKIncrBy counts the items before the first invalid increment, whose error ends the reply.
func topKIncrBy(c *command.Ctx) {
	if len(c.Args)%2 == 1 {
		wrongArity(c)
		return
	}
	rec := write(c, object.TopK, errTopKMissing)
	if rec == 0 {
		return
	}
	pairs, valid, steps := c.Args[2:], 0, 0
	for ; 2*valid < len(pairs); valid++ {
		n, ok := num.ParseInt64(pairs[2*valid+1])
		if !ok || n < 0 || n > incrementMax {
			break
		}
		steps += countSteps(rec, n)
	}
	e, ok := beginEdit(c, rec, steps)
	if !ok {
		return
	}
	c.W.Array(min(valid+1, len(pairs)/2))
	for i := range valid {
		n, _ := num.ParseInt64(pairs[2*i+1])
		countItem(c, &e, pairs[2*i], uint32(n))
	}
	e.end(c, valid > 0)
	if 2*valid == len(pairs) {
		return
	}
	c.W.Err(errTopKIncrement)
	if valid > 0 {
		c.Effect(c.Args[:2+2*valid]...)
	}
}

func topKQuery(c *command.Ctx) {
	if rec := read(c, 0, object.TopK, errTopKMissing); rec != 0 {
		eachItem(c, countSteps(rec, 1), func(item []byte) { c.W.Bool(sketch.TopKOf(rec).Has(item)) })
	}
}

func topKCount(c *command.Ctx) {
	if rec := read(c, 0, object.TopK, errTopKMissing); rec != 0 {
		eachItem(c, countSteps(rec, 1), func(item []byte) { c.W.Int(int64(sketch.TopKOf(rec).Count(item))) })
	}
}

func topKList(c *command.Ctx) {
	const word = "withcount" // any beginning of it is accepted
	if len(c.Args) > 3 {
		wrongArity(c)
		return
	}
	withCount := len(c.Args) == 3
	if withCount && !ascii.EqualFold(c.Args[2], word[:min(len(c.Args[2]), len(word))]) {
		c.Err("-WITHCOUNT keyword expected")
		return
	}
	rec := read(c, 0, object.TopK, errTopKMissing)
	if rec == 0 || c.Long(int(sketch.TopKOf(rec).Head().K)) {
		return
	}
	t := sketch.TopKOf(rec)
	entries := t.Ranking()
	c.W.Array(len(entries) * (len(c.Args) - 1))
	for i := 0; i < len(entries) && c.Step(); i++ {
		item, count := t.Entry(entries[i])
		c.W.Bulk(item)
		if withCount {
			c.W.Int(int64(count))
		}
	}
}

func topKInfo(c *command.Ctx) {
	if rec := read(c, 0, object.TopK, errTopKMissing); rec != 0 {
		h := sketch.TopKOf(rec).Head()
		c.W.Map(4)
		replyFields(c, field{"k", int64(h.K)}, field{"width", int64(h.Width)}, field{"depth", int64(h.Depth)})
		c.W.Simple("decay")
		c.W.Double(h.Decay)
	}
}
