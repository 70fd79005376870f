package admin

import (
	"slices"

	"kvorum/admin/plan"
	"kvorum/admin/watch"
	"kvorum/client"
	"kvorum/client/topology"
)

// Step is a part of an operation that can destroy data.
type Step struct {
	Changes []*plan.Server // those that get another role or lose their data, as the plan has seen them
	Targets []string       // addresses of the masters that get keys
	Do      func() error
}

// Execute carries out a step, unless a server that it changes is no longer the one that the plan has checked. After a step that has
// succeeded, it returns how the targets have lost keys meanwhile. at leads to the server with an address.
func Execute(step Step, at func(address string) client.Sender) (losses plan.Findings, err error) {
	for _, planned := range step.Changes {
		if err := watch.Recheck(planned, at(planned.Address)); err != nil {
			return nil, err
		}
	}
	targets := topology.AskAll(step.Targets, func(address string) watch.Target {
		t, _ := watch.Begin(address, at(address)) // it is reported as unverified
		return t
	})

	if err := step.Do(); err != nil {
		return nil, err
	}

	return slices.Concat(topology.AskAll(targets, func(t watch.Target) plan.Findings {
		found, err := t.Losses(at(t.Address))
		if err != nil || !t.Before.HasRole() {
			return plan.Findings{{Kind: plan.Unverified, Args: []any{t.Address}}}
		}
		return found
	})...), nil
}
