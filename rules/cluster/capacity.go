package cluster

import (
	"slices"

	"kvorum/base/nodeinfo"
	"kvorum/rules/cluster/bus"
)

// Each node tells its maxmemory, and each replica whether it is too small for its master's data. Memory usage stays off the bus: a
// change of a bus.Placement postpones the spreading of the masters.

func (m *Machine) isTooSmall() bool {
	master := m.self.master
	own := nodeinfo.Memory{Used: m.server.MemoryBytes, Max: m.settings.MaxMemory}
	return master != nil && master.placement.Is(bus.Placed) && own.TooSmall(master.placement.MaxMemory)
}

// largerSuccessor returns the successor to ask before the first one if that is too small, or nil. It may lag: the others are still
// asked if it does not catch up. It is on this master's host, which may be about to reboot, only if the first one is, too.
func (m *Machine) largerSuccessor(successors []*Node) *Node {
	if len(successors) == 0 || !successors[0].placement.Is(bus.TooSmall) {
		return nil
	}
	layout := m.Layout()
	isLocal := func(n *Node) bool {
		own, other := layout.ByID(m.self.idText()), layout.ByID(n.idText())
		return own != nil && other != nil && own.Host == other.Host
	}
	for _, n := range successors {
		p := layout.ByID(n.idText())
		if p == nil || p.Down || p.Ineligible || p.TooSmall {
			continue
		}
		if !isLocal(n) || isLocal(successors[0]) {
			return n
		}
	}
	return nil
}

// putFirst moves a node to the front of a list, if it is in it.
func putFirst(list []*Node, n *Node) []*Node {
	if at := slices.Index(list, n); at > 0 {
		return slices.Insert(slices.Delete(list, at, at+1), 0, n)
	}
	return list
}
