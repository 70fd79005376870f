package up

// The wait between the start of the processes and the first client.

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/admin/survey"
	"kvorum/client/topology"
)

// glanceEvery is the time between two surveys of a deployment that has not settled.
const glanceEvery = time.Second

// awaitHealthy waits until the deployment serves, and says so. It starts proxy, which may be nil, as soon as all servers answer. It returns
// false if a signal came before.
func (r *run) awaitHealthy(proxy *node) (bool, error) {
	began := time.Now()
	next, troubleAt := began.Add(waitLimit), began
	roles := r.savedRoles()
	var found survey.Overview
	var glancedAt time.Time
	for {
		r.probeAll()
		r.keepRoles(roles)
		trouble, err := r.startTrouble()
		if err != nil {
			return false, err
		}
		if proxy != nil && !slices.ContainsFunc(r.nodes, func(n *node) bool { return n.seen.trouble == unresponsive }) {
			if err := r.addProxy(proxy); err != nil {
				return false, err
			}
			proxy = nil
			continue
		}

		// A node that is locked answers, and the others may never get healthy without credentials.
		forming := false
		if trouble == "" && !slices.ContainsFunc(r.nodes, (*node).isLocked) {
			settled := r.settled()
			if settled || time.Since(glancedAt) > glanceEvery {
				found, glancedAt = *survey.Glance(r.surveyOptions()), time.Now()
			}
			trouble = r.awaitedProblem(found.Problems)
			forming = !settled || (r.d.Sync && len(found.Problems) > 0) // a new group takes writes a moment before it could fail over
		}
		if trouble != "" {
			troubleAt = time.Now()
		}

		switch {
		case trouble == "" && (!forming || time.Since(troubleAt) > waitLimit): // after an operator's changes the nodes may never settle
			r.forgetRemovals(&found)
			r.sayStarted(time.Since(began), found.Problems)
			return true, nil
		case trouble != "" && time.Since(began) > waitLimit && r.staysIncomplete():
			r.sayStarted(time.Since(began), found.Problems)
			return true, nil
		case trouble != "" && time.Now().After(next):
			r.event("still waiting: %s%s", trouble, r.passwordHint())
			next = time.Now().Add(waitLimit)
		}
		select {
		case <-r.signals:
			return false, nil
		case <-time.After(pollInterval):
		}
	}
}

// settled reports whether the servers and Sentinels have settled, as far as this program can ask them.
func (r *run) settled() bool {
	if r.d.Kind == single || slices.ContainsFunc(r.nodes, (*node).isLocked) {
		return true
	}
	d := topology.Deployment{MasterName: masterName}
	for _, n := range r.nodes {
		p := topology.Process{Name: strconv.Itoa(n.port), Do: n.ask}
		switch {
		case n.role == isWitness:
			d.Witnesses = append(d.Witnesses, p)
		case n.role == isSentinel:
			d.Sentinels = append(d.Sentinels, p)
		case n.hasData() && !(r.d.Kind == replication && n.isRemoved()): // a removed replica is a master of its own
			d.Servers = append(d.Servers, p)
		}
	}
	return topology.Settled(d) == nil
}

// startTrouble names the first node that does not answer yet, or returns an error if the deployment will never serve.
func (r *run) startTrouble() (trouble string, err error) {
	unchecked := slices.ContainsFunc(r.nodes, (*node).isLocked)
	for _, n := range r.nodes {
		if err := n.checkProtected(); err != nil {
			return "", err
		}
		if err := r.d.checkGroup(n); err != nil {
			return "", err
		}
		switch {
		case n.ended():
			return "", fmt.Errorf("node %d %s. The last lines of its log file, %s:\n\n%s", n.port, n.how(), filepath.Join(n.dir, logFile), n.logTail())
		case n.role == isProxy && !unchecked && refusesLogin(n.seen.problem):
			return "", fmt.Errorf("the proxy cannot authenticate to the servers: set redis_auth in %s to their password", filepath.Join(n.dir, proxyFile))
		case trouble == "" && silent(&n.seen) && !n.isLocked():
			trouble = fmt.Sprintf("%d %s", n.port, n.seen.trouble)
		}
	}
	return trouble, nil
}

// awaited are the problems that a start waits for, with those whose keys continue them. The others do not keep clients from working, or
// need an operator, who should get the dashboard.
var awaited = []string{
	"nobody", "unformed", "loading", "recovering", "master", "empty", "circle", "link", "syncing", "replica.master", "replica.other",
	"promise", "few", "election", "cluster", "slots.unserved", "slots.lost", "minority", "isolated", "majority", "proxy",
}

// awaitedProblem returns the first of some problems that a start waits for, or "".
func (r *run) awaitedProblem(problems []survey.Problem) string {
	for _, p := range problems {
		isAwaited := slices.ContainsFunc(awaited, func(key string) bool { return strings.HasPrefix(p.Says.Key+".", "problem."+key+".") })
		isOwn := p.Level == survey.Bad || slices.ContainsFunc(r.nodes, func(n *node) bool { return n.address() == p.Node }) // not of an added server
		if isAwaited && isOwn && (p.Says.Key != "problem.few" || !r.isReadOnly()) {
			return sentenceOf(p)
		}
	}
	return ""
}

// sayStarted reports that the start is over, and the problems that remain.
func (r *run) sayStarted(took time.Duration, problems []survey.Problem) {
	var warnings []string
	for _, p := range problems {
		warnings = append(warnings, sentenceOf(p))
	}
	pids := make([]string, len(r.nodes))
	for i, n := range r.nodes {
		pids[i] = fmt.Sprintf("%d=%d", n.port, n.cmd.Process.Pid)
		if n.isRemoved() && r.d.Kind != replication {
			warnings = append(warnings, fmt.Sprintf("%d was removed in the dashboard, where you can add it again.", n.port))
		}
		if n.isLocked() {
			warnings = append(warnings, fmt.Sprintf("%d %s", n.port, locked))
		}
	}
	word := "Healthy"
	if warnings != nil {
		word = "Running"
	}
	r.say("%s after %.1f s.", word, took.Seconds())
	r.say("Process IDs by port: %s", strings.Join(pids, " "))
	for _, warning := range warnings {
		r.say("Warning: %s", warning)
	}
}
