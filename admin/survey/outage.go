package survey

// An outage is a time in which some slot, or some master outside of a cluster, was not served.

import (
	"slices"

	"kvorum/admin/text"
)

// Problems during which requests fail, if they are Bad. A dead host is none once its masters are replaced.
var (
	outagesAnywhere = []string{
		"problem.nobody", "problem.slots.unserved", "problem.circle", "problem.site.lost", "problem.site.promoting", "problem.site.replaced",
	}
	// outagesAtMasters count if they are about a node that hasClients.
	outagesAtMasters = []string{
		"problem.cert.expired", "problem.election", "problem.election.waits", "problem.slots.lost", "problem.cluster",
		"problem.master.alone", "problem.master.manual", "problem.master.down", "problem.master.failed", "problem.master.replacing",
		"problem.master.follows", "problem.stalled", "problem.stopping", "problem.disk", "problem.loading", "problem.busy",
		"problem.disk.lone", "problem.memory.full", "problem.promise", "problem.few", "problem.clients.shut", "problem.clients.full",
		"problem.site.waits", "problem.site.shard",
	}
)

// hasClients reports whether clients depend on a node: it is a master that has not been superseded, and in a cluster it has slots.
func (n *Node) hasClients() bool {
	inCluster := n.ID != "" || n.Status.Clustered
	return n.Role == Master && n.supersededBy == nil && (n.SlotCount > 0 || !inCluster)
}

// outageSinceMs returns when the outage that some problems show has begun, or 0 if they show none.
func (p *Overview) outageSinceMs(problems []Problem) (sinceMs int64) {
	for _, problem := range problems {
		masters := p.Where(func(n *Node) bool { return n.hasClients() && slices.Contains(problem.about, n.Address) })
		isOutage := slices.Contains(outagesAnywhere, problem.Says.Key) || (len(masters) > 0 && slices.Contains(outagesAtMasters, problem.Says.Key))
		if problem.Level != Bad || !isOutage {
			continue
		}
		if sinceMs == 0 {
			sinceMs = p.AtMs
		}
		if suspected := p.suspicions[problem.identity()]; !suspected.IsZero() {
			sinceMs = min(sinceMs, suspected.UnixMilli())
		}
		for _, n := range only(masters, (*Node).silent) {
			sinceMs = min(sinceMs, n.member.since.UnixMilli())
		}
	}
	return sinceMs
}

// timeOutage notes when an outage has ended, which may be long before all nodes are healthy.
func (j *journal) timeOutage(now *Overview) {
	switch sinceMs := now.outageSinceMs(now.Problems); {
	case sinceMs != 0 && j.outageSinceMs == 0:
		j.outageSinceMs = max(sinceMs, j.servedAtMs)
	case sinceMs != 0 || j.outageSinceMs == 0:
	case now.outageSinceMs(now.held) == 0: // otherwise the outage may go on for another reason
		j.endOutage(now, j.outageSinceMs, now.AtMs)
	}

	// A master that hangs can be replaced before the survey's request to it has timed out.
	for address, replacedAtMs := range j.replacedAtMs {
		n := now.Node(address)
		if n != nil && n.answers() && n.member.at.UnixMilli() < replacedAtMs {
			continue
		}
		delete(j.replacedAtMs, address)
		if n == nil || !n.silent() || j.outageSinceMs != 0 {
			continue
		}
		if sinceMs := n.member.since.UnixMilli(); j.servedAtMs < sinceMs && sinceMs < replacedAtMs {
			j.endOutage(now, sinceMs, replacedAtMs)
		}
	}
}

func (j *journal) endOutage(now *Overview, fromMs, toMs int64) {
	j.add(now, Good, text.Say("event.served", max((toMs-fromMs+500)/1000, 1)))
	j.outageSinceMs, j.servedAtMs = 0, toMs
}
