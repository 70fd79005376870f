package health

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/programs/manager/plan"
	"kvorum/programs/manager/wire"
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

// groupTrouble returns an error if a server whose promise is broken should get no clients.
func (n Note) groupTrouble(c *wire.Conn, info client.Info) error {
	reason := info["sync_promise_reason"]
	if info["role"] == "master" {
		if info["cluster_enabled"] == "1" && nodeServes(c) {
			return nil
		}
		return errors.New("the master cannot commit writes: " + reason)
	}
	// A replica outside the group may stay there for good, as that of a replica or of a master without the setting. Only its link counts.
	if _, isMember := otherMembers(info); !isMember && !isJoining(info, n.askAll([]peer{masterOf(info)})[0]) {
		return nil
	}
	return errors.New("the server does not count for min-sync-replicas: " + reason)
}

// isJoining reports whether a replica that is no member is to become one, because its master leads its group. A rolling restart must
// wait for that: until then its data count in no election.
func isJoining(info, ofMaster client.Info) bool {
	return info.Number("sync_members") > 0 && ofMaster["role"] == "master" && ofMaster["sync_group"] == info["sync_group"]
}

// masterOf returns the master of a replica.
func masterOf(info client.Info) peer {
	return peer{host: info["master_host"], port: int(info.Number("master_port"))}
}

// nodeServes reports whether a master of a cluster does its work although its promise is broken: it has no slots yet, and gets replicas
// only when it is ready, or the trouble concerns only slots whose migration was interrupted.
func nodeServes(c *wire.Conn) bool {
	text, err := c.Text("CLUSTER", "NODES")
	if err != nil {
		return false
	}
	nodes, err := plan.ParseNodes(text)
	if err != nil {
		return false
	}
	if slices.ContainsFunc(nodes, func(n plan.Node) bool { return n.Is("myself") && n.Slots.Len() == 0 }) {
		return true
	}
	_, err = c.Do("DBSIZE") // a master that commits nothing refuses all commands with data
	return err == nil
}

// peer is another server.
type peer struct {
	id   string // its sync_id; "" for a master that is known only by its address
	host string
	port int
}

func (p peer) address() string { return client.Address(p.host, p.port) }

// otherMembers returns the other members of a server's group, and whether the server itself is one.
func otherMembers(info client.Info) (others []peer, isMember bool) {
	for i := range int(info.Number("sync_members")) {
		fields := client.Info{} // sync_member0:id=ID,ip=HOST,port=PORT,...
		for pair := range strings.SplitSeq(info["sync_member"+strconv.Itoa(i)], ",") {
			name, value, _ := strings.Cut(pair, "=")
			fields[name] = value
		}
		if fields["id"] == info["sync_id"] {
			isMember = true
		} else {
			others = append(others, peer{fields["id"], fields["ip"], int(fields.Number("port"))})
		}
	}
	return others, isMember
}

// awaited names who must start before the server can serve, if servers start one after the other. "": nobody.
func (n Note) awaited(info client.Info) string {
	if os.Getenv(OrderedVariable) == "" || info["master_sync_in_progress"] == "1" {
		return ""
	}
	others, isMember := otherMembers(info)
	if info["role"] == "master" {
		if len(others) < int(info.Number("sync_replicas_needed")) {
			return "its replicas"
		}
		return firstMissing(others, n.askAll(others))
	}
	answers := n.askAll(append(others, masterOf(info)))
	ofMaster := answers[len(others)]
	switch hasMaster := ofMaster["role"] == "master"; {
	case !isMember && isJoining(info, ofMaster) && ofMaster["sync_promise"] != "holds" && info["master_link_status"] == "up":
		return firstMissing(others, answers) // the master cannot admit it without the members that it has
	case hasMaster && (!isMember || ofMaster["sync_promise"] == "holds"):
		return "" // the replica catches up without anybody else, and a rolling update must wait for that
	case !isMember:
		return "the members of its master's group"
	}
	return firstMissing(others, answers)
}

// firstMissing returns the address of the first member that does not answer, or at whose address another server does. "": all are there.
func firstMissing(members []peer, answers []client.Info) string {
	for i, p := range members {
		if answers[i]["sync_id"] != p.id {
			return p.address()
		}
	}
	return ""
}

// askAll returns INFO replication of each server, nil for those that do not answer within peerAnswerMax.
func (n Note) askAll(peers []peer) []client.Info {
	type answer struct {
		index int
		info  client.Info
	}
	arrived := make(chan answer, len(peers))
	for i, p := range peers {
		go func() { arrived <- answer{i, n.askPeer(p)} }()
	}
	answers, late := make([]client.Info, len(peers)), time.After(peerAnswerMax)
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

// askPeer returns INFO replication of another server, or nil. The members of a group have the same password and the same CA.
func (n Note) askPeer(p peer) client.Info {
	access := n.Access
	access.Port = p.port
	c, err := access.Dial(p.host)
	if err != nil {
		return nil
	}
	defer c.Close()
	text, err := c.Text("INFO", "replication")
	if err != nil {
		return nil
	}
	return client.ParseInfo(text)
}
