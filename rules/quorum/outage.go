package quorum

import (
	"fmt"
	"slices"

	"kvorum/base/lineage"
	"kvorum/rules/outage"
)

// The group's part in the recovery from standbys (package rules/outage).
//
// A standby has no vote. But its data are a prefix of some term's stream, as those of a member are, so they have a rank (rank.go), and
// data of a higher rank have every committed write of those below. The election gets two more steps:
//
//	PreVote ─► wait for silent standbys ─► prepare ─► copy the newest member ─► copy newer standbys ─► new term

const reasonAwaitsStandbys = "after a crash the members may lack acknowledged writes, so the election waits for the shard's standbys. " + outage.SkipAdvice

// awaitsStandbys reports whether an election that has enough answers must not go on yet. Its winner would overwrite the standbys as soon as
// the link between the sites is back.
func (m *Machine) awaitsStandbys() bool {
	c := m.campaign
	if !m.view.Standbys.Awaited() || c.stage != preVoting {
		return false
	}
	if m.restored || c.salvage { // an operator has chosen the data, or accepted the loss
		return false
	}

	// If no member has data, the cluster keeps the winner from serving, without a time limit.
	own := m.message("")
	return c.quorumResult(m, &own) == doubtful && !c.newest(m, &own).Empty
}

// rankOf returns the rank of a standby's data, in the form of Message.Data. Its epoch is zero if their stream is unknown to the group.
func (m *Machine) rankOf(p lineage.Position) Term {
	rows := slices.Clone(m.state.Ranks)
	for _, v := range m.campaign.voters {
		if v.answer != nil {
			rows = append(rows, v.answer.Term) // this server may have been down during that term
		}
	}

	rank := Term{ReplID: p.ID, Start: p.Offset}
	for _, t := range rows {
		if t.ReplID == p.ID && p.Offset >= t.Start && t.Epoch.compare(rank.Epoch) > 0 {
			rank.Epoch = t.Epoch
		}
	}
	return rank
}

// nextStandby returns the standby to copy, and the rank of its data. ok is false if none is ahead of this server.
func (m *Machine) nextStandby() (best Address, bestRank Term, ok bool) {
	own := m.message("")
	if own.Empty && len(m.standbyFailures) == 0 { // see awaitsStandbys. A failed copy may have dropped the data
		return best, bestRank, false
	}

	for _, standby := range m.view.Standbys.Reported {
		at, rank := Address{standby.Host, standby.Port}, m.rankOf(standby.Position)
		if rank.Epoch == (Epoch{}) || compareData(&rank, &own.Data) <= 0 {
			continue
		}

		// Standbys that have failed take turns until the time limit: a link that has just come up may flap.
		failures, fewest := m.standbyFailures[at], m.standbyFailures[best]
		if failures > 0 && !m.view.Standbys.MayWait {
			continue
		}
		newer := failures == fewest && compareData(&rank, &bestRank) > 0
		if !ok || failures < fewest || newer {
			best, bestRank, ok = at, rank, true
		}
	}
	return best, bestRank, ok
}

// copyStandbyOrWin is called when the candidate has the newest data of the members, and again after each copy of a standby.
func (m *Machine) copyStandbyOrWin() {
	at, rank, ok := m.nextStandby()
	if !ok {
		m.standbyFailures = nil
		m.win()
		return
	}

	m.notice("Standby %s has writes that all members have lost, up to offset %d. This server copies them before it becomes the master.", at, rank.Start)
	m.campaign.source = &voter{at: at}
	m.campaign.fromStandby = true
	m.beginFetch(rank)
}

// giveUpStandby ends the election, because the copy of a standby makes no progress.
func (m *Machine) giveUpStandby() {
	c := m.campaign
	if m.standbyFailures == nil {
		m.standbyFailures = make(map[Address]int)
	}
	m.standbyFailures[c.source.at]++
	m.lose(fmt.Sprintf("standby %s has the newest data, and copying it makes no progress (%s)", c.source.at, m.fetchState()))
}
