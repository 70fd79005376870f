package admin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"kvorum/admin/plan"
	"kvorum/admin/watch"
	"kvorum/admin/wire"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/resp"
)

// Before an operation changes anything, the checks of package plan review it. They ask no question, because scripts run these
// operations unattended. A grave finding about keys that move ends the operation with a Refusal, and the others are warnings.
// An open slot is finished whatever they find: half of its keys are at the target already.

// showFindings hands findings to the front end. By default they go to standard error, so that standard output stays that of redis-cli.
func (s *session) showFindings(findings plan.Findings, format string) {
	for _, f := range findings {
		if s.Found != nil {
			s.Found(f)
		} else if !f.Kind.Inherent() {
			fmt.Fprint(s.Err, s.paint(yellow, "[WARNING] "+fmt.Sprintf(format, f)+"\n"))
		}
	}
}

// at leads to the node that the session has at an address now. A recovery replaces its nodes.
func (s *session) at(address string) client.Sender {
	return func(words ...string) (resp.Value, error) {
		at := slices.IndexFunc(s.nodes, func(n *node) bool { return n.address() == address })
		if at < 0 {
			return resp.Value{}, wire.Failf("Node %s does not answer.", address)
		}
		v, err := s.nodes[at].do(words...)
		if err != nil && !client.IsReply(err) {
			s.nodes[at].close() // a late reply must not be taken for that to the next question
		}
		return v, err
	}
}

// examine returns all nodes by ID. It asks those with some IDs, and their replicas.
func (s *session) examine(ids ...string) map[string]*plan.Server {
	servers, all := map[string]*plan.Server{}, slices.Concat(s.nodes, s.unreachableNodes)
	for _, n := range all {
		silent := slices.Contains(s.unreachableNodes, n) && !n.repliedWithError
		servers[n.ID] = &plan.Server{Address: n.address(), Slots: n.Slots.Len(), Silent: silent, Failed: n.Is("fail")}
		servers[n.ID].Site = n.report.Info.Site
	}
	for _, n := range all {
		if master := servers[n.MasterID]; master != nil {
			master.Followers = append(master.Followers, servers[n.ID])
		}
	}
	topology.AskAll(s.nodes, func(n *node) error {
		if !slices.Contains(ids, n.ID) && !slices.Contains(ids, cmp.Or(n.MasterID, n.ID)) {
			return nil
		}
		watch.Examine(servers[n.ID], s.at(n.address()))
		if served, err := n.servedNow(); err == nil { // planning has changed n.Slots
			servers[n.ID].Slots = served.Len()
		}
		return nil
	})
	return servers
}

// reviewTransfers notes transfers as changes, and returns an error if they must not begin.
func (s *session) reviewTransfers(list []*transfer) error {
	s.foreseen = migrations(list) // what --resume has finished is done
	risks := s.risksOf(s.foreseen)
	if !risks.Forcible() { // a target that cannot commit would not tell of its keys either
		return s.refuseGrave(risks)
	}
	revivals, err := s.revivals(list)
	if err != nil {
		return err
	}
	if err := s.refuseGrave(append(risks, revivals...)); err != nil {
		return err
	}
	return s.confirmDiscards(list)
}

func migrations(list []*transfer) (moves changes) {
	for _, t := range list {
		moves.add(Migrate, t.from, t.to, t.slots...)
	}
	return moves
}

// risksOf returns the risks of some changes of slots.
func (s *session) risksOf(list changes) plan.Findings {
	var involved []string
	for _, c := range list {
		if c.Kind == Migrate || c.Kind == Collect {
			involved = append(involved, c.fromID, c.toID)
		}
	}
	servers := s.examine(involved...)

	var flows []plan.Flow
	counts := slotCounts{}
	for _, c := range list {
		if to := servers[c.toID]; to != nil && c.Slots.Len() > 0 {
			flow := plan.Flow{From: servers[c.fromID], To: to, Slots: c.Slots.Len(), Strays: c.Kind == Collect}
			if from := s.byID(c.fromID); from != nil && to.Memory.Max > 0 {
				flow.KeyShare, flow.Counted = counts.share(from, &c.Slots)
				flow.Counted = flow.Counted && flow.From.Keys() == flow.From.Databases[0]
			}
			flows = append(flows, flow)
		}
	}
	byAddress := func(a, b *plan.Server) int { return cmp.Compare(a.Address, b.Address) }
	return plan.Migration(slices.SortedFunc(maps.Values(servers), byAddress), flows)
}

// reviewRemoval shows the risks of del-node, and returns the node as they have seen it.
func (s *session) reviewRemoval(gone *node) *plan.Server {
	masterID := cmp.Or(gone.MasterID, gone.ID)
	servers := s.examine(masterID)
	if master := servers[masterID]; master != nil {
		s.showFindings(plan.Removal(servers[gone.ID], master, true), "%s")
	}
	var own []nodetable.Node
	for _, n := range s.masters() {
		own = append(own, n.Node)
	}
	s.showFindings(plan.OpenSlots(gone.address(), gone.ID, "", own), "%s")
	return servers[gone.ID]
}

// reviewReplica shows the risks of a node as the replica of another master.
func (s *session) reviewReplica(id, masterID string) {
	servers := s.examine(id, masterID)
	s.showFindings(plan.NewReplica(servers[id], servers[masterID], true), "%s")
}

// review shows the risks of the steps of a Spread. Unlike the older operations, it refuses a failover that would stop writes.
func (sp *spreader) review(steps []spreadStep) error {
	for _, step := range steps {
		for _, move := range step.moves {
			sp.reviewReplica(move.Replica, move.To)
		}
		servers := sp.examine(step.failover.Master)
		master, successor := servers[step.failover.Master], servers[step.failover.Replica]
		if master == nil || !slices.Contains(master.Followers, successor) { // an earlier step makes it its replica
			continue
		}
		switch decided, err := (plan.Failover{Master: master, Replicas: master.Followers, Successor: successor, Cluster: true, Majority: true}).Plan(); {
		case err == nil:
			sp.showFindings(decided.Findings, "%s")
		case sp.Yes:
			sp.warn("[WARNING] %s\n", err)
		default:
			return wire.Failf("%w Nothing was changed; --yes fails over all the same.", err)
		}
	}
	return nil
}
