package quorum

import (
	"time"

	"kvorum/command"
	rules "kvorum/rules/quorum"
	"kvorum/rules/repl"
)

// What operators, Sentinels and the cluster want of a group. The methods that return a reason wait, so they are called off the event
// loops.

const (
	// orderWait is how long an order waits for its outcome. An election that has to copy all data goes on afterwards.
	orderWait = 30 * time.Second
	// sentinelWait is how long the order of a Sentinel waits. A Sentinel takes a silent server for down, and sees the outcome in INFO.
	sentinelWait = 200 * time.Millisecond

	reasonLate = "it is taking longer than expected and continues in the background. INFO replication shows its progress"
)

// order gives the machine an order, and returns why it was not carried out; "": it was.
func (g *Group) order(timeout time.Duration, event func(rules.Call) rules.Event) (reason string) {
	if o, ok := g.call(timeout, event).(rules.Outcome); ok {
		return o.Reason
	}
	return reasonLate
}

// Sender says who wants a server to change its master.
type Sender uint8

// The senders.
const (
	FromCluster  Sender = iota // the server's own machine of the cluster
	FromSentinel               // REPLICAOF of a Sentinel
	FromOperator               // REPLICAOF of any other client
)

// OrderFor returns the order to follow a master, or to become one if master has no host. foreign says that the master's data are wanted
// even if it belongs to another group.
func OrderFor(call rules.Call, master rules.Address, sender Sender, foreign bool) rules.Event {
	if master.Host == "" {
		// The cluster promotes a node after it has won the group's election. If another member has won since, a second election would
		// depose that one, so the node only stands when the group has no master.
		return rules.Lead{Call: call, Stays: sender == FromCluster}
	}

	// An operator may name a server that no member can follow. A master that obeyed would leave its group without one.
	return rules.Follow{Call: call, Master: master, Foreign: foreign, Validate: sender == FromOperator}
}

// ChangeMaster implements repl.Group.
func (g *Group) ChangeMaster(host string, port int, by *command.Session, foreign bool) (reason string) {
	sender, timeout := FromOperator, orderWait
	switch {
	case by == nil:
		sender = FromCluster
	case by.IsSentinel():
		sender, timeout = FromSentinel, sentinelWait
	}

	master := rules.Address{Host: host, Port: port}
	reason = g.order(timeout, func(call rules.Call) rules.Event { return OrderFor(call, master, sender, foreign) })
	if reason == reasonLate && timeout == sentinelWait {
		return ""
	}
	return reason
}

// Elect begins an election in which this server is the candidate, and does not wait. planned is that of rules.Lead. Any goroutine.
func (g *Group) Elect(planned bool) { g.post(rules.Lead{Planned: planned}) }

// Promoted implements repl.Group.
func (g *Group) Promoted() {
	if g.On() && !g.inGroup.Load() {
		g.closeIfPlain()
		g.Elect(false)
	}
}

// HandOver implements repl.Group.
func (g *Group) HandOver(host string, port int) {
	g.post(rules.HandOver{To: rules.Address{Host: host, Port: port}})
}

// Successors implements repl.Group.
func (g *Group) Successors() (all []repl.Address) {
	for _, at := range g.Status().Followers {
		all = append(all, repl.Address(at))
	}
	return all
}

// Forget implements command.GroupHost.
func (g *Group) Forget(member string) (reason string) {
	return g.order(orderWait, func(call rules.Call) rules.Event { return rules.Forget{Call: call, Name: member} })
}

// Leave implements command.GroupHost.
func (g *Group) Leave() (reason string) {
	return g.order(orderWait, func(call rules.Call) rules.Event { return rules.Leave{Call: call} })
}

// LeaveShard makes a node that leaves its shard the master of a new group. flushes says that it drops its data next. It waits.
func (g *Group) LeaveShard(flushes bool) {
	g.order(orderWait, func(call rules.Call) rules.Event { return rules.Leave{Call: call, Alone: true, Flushes: flushes} })
}

// Dismiss says that the cluster has forgotten a node, and does not wait. Any goroutine.
func (g *Group) Dismiss(node string) { g.post(rules.Dismiss{Node: node}) }

// Name implements slotmove.Group.
func (g *Group) Name() string { return g.Status().Group.Name }

// Salvage implements command.GroupHost.
func (g *Group) Salvage(accepted bool) (reason string) {
	return g.order(orderWait, func(call rules.Call) rules.Event { return rules.Salvage{Call: call, Accepted: accepted} })
}

// Term implements slotmove.Group.
func (g *Group) Term() (on bool, epoch uint64, note string) {
	status := g.Status()
	if status.Established {
		epoch = status.Epoch
	}
	return status.Group.Name != "", epoch, status.Group.Note
}

// Note implements slotmove.Group.
func (g *Group) Note(epoch uint64, text string) (reason string) {
	return g.order(g.settings.Load().timeout, func(call rules.Call) rules.Event { return rules.Note{Call: call, Epoch: epoch, Text: text} })
}

// Protects implements slotmove.Group.
func (g *Group) Protects() bool {
	status := g.Status()
	return status.Established && status.Trouble == ""
}
