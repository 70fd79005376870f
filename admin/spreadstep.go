package admin

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/base/serving"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/process"
	"kvorum/rules/placement"
)

const (
	spreadWaitMax   = 45 * time.Second // for a step, not counting resyncs; a returned master is flagged as failed for two node timeouts
	spreadWaitQuiet = 2 * time.Second  // after which the reason for waiting is printed
	spreadPoll      = 200 * time.Millisecond
)

// take carries out a step of a Spread, and waits for its end.
func (sp *spreader) take(step spreadStep) error {
	if step.moves == nil {
		return sp.failOver(step.failover)
	}
	if err := sp.confirmMoves(); err != nil {
		return err
	}
	for _, move := range step.moves {
		if err := sp.moveReplica(move); err != nil {
			return err
		}
	}
	return nil
}

func (sp *spreader) failOver(f placement.Failover) error {
	replica, master := sp.byID(f.Replica), sp.byID(f.Master)
	if master.migratesSlots() {
		return wire.Failf("The master %s is migrating slots, which a failover would interrupt. Wait for the end; --resume finishes an interrupted migration.",
			master.address())
	}
	if err := sp.checkCapacity(f); err != nil {
		return err
	}
	sp.step(">>> %s\n", sp.failoverText(f))
	failover := Failover{Way: plan.Coordinate, Successor: topology.Process{Do: sp.at(replica.address())}}
	if err := failover.Order(); err != nil {
		return err
	}
	return sp.settle(func() error {
		if done, _ := failover.Done(); !done {
			return fmt.Errorf("%s has not been promoted (its log file says why)", replica.address())
		}
		return nil
	})
}

func (n *node) migratesSlots() bool {
	jobs, _ := n.jobs() // a server without atomic slot migration has none
	return len(n.Migrating)+len(n.Importing) > 0 || slices.ContainsFunc(jobs, func(j job) bool { return !j.ended() })
}

func (sp *spreader) moveReplica(move placement.Move) error {
	replica := sp.byID(move.Replica)
	if replica == nil || sp.byID(move.From) == nil || sp.byID(move.To) == nil {
		return wire.Failf("A node of the next move has become unreachable. Run the command again.")
	}
	if err := sp.checkCanMove(sp.now.Cluster, move); err != nil {
		return err
	}
	sp.step(">>> %s\n", sp.moveText(move))
	memberID := replica.memberID()
	planned := plan.Seen(replica.address(), sp.now.infos[move.Replica])
	resync := Step{Changes: []*plan.Server{planned}, Do: func() error {
		_, err := replica.do("CLUSTER", "REPLICATE", move.To)
		return err
	}}
	if _, err := Execute(resync, sp.at); err != nil {
		return err
	}
	return sp.settle(func() error {
		info, former := sp.now.infos[move.Replica], syncGroup{Group: sp.now.infos[move.From].Group}
		switch {
		case !info.Link.Up || nodeinfo.CannotBeLinked(info, sp.now.infos[move.To]):
			return fmt.Errorf("%s does not have the data of its new master", replica.address())
		case former.has(memberID):
			return fmt.Errorf("the former group of %s still lists it as %s (SYNCGROUP FORGET removes it)", replica.address(), memberID)
		}
		return nil
	})
}

// settle refreshes sp.now until done returns nil and the cluster has settled. A broken replica must not prevent all balancing, so in the
// end it is enough that all masters run and the nodes agree.
func (sp *spreader) settle(done func() error) error {
	end, reported := time.Now().Add(spreadWaitMax), false
	var progress nodeinfo.Progress
	for waited := range process.Polls(sp.ctx, spreadPoll, process.Forever) {
		if sp.ctx.Err() != nil {
			break
		}
		if err := sp.refresh(); err != nil {
			return err
		}
		required := cmp.Or(done(), sp.checkRoles())
		reason := required
		if reason == nil && !sp.restless {
			reason = sp.checkSettled()
		}
		switch {
		case reason == nil:
			return sp.refresh() // replicas may have caught up since the last one
		case progress.Advanced(sp.now.infos) || sp.resyncing():
			end = time.Now().Add(spreadWaitMax)
		case time.Now().Before(end):
		case required != nil:
			return wire.Failf("Timed out: %v. The command can be run again.", required)
		default:
			sp.warn("[WARNING] Continuing although %v.\n", reason)
			sp.restless = true
			return nil
		}
		if !reported && waited > spreadWaitQuiet {
			sp.printf("Waiting: %v.\n", reason)
			reported = true
		}
	}
	return errors.New("*** Interrupted.")
}

// refresh asks all nodes anew, without repeating the messages about unreachable ones.
func (sp *spreader) refresh() error {
	console := sp.Console
	defer func() { sp.Console = console }()
	sp.Console = Console{Out: io.Discard, Err: io.Discard}
	if err := sp.open(sp.nodes[0]); err != nil {
		return err
	}
	sp.now = sp.askPlacement()
	return nil
}

func (sp *spreader) checkRoles() error {
	for _, n := range sp.now.Cluster {
		if n.Down && n.HasSlots {
			return fmt.Errorf("the master %s is unreachable", n.Name)
		}
	}
	tables, ok := sp.tables()
	if !ok {
		return errors.New("a node does not answer")
	}
	return nodetable.Agree(tables)
}

func (sp *spreader) checkSettled() error {
	if n, _ := sp.returning(); n != nil {
		return fmt.Errorf("%s runs, but has not rejoined the cluster", n.address())
	}
	var running topology.Deployment
	for _, n := range sp.nodes {
		// A node whose disk fails does not get in sync, and its shard may be waiting for this very failover.
		if info := sp.now.infos[n.ID]; info.Persistence.WriteFailed || info.Serving.Reason == serving.DiskFailing {
			running.Ignored = append(running.Ignored, n.ID)
			continue
		}
		running.Servers = append(running.Servers, topology.Process{Name: n.address(), Do: n.do})
	}
	for _, n := range sp.standbys {
		running.Ignored = append(running.Ignored, n.ID)
	}
	return topology.Settled(running)
}

// returning returns a node that counts as lost although it answers, as just after a restart, and its INFO; or nil.
func (sp *spreader) returning() (*node, nodeinfo.Status) {
	infos := sp.askAnew(sp.unreachableNodes)
	for _, n := range sp.unreachableNodes {
		if info, answers := infos[n.ID]; answers && cmp.Or(info.NodeID, n.ID) == n.ID {
			return n, info
		}
	}
	return nil, nodeinfo.Status{}
}

// resyncing reports whether a node is loading or receiving a snapshot, which may take any time.
func (sp *spreader) resyncing() bool {
	for _, info := range sp.now.infos {
		if info.Link.Syncing || info.Persistence.Loading {
			return true
		}
	}
	_, info := sp.returning()
	return info.Persistence.Loading
}
