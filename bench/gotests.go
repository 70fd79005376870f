//go:build linux

package main

import (
	"fmt"
	"regexp"
	"strconv"
)

// goTests reports the benchmarks of package kvorumtest, which runs the servers of the working tree in its own process.
func goTests(r *run) {
	rounds := r.repeats(longRuns)
	// With test/pgo, the build shares its packages with that of the binary.
	out := r.output(r.command("go", "test", "-vet=off", "./kvorumtest", "./test/pgo", "-run", "^$", "-bench", ".", "-benchtime", "1x", "-count", fmt.Sprint(rounds)))
	for _, b := range []struct{ title, name string }{
		{"`Server(t)`: start", "Start/server"},
		{"`Sentinel(t, 2)`: start", "Start/sentinel"},
		{"`Sentinel(t, 2)`: failover", "Failover/sentinel"},
		{"`Cluster(t, 3, 1)`: start", "Start/cluster"},
		{"`Cluster(t, 3, 1)`: failover", "Failover/cluster"},
	} {
		var results series
		for _, match := range regexp.MustCompile(`Benchmark`+b.name+`\S*\s+\d+\s+(\d+) ns/op`).FindAllStringSubmatch(out, -1) {
			ns, err := strconv.ParseFloat(match[1], 64)
			r.check(err)
			results = append(results, metrics{cost("", ns/1e6, "ms")})
		}
		r.require(len(results) == rounds, "no results of %s in:\n%s", b.name, out)
		r.record(b.title, r.kvorumAnd()[:1], []series{results})
	}
}
