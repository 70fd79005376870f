package quorum

// A master that restarts normally wins the next election itself. In a cluster it must then wait until it is sure that it has not been
// replaced, which takes longer than a failover. So with Config.Resigns it leaves the election to the other members if they can win it
// alone. Its cluster sees that in Status.Resigned, and has a replica stand. No invariant depends on this: it only delays a candidacy.

// resignMs is for how long after its start a master waits for another candidate.
const resignMs = 2000

// resigns reports whether this server has restarted as the master, and waits for another member to take its place.
func (m *Machine) resigns() bool {
	c := m.campaign
	if !m.cfg.Resigns || c == nil || m.now-m.startedAt >= resignMs {
		return false
	}
	restartedMaster := m.state.Term.Epoch.By == m.state.ID && !m.data.complete
	volunteers := c.stage == preVoting && c.defersToLeader
	return restartedMaster && volunteers && c.group.hasVoters(func(id string) bool {
		v := c.voter(id)
		return v != nil && v.answer != nil && v.answer.mayVote()
	})
}
