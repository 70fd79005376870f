package cluster

import "slices"

// A master is off the bus while it loads its data, so its Machine does not hear of a failover. The server asks the replicas instead, and
// only the View shows the answer: nodes.conf changes when the bus has told the new epoch.

// ReplicaPlaces returns the replicas in this node's site, also those that were down when it last heard of them.
func (m *Machine) ReplicaPlaces() (places []*Place) {
	for _, r := range m.self.replicas {
		if !m.hides(r) {
			places = append(places, new(r.place()))
		}
	}
	return places
}

// ReplacedBy returns a View in which a former replica has the slots of this node, which serves nothing. For nil it returns v.
func (v *View) ReplacedBy(successor *Place) *View {
	if successor == nil {
		return v
	}
	next := v.Stop()
	next.Successor, next.parts, next.hasSlots = successor, new(parts), false
	for i, part := range v.parts {
		for _, r := range part {
			if r.Master == v.Self {
				r.Master = successor
				r.Replicas = slices.DeleteFunc(slices.Clone(r.Replicas), func(p *Place) bool { return p.ID == successor.ID })
			}
			next.parts[i] = append(next.parts[i], r)
		}
	}
	return next
}
