package admin

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/reach"
	"kvorum/admin/watch"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/process"
)

// Failover replaces a master at an operator's request: Check, Order, then Await. A caller that waits for more asks Done in its own
// loop. It uses only the caller's connections.
type Failover struct {
	Way       plan.Way
	Master    topology.Process // for AskSentinel, Name is the address that the Sentinel gives to clients
	Successor topology.Process // for Handover, Name is the address by which the master knows it; without Do, only the master is watched
	Seen      *plan.Server     // if set, the server that gets the order must still be this one

	CatchUp time.Duration // for Handover: the master pauses writes until the successor has caught up, and aborts after this time

	Sentinel    client.Sender // for AskSentinel
	MasterName  string
	Coordinated bool // the Sentinel is to swap the roles, or else to abort
}

// ErrAborted says that a master has given up its Handover, and takes writes again.
var ErrAborted = errors.New("the master has aborted the failover")

const failoverPoll = 20 * time.Millisecond

// Check returns the risks of the way Coordinate or AskSentinel, or why it cannot succeed. replicas are all that answer, at least one.
func (f Failover) Check(replicas []topology.Process) (plan.Findings, error) {
	master := examineShard(f.Master, replicas)
	successor := max(0, slices.IndexFunc(replicas, func(p topology.Process) bool { return p.Name == f.Successor.Name })) // Sentinels choose their own
	p, err := plan.Failover{
		Master: master, Replicas: master.Followers, Successor: master.Followers[successor],
		Sentinels: f.Way == plan.AskSentinel, Coordinated: f.Coordinated, Cluster: f.Way == plan.Coordinate, Majority: true,
	}.Plan()
	if err != nil {
		return nil, err
	}
	return p.Findings, nil
}

func examineShard(master topology.Process, replicas []topology.Process) *plan.Server {
	s := &plan.Server{Address: master.Name}
	watch.Examine(s, master.Do)
	s.Followers = topology.AskAll(replicas, func(p topology.Process) *plan.Server { return examineShard(p, nil) })
	return s
}

// Order begins the failover, and returns at once.
func (f Failover) Order() error {
	to, words := f.command()
	if f.Seen != nil {
		if err := watch.Recheck(f.Seen, to); err != nil {
			return err
		}
	}
	_, err := to.Call(words...)
	if err != nil && f.Way == plan.Coordinate {
		if done, _ := f.Done(); done { // automatic balancing, or an interrupted run, has been faster
			return nil
		}
	}
	return err
}

func (f Failover) command() (to client.Sender, words []string) {
	switch f.Way {
	case plan.AskSentinel:
		if f.Coordinated {
			return f.Sentinel, []string{"SENTINEL", "FAILOVER", f.MasterName, "COORDINATED"}
		}
		return f.Sentinel, []string{"SENTINEL", "FAILOVER", f.MasterName}
	case plan.Handover:
		host, port := reach.Split(f.Successor.Name)
		return f.Master.Do, []string{"FAILOVER", "TO", host, port, "TIMEOUT", strconv.FormatInt(f.CatchUp.Milliseconds(), 10)}
	case plan.Coordinate:
		return f.Successor.Do, []string{"CLUSTER", "FAILOVER"}
	case plan.Force:
		return f.Successor.Do, []string{"CLUSTER", "FAILOVER", "FORCE"}
	case plan.Takeover:
		return f.Successor.Do, []string{"CLUSTER", "FAILOVER", "TAKEOVER"}
	}
	return f.Successor.Do, []string{"REPLICAOF", "NO", "ONE"}
}

// Done reports whether the failover has ended, with success or with ErrAborted. Any other error is that of a question.
func (f Failover) Done() (done bool, err error) {
	if f.Way == plan.AskSentinel {
		host, port, err := topology.AskMaster(f.Sentinel, f.MasterName)
		return host != "" && net.JoinHostPort(host, port) != f.Master.Name, err
	}
	var successor nodeinfo.Status
	if f.Successor.Do != nil {
		successor, err = client.AskStatus(f.Successor.Do)
	}
	if successor.IsMaster() || f.Way != plan.Handover {
		return successor.IsMaster(), err
	}
	master, _ := client.AskStatus(f.Master.Do) // one that does not answer may be failing over
	if master.IsMaster() && !master.MayBeFailingOver() {
		return true, ErrAborted
	}
	return f.Successor.Do == nil && !master.MayBeFailingOver(), err
}

// Await returns the result of Done, or the cause of ctx if that ends first.
func (f Failover) Await(ctx context.Context) (err error) {
	if !process.Until(ctx, failoverPoll, process.Forever, func() (done bool) { done, err = f.Done(); return done }) {
		return context.Cause(ctx)
	}
	return err
}
