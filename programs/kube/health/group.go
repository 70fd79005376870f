package health

import (
	"errors"
	"os"
	"slices"
	"time"

	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
)

// Readiness of a server with min-sync-replicas whose INFO says sync_promise:broken.
//
// Such a server needs other members before it can serve: a new master needs replicas, and an election after a restart of all
// needs all. A stateful set with the policy OrderedReady starts or updates a pod only when the pods before it are ready. So each would
// wait for the other, and the policy of an existing set cannot be changed. There, and only there, waiting for a member counts as ready.

// OrderedVariable is the variable that is not empty where the next server starts only when this one is ready. The chart sets it.
const OrderedVariable = "KVORUM_ORDERED_START"

// peerAnswerMax is how long all other members together may take to answer. A probe must end before its own timeout.
const peerAnswerMax = answerMax * 2 / 3

// foundingSeconds is for how long a master without members may be one that has lost its disk. By then its group has found it.
const foundingSeconds = 5

// survey is what a server whose promise is broken, and the servers that it depends on, say about themselves.
type survey struct {
	info     nodeinfo.Status
	isMember bool
	others   []nodeinfo.Peer   // the other members of its group, or of its master's group if it knows none
	answers  []nodeinfo.Status // of others; zero for those that do not answer
	ofMaster nodeinfo.Status   // zero if the server is a master, or its master does not answer
}

// survey asks the master of a server, and the members of its group.
func (n Note) survey(info nodeinfo.Status) *survey {
	s, late := &survey{info: info}, time.Now().Add(peerAnswerMax)
	s.others, s.isMember = otherMembers(info, info.Group.MemberID)
	if info.IsMaster() {
		s.answers = n.askAll(s.others, late)
		return s
	}
	answers := n.askAll(append(s.others, masterOf(info)), late)
	s.answers, s.ofMaster = answers[:len(s.others)], answers[len(s.others)]
	if info.Group.Size == 0 {
		s.others, _ = otherMembers(s.ofMaster, info.Group.MemberID)
		s.answers = n.askAll(s.others, late)
	}
	return s
}

// groupTrouble returns an error if a server whose promise is broken should get no clients.
func (s *survey) groupTrouble(c *wire.Conn) error {
	info := s.info
	reason := info.Group.Reason
	if info.IsMaster() {
		if info.Clustered && nodeServes(c) {
			return nil
		}
		return errors.New("the master cannot commit writes: " + reason)
	}
	// A replica outside the group may stay there for good, as that of a replica or of a master without the setting. Only its link counts.
	if !s.isMember && !s.isJoining() && !s.replacesMember() {
		return nil
	}
	return errors.New("the server does not count for min-sync-replicas: " + reason)
}

// isJoining reports whether a replica that is no member is to become one, because its master leads its group. A rolling restart must
// wait for that: until then its data count in no election.
func (s *survey) isJoining() bool {
	return s.info.Group.Size > 0 && s.ofMaster.IsMaster() && s.ofMaster.Group.Name == s.info.Group.Name
}

// replacesMember reports whether a server that is no member answers at the address of one. It has lost its disk, and will be admitted
// again, whichever server its configuration names as its master.
func (s *survey) replacesMember() bool {
	return slices.ContainsFunc(s.answers, func(a nodeinfo.Status) bool { return a.Group.MemberID == s.info.Group.MemberID })
}

// masterOf returns the master of a replica.
func masterOf(info nodeinfo.Status) nodeinfo.Peer {
	return nodeinfo.Peer{Host: info.Link.Host, Port: info.Link.Port}
}

// nodeServes reports whether a master of a cluster does its work although its promise is broken: it has no slots yet, and gets replicas
// only when it is ready, or the trouble concerns only slots whose migration was interrupted.
func nodeServes(c *wire.Conn) bool {
	_, _ = c.Do(client.SetName(client.HealthName)...) // a broken connection fails the next command, too
	nodes, err := topology.AskNodes(c.Do)
	if err != nil {
		return false
	}
	if own := nodes.Myself(); own != nil && own.Slots.Len() == 0 {
		return true
	}
	_, err = c.Do("DBSIZE") // a master that commits nothing refuses all commands with data
	return err == nil
}

// otherMembers returns the members that INFO lists but for the one with an ID, and whether that one is listed.
func otherMembers(info nodeinfo.Status, id string) (others []nodeinfo.Peer, isMember bool) {
	for _, member := range info.Group.Members {
		if member.ID == id {
			isMember = true
		} else {
			others = append(others, member)
		}
	}
	return others, isMember
}

// awaited names who must start before the server can serve, if servers start one after the other. "": nobody.
func (s *survey) awaited() string {
	info := s.info
	if os.Getenv(OrderedVariable) == "" || info.Link.Syncing {
		return ""
	}
	hasMaster, masterCommits := s.ofMaster.IsMaster(), s.ofMaster.Group.Holds
	switch {
	case info.IsMaster() && len(s.others) < info.Group.Needed:
		if info.UptimeSec < foundingSeconds {
			return ""
		}
		return "its replicas"
	case !s.isMember && s.isJoining() && !masterCommits && info.Link.Up:
		return s.firstMissing() // the master cannot admit it without the members that it has
	case hasMaster && (!s.isMember || masterCommits):
		return "" // the replica catches up without anybody else, and a rolling update must wait for that
	case !s.isMember && len(s.others) == 0:
		return "the members of its master's group"
	}
	return s.firstMissing()
}

// firstMissing returns the address of the first member that does not answer, or at whose address another server does. "": all are there.
// A server that is no member may have lost its disk, so it does not wait for one that runs under a new ID: that could be itself.
// For the same reason no server waits for the former ID at its own address.
func (s *survey) firstMissing() string {
	for i, p := range s.others {
		if id := s.answers[i].Group.MemberID; id != p.ID && id != s.info.Group.MemberID && (s.isMember || id == "") {
			return p.Address()
		}
	}
	return ""
}

// awaitsElection reports whether a server is in a group without a master. It refuses replicas that lack the setting until that has one.
func (n Note) awaitsElection(p nodeinfo.Peer) bool {
	info := n.askAll([]nodeinfo.Peer{p}, time.Now().Add(peerAnswerMax/2))[0]
	return info.Group.Broken() && info.IsReplica() && !info.Link.Up
}

// askAll returns INFO replication of each server, zero for those that do not answer in time. topology.AskAll would wait for them.
func (n Note) askAll(peers []nodeinfo.Peer, until time.Time) []nodeinfo.Status {
	type answer struct {
		index int
		info  nodeinfo.Status
	}
	arrived := make(chan answer, len(peers))
	for i, p := range peers {
		go func() { arrived <- answer{i, n.askPeer(p)} }()
	}
	answers, late := make([]nodeinfo.Status, len(peers)), time.After(time.Until(until))
	for range peers {
		select {
		case a := <-arrived:
			answers[a.index] = a.info
		case <-late:
			return answers
		}
	}
	return answers
}

// askPeer returns INFO replication of another server, or the zero value. The members of a group have the same password and the same CA.
func (n Note) askPeer(p nodeinfo.Peer) nodeinfo.Status {
	access := n.Access
	access.Port = p.Port
	info, _ := client.AskStatus(access.At(p.Host), "replication")
	return info
}
