package quorum

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Status is what a server tells about its group. Nobody changes its slices.
type Status struct {
	Standing          Standing
	ID                string
	Epoch             uint64 // number of the term that the server leads or has joined last
	Group             Group
	Master            Address   // whom the server follows; zero: it is the master, or wants to be
	Leader            string    // in a cluster: the node whose term this server has joined, while it answers
	Complete          bool      // the server has all that it has ever confirmed
	Settled           bool      // the server is the master, and all later masters will know Group
	Established       bool      // the server is the master, and a version of the group has been settled in its term
	OtherCandidate    bool      // the server hears a master or a candidate that the group has named, and no order
	OnlineMembers     []string  // on a master: IDs of the members that have polled it lately, and its own
	Followers         []Address // on a master: the servers that have polled it lately, members or not
	FounderOnly       bool      // the server has founded its group, which has never had another member
	MayLackWrites     bool      // the server has no group, and its master may have one that has acknowledged writes
	WrongNodeAtMaster bool      // another node of the cluster has last answered at the address of the master
	Rejoining         bool      // the member has started and loads its own files, which are no restored backup. The driver sets it
	Resigned          bool      // the master has restarted, and waits for another member to take its place
	CatchingUp        string    // on a master that commits alone: ID of the marked member if only its lag keeps it from rejoining
	Joining           int       // on a master: servers that poll it and are no members yet
	QuorumLost        bool      // on a master: too few members have polled it or made progress for a while, although the group has enough
	Trouble           string    // why the server can confirm nothing, or does not count; "" if all is well
	FailoverReadiness FailoverReadiness
	Intact            bool // the group file says that the member is intact
	RestartWait       RestartWait
	WaitSuffices      bool // the server hears no master, and the members that are there can elect one, at the latest after RestartWait
	NeedsEmpty        bool // the machine needs View.Empty
	Witness           WitnessStatus
	Records           []Record // of a server that is a witness
	Unsaved           string   // why the server cannot write its group file; "": it can
}

// AffectsCluster reports whether a node's cluster must look at this Status at once, and not at its next Tick.
func (s *Status) AffectsCluster(before *Status) bool {
	otherTerm := s.Group.Name != before.Group.Name || s.Epoch != before.Epoch
	otherRole := s.Standing != before.Standing || s.Established != before.Established            // a winner asks for the slots
	otherPeers := s.OtherCandidate != before.OtherCandidate || s.QuorumLost != before.QuorumLost // a replica stands for election, or a master resigns
	return otherTerm || otherRole || otherPeers || s.Resigned != before.Resigned
}

// FailoverReadiness says whether the group could replace its master.
type FailoverReadiness struct {
	NoFailover bool   `json:"noFailover,omitempty"` // no election could succeed without the master
	Warning    string `json:"warning,omitempty"`    // why not, or what else would go wrong in an election; "": nothing is known
}

// Status returns what this server tells about its group.
func (m *Machine) Status() Status {
	s, f := &m.state, &m.following
	st := Status{Standing: m.standing(), ID: s.ID, Epoch: s.Term.Epoch.Number, Group: s.Group, Complete: m.data.complete, FailoverReadiness: m.readiness()}
	st.FounderOnly, st.MayLackWrites, st.WrongNodeAtMaster = s.isFounderOnly(), m.on() && !m.bound() && !m.hasPlainMaster() && !f.isSole, f.wrongNode
	st.Witness, st.Records, st.Unsaved = m.witnessStatus(), s.Records, m.failed
	st.Resigned = m.resigns()
	st.WaitSuffices = m.waitSuffices()
	st.Intact = s.Intact != "" && m.data.intact.holds
	st.NeedsEmpty = m.on() && (len(s.Group.Members) == 1 || m.validation.call != 0 || m.data.reached.Epoch == Epoch{})
	switch c, l := m.campaign, m.leading; {
	case !m.on():
		// Without the setting there is nothing more to report.
	case l != nil:
		st.Settled, st.Established = l.settled, l.established
		st.QuorumLost = m.isQuorumLost() && !m.view.Acks.Advances // on a slow link the polls may wait behind the stream
		st.CatchingUp = m.catchingUp()
		m.describeMembers(&st)
		if m.isClaimed() {
			st.Trouble = fmt.Sprintf("the group of %s is missing a member at the address of this server, which therefore admits no replicas. "+
				"If this server was that member, run REPLICAOF %s %d here. If it is a new one, run SYNCGROUP FORGET with its address on that "+
				"master",
				l.claim.master, l.claim.master.Host, l.claim.master.Port)
		}
	case c != nil && m.awaitsStandbys():
		st.Trouble = reasonAwaitsStandbys
	case c != nil && c.stage == fetching:
		st.Trouble = fmt.Sprintf("this server has won an election, and copies the newest data from %s (%s)", c.source.at, m.fetchState())
	case c != nil && (c.stage != preVoting || m.now-c.beganAt < holdMs || !c.allTried()):
		st.Trouble = "this server holds an election, and waits for " + c.awaited(m)
		if c.stage == preVoting && m.bound() && !m.seesQuorum() { // a cluster repeats a hopeless election every few seconds
			st.Trouble += m.salvageStepIfNeeded()
		}
	case c != nil:
		st.Trouble = "the group has no master: " + c.lacking(m) + m.salvageStepIfNeeded()
	default:
		st.Master, st.OtherCandidate, st.Trouble = f.master, f.redirected && m.hearsMaster(), m.followerTrouble()
		if leader := s.Group.member(s.Term.Epoch.By); leader != nil && f.joined && f.trouble == "" && m.hearsMaster() {
			st.Leader = leader.Node
		}
	}
	if w := m.restartWait(); w.LeftMs > 0 && st.Standing == Idle && !m.inTransit() {
		st.RestartWait, st.Trouble = w, w.reason()
	}
	if m.restored {
		st.Trouble = "this server has the data of a backup, which replaces that of its group unless it is restarted first, and " + st.Trouble
	}
	if st.Trouble != "" && m.failed != "" {
		st.Trouble = "this server cannot save the state of its group (" + m.failed + "), and " + st.Trouble
	}
	return st
}

// followerTrouble says why a replica does not count.
func (m *Machine) followerTrouble() string {
	switch f := &m.following; {
	case m.inTransit():
		return reasonInTransit
	case f.trouble != "":
		return f.trouble
	case f.master == Address{}:
		return "the group has no master" + m.electStep()
	case !f.joined || !m.hearsMaster():
		return f.master.String() + " has not answered" + m.silentStep()
	case f.chained:
		return fmt.Sprintf("this server follows the replica %s, so it is not a member. To make it one, run REPLICAOF %s %d here", f.master, f.through.Host, f.through.Port)
	case m.view.ApplyFailed:
		return "this server acknowledges nothing: " + m.noAckReason()
	case !m.data.complete || m.data.reached != m.state.Term:
		return "this server has not caught up with the master yet"
	case m.noAckReason() != "":
		return "this server acknowledges nothing: " + m.noAckReason()
	case m.state.Group.marks(m.state.ID):
		return "this server is behind: the master has continued without it"
	case m.state.Group.HasWitness() && m.state.Group.member(m.state.ID) == nil:
		return "this server is not a member of the group: with a witness there are two data members, and it replaces one that fails"
	case !slices.Contains(m.state.Group.Lists[0].IDs, m.state.ID): // the older list, if the group changes
		return "this server is not a member of the group yet"
	}
	return ""
}

// noAckReason says why a replica that has joined a term acknowledges nothing; "": it does, or it is no such replica.
func (m *Machine) noAckReason() string {
	switch f, v := &m.following, &m.view; {
	case !f.joined:
		return ""
	case v.NoAckReason != "":
		return v.NoAckReason
	case v.Acknowledged < m.state.Term.Start:
		return "it has not caught up with the master yet"
	case f.lag.stagnates(v) && m.now-f.lag.since > stallMs:
		return "its replication is stalled"
	}
	return ""
}

// stallMs is for how long a replica may acknowledge nothing of a stream that has grown.
const stallMs = 2000

// Steps that a reason names. Each is a command for the server that gives the reason.
const (
	salvageStep = ". If members are gone for good, SYNCGROUP SALVAGE explains how to continue"
	leaveStep   = ". To replace the data of the group with its data, run SYNCGROUP LEAVE here"
)

// salvageStepIfNeeded names the salvage, unless it is enough to wait.
func (m *Machine) salvageStepIfNeeded() string {
	if m.waitSuffices() {
		return ""
	}
	return salvageStep
}

// electStep names the step that helps a member without a master.
func (m *Machine) electStep() string {
	switch {
	case !m.bound() && !m.hasPlainMaster() || m.mayCampaign():
		return ""
	case m.cfg.Cluster:
		return ". If no failover follows, run CLUSTER FAILOVER FORCE here"
	}
	return ". If no failover follows, run REPLICAOF NO ONE here"
}

// silentStep names the step that helps a member whose master does not answer.
func (m *Machine) silentStep() string {
	if m.bound() && !m.seesQuorum() && !m.waitSuffices() {
		return salvageStep
	}
	return m.electStep()
}

// outsiderSteps names the steps that help a member whose master is outside of its group. The one that keeps the data comes first.
func (m *Machine) outsiderSteps() string {
	switch {
	case !m.bound():
		return ""
	case m.seesQuorum():
		return m.electStep() + leaveStep
	}
	return leaveStep
}

// outsiderStepsAfter is outsiderSteps for a master that has replied with an error. It names no step if the error is about the password.
func (m *Machine) outsiderStepsAfter(refusal string) string {
	if !strings.HasPrefix(refusal, "ERR Unrecognized") {
		return ""
	}
	return m.outsiderSteps()
}

// forgetStep names the step that lets a master go on without the members that are away.
func (m *Machine) forgetStep(away []Member) string {
	switch {
	case len(away) == 0:
		return ""
	case slices.ContainsFunc(away, func(mb Member) bool { return m.diskFault(mb) != "" }):
		return ". Free or repair the disk of the witness"
	case m.isOvertaken(): // it changes the group only after an election, for which the absent members may be needed
		return salvageStep
	case m.isStuck() && !m.mayExcludeWithout(away[0].ID):
		return salvageStep
	case m.state.Group.HasWitness():
		return fmt.Sprintf(". If %s is gone for good, start a replacement", away[0].At)
	}
	return fmt.Sprintf(". If %s is gone for good, run SYNCGROUP FORGET %[1]s on the master", away[0].At)
}

// away returns the members that have not polled this master lately.
func (m *Machine) away() []Member {
	return slices.DeleteFunc(slices.Clone(m.state.Group.Members), func(mb Member) bool { return mb.ID == m.state.ID || m.leading.isThere(mb.ID, m.now) })
}

// describeMembers tells which members a master has.
func (m *Machine) describeMembers(st *Status) {
	l, g := m.leading, &m.state.Group
	var away, faults []string
	for _, mb := range g.Members {
		switch {
		case m.isPresent(mb.ID):
			st.OnlineMembers = append(st.OnlineMembers, mb.ID)
		case m.diskFault(mb) != "":
			faults = append(faults, m.diskFault(mb))
		default:
			away = append(away, mb.At.String())
		}
	}
	if len(away) > 0 {
		faults = append(faults, "these members are unreachable: "+strings.Join(away, ", "))
	}
	for i := range l.followers {
		a := &l.followers[i].last
		if a.Standing == Witnesses {
			continue
		}
		if g.member(a.ID) == nil {
			st.Joining++
		}
		if l.isThere(a.ID, m.now) {
			st.Followers = append(st.Followers, a.At)
		}
		if a.NoAckReason != "" && l.isThere(a.ID, m.now) {
			faults = append(faults, fmt.Sprintf("%s acknowledges nothing (%s)", a.At, a.NoAckReason))
		}
	}
	counts := func(id string) bool {
		return id == m.state.ID || l.isThere(id, m.now) && l.follower(id).last.NoAckReason == "" && !g.isWitness(id)
	}
	if g.HasWitness() && !m.view.AOF.Current {
		faults = append(faults, "the master cannot continue alone without a complete AOF")
	}
	for i := range m.rule.Lists {
		list, why := &m.rule.Lists[i], faults
		if len(list.IDs) <= list.K {
			why = append([]string{fmt.Sprintf("the master has %d kvorum replicas that have the setting and have caught up", len(list.IDs)-1)}, faults...)
		}
		if list.count(counts) <= list.K {
			st.Trouble = fmt.Sprintf("min-sync-replicas is %d, and %s%s", max(list.K, 1), strings.Join(why, ", and "), m.forgetStep(m.away()))
		}
	}
}

// readiness returns whether the group could replace its master. A replica repeats what its master says, as long as it hears one.
func (m *Machine) readiness() FailoverReadiness {
	switch {
	case m.leading != nil:
		o := m.masterReadiness()
		if list := m.state.Group.newest(); list.K < m.cfg.K && !m.canSettle(&List{K: m.cfg.K, IDs: list.IDs}) {
			notInForce := fmt.Sprintf("min-sync-replicas %d is not in force, because too few members are present: writes are acknowledged with %d", m.cfg.K, list.K)
			o.Warning = strings.TrimSuffix(notInForce+". Also, "+o.Warning, ". Also, ")
		}
		if warning := m.witnessWarning(); warning != "" {
			o.Warning = strings.TrimSuffix(warning+". Also, "+o.Warning, ". Also, ")
		}
		return o
	case !m.on():
		return FailoverReadiness{}
	case !m.bound():
		return FailoverReadiness{true, "this server belongs to no group yet"}
	case m.hearsMaster():
		return m.following.readiness
	case m.reportedGroup().marks(m.state.ID):
		return FailoverReadiness{true, "no election could succeed without the last master: it has continued without this server"}
	case !m.seesQuorum():
		return FailoverReadiness{true, "no election could succeed without the last master: too few members answer this server, have caught up since their start, and can write their group files"}
	}
	return FailoverReadiness{}
}

// masterReadiness returns the FailoverReadiness of a master.
func (m *Machine) masterReadiness() FailoverReadiness {
	l, g := m.leading, &m.state.Group
	var faults []string
	possible := false
	for _, mb := range g.Members {
		switch {
		case mb.ID == m.state.ID:
			continue
		case !l.isThere(mb.ID, m.now):
			faults = append(faults, cmp.Or(m.diskFault(mb), mb.At.String()+" is unreachable"))
			continue
		}
		a := &l.follower(mb.ID).last
		possible = possible || !a.ApplyFailed && !g.isWitness(mb.ID) && m.couldWin(a)
		switch {
		case a.ApplyFailed:
			faults = append(faults, fmt.Sprintf("%s cannot take the data (%s)", mb.At, a.NoAckReason))
		case g.marks(mb.ID):
			faults = append(faults, mb.At.String()+" is behind")
		case !a.Complete:
			faults = append(faults, mb.At.String()+" has not caught up since its start")
		}
		if a.Unsaved != "" {
			faults = append(faults, fmt.Sprintf("%s cannot write its group file (%s)", mb.At, a.Unsaved))
		}
		faults = append(faults, m.describeUnreached(mb.At.String(), a.Unreached)...)
	}
	if !possible {
		list, why := g.newest(), cmp.Or(strings.Join(faults, ", "), "the master has no replicas that are members")
		return FailoverReadiness{true, fmt.Sprintf("no election could succeed without the master: it needs %d of the %d members with all their data, and %s%s",
			list.voters(), len(list.IDs), why, m.removalStep())}
	}
	for _, mb := range g.Members {
		switch p := l.follower(mb.ID); {
		case p == nil:
			// The member has not polled this master, so its settings are unknown.
		case p.last.Alters != "":
			return FailoverReadiness{Warning: fmt.Sprintf("%s has %s, so a failover may lose acknowledged writes", mb.At, p.last.Alters)}
		case p.last.K != 0 && p.last.K < m.cfg.K:
			return FailoverReadiness{Warning: fmt.Sprintf("%s has min-sync-replicas %d, which would apply after a failover to it", mb.At, p.last.K)}
		}
	}
	if own := m.describeUnreached("the master", m.unreached()); len(own) > 0 {
		return FailoverReadiness{Warning: "after a restart or a failover the master may not find its group: " + strings.Join(own, ", ")}
	}
	return FailoverReadiness{}
}

// couldWin reports whether the sender of a poll would get enough answers in an election without this master.
func (m *Machine) couldWin(candidate *Message) bool {
	l := m.leading
	answers := func(id string) bool {
		return l.isThere(id, m.now) && l.follower(id).last.mayVote() && candidate.Unreached[id] == ""
	}
	return m.state.Group.hasVoters(answers)
}

// describeUnreached says which of the members that are there a server does not reach.
func (m *Machine) describeUnreached(who string, reasons map[string]string) (faults []string) {
	for _, mb := range m.state.Group.Members {
		if reason := reasons[mb.ID]; reason != "" && m.leading.isThere(mb.ID, m.now) {
			faults = append(faults, fmt.Sprintf("%s does not reach %s (%s)", who, mb.At, reason))
		}
	}
	return faults
}

// removalStep names the step that makes an election possible again, if members are away.
func (m *Machine) removalStep() string {
	away := m.away()
	if len(away) > 0 && !m.state.Group.HasWitness() && len(m.state.Group.Members)-len(away) <= m.cfg.K {
		return ". Start the missing members, or add replicas"
	}
	return m.forgetStep(away)
}
