//go:build linux

package main

import (
	"fmt"
	"regexp"
	"strconv"
	"time"

	"kvorum/bench/launch"
)

// Comparing two copies.

const verifiedKeys = 1_000_000

// allEqual matches the summary of a comparison that has left no key out.
var allEqual = regexp.MustCompile(`: (\d+) equal, 0 different, 0 not compared\n`)

// verification compares kvorum verify with kvorum cluster import of the same keys, and shows what it costs other clients.
func verification(r *run) {
	sides := r.kvorumAnd()
	if r.earlier != "" && !r.hasVerify(r.earlier) {
		fmt.Println("the earlier build has no verify, and takes no part")
		sides = sides[:1]
	}
	source := r.start(sides[0].Program)
	r.fill(source, setOf(movedSize), verifiedKeys)
	r.scope(func() {
		target := &side{Program: sides[0].Program}
		r.startCluster(target, masters)
		r.importAll(target, source)
		r.compareVerify("`verify --against`, 1 M keys", sides, source, target.srv.Addr, "--against", source.Addr)
	})
	r.follow(r.start(sides[0].Program), source)
	r.compareVerify("`verify` of a replica, 1 M keys", sides, source, source.Addr)
}

// hasVerify reports whether a build of kvorum has the program verify, which came with 0.5.0.
func (r *run) hasVerify(binary string) bool { return r.command(binary, "help", "verify").Run() == nil }

// compareVerify adds the rows of one command line. The other clients are those of source.
func (r *run) compareVerify(title string, sides []*side, source *launch.Server, args ...string) {
	verify := func(s *side) {
		report := r.output(r.command(s.Binary, append([]string{"verify"}, args...)...))
		match := allEqual.FindStringSubmatch(report)
		r.require(match != nil && match[1] == strconv.Itoa(r.size(verifiedKeys)), "not each key was compared once: %s", report)
	}
	importer := sides[0].asBaseline("`cluster import`")
	next := r.clustersForRounds([]*side{importer}, masters, false)
	r.compare(title, longRuns, against(sides, importer), func(s *side) metrics {
		if s == importer {
			next(s)
			return metrics{cost("", r.importAll(s, source), "s")}
		}
		return metrics{cost("", timed(func() { verify(s) }), "s")}
	})
	r.compare(title, longRuns, against(sides, sides[0].asBaseline("without it")), func(s *side) metrics {
		work := func() { verify(s) }
		if s.role == baseline {
			work = func() { r.pause(r.span(2 * time.Second)) }
		}
		return metrics{percentile("GET p99", r.during(work, r.probe(source, getRequest)), 99)}
	})
}

// importAll copies the keys of source into the empty cluster of a side, and returns the seconds that this takes.
func (r *run) importAll(s *side, source *launch.Server) float64 {
	seconds := timed(func() {
		r.output(r.command(s.Binary, "cluster", "import", s.srv.Addr, "--from", source.Addr, "--copy"))
	})
	r.requireKeys(r.size(verifiedKeys), s.cluster.Nodes...)
	return seconds
}
