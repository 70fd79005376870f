package proxy

import (
	"cmp"
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"kvorum/base/ascii"
	"kvorum/base/hist"
)

// record counts how long a job has taken for a request that came at a time. Waiting for keys or replicas is what the client has asked for.
func (j *job) record(r *rule, args [][]byte, since int64) {
	took := j.loop.now() - since
	if j.waiter != nil {
		if j.served != nil {
			j.loopPool.FirstReply(r.id)
		}
		return
	}
	if j.served != nil {
		j.served.Backend.RecordLatency(r.id, 1, took)
	}
	if j.loopPool.group.Settings.IsSlow(took) && !secret(r) {
		j.logSlow(shownArgs(args, len(args)), j.served, took, j.delayed)
	}
}

// latencyKey names a histogram.
type latencyKey struct{ server, command string }

// latencies returns the histograms of all event loops, merged, and their keys in order. byServer keeps those of the servers separate.
// It returns nothing if the client is gone.
func (j *job) latencies(byServer bool) (keys []latencyKey, all map[latencyKey]*hist.Histogram) {
	merged := map[latencyKey]*hist.Histogram{}
	if !j.onAllLoops(func(b *loopPool) {
		for s, p := range b.group.Backends {
			for id, h := range p.Latency {
				key := latencyKey{command: b.loop.names[id]}
				if h == nil {
					continue
				}
				if byServer {
					key.server = s.Address
				}
				if merged[key] == nil {
					merged[key] = hist.New()
				}
				merged[key].Merge(h)
			}
		}
	}) {
		return nil, nil
	}
	return slices.SortedFunc(maps.Keys(merged), func(a, b latencyKey) int {
		return cmp.Or(cmp.Compare(a.server, b.server), cmp.Compare(a.command, b.command))
	}), merged
}

// latencyHistogram serves LATENCY HISTOGRAM with the times that clients of the proxy see.
func (j *job) latencyHistogram(_ *rule, args [][]byte) []byte {
	keys, all := j.latencies(false)
	keys = slices.DeleteFunc(keys, func(key latencyKey) bool {
		return len(args) > 2 && !slices.ContainsFunc(args[2:], func(name []byte) bool { return ascii.EqualFold(name, key.command) })
	})
	w := j.writer()
	w.Map(len(keys))
	for _, key := range keys {
		w.BulkString(key.command)
		w.Map(2)
		w.BulkString("calls")
		w.Int(int64(all[key].Count()))
		w.BulkString("histogram_usec")
		w.Raw(j.buckets(all[key]))
	}
	return w.B
}

// latencySection returns the section Latencystats of INFO with the times that clients of the proxy see.
func (j *job) latencySection() *section {
	s := newSection("Latencystats")
	keys, all := j.latencies(false)
	for _, key := range keys {
		h := all[key]
		s.set("latency_percentiles_usec_"+key.command, fmt.Sprintf("p50=%d.000,p99=%d.000,p99.9=%d.000", h.Percentile(50), h.Percentile(99), h.Percentile(99.9)))
	}
	return s
}

// buckets returns a histogram as a map from powers of two to the number of values up to them.
func (s *session) buckets(h *hist.Histogram) []byte {
	var upTo [65]uint64
	sum, used := uint64(0), 0
	h.Each(func(top int64, count uint64) {
		bucket := bits.Len64(uint64(max(top, 1) - 1))
		if upTo[bucket] == 0 {
			used++
		}
		sum += count
		upTo[bucket] = sum
	})
	w := s.writer()
	w.Map(used)
	for bucket, count := range upTo {
		if count > 0 {
			w.Int(1 << bucket)
			w.Int(int64(count))
		}
	}
	return w.B
}
