package inspect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/client"
	"kvorum/process"
	"kvorum/resp"
)

const (
	rateOver   = time.Second // time between the two samples from which the rates of backends are computed
	hotKeysMax = "50"
)

// backends returns the load of each backend of a proxy.
func backends(ctx context.Context, c *reach.Conn) ([]*Table, error) {
	sample := func() (map[string]client.Info, error) {
		info, err := client.AskInfo(c.Do, "proxy")
		return survey.Backends(info), err
	}
	before, err := sample()
	if err != nil {
		return nil, err
	}
	began := time.Now()
	process.Pause(ctx, rateOver)
	now, err := sample()
	seconds := time.Since(began).Seconds()
	t := &Table{Columns: []string{
		"column.backend", "column.role", "column.state", "column.connections", "column.rate", "column.latency", "column.requests", "column.failed",
	}}
	for _, address := range slices.Sorted(maps.Keys(now)) {
		b := now[address]
		grown := func(field string) float64 { return float64(max(b.Number(field)-before[address].Number(field), 0)) }
		latency := ""
		if replies := grown("replies"); replies > 0 {
			latency = strconv.FormatFloat(grown("usec")/replies, 'f', 1, 64)
		}
		state := b["state"]
		if state == "away" {
			state = "down"
		}
		t.add(address, b["role"], state, b["connections"], strconv.FormatFloat(grown("requests")/seconds, 'f', 0, 64), latency, b["requests"], b["faults"])
	}
	return []*Table{t}, err
}

// record returns a map of a reply of PROXY, with its numbers as text.
func record(v resp.Value) client.Info {
	fields := client.Info{}
	for rest := v.Elems; len(rest) >= 2; rest = rest[2:] {
		value := string(rest[1].Str)
		if rest[1].Type == ':' {
			value = strconv.FormatInt(rest[1].Int, 10)
		}
		fields[string(rest[0].Str)] = value
	}
	return fields
}

// proxyLatency returns the latency of each command at each backend as the proxy's clients see it, the most frequent first.
func proxyLatency(c *reach.Conn) ([]*Table, error) {
	v, err := c.Do("PROXY", "LATENCY")
	var all []client.Info
	for _, e := range v.Elems {
		all = append(all, record(e))
	}
	slices.SortStableFunc(all, func(a, b client.Info) int { return cmp.Compare(b.Number("calls"), a.Number("calls")) })
	t := &Table{Columns: []string{"column.command", "column.backend", "column.calls", "column.mean", "column.p50", "column.p99", "column.p999"}}
	for _, f := range all {
		t.add(f["command"], f["server"], f["calls"], f["avg_usec"], f["p50_usec"], f["p99_usec"], f["p99.9_usec"])
	}
	return []*Table{t}, err
}

// hotKeys returns the keys that the clients of a proxy have used most in the last minutes.
func hotKeys(c *reach.Conn) ([]*Table, error) {
	v, err := c.Skim(reach.Budget{Total: 1 << 20, Head: cellBytesMax}, "PROXY", "HOTKEYS", hotKeysMax)
	t := &Table{Columns: []string{"column.key", "column.backend", "column.recent"}}
	for _, e := range v.Elems {
		f := record(e)
		t.add(f["key"], f["server"], f["requests"])
	}
	return []*Table{t}, err
}
