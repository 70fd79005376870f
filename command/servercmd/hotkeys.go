package servercmd

import (
	"math"
	"strconv"

	"kvorum/base/clock"
	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/load"
	"kvorum/resp"
)

var hotkeysSpec = &command.Spec{
	Name: "hotkeys", Since: "8.6.0", Group: "server", Complexity: "Depends on subcommand.",
	Summary: "Groups the commands that find the keys with the most load.",
	Arity:   -2,
	Subs: []*command.Spec{
		{
			Name: "get", Since: "8.6.0", Group: "server", Complexity: "O(K) where K is the number of hotkeys returned.",
			Summary: "Lists the hot keys by CPU time and by network traffic.",
			Arity:   2, Flags: command.Admin | command.NoScript,
			Tips:    []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
			Handler: hotkeysGet,
		},
		{
			Name: "help", Since: "8.6.1", Group: "server", Complexity: "O(1)",
			Summary: "Describes the subcommands of HOTKEYS.",
			Arity:   2, Flags: command.Loading | command.Stale,
			Handler: command.HelpOfRows,
		},
		{
			Name: "reset", Since: "8.6.0", Group: "server", Complexity: "O(1)",
			Summary: "Discards the results of hot key tracking.",
			Arity:   2, Flags: command.Admin | command.NoScript,
			Tips:    []string{"request_policy:special"},
			Handler: hotkeysReset,
		},
		{
			Name: "start", Since: "8.6.0", Group: "server", Complexity: "O(1)",
			Summary: "Begins to track hot keys.",
			Arity:   -2, Flags: command.Admin | command.NoScript,
			Tips: []string{"request_policy:special"},
			Args: []command.Arg{
				{Name: "metrics", Type: "block", Token: "METRICS", Args: []command.Arg{
					{Name: "count", Type: "integer"},
					{Name: "cpu", Type: "pure-token", Token: "CPU", Optional: true},
					{Name: "net", Type: "pure-token", Token: "NET", Optional: true},
				}},
				{Name: "k", Type: "integer", Token: "COUNT", Optional: true},
				{Name: "seconds", Type: "integer", Token: "DURATION", Optional: true},
				{Name: "ratio", Type: "integer", Token: "SAMPLE", Optional: true},
				{Name: "slots", Type: "block", Token: "SLOTS", Optional: true, Args: []command.Arg{
					{Name: "count", Type: "integer"},
					{Name: "slot", Type: "integer", Multiple: true},
				}},
			},
			Handler: hotkeysStart,
		},
		{
			Name: "stop", Since: "8.6.0", Group: "server", Complexity: "O(1)",
			Summary: "Stops tracking hot keys, and keeps the results.",
			Arity:   2, Flags: command.Admin | command.NoScript,
			Tips:    []string{"request_policy:special"},
			Handler: hotkeysStop,
		},
	},
}

// Errors of HOTKEYS.
const (
	errHotRunning      = "-ERR hotkey tracking session already in progress"
	errHotStopFirst    = "-ERR hotkey tracking session in progress, stop tracking first"
	errHotNoMetrics    = "-ERR METRICS parameter is required"
	errHotMetricsCount = "-ERR METRICS count must be > 0 and <= 2"
	errHotMetricsFewer = "-ERR METRICS count does not match number of metric types provided"
	errHotMetricsNone  = "-ERR METRICS no valid metrics passed. Supported: CPU|NET"
	errHotCount        = "-ERR COUNT must be between 1 and 64"
	errHotDuration     = "-ERR DURATION must be between 1 and 1000000"
	errHotSample       = "-ERR SAMPLE ratio must be positive"
	errHotNoCluster    = "-ERR SLOTS parameter cannot be used in non-cluster mode"
	errHotSlotsTwice   = "-ERR SLOTS parameter already specified"
	errHotSlotsCount   = "-ERR SLOTS count must be between 1 and 16384"
	errHotSlotsFewer   = "-ERR not enough slot numbers provided"
	errHotSlotTwice    = "-ERR duplicate slot number"
)

const (
	hotCountDefault = 10
	hotCountMax     = 64
	hotSecondsMax   = 1_000_000
)

// hotRequest reads the arguments of HOTKEYS START.
type hotRequest struct {
	c       *command.Ctx
	at      int    // index of the next argument
	problem string // the first error reply; later errors do not replace it
	load.Options
	seconds int64
}

func hotkeysStart(c *command.Ctx) {
	r := hotRequest{c: c, at: 3, Options: load.Options{Count: hotCountDefault, Sample: 1}}
	switch earlier := c.Host.Load.HotKeys(); {
	case earlier != nil && earlier.Counting:
		r.fail(errHotRunning)
	case len(c.Args) < 4 || !c.Is(2, "metrics"):
		r.fail(errHotNoMetrics)
	default:
		r.readMetrics()
	}
	for r.problem == "" && r.at < len(c.Args) {
		r.readOption()
	}
	if r.problem == "" && !c.Host.Load.StartHotKeys(r.Options, r.seconds) {
		r.fail(errHotRunning)
	}
	if r.problem != "" {
		c.Err(r.problem)
		return
	}
	c.W.OK()
}

func (r *hotRequest) fail(problem string) {
	if r.problem == "" {
		r.problem = problem
	}
}

// number takes an argument that must be from low to high. It returns 0 after an error.
func (r *hotRequest) number(low, high int64, problem string) int64 {
	n, ok := num.ParseInt64(r.c.Args[r.at])
	r.at++
	if !ok || n < low || n > high {
		r.fail(problem)
		return 0
	}
	return n
}

func (r *hotRequest) readMetrics() {
	end := int(r.number(1, 2, errHotMetricsCount))
	end += r.at
	if end > len(r.c.Args) {
		r.fail(errHotMetricsFewer)
	}
	unknown := false
	for ; r.at < end && r.problem == ""; r.at++ {
		switch {
		case r.c.Is(r.at, "cpu") && r.ByTime, r.c.Is(r.at, "net") && r.ByBytes:
			r.fail("-ERR METRICS " + command.AsciiUpper(r.c.Args[r.at]) + " defined more than once!")
		case r.c.Is(r.at, "cpu"):
			r.ByTime = true
		case r.c.Is(r.at, "net"):
			r.ByBytes = true
		default:
			unknown = true
		}
	}
	if !r.ByTime && !r.ByBytes {
		r.fail(errHotMetricsNone)
	} else if unknown { // COMPAT: hotkeys-metrics: Redis ignores the word
		r.fail(errHotMetricsFewer)
	}
}

func (r *hotRequest) readOption() {
	c, option := r.c, r.at
	r.at++
	switch {
	case r.at == len(c.Args):
		r.fail(command.ErrSyntax)
	case c.Is(option, "count"):
		r.Count = int(r.number(1, hotCountMax, errHotCount))
	case c.Is(option, "duration"):
		r.seconds = r.number(1, hotSecondsMax, errHotDuration)
	case c.Is(option, "sample"):
		r.Sample = uint64(r.number(1, math.MaxInt32, errHotSample))
	case !c.Is(option, "slots"):
		r.fail(command.ErrSyntax)
	case !c.InCluster():
		r.fail(errHotNoCluster)
	case r.Slots != nil:
		r.fail(errHotSlotsTwice)
	default:
		r.readSlots()
	}
}

func (r *hotRequest) readSlots() {
	count := int(r.number(1, slot.Count, errHotSlotsCount))
	if r.at+count > len(r.c.Args) {
		r.fail(errHotSlotsFewer)
	}
	view := r.c.Host.Cluster.View()
	for r.Slots = new(slot.Set); count > 0 && r.problem == ""; count-- {
		s := int(r.number(0, slot.Count-1, command.ErrBadSlot))
		if !command.ShardHas(view, s) {
			r.fail("-ERR slot " + strconv.Itoa(s) + " not handled by this node")
		} else if r.Slots.Has(s) {
			r.fail(errHotSlotTwice)
		}
		r.Slots.Add(s)
	}
}

func hotkeysStop(c *command.Ctx) {
	if c.Host.Load.StopHotKeys() {
		c.W.OK()
	} else {
		c.W.Null()
	}
}

func hotkeysReset(c *command.Ctx) {
	if c.Host.Load.ResetHotKeys() {
		c.W.OK()
	} else {
		c.Err(errHotStopFirst)
	}
}

func hotkeysGet(c *command.Ctx) {
	h, w := c.Host.Load.HotKeys(), c.W
	if h == nil {
		w.Null()
		return
	}
	w.Array(1)
	fields, at := 0, w.DeferLen()
	name := func(name string) { w.BulkString(name); fields++ }
	number := func(shown bool, text string, n int64) {
		if shown {
			name(text)
			w.Int(n)
		}
	}
	active, selected, sampled := int64(0), h.Slots != nil, h.Slots != nil && h.Sample > 1
	if h.Counting {
		active = 1
	}
	number(true, "tracking-active", active)
	number(true, "sample-ratio", int64(h.Sample))
	name("selected-slots")
	writeSlotRanges(w, selectedSlots(c, h))
	number(sampled, "sampled-commands-selected-slots-us", int64(h.Totals[load.Sampled].Ns/clock.NsPerUs))
	number(selected, "all-commands-selected-slots-us", int64(h.Totals[load.Selected].Ns/clock.NsPerUs))
	number(true, "all-commands-all-slots-us", int64(h.Totals[load.Any].Ns/clock.NsPerUs))
	number(sampled, "net-bytes-sampled-commands-selected-slots", int64(h.Totals[load.Sampled].Bytes))
	number(selected, "net-bytes-all-commands-selected-slots", int64(h.Totals[load.Selected].Bytes))
	number(true, "net-bytes-all-commands-all-slots", int64(h.Totals[load.Any].Bytes))
	number(true, "collection-start-time-unix-ms", h.StartMs)
	number(true, "collection-duration-ms", h.DurationMs)
	number(h.ByTime, "total-cpu-time-user-ms", h.UserMs)
	number(h.ByTime, "total-cpu-time-sys-ms", h.SystemMs)
	number(h.ByBytes, "total-net-bytes", int64(h.NetBytes))
	if h.ByTime {
		name("by-cpu-time-us")
		writeHotKeys(w, h.Longest, clock.NsPerUs)
	}
	if h.ByBytes {
		name("by-net-bytes")
		writeHotKeys(w, h.Largest, 1)
	}
	w.SetDeferredMap(at, fields)
}

// selectedSlots returns the slots that HOTKEYS START has named, or else all that the server has.
func selectedSlots(c *command.Ctx, h *command.HotKeys) []slot.Range {
	if h.Slots != nil {
		return h.Slots.Ranges()
	}
	if !c.InCluster() {
		return []slot.Range{{First: 0, Last: slot.Count - 1}}
	}
	var own slot.Set
	for s, view := 0, c.Host.Cluster.View(); s < slot.Count; s++ {
		if command.ShardHas(view, s) {
			own.Add(s)
		}
	}
	return own.Ranges()
}

func writeSlotRanges(w *resp.Writer, ranges []slot.Range) {
	w.Array(len(ranges))
	for _, r := range ranges {
		if r.First == r.Last {
			w.Array(1)
		} else {
			w.Array(2)
			w.Int(int64(r.First))
		}
		w.Int(int64(r.Last))
	}
}

// writeHotKeys writes keys and their amounts in turn. Amounts are divided by unit and rounded up, so that no key has 0.
func writeHotKeys(w *resp.Writer, keys []load.HotKey, unit uint64) {
	w.Array(2 * len(keys))
	for _, k := range keys {
		w.BulkString(k.Key)
		w.Int(int64((k.Amount + unit - 1) / unit))
	}
}
