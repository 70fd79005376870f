//go:build linux

package main

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"kvorum/bench/launch"
)

// The longest pause of writes after each fault. This file plans the trials and makes the table. Each trial is another process of this
// program, in namespaces of its own (failover_trial.go), with a new deployment (failover_systems.go) and one fault (failover_faults.go).

const (
	faultRounds  = 5
	trialsPerCPU = 4 // they mostly wait

	failoverName = "failover"

	crashRow      = "Sentinel, `kill -9`"
	asyncCrashRow = "Sentinel with `--async`, `kill -9`"
)

// cell is the trials of one fault in one kind of deployment.
type cell struct {
	trial
	outcomes []outcome
}

func failovers(r *run) {
	r.require(os.Geteuid() == 0, "the namespaces and loop devices need root")
	for _, program := range []string{"ip", "nft", "mkfs.ext4", r.etcd} {
		_, err := exec.LookPath(program)
		r.check(err)
	}
	var all []*cell
	var lines [][]*cell
	for i := range faults {
		etcd := &cell{trial: trial{Program: launch.Program{Name: "etcd", Binary: r.etcd}, Kind: etcdKind, Fault: i}}
		if !faults[i].slowLoad {
			all = append(all, etcd)
		}
		for _, kind := range []string{sentinelKind, clusterKind} {
			var line []*cell
			for column, p := range []launch.Program{r.kvorum("kvorum"), r.kvorum("kvorum --async"), r.peer("Redis"), r.peer("Valkey")} {
				line = append(line, &cell{trial: trial{Program: p, Kind: kind, Sync: column == 0, Fault: i}})
			}
			all, lines = append(all, line...), append(lines, append(line, etcd))
		}
	}

	slots := make(chan struct{}, trialsPerCPU*runtime.NumCPU())
	r.parallel(len(all), func(i int) {
		r.pause(time.Duration(i) * 700 * time.Millisecond) // starting a deployment is what takes CPU time
		slots <- struct{}{}
		defer func() { <-slots }()
		r.fillCell(all[i])
	})

	table := "| Fault | Deployment | kvorum | kvorum `--async` | Redis | Valkey | etcd |\n|---|---|--:|--:|--:|--:|--:|"
	for _, line := range lines {
		table += "\n| " + faults[line[0].Fault].title + " | " + line[0].Kind + " |"
		for _, c := range line {
			table += " " + c.text() + " |"
		}
		if line[0].isHeadline() {
			r.recordPauses(crashRow, line[0], line[2], line[3])
			r.recordPauses(asyncCrashRow, line[1], line[2], line[3])
		}
	}
	r.rows = append(r.rows, row{appendix: table})
	fmt.Println(table)
}

func (c *cell) isHeadline() bool { return c.Kind == sentinelKind && faults[c.Fault].headline }

// fillCell runs the trials of a cell. Those of Redis and Valkey take longest, so they have fewer.
func (r *run) fillCell(c *cell) {
	rounds := r.repeats(faultRounds)
	if c.IsRedis() && !c.isHeadline() {
		rounds = r.repeats(longRuns)
	}
	for endless := 0; len(c.outcomes) < rounds && endless <= rounds/2; { // more would not change the median
		var o outcome
		err := r.isolate(c.trial, &o)
		if err != nil { // one deployment of hundreds that does not form should not cost the table
			warn(err)
			err = r.isolate(c.trial, &o)
		}
		r.check(err)
		c.outcomes = append(c.outcomes, o)
		if o.Pauses[0] >= pauseLimit.Seconds() {
			endless++
		}
	}
	fmt.Printf("%v: %s\n", c.trial, c.text())
}

// text returns the median pause of each route, and the acknowledged writes that all trials have lost.
func (c *cell) text() string {
	if len(c.outcomes) == 0 {
		return "–"
	}
	var routes []string
	for route := range c.outcomes[0].Pauses {
		seconds := summarize(len(c.outcomes), func(i int) float64 { return c.outcomes[i].Pauses[route] }).median
		routes = append(routes, pauseText(seconds))
	}
	text, lost := strings.Join(routes, " / ")+" s", 0
	for _, o := range c.outcomes {
		lost += o.Lost
	}
	if lost > 0 {
		text += fmt.Sprintf(", %d lost", lost)
	}
	return text
}

func pauseText(seconds float64) string {
	if seconds >= pauseLimit.Seconds() {
		return fmt.Sprint("> ", pauseLimit.Seconds())
	}
	return fmt.Sprintf("%.1f", seconds)
}

// recordPauses adds a row with the ratio of the first cell to the best of the others.
func (r *run) recordPauses(title string, cells ...*cell) {
	sides, results := make([]*side, len(cells)), make([]series, len(cells))
	for i, c := range cells {
		sides[i] = &side{Program: c.Program}
		for _, o := range c.outcomes {
			results[i] = append(results[i], metrics{cost("", o.Pauses[0], "s")})
		}
	}
	sides[0].role = subject
	r.record(title, sides, results)
}
