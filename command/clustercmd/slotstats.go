package clustercmd

import (
	"cmp"
	"slices"

	"kvorum/base/clock"
	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/config"
	"kvorum/resp"
)

var slotStatsSpec = &command.Spec{
	Name: "slot-stats", Since: "8.0.0", Group: "cluster", Complexity: "O(N) where N is the total number of slots based on arguments. O(N*log(N)) with ORDERBY subcommand.",
	Summary: "Tells how many keys the slots of this node have, and which load they cause.",
	Arity:   -4, Flags: command.Loading | command.Stale,
	Tips: []string{"nondeterministic_output", "request_policy:all_shards"},
	Args: []command.Arg{
		{Name: "filter", Type: "oneof", Args: []command.Arg{
			{Name: "slotsrange", Type: "block", Token: "SLOTSRANGE", Args: []command.Arg{
				{Name: "start-slot", Type: "integer"},
				{Name: "end-slot", Type: "integer"},
			}},
			{Name: "orderby", Type: "block", Token: "ORDERBY", Args: []command.Arg{
				{Name: "metric", Type: "string"},
				{Name: "limit", Type: "integer", Token: "LIMIT", Optional: true},
				{Name: "order", Type: "oneof", Optional: true, Args: []command.Arg{
					{Name: "asc", Type: "pure-token", Token: "ASC"},
					{Name: "desc", Type: "pure-token", Token: "DESC"},
				}},
			}},
		}},
	},
	Mode:    command.LocksItself,
	Handler: inCluster(slotStats),
}

// Errors of CLUSTER SLOT-STATS.
const (
	errStatsMetric = "-ERR Unrecognized sort metric for ORDERBY."
	errStatsLimit  = "-ERR Limit has to lie in between 1 and 16384 (maximum number of slots)."
	errStatsTwice  = "-ERR Multiple filters of the same type are disallowed."
)

// slotMetrics are the metrics of a slot. All but key-count need cluster-slot-stats-enabled.
var slotMetrics = [...]string{"key-count", "cpu-usec", "network-bytes-in", "network-bytes-out"}

// slotRow is a slot with its metrics, in the order of slotMetrics.
type slotRow struct {
	slot    int
	metrics [len(slotMetrics)]uint64
}

// slotQuery is a request of CLUSTER SLOT-STATS.
type slotQuery struct {
	first, last int
	orderBy     int // index in slotMetrics of the metric to sort by; -1: the rows stay in the order of their slots
	ascending   bool
	limit       int
}

func slotStats(c *command.Ctx) {
	counted, metrics := c.Host.Load.Slots(), []string{slotMetrics[0]}
	enabled := c.Config.EnumBits("cluster-slot-stats-enabled")
	if counted != nil && enabled&config.SlotStatsCPU != 0 {
		metrics = append(metrics, slotMetrics[1])
	}
	if counted != nil && enabled&config.SlotStatsNet != 0 {
		metrics = append(metrics, slotMetrics[2:]...)
	}
	q, ok := slotQuery{last: slot.Count - 1, orderBy: -1, limit: slot.Count}, false
	switch {
	case len(c.Args) == 5 && c.Is(2, "slotsrange"):
		ok = q.readRange(c)
	case c.Is(2, "orderby"):
		ok = q.readOrder(c, metrics)
	default:
		command.UnknownForm(c)
	}
	if !ok {
		return
	}
	view, rows := c.Host.Cluster.View(), make([]slotRow, 0, q.last-q.first+1)
	for s := q.first; s <= q.last; s++ {
		if !command.ShardHas(view, s) {
			continue
		}
		row := slotRow{slot: s}
		if counted != nil {
			cost := counted.Of(s)
			row.metrics = [...]uint64{0, cost.Ns / clock.NsPerUs, cost.In, cost.Out}
		}
		row.metrics[0] = uint64(slotLen(c, s, c.KS.SlotLen))
		rows = append(rows, row)
	}
	c.Sess.Task = func(w *resp.Writer) { q.reply(w, rows, metrics) } // sorting and writing all slots takes milliseconds
}

// readRange reads the arguments of SLOTSRANGE; it returns false after the error reply.
func (q *slotQuery) readRange(c *command.Ctx) bool {
	for i, end := range []*int{&q.first, &q.last} {
		n, ok := num.ParseInt64(c.Args[3+i])
		if !ok || n < 0 || n >= slot.Count {
			c.Err(command.ErrBadSlot)
			return false
		}
		*end = int(n)
	}
	if q.first > q.last {
		c.Err("-ERR Start slot number " + string(c.Args[3]) + " is greater than end slot number " + string(c.Args[4]))
	}
	return q.first <= q.last
}

// readOrder reads the arguments of ORDERBY; it returns false after the error reply.
func (q *slotQuery) readOrder(c *command.Ctx, metrics []string) bool {
	problem, limits, directions := "", 0, 0
	q.orderBy = slices.IndexFunc(slotMetrics[:], func(name string) bool { return c.Is(3, name) && slices.Contains(metrics, name) })
	if q.orderBy < 0 {
		problem = errStatsMetric
	}
	for i := 4; i < len(c.Args) && problem == ""; i++ {
		switch {
		case c.Is(i, "limit") && i+1 < len(c.Args):
			i++
			n, ok := num.ParseInt64(c.Args[i])
			q.limit, limits = int(n), limits+1
			if !ok || n < 1 || n > slot.Count {
				problem = errStatsLimit
			}
		case c.Is(i, "asc"), c.Is(i, "desc"):
			q.ascending, directions = c.Is(i, "asc"), directions+1
		default:
			problem = command.ErrSyntax
		}
		if problem == "" && max(limits, directions) > 1 {
			problem = errStatsTwice
		}
	}
	if problem != "" {
		c.Err(problem)
	}
	return problem == ""
}

// reply writes the rows that the query asks for. Slots with equal values stay in ascending order.
func (q *slotQuery) reply(w *resp.Writer, rows []slotRow, metrics []string) {
	if q.orderBy >= 0 {
		slices.SortFunc(rows, func(a, b slotRow) int {
			order := cmp.Compare(b.metrics[q.orderBy], a.metrics[q.orderBy])
			if q.ascending {
				order = -order
			}
			return cmp.Or(order, cmp.Compare(a.slot, b.slot))
		})
	}
	rows = rows[:min(len(rows), q.limit)]
	w.Array(len(rows))
	for _, row := range rows {
		w.Array(2)
		w.Int(int64(row.slot))
		w.Map(len(metrics))
		for _, name := range metrics {
			w.BulkString(name)
			w.Int(int64(row.metrics[slices.Index(slotMetrics[:], name)]))
		}
	}
}
