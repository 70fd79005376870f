package sim

import (
	"fmt"
	"slices"
	"strings"

	groupnode "kvorum/nodes/quorum"
	"kvorum/rules/quorum"
)

// Damage to the members of a group, and the operator who repairs what a group cannot repair by itself.

const (
	faultsPerRound  = 6
	operatorDelayMs = 8000 // before each step of the operator
)

// pause returns the time between two faults. Half of them come while the machines still react to the last one.
func (w *world) pause() int64 { return int64(w.rnd.Intn([]int{400, 5000}[w.rnd.Intn(2)])) }

// damageFiles lets a stopped server lose some of its files, and returns what is left of its data.
func (s *syncWorld) damageFiles(id int, file *saved, shard *syncShard) *saved {
	w := s.w
	s.hosts[id].damages++
	losesData := w.rnd.Intn(3)
	if losesData == 0 || w.rnd.Intn(3) == 0 {
		w.note("node %d loses its group file", id)
		s.hosts[id].groupFile = nil
		shard.lostVoter = true
	}
	switch {
	case losesData == 0 || file == nil:
		return file
	case losesData == 1:
		w.note("node %d loses the end of its AOF", id)
		return file.first(len(file.log) - w.rnd.Intn(1+int(min(lostMax, file.end))))
	}
	w.note("node %d loses its data", id)
	return nil
}

// operator runs the commands that INFO advises, and only in shards that have lost a member for good. All others must recover alone.
type operator struct {
	*syncWorld
	actedAt int64
	tried   map[attempt]bool
}

type attempt struct {
	node int
	step string
}

// The steps that a server may advise, the harmless ones first.
const (
	stepForget  = "SYNCGROUP FORGET"
	stepElect   = "If no failover follows"
	stepSalvage = "SYNCGROUP SALVAGE"
)

func (s *syncWorld) newOperator() *operator {
	for _, n := range s.w.nodes {
		if !n.dead {
			n.group.refusal = ""
		}
	}
	return &operator{s, s.w.now, map[attempt]bool{}}
}

// step takes at most one step, and repeats one only after it has tried all others.
func (o *operator) step() {
	if o.w.now-o.actedAt < operatorDelayMs {
		return
	}
	o.actedAt = o.w.now
	for _, step := range []string{stepForget, stepElect, stepSalvage} {
		for _, n := range o.newestFirst() {
			if a := (attempt{n.id, step}); !o.tried[a] && n.group.advises(step) {
				o.tried[a] = true
				n.group.take(step)
				return
			}
		}
	}
	clear(o.tried)
}

// newestFirst returns the running servers, those with more data first.
func (o *operator) newestFirst() []*node {
	nodes := slices.DeleteFunc(slices.Clone(o.w.nodes), func(n *node) bool { return n.dead })
	slices.SortStableFunc(nodes, func(a, b *node) int { return len(b.log) - len(a.log) })
	return nodes
}

// advice returns what INFO says, and the error of the last order.
func (g *group) advice() string {
	return g.status.Trouble + " " + g.status.FailoverReadiness.Warning + " " + g.refusal + " " + g.referral()
}

// referral returns the error by which another server sends the operator to this one, or "".
func (g *group) referral() string {
	w := g.n.w
	named := fmt.Sprintf(":%d is not a member, but has newer data", w.ports+g.n.id)
	for _, n := range w.nodes {
		if !n.dead && strings.Contains(n.group.refusal, named) {
			return n.group.refusal
		}
	}
	return ""
}

// shard returns the shard in which the server believes to be, nil if there is none.
func (g *group) shard() *syncShard {
	if mb := g.host.member; mb != nil {
		return mb.shard()
	}
	return g.n.w.sync.shards[0]
}

func (g *group) advises(step string) bool {
	if step == stepForget && g.status.Standing != quorum.Leads { // replicas repeat what their master says
		return false
	}
	return g.shard() != nil && g.shard().lostVoter && strings.Contains(g.advice(), step)
}

func (g *group) take(step string) {
	_, rest, _ := strings.Cut(g.advice(), step)
	refusal := g.refusal
	g.refusal = ""
	g.n.w.note("operator %d: follows the advice %q", g.n.id, step)
	switch mb := g.host.member; {
	case step == stepForget:
		g.order(func(call quorum.Call) quorum.Event { return quorum.Forget{Call: call, Name: strings.Fields(rest)[0]} }, nil)
	case step == stepSalvage:
		g.shard().mayLose = true
		accept := func() {
			g.order(func(call quorum.Call) quorum.Event { return quorum.Salvage{Call: call, Accepted: true} }, nil)
		}
		if strings.Contains(refusal, "has answered it before") { // only a new report gives up a member that has failed meanwhile
			g.order(func(call quorum.Call) quorum.Event { return quorum.Salvage{Call: call} }, accept)
			return
		}
		accept()
	case mb == nil:
		g.changeMaster(quorum.Address{}, groupnode.FromOperator, false, nil)
	default:
		mb.command("FAILOVER FORCE", func() error { return mb.m.Failover(true, false) })
	}
}
