package admin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/rules/cluster"
	"kvorum/rules/placement"
)

// Spread evens out the masters over the hosts or zones by planned failovers. It first waits for the cluster to settle, also for full
// resyncs, and again after each step. It keeps no state: after an interruption it is run again.
type Spread struct {
	Node string
	// Avoid is a host or zone that gives up its masters before maintenance, named as in Check.Without. Nothing is changed if the cluster
	// could not do without it afterwards, unless Partial is set.
	Avoid          string
	Partial        bool
	MoveReplicas   bool // also give replicas other masters, which costs full resyncs
	IncludeAvoided bool // end the effect of an earlier Avoid

	Restart *plan.Restart // of the host to Avoid; if set, its masters need successors with enough memory
}

// spreader is a running Spread.
type spreader struct {
	*session
	op       Spread
	avoided  failureDomain
	now      nodePlacement
	accepted []placement.Move // by the user
	restless bool             // the cluster has failed to settle once, so that is not awaited again
}

// spreadStep is a failover, or else some moves.
type spreadStep struct {
	failover placement.Failover
	moves    []placement.Move
}

// stepsPerNode bounds the steps of a run, during which others may change the cluster, too.
const stepsPerNode = 4

func (op Spread) run(s *session) error {
	switch {
	case op.Avoid != "" && op.MoveReplicas:
		return usageError("--avoid and --move-replicas exclude each other.")
	case op.Avoid == "" && op.Partial:
		return usageError("--partial needs --avoid.")
	}
	s.DryRun = s.DryRun || s.Simulate
	sp := &spreader{session: s, op: op}
	if err := sp.survey(); err != nil {
		return err
	}
	steps, after := sp.forecast()
	if err := sp.checkEvacuated(after); err != nil && !op.Partial {
		return wire.Failf("%w Nothing was changed; cluster spread --partial moves the masters that can be moved.", err)
	}
	for _, step := range steps {
		if err := sp.checkCapacity(step.failover); err != nil {
			return err
		}
	}
	if len(steps) == 0 {
		s.printf("No planned failover would improve the placement.\n")
	}
	if err := sp.review(steps); err != nil {
		return err
	}
	if s.DryRun {
		return sp.dryRun(steps, after)
	}
	if err := sp.confirmMoves(); err != nil {
		return err
	}
	if err := sp.markAvoided(); err != nil {
		return err
	}
	for range stepsPerNode * len(sp.now.Cluster) {
		step, ok := sp.next(sp.view())
		if !ok {
			return sp.conclude()
		}
		if err := sp.take(step); err != nil {
			return err
		}
	}
	return wire.Failf("The roles keep changing. Run the command again when the cluster is stable.")
}

// survey opens the cluster, lets it settle, and finds the domain to avoid.
func (sp *spreader) survey() (err error) {
	if err := sp.openFrom(sp.op.Node); err != nil {
		return err
	}
	if err := sp.settle(func() error { return nil }); err != nil {
		return err
	}
	if sp.op.Avoid != "" {
		sp.avoided, err = sp.findDomain(sp.now, sp.op.Avoid)
	}
	return err
}

// view returns the cluster with the nodes that this run avoids.
func (sp *spreader) view() placement.Cluster {
	c := slices.Clone(sp.now.Cluster)
	for i, n := range c {
		stillAvoided := n.Avoided && !n.HasSlots && !sp.op.IncludeAvoided
		c[i].Avoided = stillAvoided || sp.avoided.has(n)
	}
	return c
}

// next returns the next step. Before maintenance, other masters move only if that saves the majority.
func (sp *spreader) next(c placement.Cluster) (step spreadStep, ok bool) {
	level := c.Level()
	if sp.op.Avoid != "" {
		step.failover, ok = c.NextEvacuation(level)
		if !ok {
			step.failover, ok = c.NextCure(level)
		}
		return step, ok
	}
	step.failover, ok = c.Next(level)
	if !ok && sp.op.MoveReplicas {
		step.moves = c.NextMoves(level)
	}
	return step, ok || step.moves != nil
}

func (step spreadStep) applyTo(c placement.Cluster) placement.Cluster {
	if step.moves != nil {
		return c.AfterMoves(step.moves)
	}
	return c.After(step.failover)
}

// forecast returns all steps, and the cluster after them.
func (sp *spreader) forecast() (steps []spreadStep, after placement.Cluster) {
	after = sp.view()
	for range stepsPerNode * len(after) {
		step, ok := sp.next(after)
		if !ok {
			break
		}
		steps = append(steps, step)
		after = step.applyTo(after)
	}
	return steps, after
}

// checkEvacuated prints why the avoided domain could not stop, and then returns an error.
func (sp *spreader) checkEvacuated(c placement.Cluster) error {
	if sp.op.Avoid == "" {
		return nil
	}
	obstacles := sp.obstacles(c, sp.avoided)
	for _, text := range obstacles {
		sp.warn("[WARNING] %s\n", text)
	}
	if len(obstacles) > 0 {
		return wire.Failf("The cluster cannot do without %s.", sp.avoided)
	}
	return nil
}

// checkCapacity returns an error if a Restart must not cause a failover.
func (sp *spreader) checkCapacity(f placement.Failover) error {
	if sp.op.Restart == nil {
		return nil
	}
	successor := plan.Seen(sp.now.ByID(f.Replica).Name, sp.now.infos[f.Replica])
	return sp.op.Restart.CheckSuccessor(sp.now.table.ByID(f.Master).Port, sp.now.infos[f.Master].Memory, successor)
}

func (sp *spreader) dryRun(steps []spreadStep, after placement.Cluster) error {
	if err := sp.showPlan(steps); err != nil {
		return err
	}
	if sp.op.Avoid != "" {
		sp.wouldDo("nothing was changed.")
		return nil
	}
	sp.wouldDo("nothing was changed. The rest describes the cluster after these steps.")
	sp.now.Cluster = after
	return sp.conclude()
}

// showPlan prints the steps. It returns an error if one would stop the writes of a shard.
func (sp *spreader) showPlan(steps []spreadStep) error {
	c := sp.view()
	for _, step := range steps {
		if step.moves == nil {
			sp.printf("  %s.\n", sp.failoverText(step.failover))
		}
		for i, move := range step.moves {
			sp.printf("  %s, with a full resync.\n", sp.moveText(move))
			if i+1 < len(step.moves) {
				sp.printf("    The shard of %s has one copy fewer until the next move has ended.\n", c.ByID(move.From).Name)
			}
			if err := sp.checkCanMove(c.AfterMoves(step.moves[:i]), move); err != nil {
				return err
			}
		}
		c = step.applyTo(c)
	}
	return nil
}

// checkCanMove returns an error if a master needs the replica to acknowledge writes.
func (sp *spreader) checkCanMove(c placement.Cluster, move placement.Move) error {
	from, members := c.ByID(move.From), 0
	moves := func(n placement.Node) bool { return n.ID == move.Replica }
	for _, n := range c {
		if n.MasterID == from.ID && n.Member && !moves(n) {
			members++
		}
	}
	directive := "min-sync-replicas"
	switch {
	case members < from.Group.Needed:
	case sp.lacksGoodReplicas(c, from.ID, moves):
		directive = "min-replicas-to-write"
	default:
		return nil
	}
	return wire.Failf("Without %s, the master %s would refuse all writes. First add a replica with add-node --replica --master-id %s, or lower %s.",
		c.ByID(move.Replica).Name, from.Name, from.ID, directive)
}

// confirmMoves shows the plan and asks, if it has moves that the user has not accepted yet.
func (sp *spreader) confirmMoves() error {
	steps, _ := sp.forecast()
	var moves []placement.Move
	for _, step := range steps {
		moves = append(moves, step.moves...)
	}
	if !slices.ContainsFunc(moves, func(m placement.Move) bool { return !slices.Contains(sp.accepted, m) }) {
		return nil
	}
	if err := sp.showPlan(steps); err != nil {
		return err
	}
	if !sp.Yes && !sp.confirm("Move these replicas?") {
		return errors.New("*** The plan was not accepted; --yes accepts it.")
	}
	sp.accepted = moves
	return nil
}

// markAvoided suspends automatic balancing towards the avoided nodes, and with IncludeAvoided resumes it towards the others.
func (sp *spreader) markAvoided() error {
	for _, n := range sp.now.Cluster {
		seconds := 0
		switch {
		case n.Down:
			continue
		case sp.avoided.has(n):
			seconds = cluster.AvoidSecMax
		case !n.Avoided || !sp.op.IncludeAvoided:
			continue
		}
		_, err := sp.byID(n.ID).do("CLUSTER", "AVOID", strconv.Itoa(seconds))
		// Redis and Valkey lack the command, and do not balance.
		needless := client.IsReply(err) && sp.now.infos[n.ID].SpreadDelaySec == 0 && !n.Avoided
		if err != nil && !needless {
			return err
		}
	}
	return nil
}

// conclude prints the result.
func (sp *spreader) conclude() error {
	sp.now.Cluster = sp.view()
	if sp.op.Avoid != "" {
		if sp.op.Partial {
			return nil // run has printed the obstacles
		}
		if err := sp.checkEvacuated(sp.now.Cluster); err != nil {
			return err
		}
		sp.good("[OK] The %s has no masters.\n", sp.avoided)
		if sp.now.infos[sp.nodes[0].ID].SpreadDelaySec > 0 {
			sp.printf("Automatic balancing avoids its nodes until they restart, for at most an hour.\n")
		}
		return nil
	}
	sp.showVerdicts(sp.now)
	var avoided []string
	for _, n := range sp.now.Cluster {
		if n.Avoided {
			avoided = append(avoided, n.Name)
		}
		if n.TooSmall {
			sp.warn("[WARNING] %s stays a replica: its maxmemory is too small for the data of its master.\n", n.Name)
		}
	}
	if len(avoided) > 0 {
		sp.warn("[WARNING] %s\n", avoidedText(avoided))
	}
	return nil
}

func (sp *spreader) failoverText(f placement.Failover) string {
	return fmt.Sprintf("Fail over from %s to %s", sp.nodeText(f.Master), sp.nodeText(f.Replica))
}

func (sp *spreader) moveText(m placement.Move) string {
	return fmt.Sprintf("Make %s a replica of %s", sp.nodeText(m.Replica), sp.nodeText(m.To))
}

func (sp *spreader) nodeText(id string) string {
	n, level := sp.now.ByID(id), sp.now.Level()
	return fmt.Sprintf("%s (%s %s)", n.Name, level, n.Domain(level))
}
