//go:build linux

package main

import (
	"errors"
	"io"
	"strings"
	"testing"
)

// sawtooth returns the samples of a server that does not age, after change has been applied to each. An AOF rewrite ends every toothSeconds.
func sawtooth(windowSeconds, toothSeconds int, change func(s *sample, second float64)) (samples []sample) {
	for second := range windowCount*windowSeconds + 1 {
		s := sample{
			requests: int64(1000 * second), cpuSeconds: float64(second) / 10, rssBytes: 1e8,
			hasAOF: true, rewrites: int64(second / toothSeconds), diskBytes: 1e6 * float64(1+second%toothSeconds),
		}
		change(&s, float64(second))
		samples = append(samples, s)
	}
	return samples
}

func TestOnlyGrowthFails(t *testing.T) {
	unchanged := func(*sample, float64) {}
	for name, c := range map[string]struct {
		samples []sample
		failure string
	}{
		"windows cut the teeth": {sawtooth(300, 130, unchanged), ""},
		"a short run":           {sawtooth(20, 130, unchanged), ""},
		"warming up":            {sawtooth(300, 20, func(s *sample, second float64) { s.rssBytes = 1e6 * min(second+1, 300) }), ""},
		"memory is returned":    {sawtooth(300, 20, func(s *sample, second float64) { s.rssBytes -= 5e4 * second }), ""},
		"memory leaks":          {sawtooth(300, 20, func(s *sample, second float64) { s.rssBytes += 2e4 * second }), "RSS"},
		"requests get slower":   {sawtooth(300, 20, func(s *sample, second float64) { s.cpuSeconds *= 1 + second/5000 }), "CPU"},
		"files stay":            {sawtooth(300, 20, func(s *sample, _ float64) { s.diskBytes += 1e5 * float64(s.rewrites) }), "disk"},
		"no rewrites":           {sawtooth(300, 5000, unchanged), "disk"},
	} {
		err := report(io.Discard, processRows("master", c.samples, true))
		if c.failure == "" && err != nil || c.failure != "" && !(errors.Is(err, errAged) && strings.Contains(err.Error(), c.failure)) {
			t.Errorf("%s: have %v, want %q", name, err, c.failure)
		}
	}
}
