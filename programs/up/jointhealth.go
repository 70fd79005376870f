package up

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Each node may find itself healthy while the deployment is not: a former master knows nothing of its successor.

// jointTrouble returns what is wrong although no single node has a trouble for it, or "".
func (r *run) jointTrouble() string { return cmp.Or(r.sentinelTrouble(), r.lastingTrouble()) }

// sentinelTrouble says where the Sentinels and the servers disagree about the master. The Sentinels end this by themselves, so a start
// waits for it.
func (r *run) sentinelTrouble() string {
	for _, s := range r.nodes {
		if s.role != isSentinel || silent(&s.seen) {
			continue
		}
		if named := r.nodeAt(s.seen.master); named != nil && named.seen.master != 0 { // an election may have gone to another member
			return fmt.Sprintf("%d sends clients to %d, which is not the master", s.port, named.port)
		}
		for _, n := range r.nodes {
			if n.servesAsMaster() && n.port != s.seen.master {
				return fmt.Sprintf("%d runs as a master, but Sentinel %d sends clients to %d", n.port, s.port, s.seen.master)
			}
		}
	}
	return ""
}

// lastingTrouble returns a trouble that may need an operator, so that a start does not wait for its end; or "".
func (r *run) lastingTrouble() string {
	masters := slices.DeleteFunc(slices.Clone(r.nodes), func(n *node) bool { return r.d.Kind != replication || !n.servesAsMaster() || n.isRemoved() })
	if len(masters) > 1 {
		var ports []string
		for _, n := range masters {
			ports = append(ports, n.name())
		}
		return "several servers accept writes as masters: " + strings.Join(ports, ", ")
	}
	for _, n := range r.nodes {
		if n.seen.unsaved {
			return fmt.Sprintf("%d cannot save its data: see its log file", n.port)
		}
	}
	return ""
}
