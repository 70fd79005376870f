package servercmd

import (
	"kvorum/base/clock"
	"kvorum/base/hist"
	"kvorum/command"
	"kvorum/resp"
)

var latencyHistogramSpec = &command.Spec{
	Name: "histogram", Since: "7.0.0", Group: "server", Complexity: "O(N) where N is the number of commands with latency information being retrieved.",
	Summary: "Reports a cumulative latency histogram per command, in microseconds.",
	Arity:   -2, Flags: command.Admin | command.NoScript | command.Loading | command.Stale,
	Tips: []string{"nondeterministic_output", "request_policy:all_nodes", "response_policy:special"},
	Args: []command.Arg{
		{Name: "command", Type: "string", Optional: true, Multiple: true},
	},
	Handler: latencyHistogram,
}

func latencyHistogram(c *command.Ctx) {
	host := c.Host
	rows := host.Server.Table().Specs()
	if len(c.Args) > 2 {
		rows = nil
		for _, name := range c.Args[2:] {
			if s := find(host.Server.Table(), name); s != nil {
				rows = append(append(rows, s), s.Subs...)
			}
		}
	}
	c.Sess.Task = func(w *resp.Writer) {
		measured := host.Report.Latencies()
		n, at := 0, w.DeferLen()
		for _, s := range rows {
			if h := measured[s.ID]; h != nil {
				w.BulkString(s.FullName())
				writeHistogram(w, h)
				n++
			}
		}
		w.SetDeferredMap(at, n)
	}
}

// writeHistogram replies for each upper bound how many calls were not slower. The bounds are
// (nearly) powers of two in microseconds; those that add no call are left out.
func writeHistogram(w *resp.Writer, h *hist.Histogram) {
	w.Map(2)
	w.BulkString("calls")
	w.Int(int64(h.Count()))
	w.BulkString("histogram_usec")
	n, at := 0, w.DeferLen()
	sum, reported := uint64(0), uint64(0)
	top := histogramFirst
	report := func() {
		if sum > reported {
			w.Int(top.micros())
			w.Int(int64(sum))
			n++
			reported = sum
		}
	}
	h.Each(func(slotTop int64, count uint64) {
		for slotTop > top.ns() {
			report()
			top <<= 1
		}
		sum += count
	})
	report()
	w.SetDeferredMap(at, n)
}

// histogramTop is an upper bound of Redis's histogram in ns: 1024, doubled again and again. Redis's
// histogram has 128 steps per doubling, so the largest value that counts to a bound is a 128th
// above the bound.
type histogramTop int64

const histogramFirst histogramTop = 1024

func (t histogramTop) ns() int64     { return int64(t+t/128) - 1 }
func (t histogramTop) micros() int64 { return t.ns() / clock.NsPerUs }
