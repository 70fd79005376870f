package sketchcmd

import (
	"math"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/object"
	"kvorum/data/object/sketch"
)

const perValue = "O(n * c), where n is the number of arguments and c the number of centroids"

var (
	argCompression = option("COMPRESSION", "compression", "integer")
	argsValues     = []command.Arg{{Name: "value", Type: "double", Multiple: true}}
	argsRanks      = []command.Arg{{Name: "rank", Type: "integer", Multiple: true}}
)

var digestSpecs = []*command.Spec{
	{
		Name: "tdigest.create", Summary: "Creates a t-digest, which estimates quantiles.", Complexity: "O(1)",
		Arity: -2, Flags: writes | fast, Args: []command.Arg{argCompression}, Handler: digestCreate,
	},
	{Name: "tdigest.reset", Summary: "Empties a t-digest.", Complexity: "O(1)", Arity: 2, Flags: writes | fast, Handler: digestReset},
	{
		Name: "tdigest.add", Summary: "Adds observations to a t-digest.", Complexity: "O(n * log(c)), where n is the number of values and c the compression",
		Arity: -3, Flags: writes, Args: argsValues, Handler: digestAdd,
	},
	{
		Name: "tdigest.merge", Summary: "Merges t-digests into one.", Complexity: "O(c * log(c)), where c is the number of all centroids",
		Arity: -4, Flags: writes, Keys: keysMerged, Handler: digestMerge,
		Args: []command.Arg{argNumKeys, argSources, argCompression, option("OVERRIDE", "override", "pure-token")},
	},
	{
		Name: "tdigest.min", Summary: "Returns the smallest observation of a t-digest.", Complexity: "O(1)",
		Arity: 2, Flags: reads | fast, Handler: func(c *command.Ctx) { digestExtreme(c, false) },
	},
	{
		Name: "tdigest.max", Summary: "Returns the largest observation of a t-digest.", Complexity: "O(1)",
		Arity: 2, Flags: reads | fast, Handler: func(c *command.Ctx) { digestExtreme(c, true) },
	},
	{
		Name: "tdigest.quantile", Summary: "Estimates the values at quantiles of a t-digest.", Complexity: perValue,
		Arity: -3, Flags: reads | fast, Args: []command.Arg{{Name: "quantile", Type: "double", Multiple: true}}, Handler: digestQuantile,
	},
	{
		Name: "tdigest.cdf", Summary: "Estimates the shares of observations below values.", Complexity: perValue,
		Arity: -3, Flags: reads | fast, Args: argsValues, Handler: digestCDF,
	},
	{
		Name: "tdigest.rank", Summary: "Estimates the numbers of observations below values.", Complexity: perValue,
		Arity: -3, Flags: reads | fast, Args: argsValues, Handler: func(c *command.Ctx) { digestRank(c, false) },
	},
	{
		Name: "tdigest.revrank", Summary: "Estimates the numbers of observations above values.", Complexity: perValue,
		Arity: -3, Flags: reads | fast, Args: argsValues, Handler: func(c *command.Ctx) { digestRank(c, true) },
	},
	{
		Name: "tdigest.byrank", Summary: "Estimates the values at ranks, counted from the smallest observation.", Complexity: perValue,
		Arity: -3, Flags: reads | fast, Args: argsRanks, Handler: func(c *command.Ctx) { digestByRank(c, false) },
	},
	{
		Name: "tdigest.byrevrank", Summary: "Estimates the values at ranks, counted from the largest observation.", Complexity: perValue,
		Arity: -3, Flags: reads | fast, Args: argsRanks, Handler: func(c *command.Ctx) { digestByRank(c, true) },
	},
	{
		Name: "tdigest.trimmed_mean", Summary: "Estimates the mean of the observations between two quantiles.",
		Complexity: "O(c), where c is the number of centroids", Arity: 4, Flags: reads, Handler: digestTrimmedMean,
		Args: []command.Arg{{Name: "low_cut_quantile", Type: "double"}, {Name: "high_cut_quantile", Type: "double"}},
	},
	{Name: "tdigest.info", Summary: "Returns the parameters and the size of a t-digest.", Complexity: "O(1)", Arity: 2, Flags: reads | fast, Handler: digestInfo},
}

const (
	errDigest         = "-ERR T-Digest: " // begins all errors
	errDigestMissing  = errDigest + "key does not exist"
	errDigestKeyword  = errDigest + "wrong keyword"
	errDigestOverflow = errDigest + "overflow detected"

	defaultCompression = 100
)

// compressionAt returns argument i as a compression; ok is false after the error reply.
func compressionAt(c *command.Ctx, i int) (n int64, ok bool) {
	return integer(c, i, 1, math.MaxInt64, errDigest+"error parsing compression parameter", errDigest+"compression parameter needs to be a positive integer")
}

func digestCreate(c *command.Ctx) {
	if len(c.Args) != 2 && len(c.Args) != 4 {
		wrongArity(c)
		return
	}
	if !vacant(c, object.TDigest, errDigest+"key already exists") {
		return
	}
	compression, ok := int64(defaultCompression), true
	if len(c.Args) == 4 {
		if find(c, 2, "compression") < 0 {
			c.Err(errDigestKeyword)
			return
		}
		compression, ok = compressionAt(c, 3)
	}
	if !ok {
		return
	}
	d, err := sketch.NewDigest(target(c), compression, limit(c))
	if err != nil {
		c.Err(errDigest + "allocation failed")
		return
	}
	created(c, d.Sketch)
}

func digestReset(c *command.Ctx) {
	if rec := write(c, object.TDigest, errDigestMissing); rec != 0 {
		sketch.DigestOf(rec).Reset()
		changed(c)
		c.W.OK()
	}
}

// allNumbers reports whether all arguments after the key are numbers from low to high; otherwise it replies an error.
func allNumbers(c *command.Ctx, low, high float64, malformed, outside string) bool {
	for _, arg := range c.Args[2:] {
		x, ok := num.ParseFloat(arg)
		if !ok {
			c.Err(malformed)
			return false
		}
		if x < low || x > high {
			c.Err(outside)
			return false
		}
	}
	return true
}

// number returns an argument that allNumbers has checked.
func number(arg []byte) float64 {
	x, _ := num.ParseFloat(arg)
	return x
}

func digestAdd(c *command.Ctx) {
	rec := write(c, object.TDigest, errDigestMissing)
	const errMalformed, errInfinite = errDigest + "error parsing val parameter", errDigest + "val parameter needs to be a finite number"
	if rec == 0 || !allNumbers(c, -math.MaxFloat64, math.MaxFloat64, errMalformed, errInfinite) {
		return
	}
	values := c.Args[2:]
	if int64(len(values)) > math.MaxInt64-sketch.DigestOf(rec).Observations() {
		c.Err(errDigestOverflow)
		return
	}
	e, ok := beginEdit(c, rec, len(values))
	if !ok {
		return
	}
	d := sketch.DigestOf(e.rec)
	for i, arg := range values {
		e.step(c, 1)
		if d.Add(number(arg), 1) == nil {
			continue
		}
		e.end(c, i > 0)
		if i > 0 { // the centroids fill the capacity although they were merged
			c.Effect(c.Args[:2+i]...)
		}
		c.Err(errDigestOverflow)
		return
	}
	e.end(c, true)
	c.W.OK()
}

// mergeOptions are the arguments of TDIGEST.MERGE.
type mergeOptions struct {
	sources     int
	compression int64 // 0: not given
	override    bool
}

// readMerge reads the arguments; ok is false after the error reply.
func readMerge(c *command.Ctx) (o mergeOptions, ok bool) {
	n, ok := integer(c, 2, 1, math.MaxInt64, errDigest+"error parsing numkeys", errDigest+"numkeys needs to be a positive integer")
	if !ok {
		return o, false
	}
	if n > int64(len(c.Args)-firstSource) {
		wrongArity(c)
		return o, false
	}
	o.sources = int(n)
	rest := firstSource + o.sources
	o.override = find(c, rest, "override") >= 0
	switch at := find(c, rest, "compression"); {
	case at == len(c.Args)-1:
		wrongArity(c)
		return o, false
	case at >= 0:
		o.compression, ok = compressionAt(c, at+1)
	case !o.override && rest < len(c.Args):
		c.Err(errDigestKeyword)
		return o, false
	}
	return o, ok
}

func digestMerge(c *command.Ctx) {
	var sources []sketch.Digest
	if len(c.Keys) > 0 { // otherwise the number of keys is wrong, which readMerge says
		e := c.Write(0)
		if !c.IsType(e, object.TDigest) {
			return
		}
		if e.OK() {
			sources = append(sources, sketch.DigestOf(e.Rec))
		}
	}
	o, ok := readMerge(c)
	if !ok {
		return
	}
	if o.override {
		sources = nil
	}
	if o.compression == 0 && len(sources) > 0 {
		o.compression = sources[0].Head().Compression
	}
	highest, centroids := int64(0), 0
	for i := 1; i <= o.sources; i++ {
		rec := read(c, i, object.TDigest, errDigestMissing)
		if rec == 0 {
			return
		}
		sources = append(sources, sketch.DigestOf(rec))
		highest = max(highest, sketch.DigestOf(rec).Head().Compression)
		centroids += sketch.DigestOf(rec).Centroids().Len()
	}
	if c.Long(centroids) {
		return
	}
	if o.compression == 0 {
		o.compression = highest
	}
	d, err := sketch.NewDigest(target(c), o.compression, limit(c))
	if err != nil {
		c.Err(errDigest + "allocation of destination digest failed")
		return
	}
	for _, source := range sources {
		c.CheckSoon()
		c.Step() // only between sources: commands that read one rearrange it
		if d.AddDigest(source) != nil {
			c.FreeDraft(d.Rec)
			c.Err(errDigestOverflow)
			return
		}
	}
	created(c, d.Sketch)
}

// readDigest returns the t-digest of the first key; ok is false after the error reply.
func readDigest(c *command.Ctx) (d sketch.Digest, ok bool) {
	rec := read(c, 0, object.TDigest, errDigestMissing)
	if rec == 0 {
		return d, false
	}
	return sketch.DigestOf(rec), true
}

func digestExtreme(c *command.Ctx, largest bool) {
	switch d, ok := readDigest(c); {
	case !ok:
	case d.Observations() == 0:
		c.W.Double(math.NaN())
	case largest:
		c.W.Double(d.Head().Max)
	default:
		c.W.Double(d.Head().Min)
	}
}

// walkSteps estimates the work of one question to a digest, which walks its centroids.
func walkSteps(d sketch.Digest) int {
	const compressionPerStep = 512
	return 1 + int(d.Head().Compression/compressionPerStep)
}

func digestQuantile(c *command.Ctx) {
	if d, ok := readDigest(c); ok && allNumbers(c, 0, 1, errDigest+"error parsing quantile", errDigest+"quantile should be in [0,1]") {
		eachItem(c, walkSteps(d), func(arg []byte) { c.W.Double(d.Distribution().Quantile(number(arg))) })
	}
}

func digestCDF(c *command.Ctx) {
	if d, ok := readDigest(c); ok && allNumbers(c, math.Inf(-1), math.Inf(1), errDigest+"error parsing cdf", "") {
		eachItem(c, walkSteps(d), func(arg []byte) { c.W.Double(d.Distribution().CDF(number(arg))) })
	}
}

func digestRank(c *command.Ctx, reverse bool) {
	if d, ok := readDigest(c); ok && allNumbers(c, math.Inf(-1), math.Inf(1), errDigest+"error parsing value", "") {
		eachItem(c, walkSteps(d), func(arg []byte) { c.W.Int(rankOf(d, number(arg), reverse)) })
	}
}

// rankOf returns the reply of TDIGEST.RANK or TDIGEST.REVRANK for a value.
func rankOf(d sketch.Digest, x float64, reverse bool) int64 {
	const empty, beforeAll = -2, -1
	h, total := d.Head(), float64(d.Observations())
	switch {
	case total == 0:
		return empty
	case x < h.Min && !reverse, x > h.Max && reverse:
		return beforeAll
	case x < h.Min, x > h.Max:
		return d.Observations()
	}
	below := float64(d.Distribution().CDF(x) * total)
	rank := math.Ceil(below - 0.5) // a half is rounded down
	if reverse {
		rank = total - math.Round(below)
	}
	if !(rank < math.MaxInt64) {
		return math.MinInt64
	}
	return int64(rank)
}

func digestByRank(c *command.Ctx, reverse bool) {
	d, ok := readDigest(c)
	for i := 2; ok && i < len(c.Args); i++ {
		_, ok = integer(c, i, 0, math.MaxInt64, errDigest+"error parsing rank", errDigest+"rank needs to be non negative")
	}
	if ok {
		eachItem(c, walkSteps(d), func(arg []byte) { c.W.Double(valueAt(d, number(arg), reverse)) })
	}
}

// valueAt returns the reply of TDIGEST.BYRANK or TDIGEST.BYREVRANK for a rank.
func valueAt(d sketch.Digest, rank float64, reverse bool) float64 {
	first, beyond, total := d.Head().Min, math.Inf(1), float64(d.Observations())
	if reverse {
		first, beyond = d.Head().Max, math.Inf(-1)
	}
	switch {
	case total == 0:
		return math.NaN()
	case rank == 0:
		return first
	case rank >= total:
		return beyond
	case reverse:
		rank = total - rank - 1
	}
	return d.Distribution().Quantile(rank / total)
}

func digestTrimmedMean(c *command.Ctx) {
	d, ok := readDigest(c)
	if !ok {
		return
	}
	low, lowOK := num.ParseFloat(c.Args[2])
	high, highOK := num.ParseFloat(c.Args[3])
	switch {
	case !lowOK:
		c.Err(errDigest + "error parsing low_cut_percentile")
	case !highOK:
		c.Err(errDigest + "error parsing high_cut_percentile")
	case min(low, high) < 0 || max(low, high) > 1:
		c.Err(errDigest + "low_cut_percentile and high_cut_percentile should be in [0,1]")
	case low >= high:
		c.Err(errDigest + "low_cut_percentile should be lower than high_cut_percentile")
	default:
		c.W.Double(d.Distribution().TrimmedMean(low, high))
	}
}

func digestInfo(c *command.Ctx) {
	d, ok := readDigest(c)
	if !ok {
		return
	}
	const headBytes, centroidBytes = 80, 16 // as RedisBloom counts, which allocates the whole capacity at once
	h := d.Head()
	fields := [...]field{
		{"Compression", h.Compression}, {"Capacity", int64(h.Capacity())}, {"Merged nodes", int64(h.Merged)}, {"Unmerged nodes", int64(h.Unmerged)},
		{"Merged weight", h.MergedWeight}, {"Unmerged weight", h.UnmergedWeight}, {"Observations", d.Observations()},
		{"Total compressions", h.Merges}, {"Memory usage", int64(headBytes + centroidBytes*h.Capacity())},
	}
	c.W.Map(len(fields))
	replyFields(c, fields[:]...)
}
