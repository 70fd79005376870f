package plan

import (
	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
)

// Occasion is the kind of failover for which a replica is chosen.
type Occasion uint8

// The occasions.
const (
	Planned     Occasion = iota // the master waits for the replica to catch up, so the replica's link must be up
	Forced                      // the replica may be promoted as it is
	BySentinels                 // the choice that Sentinels will make: by priority, then by offset
)

// ChooseReplica returns the replica to promote: a member of the min-sync-replicas group before others, then the one with the most data,
// then the first. It is no standby, and outside of a cluster it never has replica-priority 0.
// The caller leaves out replicas that do not answer.
func ChooseReplica[T any](o Occasion, replicas []T, status func(T) nodeinfo.Status) (best T, found bool) {
	for _, r := range replicas {
		if s := status(r); o.admits(s) && (!found || o.prefers(s, status(best))) {
			best, found = r, true
		}
	}
	return best, found
}

func (o Occasion) admits(s nodeinfo.Status) bool {
	unwanted := s.Link.Priority == 0 && !s.Clustered
	return !unwanted && !s.Site.IsStandby() && (o != Planned || s.Link.Up)
}

// prefers reports whether a is a better choice than b.
func (o Occasion) prefers(a, b nodeinfo.Status) bool {
	oneIsEmpty := (a.Keys() == 0) != (b.Keys() == 0)
	switch {
	case o == BySentinels && a.Link.Priority != b.Link.Priority:
		return a.Link.Priority < b.Link.Priority
	case o == BySentinels:
	case a.Group.On != b.Group.On:
		return a.Group.On
	case oneIsEmpty && (a.Link.Syncing || b.Link.Syncing): // a full resync drops the keys before it changes the offset
		return a.Keys() > 0
	case oneIsEmpty && !lineage.Compare(a.Position, b.Position).Related(): // their offsets count different streams
		return a.Keys() > 0
	}
	return a.Link.Offset > b.Link.Offset
}
