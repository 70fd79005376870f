// Package watch notices that a server has lost keys while an operation wrote to it: by a restart, a failover, a flush or evictions.
// The replies to the writes show none of these. Examine asks a server for what the checks before an operation need.
//
// It holds no connection, and any goroutine may call it. Whether a loss is an error or a warning is the caller's decision.
package watch

import (
	"kvorum/admin/plan"
	"kvorum/base/nodeinfo"
	"kvorum/client"
)

// Target is a server as it was before the first write.
type Target struct {
	Address string
	Before  nodeinfo.Status
}

// Begin starts to watch a server. After an error, as without the permission for INFO, the Target reports no losses.
func Begin(address string, send client.Sender) (Target, error) {
	before, err := ask(send)
	return Target{address, before}, err
}

// Losses returns the findings of plan.Losses since Begin. send may use another connection than that of Begin.
func (t Target) Losses(send client.Sender) (plan.Findings, error) {
	if !t.Before.HasRole() {
		return nil, nil
	}
	now, err := ask(send)
	if err != nil {
		return nil, err
	}
	return plan.Losses(t.Address, t.Before, now), nil
}

// ask sends INFO twice, because Redis 6 takes only one section.
func ask(send client.Sender) (nodeinfo.Status, error) {
	commands, err := client.AskStatus(send, "commandstats")
	if err != nil {
		return nodeinfo.Status{}, err
	}
	status, err := client.AskStatus(send)
	status.Calls = commands.Calls
	return status, err
}
