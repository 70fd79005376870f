package quorum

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

// start begins the work of a server that has loaded its data.
func (m *Machine) start(master Address) {
	m.startedAt, m.ticked, m.startedWith = m.now, m.now, master
	switch {
	case !m.on() && m.bound():
		m.warn("This server was in a group with min-sync-replicas, and has started with min-sync-replicas 0. It leaves the group.")
		m.quit(func(Address) {})
	case !m.on():
	case !m.bound():
		m.begin(master, true)
	default:
		m.resume(master)
	}
}

// resume begins the work of a member.
func (m *Machine) resume(master Address) {
	s := &m.state
	m.data.reached, m.data.complete = m.loaded(), !m.keeps(doubtRestart)
	wasMaster, alone := s.Term.Epoch.By == s.ID, len(s.Group.Members) == 1
	if s.Restored || wasMaster && alone && master == s.StartedWith && !m.cfg.Cluster {
		master = Address{} // the line is from before the restore, or from before this server took over
	}
	m.following = following{master: master, heir: master == Address{}, volunteers: wasMaster && !alone, heardAt: m.now}
	if own := s.Group.member(s.ID); own != nil && own.At.Host != "" && !alone {
		m.selfSurvey = m.ask(own.At, m.message(Survey))
	}
	m.stop(func() {
		if m.mayCampaign() {
			m.beginCampaign(campaign{polite: true})
		}
	})
}

// selfAnswered handles the answer from the address that the group knows for this server. A copy of a member's files must not act
// under its ID: acknowledgements and promises of the two would count as those of one. So the server has done nothing until now.
func (m *Machine) selfAnswered(e *Answered) {
	m.selfSurvey = 0
	if a := &e.Message; e.Reason == "" && a.ID == m.state.ID && a.Run != m.run {
		m.yieldID()
	}
}

// yieldID lets this server go on as a new one, because another process acts under its ID.
func (m *Machine) yieldID() {
	m.warn("Another server has the ID of this one, probably because its files were copied. This server takes a new ID.")
	m.endCampaign("another server has its ID")
	m.enlist(m.state.Group)
}

// enlist makes this server a newcomer to an existing group. Its data count for nothing there. It looks for the master, and holds an
// election if there is none.
func (m *Machine) enlist(g Group) {
	m.following = following{volunteers: true}
	m.stop(func() {
		m.data = data{catchUp: -1}
		m.state = State{ID: m.newID(), Group: g, Restored: m.state.Restored}
		m.save(m.state, nothing, nothing)
	})
}

// hasLostItsFile reports whether a poll shows that this master, which is alone in the group that it has founded, was the master of the
// sender's group before. The sender has found its master at this address, or has the history that this server has loaded.
func (m *Machine) hasLostItsFile(a *Message) bool {
	s, v := &m.state, &m.view
	switch {
	case a.Group.Name == "" || a.Group.Name == s.Group.Name || len(s.Group.Members) > 1 || len(a.Group.Members) < 2:
		return false
	case a.Group.Name == s.Left.Group || a.Data.History == v.History: // an operator has made it leave that group
		return false
	case m.leading.served && !v.Empty: // its keys may be newer than those of that group
		return false
	}
	return a.Again || v.Before != "" && v.Before == a.Term.History
}

// rejoin gives up the group that this server has founded, in which nothing was acknowledged, for the one that it has forgotten.
func (m *Machine) rejoin(a *Message) {
	m.warn("This server has started without its group file, and %s still belongs to the group whose master it was. It asks this group for the data.", a.At)
	m.endCampaign("it belongs to another group")
	m.hints = []Member{{ID: a.ID, At: a.At}}
	m.enlist(a.Group)
}
