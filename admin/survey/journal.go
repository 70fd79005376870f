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

	masters     map[string]string // the master that each replica has last followed, until its promotion is noted
	hadProblems bool              // since the last event.well

	outageSinceMs int64            // 0 while clients are served
	servedAtMs    int64            // the end of the last outage
	replacedAtMs  map[string]int64 // when masters were replaced that have not been heard of since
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
	if now.isFirst {
		j.masters, j.replacedAtMs = map[string]string{}, map[string]int64{}
		j.add(now, Note, text.Say("event.began"))
	} else {
		j.compareNodes(before, now)
	}
	j.compareSlots(now)
	j.compareRoles(now)
	for _, p := range slices.Backward(now.Problems) {
		if !slices.ContainsFunc(before.Problems, func(old Problem) bool { return old.identity() == p.identity() }) {
			j.add(now, p.Level, p.Says)
		}
	}
	j.timeOutage(now)
	if len(now.Problems) > 0 {
		j.hadProblems = true
	} else if j.hadProblems && !now.Changing {
		j.hadProblems = false
		j.add(now, Good, text.Say("event.well"))
	}
	return j.events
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
		}
	}
	for _, n := range now.Where(func(n *Node) bool { return n.replaced }) {
		j.add(now, Bad, text.Say("event.replaced", n.Address, n.follows, n.Keys))
	}
	for _, old := range before.Nodes {
		if now.Node(old.Address) == nil {
			j.add(now, Note, text.Say("event.left", old.Name()))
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
	inherits := func(n, old *Node) bool { return j.masters[n.Address] == old.Address }
	counts := map[[2]string]int{}
	for _, n := range now.Nodes {
		for _, r := range n.Slots {
			for number := r[0]; number <= r[1]; number++ {
				// The slots that a replica inherits from its master are part of its promotion.
				if old := j.owners[number]; old != nil && old.Address != n.Address && !inherits(n, old) {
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
		says := text.Say("event.slots", count, pair[0], pair[1])
		if count == 1 {
			says.Key = "event.slot"
		}
		j.moved[pair] = &movedSlots{j.add(now, Note, says), count}
	}
}
