package survey

import "slices"

// Replication says whether the masters wait for their replicas. The dictionaries have a sentence for each value, under "replication.".
type Replication string

// The values of Replication.
const (
	Synchronous        Replication = "synchronous"
	Asynchronous       Replication = "asynchronous"
	MixedReplication   Replication = "mixed" // only some masters have min-sync-replicas
	NoReplication      Replication = "none"
	UnknownReplication Replication = "unknown"
)

// replication goes by the setting of each master, or by that of a replica if the master has never answered.
func (p *Overview) replication() Replication {
	var with, without, replicas int
	for _, g := range p.Holders() {
		servers := append([]string{g.Master}, g.Replicas...)
		at := slices.IndexFunc(servers, func(address string) bool { return p.Node(address).RunID != "" })
		switch {
		case at < 0:
		case p.Node(servers[at]).Promises:
			with++
		default:
			without++
		}
		replicas += len(g.Replicas)
	}
	switch {
	case with+without == 0:
		return UnknownReplication
	case without == 0:
		return Synchronous
	case with > 0:
		return MixedReplication
	case replicas == 0:
		return NoReplication
	}
	return Asynchronous
}
