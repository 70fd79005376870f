package survey

// The answers in an overview are from different moments. While roles or slots change, they contradict each other, and each server
// passes through states that would be faults if they lasted. Such a finding becomes a problem only when it has lasted.

import (
	"slices"
	"time"
)

// passesWithin is longer than an answer can be old: askEvery and answerMax.
const passesWithin = 3 * time.Second

// passing are the problems that a failover, or a node that joins or leaves, causes for a moment.
var passing = []string{
	"problem.split", "problem.master.follows", "problem.replica.master", "problem.replica.other", "problem.link",
	"problem.cluster", "problem.slots.unserved", "problem.promise", "problem.few", "problem.sync.failover", "problem.sync.warning",
	"problem.unprotected", "problem.lone", "problem.lone.sync",
}

// holdPassing moves the problems that may yet pass from found to held. Those of the first overview are of unknown age, and stay.
func (d *diagnosis) holdPassing() {
	d.found = slices.DeleteFunc(d.found, func(p Problem) bool {
		if !slices.Contains(passing, p.Says.Key) {
			return false
		}
		if d.isFirst {
			d.suspicions[p.identity()] = time.Time{}
			return false
		}
		if d.lasted(p.identity(), passesWithin) {
			return false
		}
		d.held, d.Changing = append(d.held, p), true
		return true
	})
}

// identity is the same for one problem in successive overviews.
func (p Problem) identity() string { return p.Says.Key + " " + p.Node }
