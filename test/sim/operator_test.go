package sim

import (
	"slices"
	"strings"

	"kvorum/rules/quorum"
)

// Damage to the members of a group, and the operator who repairs what a group cannot repair by itself.

const (
	faultsPerRound = 6
	patienceMs     = 8000 // before each step of the operator
)

// pause returns the time between two faults. Half of them come while the machines still react to the last one.
func (w *world) pause() int64 { return int64(w.rnd.Intn([]int{400, 5000}[w.rnd.Intn(2)])) }

// damageFiles lets a stopped server lose some of its files, and returns what is left of its data.
func (s *syncWorld) damageFiles(id int, file *saved, shard *syncShard) *saved {
	w := s.w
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
		return file.first(len(file.log) - w.rnd.Intn(1+int(min(lostMost, file.end))))
	}
	w.note("node %d loses its data", id)
	return nil
}

// operator runs the commands that INFO advises, and only in shards that have lost a member for good. All others must recover alone.
type operator struct {
	*syncWorld
	actedAt int64
}

func (s *syncWorld) newOperator() *operator { return &operator{s, s.w.now} }

// look takes at most one step: the first one that some server advises, and the harmless ones first.
func (o *operator) look() {
	if o.w.now-o.actedAt < patienceMs {
		return
	}
	o.actedAt = o.w.now
	for _, step := range []string{"SYNCGROUP FORGET", "SYNCGROUP SALVAGE"} {
		for _, n := range o.newestFirst() {
			if o.follow(n.group, step) {
				o.w.note("operator %d: %s", n.id, step)
				return
			}
		}
	}
}

// newestFirst returns the running servers, those with more data first.
func (o *operator) newestFirst() []*node {
	nodes := slices.DeleteFunc(slices.Clone(o.w.nodes), func(n *node) bool { return n.dead })
	slices.SortStableFunc(nodes, func(a, b *node) int { return len(b.log) - len(a.log) })
	return nodes
}

// follow takes a step if the server advises it.
func (o *operator) follow(g *group, step string) bool {
	shard, status := o.shards[0], g.status
	if mb := g.host.member; mb != nil {
		shard = mb.shard()
	}
	_, rest, advised := strings.Cut(status.Trouble+" "+status.Outlook.Warning, step)
	if !advised || shard == nil || !shard.lostVoter {
		return false
	}

	if step == "SYNCGROUP SALVAGE" {
		shard.mayLose = true
		g.order(func(call quorum.Call) quorum.Event { return quorum.Salvage{Call: call, Accepted: true} }, nil)
		return true
	}
	if status.Standing != quorum.Leads {
		return false
	}
	g.order(func(call quorum.Call) quorum.Event { return quorum.Forget{Call: call, Name: strings.Fields(rest)[0]} }, nil)
	return true
}
