package plan

import (
	"fmt"
	"slices"

	"kvorum/base/nodeinfo"
	"kvorum/base/num"
)

// ChooseSuccessor is ChooseReplica for a master that works, and waits for the replica to catch up. Then capacity for the data matters more
// than the offset.
func ChooseSuccessor[T any](o Occasion, master nodeinfo.Memory, replicas []T, status func(T) nodeinfo.Status) (best T, found bool) {
	best, found = ChooseReplica(o, replicas, status)
	if !found || !status(best).Memory.TooSmall(master.Max) {
		return best, found
	}
	first := status(best)
	largeEnough := slices.DeleteFunc(slices.Clone(replicas), func(r T) bool {
		s := status(r)
		outranked := s.Group.On != first.Group.On || (o == BySentinels && s.Link.Priority != first.Link.Priority)
		return outranked || !s.Link.Up || s.Memory.TooSmall(master.Max)
	})
	if other, ok := ChooseReplica(o, largeEnough, status); ok {
		return other, true
	}
	return best, true
}

// Restart has the maxmemory with which the servers of a host are about to restart, by port.
type Restart map[int]int64

// CheckSuccessor returns an error if a master that restarts would leave its data to a replica that is too small. If the master is about
// to get that limit too, the operator is lowering it on purpose.
func (r Restart) CheckSuccessor(port int, master nodeinfo.Memory, successor *Server) error {
	next, restarts := r[port]
	if !restarts || !successor.Memory.TooSmall(master.Max) || !successor.Memory.TooSmall(next) {
		return nil
	}
	return fmt.Errorf("%s would be promoted, and evict keys or reject writes: it has %s of data, and a maxmemory of %s. Raise its limit first",
		successor.Address, num.HumanBytes(successor.Memory.Counted()), num.HumanBytes(successor.Memory.Max))
}
