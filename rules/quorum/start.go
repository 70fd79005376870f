package quorum

import "slices"

// What a server concludes from its files and its configuration at a start. The group file counts more than the configuration,
// which may be as old as the first start.
//
//	group file            min-sync-replicas   the server
//	none, or no group     0                   has nothing to do with groups
//	none, or no group     1 or more           founds a group, or joins that of its master
//	of a group            not given           gets the value of the file (State.Setting)
//	of a group            0                   leaves the group
//	of a group            1 or more           asks whether it is a copy; then follows its master, or stands for election

// Setting returns the min-sync-replicas of the group, 0 if the state names no group.
func (s *State) Setting() int {
	if s.Group.Name == "" {
		return 0
	}
	return s.Group.newest().K
}

// isFounderOnly reports whether the server is the founder of a group that has never had another member. Nothing was acknowledged there, so it
// may leave for any master. A file without the field FounderOnly shows that by a group that has changed at elections only.
func (s *State) isFounderOnly() bool {
	return len(s.Group.Members) == 1 && (s.FounderOnly || s.Group.Version == s.Term.Epoch.Number)
}

// start begins the work of a server that has loaded its data.
func (m *Machine) start(master Address) {
	m.startedAt, m.ticked = m.now, m.now
	if m.on() {
		m.plain = m.state.Plain
	}
	switch {
	case m.cfg.Withdrawn && m.bound():
		m.notice(reasonWithdrawn)
		m.quit(func(Address) {})
	case !m.on() && m.bound():
		m.warn("This server was in a group with min-sync-replicas, and has started with min-sync-replicas 0. It leaves the group.")
		m.quit(func(Address) {})
	case !m.on():
		// The server has neither the setting nor a group.
	case !m.bound():
		m.begin(master, true)
	case m.state.Group.member(m.state.ID) != nil && m.isAnotherNode(&m.state.Group):
		m.warn("This server was a member of its group as another node of a cluster: it has lost its nodes.conf, or cluster-enabled. It starts without a group.")
		m.state = State{}
		m.begin(master, true)
	default:
		m.resume(master)
	}
}

// resume begins the work of a member.
func (m *Machine) resume(master Address) {
	s := &m.state
	m.data.reached, m.data.complete = m.loaded(), !m.keeps(doubtRestart)
	m.data.intact.holds = m.startsIntact()
	m.firstMaster = master
	wasMaster, alone := s.Term.Epoch.By == s.ID, len(s.Group.Members) == 1
	if s.Restored || wasMaster && alone && !s.isFounderOnly() && !m.cfg.Cluster {
		master = Address{} // the line is from before the restore, or from before the salvage that has left it the only copy
	}
	m.following = following{master: master, standsForElection: master == Address{}, volunteers: wasMaster && !alone, heardAt: m.now}
	if own := s.Group.member(s.ID); own != nil && own.At.Host != "" && !alone {
		m.selfQuery = m.ask(own.At, m.message(PreVote))
	}
	campaigns := func() {
		if m.mayCampaign() {
			m.beginCampaign(campaign{defersToLeader: true})
		}
	}
	m.restored = s.Restored
	m.stop(func() {
		if m.restored { // The mark holds for one start. Otherwise a restore that was given up would strike at any later reboot.
			m.save(m.state, campaigns, campaigns)
		} else {
			campaigns()
		}
	})
}

// selfAnswered handles the answer from the address that the group knows for this server. A copy of a member's files must not act
// under its ID: acknowledgements and promises of the two would count as those of one. So the server has done nothing until now.
func (m *Machine) selfAnswered(e *Answered) {
	m.selfQuery = 0
	if a := &e.Message; e.Reason == "" && a.ID == m.state.ID && a.Run != m.run {
		m.warn(reasonTwin)
		m.detach() // whether the copy is to be a member, its own configuration says
	}
}

const reasonTwin = "Another server has the ID of this one, probably because its files were copied. This server takes a new ID."

// yieldID lets this server go on as a new one, because another process acts under its ID. It is not known which of the two is the copy.
func (m *Machine) yieldID() {
	m.warn(reasonTwin)
	if m.restored || m.state.Moved {
		m.detach()
		return
	}
	m.endCampaign("another server has its ID")
	m.enlist(m.state.Group)
}

// cancelRestore gives way to a restore on another member. A second one would drop the writes that follow the first.
func (m *Machine) cancelRestore() {
	m.warn("A backup has been restored on another member, too. The group takes that one, and the restore on this server is canceled.")
	m.restored = false
}

// detach makes a new server of one with data that were restored or copied. The server is no member of the old group, and neither must
// replace the data of the other: it is a spare machine, or somebody rehearses a restore or looks into a backup.
func (m *Machine) detach() {
	m.warn("The dataset of this server was restored or copied, and the server is not a member of the group that its file names. It starts without a group.")
	m.endCampaign("it is not a member of the group")
	master := m.following.master
	switch {
	case m.restored && m.view.Replica: // a replica of a cluster cannot be a master on its own
		master = m.firstMaster
	case m.restored || m.following.redirected:
		master = Address{}
	}
	m.state = State{Left: Departure{Group: m.state.Group.Name}}
	m.begin(master, false)
}

// enlist makes this server a newcomer to an existing group. Its data count for nothing there. It looks for the master, and holds an
// election if there is none.
func (m *Machine) enlist(g Group) {
	m.following = following{volunteers: true}
	m.stop(func() {
		m.data = data{catchUp: -1}
		m.state = State{ID: m.newID(), Group: g}
		m.save(m.state, nothing, nothing)
	})
}

// mayHaveForgotten reports whether this master, which is alone in its group, may give that up for the group of a message's sender.
func (m *Machine) mayHaveForgotten(a *Message) bool {
	s, v := &m.state, &m.view
	switch {
	case m.leading == nil || len(s.Group.Members) > 1 || a.Group.Name == s.Group.Name || len(a.Group.Members) < 2:
		return false
	case a.Group.Name == s.Left.Group || a.Data.ReplID == v.ReplID: // an operator has made it leave that group
		return false
	case m.isAnotherNode(&a.Group):
		return false
	}
	return v.Empty || s.isFounderOnly() && !m.leading.served // else it has keys that it has acknowledged, with or without the setting
}

// hasLostItsFile reports whether a poll shows that this server was the master of the sender's group before. The sender has found
// its master at this address, or has the replication ID that this server has loaded.
func (m *Machine) hasLostItsFile(a *Message) bool {
	return m.mayHaveForgotten(a) && (a.Again || m.descendsFrom(a))
}

// descendsFrom reports whether the data that this server has loaded are a state of the group of a message's sender.
func (m *Machine) descendsFrom(a *Message) bool {
	known := func(id string) bool { return id != "" && (id == a.Term.ReplID || slices.Contains(a.ReplIDs, id)) }
	return known(m.view.Before) || known(m.state.Origin)
}

// listsAddress reports whether the group of a request's sender has a member at the address to which the request was sent.
func (a *Message) listsAddress() bool {
	return slices.ContainsFunc(a.Group.Members, func(mb Member) bool { return mb.At == a.You })
}

// standsIn reports whether a request is a probe for a member whose place this server should take. That member has lost its
// disk, and its configuration is from before a failover: it names a master that is a replica now, or none.
func (m *Machine) standsIn(a *Message) bool {
	switch {
	case !a.listsAddress() || a.Group.member(m.state.ID) != nil:
		return false
	case m.leading != nil:
		return m.mayHaveForgotten(a) && (m.view.Empty || m.descendsFrom(a))
	}
	return a.Standing == Leads && m.following.chained && a.Group.Name == m.state.Group.Name
}

// takePlace joins the group from which such a probe has come.
func (m *Machine) takePlace(a *Message) {
	if m.leading != nil {
		m.rejoin(a)
	} else {
		m.redirect(a.At)
	}
}

// claim says that another group looks for a member at the address of a founder whose keys are of unknown origin. The founder may be that
// member, with damaged files, or a new server that has got its address. So it keeps its keys, and admits no members: with these it would
// serve outdated data to the clients of the other group.
type claim struct {
	master  Address // master of the other group
	heardAt int64
}

// isClaimedBy reports whether a request is such a claim.
func (m *Machine) isClaimedBy(a *Message) bool {
	return a.listsAddress() && m.mayHaveForgotten(a) && (a.Standing == Leads || a.Standing == Follows)
}

func (m *Machine) noteClaim(a *Message) {
	master := a.Master
	if a.Standing == Leads {
		master = a.At
	}
	m.leading.claim = claim{master, m.now}
}

// isClaimed reports whether this master has heard a claim lately.
func (m *Machine) isClaimed() bool {
	c := &m.leading.claim
	return c.master != Address{} && m.now-c.heardAt <= probeMs+silenceMs
}

// rejoin gives up the group that this server has founded, in which nothing was acknowledged, for the one that it has forgotten.
func (m *Machine) rejoin(a *Message) {
	m.warn("This server has started without its group file, or with an old one, and %s belongs to the group that it was in. It asks this group for the data.", a.At)
	m.endCampaign("it belongs to another group")
	m.hints = []Member{{ID: a.ID, At: a.At}}
	m.enlist(a.Group)
}
