package apply

import (
	"fmt"
	"slices"
	"strings"
)

// step is one action on one host.
type step struct {
	action Action
	on     *target
}

// plan orders what the examined hosts need. leaving are the removed hosts that are still installed.
//
// All installations come before the first restart: they bring missing hosts and valid certificates, without which a restart is refused.
func plan(listed, leaving []*target) (steps []step) {
	add := func(a Action, t *target, needed bool) {
		if needed {
			steps = append(steps, step{a, t})
		}
	}

	// An installation waits for the deployment to be in sync, which may need the hosts that do not run yet.
	for _, t := range sortedBy(listed, func(t *target) int { return -len(t.Start) }) {
		add(installPackage, t, t.Package != "")
		add(install, t, t.Package != "" || t.needsFiles() || t.isPending(install))
	}
	for _, t := range leaving {
		add(installPackage, t, t.Package != "")
		add(retire, t, true)
	}
	if at := slices.IndexFunc(listed, func(t *target) bool { return t.Unfinished != "" }); at >= 0 {
		add(conclude, listed[at], true)
	}

	// With Sentinels, the master then fails over only once, and to a server that has the new settings.
	for _, t := range sortedBy(listed, func(t *target) int { return min(t.Masters, 1) }) {
		add(restart, t, t.needsRestart())
	}
	add(rebalance, listed[0], slices.ContainsFunc(listed, (*target).needsRebalance))
	for _, t := range listed {
		add(restore, t, t.Restore)
	}
	return steps
}

func sortedBy(hosts []*target, rank func(*target) int) []*target {
	return slices.SortedStableFunc(slices.Values(hosts), func(a, b *target) int { return rank(a) - rank(b) })
}

func (s step) String() string {
	if s.action == conclude {
		return "all hosts: " + s.on.Unfinished
	}
	return s.on.name + ": " + s.title()
}

func (s step) title() string {
	switch t := s.on; {
	case s.action == installPackage:
		return "install " + t.Package
	case s.action == retire:
		return "leave the deployment, once the other hosts have all data"
	case s.action == restart && t.Masters > 0:
		return "fail over, and restart"
	case s.action == restart:
		return "restart"
	case s.action == rebalance:
		return "move slots to the new shards, and spread the nodes over the hosts"
	case s.action == restore:
		return "restore the data from the backup, and then start the backup"
	case !t.Installed:
		return "install as a new host"
	case len(t.Files) > 0:
		return "update " + strings.Join(t.Files, ", ")
	}
	return "bring its services up to date"
}

// details returns what the operator should know before agreeing to a step.
func (s step) details() (lines []string) {
	if s.action != install {
		return nil
	}
	lines = slices.Concat(s.on.Settings, s.on.Warnings)
	if len(s.on.Start) > 0 {
		lines = append(lines, "starts "+strings.ReplaceAll(strings.Join(s.on.Start, ", "), ".service", ""))
	}
	return lines
}

func describe(steps []step) string {
	var text strings.Builder
	for i, s := range steps {
		fmt.Fprintf(&text, "%3d. %s\n", i+1, s)
		for _, line := range s.details() {
			fmt.Fprintf(&text, "       %s\n", line)
		}
	}
	if !has(steps, restart) {
		text.WriteString("No server restarts.\n")
	}
	return text.String()
}

func has(steps []step, a Action) bool {
	return slices.ContainsFunc(steps, func(s step) bool { return s.action == a })
}
