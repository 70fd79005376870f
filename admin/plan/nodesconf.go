package plan

import (
	"fmt"
	"strings"

	"kvorum/base/slot"
)

// Founder is a node of a cluster that has not started yet.
type Founder struct {
	ID, Address string
	BusPort     int
}

// NodesConf returns the nodes.conf of the node with the ID self, for a program that makes the directories of all nodes on one host. Such a
// cluster is complete when it starts, and needs no bootstrap. The first nodes are the masters, and the others follow them in turn.
func NodesConf(self string, nodes []Founder, masters int) string {
	var b strings.Builder
	for i, n := range nodes {
		shard := i % masters
		flags, master, slots := "slave", nodes[shard].ID, ""
		if i < masters {
			flags, master, slots = "master", "-", fmt.Sprintf(" %d-%d", shard*slot.Count/masters, (shard+1)*slot.Count/masters-1)
		}
		if n.ID == self {
			flags = "myself," + flags
		}
		fmt.Fprintf(&b, "%s %s@%d,,shard-id=%s %s %s 0 0 %d connected%s\n", n.ID, n.Address, n.BusPort, nodes[shard].ID, flags, master, shard+1, slots)
	}
	return fmt.Sprintf("%svars currentEpoch %d lastVoteEpoch 0\n", &b, masters)
}
