package survey

import (
	"maps"
	"sync"
	"time"
)

const (
	sampleEveryMs = 5000
	samplesMax    = 4 * 60 * 60 * 1000 / sampleEveryMs // four hours, in 92 KB for a server
	pointsMax     = 180                                // points of one chart
)

// history has the figures of the last hours: for each server, and under "" for all together.
type history struct {
	mu    sync.Mutex
	rings map[string]*[samplesMax]sample // a sample is at the index step % samplesMax
}

// sample has the highest figures within one step of time, so that a peak is not lost.
type sample struct {
	step   uint32 // Unix time in units of sampleEveryMs
	values [7]float32
}

func (s *sample) raise(values [7]float32) {
	for i, v := range values {
		s.values[i] = max(s.values[i], v)
	}
}

func (h *history) add(p *Picture) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.rings == nil {
		h.rings = map[string]*[samplesMax]sample{}
	}
	maps.DeleteFunc(h.rings, func(address string, _ *[samplesMax]sample) bool { return address != "" && p.Node(address) == nil })
	step := uint32(p.AtMs / sampleEveryMs)
	note := func(address string, f *Figures) {
		if h.rings[address] == nil {
			h.rings[address] = new([samplesMax]sample)
		}
		s := &h.rings[address][step%samplesMax]
		if s.step != step {
			*s = sample{step: step}
		}
		s.raise([...]float32{
			float32(f.Requests), float32(f.Memory), float32(f.Keys), float32(f.Clients), float32(f.LatencyUsec), float32(f.CPUPercent), float32(f.BehindMs),
		})
	}
	for _, n := range p.Nodes {
		if n.State == Answers {
			note(n.Address, &n.Figures)
			note("", &p.Total)
		}
	}
}

// Chart has figures over time.
type Chart struct {
	FromMs int64 `json:"from"`
	StepMs int64 `json:"step"`
	// Points has for each step requests, memory, keys, clients, latency, processor time and lag in the units of Figures; nil if the
	// server did not answer.
	Points []*[7]float32 `json:"points"`
}

// History returns the figures of a server, or for "" of all together, in a span that ends now.
func (s *Survey) History(address string, span time.Duration) Chart {
	steps := min(max(span.Milliseconds()/sampleEveryMs, 1), samplesMax)
	perPoint := (steps + pointsMax - 1) / pointsMax
	count := steps / perPoint
	first := (time.Now().UnixMilli()/sampleEveryMs/perPoint - count + 1) * perPoint
	c := Chart{FromMs: first * sampleEveryMs, StepMs: perPoint * sampleEveryMs, Points: make([]*[7]float32, count)}
	s.history.mu.Lock()
	defer s.history.mu.Unlock()
	ring := s.history.rings[address]
	for i := range c.Points {
		var highest sample
		for step := first + int64(i)*perPoint; ring != nil && step < first+int64(i+1)*perPoint; step++ {
			if at := &ring[step%samplesMax]; at.step == uint32(step) {
				highest.raise(at.values)
				c.Points[i] = &highest.values
			}
		}
	}
	return c
}
