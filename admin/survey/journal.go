package survey

import (
	"slices"

	"kvorum/admin/text"
	"kvorum/base/slot"
)

const (
	eventsMax    = 200
	sameMoveInMs = 30_000 // slots that move between the same masters within this time are one event
)

// journal has the newest events.
type journal struct {
	events []Event // the newest first; a slice that was published is never changed
	moved  map[[2]string]*movedSlots
	owners []*Node // the last master that each slot was seen with

	outageSinceMs int64 // 0 while clients are served
}

// movedSlots is the event about the slots that one master has given to another one.
type movedSlots struct {
	event Event
	count int
}

func (j *journal) add(p *Overview, level string, says text.Phrase) Event {
	e := Event{p.AtMs, level, p.namedPhrase(says)}
	j.events = append([]Event{e}, j.events[:min(len(j.events), eventsMax-1)]...)
	return e
}

// compare notes what has changed between two overviews, and returns all events.
func (j *journal) compare(before, now *Overview) []Event {
	if before.Ready {
		j.compareNodes(before, now)
	} else {
		j.add(now, Note, text.Say("event.began"))
	}
	j.compareSlots(now)
	same := func(a Problem) func(Problem) bool {
		return func(b Problem) bool { return a.Says.Key == b.Says.Key && a.Node == b.Node }
	}
	for _, p := range slices.Backward(now.Problems) {
		if !slices.ContainsFunc(before.Problems, same(p)) {
			j.add(now, p.Level, p.Says)
		}
	}
	j.timeOutage(now)
	if len(before.Problems) > 0 && len(now.Problems) == 0 {
		j.add(now, Good, text.Say("event.well"))
	}
	return j.events
}

// outages are the problems during which requests fail, if they are Bad. A dead host is none once its masters are replaced.
var outages = []string{
	"problem.nobody", "problem.cert.expired", "problem.election", "problem.election.waits", "problem.slots.lost", "problem.slots.unserved", "problem.cluster",
	"problem.master.alone", "problem.master.manual", "problem.master.down", "problem.master.failed", "problem.master.replacing",
	"problem.master.follows", "problem.circle", "problem.stalled", "problem.stopping", "problem.disk", "problem.loading", "problem.busy",
	"problem.disk.lone", "problem.memory.full", "problem.promise", "problem.few", "problem.clients.shut", "problem.clients.full",
	"problem.site.lost", "problem.site.promoting", "problem.site.replaced", "problem.site.waits", "problem.site.shard",
}

// timeOutage notes when an outage has ended, which may be long before all nodes are healthy.
func (j *journal) timeOutage(now *Overview) {
	out := slices.ContainsFunc(now.Problems, func(p Problem) bool { return p.Level == Bad && slices.Contains(outages, p.Says.Key) })
	switch {
	case out && j.outageSinceMs == 0:
		j.outageSinceMs = now.AtMs
	case !out && j.outageSinceMs != 0:
		j.add(now, Good, text.Say("event.served", max((now.AtMs-j.outageSinceMs+500)/1000, 1)))
		j.outageSinceMs = 0
	}
}

func (j *journal) compareNodes(before, now *Overview) {
	if before.sites != nil && now.sites != nil && before.sites.Active != now.sites.Active {
		j.add(now, Note, text.Say("event.site", now.sites.Active))
	}
	for _, n := range now.Nodes {
		switch old := before.Node(n.Address); {
		case old == nil:
			j.add(now, Note, text.Say("event.joined", n.Address))
		case old.State == Silent && n.State == Answers:
			j.add(now, Good, text.Say("event.back", n.Address))
		case old.Role == Replica && n.Role == Master && old.Master != "" && old.Master != n.Address:
			j.add(now, Good, text.Say("event.promoted", n.Address, old.Master))
		case n.Role == Replica && n.Master != old.Master && n.Master != "" && old.Role != "":
			j.add(now, Note, text.Say("event.follows", n.Address, n.Master))
		}
	}
	for _, n := range now.Where(func(n *Node) bool { return n.replaced }) {
		j.add(now, Bad, text.Say("event.replaced", n.Address, n.follows, n.Keys))
	}
	for _, old := range before.Nodes {
		if now.Node(old.Address) == nil {
			j.add(now, Note, text.Say("event.left", old.Address))
		}
	}
}

func (j *journal) compareSlots(now *Overview) {
	if !now.Cluster {
		return
	}
	if j.owners == nil {
		j.owners, j.moved = make([]*Node, slot.Count), map[[2]string]*movedSlots{}
	}
	counts := map[[2]string]int{}
	for _, n := range now.Nodes {
		for _, r := range n.Slots {
			for number := r[0]; number <= r[1]; number++ {
				if old := j.owners[number]; old != nil && old.Address != n.Address {
					counts[[2]string{old.Address, n.Address}]++
				}
				j.owners[number] = n
			}
		}
	}
	for pair, m := range j.moved {
		if now.AtMs-m.event.AtMs > sameMoveInMs {
			delete(j.moved, pair)
		}
	}
	for pair, count := range counts {
		if earlier := j.moved[pair]; earlier != nil {
			count += earlier.count
			j.events = slices.DeleteFunc(slices.Clone(j.events), func(e Event) bool {
				return e.AtMs == earlier.event.AtMs && slices.Equal(e.Says.Args, earlier.event.Says.Args)
			})
		}
		j.moved[pair] = &movedSlots{j.add(now, Note, text.Say("event.slots", count, pair[0], pair[1])), count}
	}
}
