package survey

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"
)

// The history keeps each server's stats at three resolutions, so that every span up to four hours is at most pointsMax points. That
// is 37 KB for a server. A point has the worst value of its step, so that no peak is lost.

const (
	pointsMax   = 180 // points of one chart
	comparedMax = 12  // servers in one Comparison
)

// stepsMs are the resolutions, for spans of 15 minutes, an hour and four hours.
var stepsMs = [...]int64{5000, 20_000, 80_000}

// The series of a Point, in the units of Stats. web/figures.js has them in the same order.
const (
	SeriesRequests = iota
	SeriesMemory
	SeriesKeys
	SeriesClients
	SeriesLatency
	SeriesCPU
	SeriesLag
	SeriesMissPercent // lookups that did not find their key
	SeriesEvictions
	SeriesExpirations
	SeriesNetIn
	SeriesNetOut
	SeriesUnsaved
	SeriesSaving
	SeriesErrors
	seriesCount
)

// Value is a number in a chart. In JSON, a value that was not measured is null.
type Value float32

// unmeasured is lower than every measured value.
const unmeasured Value = -1

// MarshalJSON implements json.Marshaler.
func (v Value) MarshalJSON() ([]byte, error) {
	if v == unmeasured {
		return []byte("null"), nil
	}
	return json.Marshal(float32(v))
}

// Point has the highest value of each series within one step of time.
type Point [seriesCount]Value

func pointOf(f *Stats) Point {
	p := Point{
		SeriesRequests: Value(f.Requests), SeriesMemory: Value(f.Memory), SeriesKeys: Value(f.Keys), SeriesClients: Value(f.Clients),
		SeriesCPU: Value(f.CPUPercent), SeriesEvictions: Value(f.Evictions), SeriesExpirations: Value(f.Expirations),
		SeriesNetIn: Value(f.NetIn), SeriesNetOut: Value(f.NetOut), SeriesUnsaved: Value(f.Unsaved), SeriesSaving: Value(f.Saving),
		SeriesErrors: Value(f.Errors), SeriesLatency: unmeasured, SeriesLag: unmeasured, SeriesMissPercent: unmeasured,
	}
	if f.LatencyUsec > 0 {
		p[SeriesLatency] = Value(f.LatencyUsec)
	}
	if f.LagKnown {
		p[SeriesLag] = Value(f.BehindMs)
	}
	if lookups := f.Hits + f.Misses; lookups > 0 {
		p[SeriesMissPercent] = Value(rounded(100 * f.Misses / lookups))
	}
	return p
}

// sample is a point with its time.
type sample struct {
	step  uint32 // Unix time in units of the resolution
	point Point
}

// track is the history of one server: a ring for each resolution, in which a sample is at the index step % pointsMax.
type track [len(stepsMs)][pointsMax]sample

func (t *track) add(atMs int64, p Point) {
	for resolution, stepMs := range stepsMs {
		step := uint32(atMs / stepMs)
		s := &t[resolution][step%pointsMax]
		if s.step != step {
			*s = sample{step, p}
		}
		for i, v := range p {
			s.point[i] = max(s.point[i], v)
		}
	}
}

// history has the stats of the last hours: for each server, and under "" for all together.
type history struct {
	mu     sync.Mutex
	tracks map[string]*track
}

func (h *history) add(p *Overview) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.tracks == nil {
		h.tracks = map[string]*track{}
	}
	maps.DeleteFunc(h.tracks, func(address string, _ *track) bool { return address != "" && p.Node(address) == nil })
	note := func(address string, f *Stats) {
		if h.tracks[address] == nil {
			h.tracks[address] = new(track)
		}
		h.tracks[address].add(p.AtMs, pointOf(f))
	}
	answering := p.Where(func(n *Node) bool { return n.State == Answers })
	for _, n := range answering {
		note(n.Address, &n.Stats)
	}
	if len(answering) > 0 {
		note("", &p.Total)
	}
}

// Chart has stats over time.
type Chart struct {
	FromMs int64    `json:"from"`
	StepMs int64    `json:"step"`
	Points []*Point `json:"points"` // one for each step; nil if the server did not answer
}

// chart returns the stats of a server, or for "" of all together, in a span that ends at a time.
func (h *history) chart(address string, span time.Duration, end time.Time) Chart {
	resolution := 0
	for resolution < len(stepsMs)-1 && span.Milliseconds() > stepsMs[resolution]*pointsMax {
		resolution++
	}
	stepMs := stepsMs[resolution]
	count := min(max(span.Milliseconds()/stepMs, 1), pointsMax)
	first := end.UnixMilli()/stepMs - count + 1
	c := Chart{FromMs: first * stepMs, StepMs: stepMs, Points: make([]*Point, count)}
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.tracks[address]
	if t == nil {
		return c
	}
	for i := range c.Points {
		step := uint32(first) + uint32(i)
		if s := &t[resolution][step%pointsMax]; s.step == step {
			c.Points[i] = new(s.point)
		}
	}
	return c
}

// History returns the stats of a server, or for "" of all together, in a span that ends now.
func (s *Survey) History(address string, span time.Duration) Chart {
	return s.history.chart(address, span, time.Now())
}

// Comparison has one series of several servers.
type Comparison struct {
	FromMs int64  `json:"from"`
	StepMs int64  `json:"step"`
	Lines  []Line `json:"lines"`  // sorted by address
	Others int    `json:"others"` // number of servers that are left out because their peaks are lower
}

// Line is a series of one server.
type Line struct {
	Address string  `json:"address"`
	Values  []Value `json:"values"`
}

// Compare returns one series of the masters and replicas with the highest peaks, in a span that ends now.
func (s *Survey) Compare(series int, span time.Duration) (c Comparison) {
	if series >= seriesCount {
		return c
	}
	p, _ := s.Overview()
	now := time.Now()
	for _, n := range p.Where((*Node).HasData) {
		chart := s.history.chart(n.Address, span, now)
		line := Line{n.Address, make([]Value, len(chart.Points))}
		for i, point := range chart.Points {
			line.Values[i] = unmeasured
			if point != nil {
				line.Values[i] = point[series]
			}
		}
		c.FromMs, c.StepMs = chart.FromMs, chart.StepMs
		if slices.Max(line.Values) != unmeasured {
			c.Lines = append(c.Lines, line)
		}
	}
	slices.SortStableFunc(c.Lines, func(a, b Line) int { return cmp.Compare(slices.Max(b.Values), slices.Max(a.Values)) })
	c.Others = max(len(c.Lines)-comparedMax, 0)
	c.Lines = c.Lines[:len(c.Lines)-c.Others]
	slices.SortFunc(c.Lines, func(a, b Line) int { return compareAddresses(a.Address, b.Address) })
	return c
}
