package quorum

import "strings"

// A server leaves its group when an operator says so: by min-sync-replicas 0, SYNCGROUP LEAVE, CLUSTER RESET, or a master outside of
// the group. It never uses its ID again, and keeps a Departure in its file and in its messages. So the others can tell it from a
// server that has lost its file:
//
//	a replica leaves    the master removes it at once, and needs its answer for nothing
//	the master leaves   its replicas leave, too, and go on following it. In a cluster, only those do whose master it is there (isImpostor)

// Departure says that a server has left a group.
type Departure struct {
	Group   string `json:"group"`
	ID      string `json:"id"`            // ID that the server had there
	Promise Epoch  `json:"promise"`       // its last promise
	Led     bool   `json:"led,omitempty"` // it was the master of that epoch, and had all its data
}

// quit leaves the group, and calls next with the server's master; zero: the server is a master, or wants to be one.
func (m *Machine) quit(next func(master Address)) {
	old, master := m.state, m.following.master
	if m.leading != nil {
		master = Address{}
	}
	s := State{Left: old.Left}
	if m.bound() && !old.isFounderOnly() {
		// A master that has stepped down leaves alone, unless its group was to go with it (validated).
		led := (m.leading != nil || m.following.foreign) && old.Promise == old.Term.Epoch && old.Promise.By == old.ID && m.data.complete
		s.Left = Departure{old.Group.Name, old.ID, old.Promise, led}
	}
	if s.Left != (Departure{}) || m.plain != "" {
		s.ID = m.newID()
	}
	m.restored = false
	const reason = "this server has left its group"
	m.endCampaign(reason)
	m.endLead(reason)
	m.data, m.following, m.probes = data{catchUp: -1}, following{}, nil
	gone := func() {
		m.state = s
		if old.Followed != (Address{}) {
			m.ask(old.Followed, m.message(PreVote))
		}
		next(master)
	}
	m.save(s, gone, gone)
}

// renew leaves the group, and goes on as a new server.
func (m *Machine) renew() { m.quit(func(master Address) { m.begin(master, false) }) }

// orderLeave handles Leave.
func (m *Machine) orderLeave(e Leave) {
	// A replica of a cluster may have won an election, and still wait for the slots. If it left as the master, the other members would
	// go on following it, and replicate the flush. As a replica it leaves alone, and gets another replication ID.
	if e.Flushes && m.leading != nil {
		m.stop(func() { m.orderLeave(e) })
		return
	}
	m.notice("This server leaves its group.")
	m.quit(func(master Address) {
		if e.Alone {
			master = Address{}
		}
		m.outcome(e.Call, "")
		m.chosen = master
		m.begin(master, false)
	})
}

// mustLeaveFor reports whether the answer of its master makes this server leave its group.
func (m *Machine) mustLeaveFor(e *Answered) bool {
	s, a := &m.state, &e.Message
	if !m.bound() || e.Reason != "" && !e.Refused || m.restored {
		return false
	}
	if !m.cfg.Cluster && a.Group.Name == s.Group.Name && a.Group.Shard != "" { // an earlier version has admitted this server
		return true
	}
	if a.Left.Group == s.Group.Name && a.Left.Led && a.Left.Promise.compare(s.Promise) >= 0 {
		return true
	}
	outside := e.Refused || a.Group.Name != s.Group.Name && a.Standing != Idle
	return outside && (s.isFounderOnly() || (m.following.foreign || m.inTransit()) && !m.isSameShard(a))
}

// validation is an operator's order to a master to follow another server. The master first asks that server, because it would leave the
// group without a master for one that no member may follow.
type validation struct {
	call  Call // request to the other server; 0: there is no such order
	order Follow
}

// hasNoGroups reports whether an answer has come from a server without the setting, or from Redis.
func hasNoGroups(e *Answered) bool {
	return e.Reason == "" && e.Message.Standing == Off || e.Refused && strings.HasPrefix(e.Reason, "ERR")
}

// validated carries the order out, or refuses it. A group without keys has nothing to lose, and goes with its master.
func (m *Machine) validated(e *Answered) {
	order := m.validation.order
	m.validation, order.Validate = validation{}, false
	switch {
	case m.leading == nil:
		// This server has lost its role meanwhile, and only a master refuses the order.
	case e.Message.Standing == Witnesses:
		m.outcome(order.Call, order.Master.String()+" is a witness, and has no data")
		return
	case hasNoGroups(e) && m.view.Empty:
		order.Foreign = true
	case hasNoGroups(e):
		m.outcome(order.Call, order.Master.String()+" has no min-sync-replicas, and its data would replace acknowledged writes. If that is "+
			"wanted, run CONFIG SET min-sync-replicas 0 here first")
		return
	case e.Refused:
		m.outcome(order.Call, order.Master.String()+" refuses the requests of a group ("+e.Reason+")")
		return
	}
	m.orderFollow(order)
}
