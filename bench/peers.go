//go:build linux

package main

import (
	"math"
	"path/filepath"
	"slices"
	"strings"

	"kvorum/bench/launch"
	"kvorum/programs/loadgen/drive"
)

// With -newer, kvorum is compared with the best of several peers in each row.

// newerPeers returns Redis and Valkey in a directory of `make peers`, each with its defaults and with two I/O threads.
func newerPeers(dir string) (all []launch.Program, err error) {
	for _, name := range []string{"redis", "valkey"} {
		binary, err := launch.FindBinary(filepath.Join(dir, name, "bin", name+"-server"))
		if err != nil {
			return nil, err
		}
		all = append(all, launch.Program{Name: sidePeer, Binary: binary, Variant: name},
			launch.Program{Name: sidePeer, Binary: binary, Variant: name + " io-threads 2", Flags: []string{"--io-threads", "2"}})
	}
	return all, nil
}

// moreIsBetter reports whether a server should reach a high figure in the row.
func (r *row) moreIsBetter() bool {
	if len(r.musts) == 0 {
		return strings.HasSuffix(r.unit, "/s")
	}
	return slices.Contains([]mustKind{ratioAtLeast, oursAtLeast, notBelow}, r.musts[0].kind)
}

// bestPeer returns the label of the peer with the best median in a row.
func (o *outcome) bestPeer(r *row) string {
	best, record := o.peers[0], math.NaN()
	for _, peer := range o.peers {
		median := drive.Median(o.values[peer][r.figure])
		if r.moreIsBetter() {
			median = -median
		}
		if median < record || math.IsNaN(record) && !math.IsNaN(median) {
			best, record = peer, median
		}
	}
	return best
}
