package apply

// A plan is refused as a whole, before its first step and also in a dry run, if a step is certain to fail or to do harm.
// The operator can override each refusal: with --ignore for its check, or with --force for its host.

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/base/usage"
	"kvorum/programs/host"
)

// refusal is a host.Refusal with the hosts that it is about.
type refusal struct {
	host.Refusal
	hosts []string
}

// refusals returns all that speaks against a plan: what the hosts have reported, and what only follows from the plan as a whole.
func (r *run) refusals(steps []step) (list []refusal) {
	list = r.repositoryRefusals(steps)
	for _, t := range slices.Concat(r.listed, r.leaving) {
		for _, reported := range t.Refusals {
			affects := func(s step) bool { return s.on == t && (s.action == restart || !reported.OnlyRestart) }
			if slices.ContainsFunc(steps, affects) {
				list = append(list, refusal{reported, []string{t.name}})
			}
		}
	}
	return list
}

// checkRefusals returns the refusals that are not overridden, and prints the others as warnings.
func (r *run) checkRefusals(steps []step) (failures error) {
	for _, f := range mergeEqual(r.refusals(steps)) {
		hosts := strings.Join(f.hosts, ", ")
		if r.overrides(f) {
			r.say("Warning: %s: %s", hosts, f.Reason)
			continue
		}
		failures = errors.Join(failures, fmt.Errorf("%s: %s\nTo go on all the same, add %s", hosts, f.Reason, f.override()))
	}
	return failures
}

func (r *run) overrides(f refusal) bool {
	isUnforced := func(name string) bool { return !slices.Contains(r.Force, name) }
	return slices.Contains(r.Ignore, f.Check) || !slices.ContainsFunc(f.hosts, isUnforced)
}

// override returns the mildest option that overrides f.
func (f refusal) override() string {
	if slices.Contains(host.IgnorableChecks, f.Check) {
		return "--ignore " + string(f.Check)
	}
	return "--force " + strings.Join(f.hosts, ",")
}

// mergeEqual makes one refusal of those that differ only in their hosts.
func mergeEqual(list []refusal) (merged []refusal) {
	for _, f := range list {
		at := slices.IndexFunc(merged, func(other refusal) bool { return other.Refusal == f.Refusal })
		if at < 0 {
			merged = append(merged, f)
			continue
		}
		merged[at].hosts = slices.Concat(merged[at].hosts, f.hosts)
	}
	return merged
}

// ignore is the option --ignore.
func (o *Options) ignore(list string) error {
	for name := range strings.SplitSeq(strings.ToLower(list), ",") {
		if !slices.Contains(host.IgnorableChecks, host.Check(name)) {
			return &usage.BadValue{Problem: "takes " + ignorableChecks()}
		}
		o.Ignore = append(o.Ignore, host.Check(name))
	}
	return nil
}

func ignorableChecks() string {
	names := make([]string, len(host.IgnorableChecks))
	for i, check := range host.IgnorableChecks {
		names[i] = string(check)
	}
	return strings.Join(names, ", ")
}
