package sketchcmd

import (
	"math"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/sketch"
)

const perItemAndRow = "O(n * d), where n is the number of items and d the depth"

var countMinSpecs = []*command.Spec{
	{
		Name: "cms.initbydim", Summary: "Creates a count-min sketch of a width and a depth.", Complexity: "O(1)", Arity: 4, Flags: writes | fast,
		Args: []command.Arg{{Name: "width", Type: "integer"}, {Name: "depth", Type: "integer"}}, Handler: func(c *command.Ctx) { cmsInit(c, givenDimensions) },
	},
	{
		Name: "cms.initbyprob", Summary: "Creates a count-min sketch for an error and its probability.", Complexity: "O(1)", Arity: 4, Flags: writes | fast,
		Args: []command.Arg{{Name: "error", Type: "double"}, {Name: "probability", Type: "double"}}, Handler: func(c *command.Ctx) { cmsInit(c, derivedDimensions) },
	},
	{
		Name: "cms.incrby", Summary: "Increases the counts of items in a count-min sketch.", Complexity: perItemAndRow,
		Arity: -4, Flags: writes, Args: argsCounts, Handler: cmsIncrBy,
	},
	{
		Name: "cms.query", Summary: "Estimates the counts of items in a count-min sketch.", Complexity: perItemAndRow,
		Arity: -3, Flags: reads, Args: argsItems, Handler: cmsQuery,
	},
	{
		Name: "cms.merge", Summary: "Sets a count-min sketch to the weighted sum of sketches.",
		Complexity: "O(n * s), where n is the number of sources and s their size", Arity: -4, Flags: writes, Keys: keysMerged, Handler: cmsMerge,
		Args: []command.Arg{argNumKeys, argSources, {Name: "weight", Type: "integer", Token: "WEIGHTS", Optional: true, Multiple: true}},
	},
	{Name: "cms.info", Summary: "Returns the width, depth and total count of a count-min sketch.", Complexity: "O(1)", Arity: 2, Flags: reads | fast, Handler: cmsInfo},
}

const errCMSMissing = "-CMS: key does not exist"

// givenDimensions reads the arguments of CMS.INITBYDIM; ok is false after the error reply.
func givenDimensions(c *command.Ctx) (width, depth int64, ok bool) {
	width, ok = c.IntFrom(2, 1, "-CMS: invalid width")
	if ok {
		depth, ok = c.IntFrom(3, 1, "-CMS: invalid depth")
	}
	return width, depth, ok
}

// derivedDimensions is givenDimensions for CMS.INITBYPROB. A dimension that is too large for its type is 0.
func derivedDimensions(c *command.Ctx) (width, depth int64, ok bool) {
	const errExcess, errChance = "-CMS: invalid overestimation value", "-CMS: invalid prob value"
	excess, ok := fraction(c, 2, errExcess, errExcess)
	if !ok {
		return 0, 0, false
	}
	chance, ok := fraction(c, 3, errChance, errChance)
	if !ok {
		return 0, 0, false
	}
	whole := func(x float64) int64 {
		if x >= math.MaxInt64 {
			return 0
		}
		return int64(math.Ceil(x))
	}
	log := func(x float64) float32 { return float32(math.Log10(float64(float32(x)))) } // RedisBloom computes the depth with 32 bits
	return whole(2 / excess), whole(float64(log(chance) / log(0.5))), true
}

func cmsInit(c *command.Ctx, dimensions func(*command.Ctx) (width, depth int64, ok bool)) {
	if c.Write(0).OK() {
		c.Err("-CMS: key already exists")
		return
	}
	width, depth, ok := dimensions(c)
	if !ok {
		return
	}
	if width < 1 || depth < 1 || width > math.MaxInt64/depth {
		c.Err("-CMS: invalid init arguments")
		return
	}
	s, err := sketch.NewCountMin(target(c), uint64(width), uint64(depth), limit(c))
	if err != nil {
		c.Err("-CMS: Insufficient memory to create the key")
		return
	}
	created(c, s.Sketch)
	feed(c, "CMS.INITBYDIM", decimal(width), decimal(depth))
}

// rowSteps estimates the work of one item, which is hashed for each row.
func rowSteps(rec mem.Handle) int {
	const rowsPerStep = 16
	return 1 + int(sketch.CountMinOf(rec).Depth()/rowsPerStep)
}

func cmsIncrBy(c *command.Ctx) {
	if len(c.Args)%2 == 1 {
		wrongArity(c)
		return
	}
	rec := write(c, object.CountMin, errCMSMissing)
	if rec == 0 {
		return
	}
	for i := 3; i < len(c.Args); i += 2 {
		if _, ok := integer(c, i, 0, math.MaxInt64, "-CMS: Cannot parse number", "-CMS: Number cannot be negative"); !ok {
			return
		}
	}
	items, steps := len(c.Args)/2-1, rowSteps(rec)
	e, ok := beginEdit(c, rec, items*steps)
	if !ok {
		return
	}
	s := sketch.CountMinOf(e.rec)
	c.W.Array(items)
	for i := 2; i < len(c.Args); i += 2 {
		e.step(c, steps)
		n, _ := num.ParseInt64(c.Args[i+1])
		if count := s.Add(c.Args[i], uint64(n)); count == sketch.Saturated {
			c.W.Err("-CMS: INCRBY overflow")
		} else {
			c.W.Int(int64(count))
		}
	}
	e.end(c, true)
}

func cmsQuery(c *command.Ctx) {
	if rec := read(c, 0, object.CountMin, errCMSMissing); rec != 0 {
		eachItem(c, rowSteps(rec), func(item []byte) { c.W.Int(int64(sketch.CountMinOf(rec).Count(item))) })
	}
}

func cmsInfo(c *command.Ctx) {
	if rec := read(c, 0, object.CountMin, errCMSMissing); rec != 0 {
		s := sketch.CountMinOf(rec)
		c.W.Map(3)
		replyFields(c, field{"width", int64(s.Width())}, field{"depth", int64(s.Depth())}, field{"count", int64(s.Total())})
	}
}

// firstSource is the index of the first source among the arguments of a MERGE.
const firstSource = 3

func cmsMerge(c *command.Ctx) {
	var dest sketch.CountMin
	if len(c.Keys) > 0 { // otherwise the number of keys is wrong, which cmsSources says
		rec := write(c, object.CountMin, errCMSMissing)
		if rec == 0 {
			return
		}
		dest = sketch.CountMinOf(rec)
	}
	sources, ok := cmsSources(c, dest)
	const countersPerElement = 64
	if !ok || c.Long(len(sources)*int(dest.Width()*dest.Depth()/countersPerElement)) {
		return
	}
	sum, err := sketch.SumCountMin(dest.Arena(), sources, c.Pause())
	if err != nil {
		c.Err("-CMS: MERGE overflow")
		return
	}
	sketch.CountMinOf(c.FindAgain(c.Keys[0]).Rec).Take(sum)
	changed(c)
	c.W.OK()
}

// cmsSources returns the sources of CMS.MERGE; ok is false after the error reply.
func cmsSources(c *command.Ctx, dest sketch.CountMin) (sources []sketch.Weighted, ok bool) {
	n, ok := integer(c, 2, 1, math.MaxInt64, "-CMS: invalid numkeys", "-CMS: Number of keys must be positive")
	if !ok {
		return nil, false
	}
	rest, weights := int64(len(c.Args)-firstSource), find(c, firstSource, "weights")
	if weights < 0 && n != rest {
		c.Err("-CMS: wrong number of keys")
		return nil, false
	}
	if weights >= 0 && (int64(weights-firstSource) != n || rest != 2*n+1) {
		c.Err("-CMS: wrong number of keys/weights")
		return nil, false
	}
	for i := 1; i <= int(n); i++ {
		weight := int64(1)
		if weights >= 0 {
			weight, ok = c.IntFrom(weights+i, math.MinInt64, "-CMS: invalid weight value")
		}
		if !ok {
			return nil, false
		}
		rec := read(c, i, object.CountMin, errCMSMissing)
		if rec == 0 {
			return nil, false
		}
		s := sketch.CountMinOf(rec)
		if s.Width() != dest.Width() || s.Depth() != dest.Depth() {
			c.Err("-CMS: width/depth is not equal")
			return nil, false
		}
		sources = append(sources, sketch.Weighted{CountMin: s, Weight: weight})
	}
	return sources, true
}
