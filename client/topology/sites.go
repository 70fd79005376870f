package topology

// A switchover between two sites is a failover of each shard. A promotion is not: the new site no longer lists any master of the table, and
// the old one may still answer, or even serve. So the newest generation wins at once, however the seeds are divided, and an older one never
// comes back, however long the new site is silent.

import (
	"errors"
	"slices"

	"kvorum/base/logx"
)

var errSuperseded = errors.New("a site was promoted without this node")

// isPromoted reports whether an answer comes from a site that has been promoted since the newest one. That may be the site which the
// previous promotion has replaced.
func (c *cluster) isPromoted(answer nodes) bool {
	now := answer.lines
	return now.Supersedes(c.current) || now.Generation() > c.current.Generation() && now.Supersedes(c.superseded)
}

// checkGeneration returns an error for the answer of a node that a promotion has left out.
func (c *cluster) checkGeneration(answer nodes) error {
	if c.current.Supersedes(answer.lines) {
		return errSuperseded
	}
	return nil
}

// notePromotion is called for each answer that is merged.
func (c *cluster) notePromotion(answer nodes, from *source) {
	if c.isPromoted(answer) {
		c.superseded = c.current
		c.f.logf(logx.LevelWarning, "the site of %s was promoted to generation %d, and is followed", from.address, answer.lines.Generation())
	}
	if answer.lines.Generation() >= c.current.Generation() { // a node that is joining may know of no slots yet
		c.current = answer.lines
	}
}

// askStandby has each regular round ask a standby. While the old site serves, no failed request makes the Follower poll, and all writes
// until it hears of the promotion are lost.
func (c *cluster) askStandby() {
	var next *member
	for _, m := range c.turns {
		ready := m.noFailover && m.source != nil && !m.source.busy
		if ready && (next == nil || m.source.askedAt.Before(next.source.askedAt)) {
			next = m
		}
	}
	if next != nil {
		c.askMember(next, false)
	}
}

// mayHaveStandbys reports whether a distant seed may know of a promotion that the near ones have missed.
func (c *cluster) mayHaveStandbys() bool {
	return slices.ContainsFunc(c.turns, func(m *member) bool { return m.noFailover })
}
