package admin

import (
	"slices"
	"time"

	"kvorum/client"
)

// formWaitMax is how long new groups with min-sync-replicas may take to form: more than repl-diskless-sync-delay, 5 s.
const formWaitMax = 15 * time.Second

// awaitGroups waits while a master with slots and replicas commits no writes, as in a new cluster. It then does what checkGroups does.
func (s *session) awaitGroups() error {
	forming := func(n *node) bool {
		if n.Slots.Len() == 0 || n.replicas == 0 {
			return false
		}
		info, err := client.AskClusterStatus(n.do)
		return err == nil && info.Group.Broken()
	}
	s.poll(formWaitMax, func() bool { return !slices.ContainsFunc(s.masters(), forming) })
	return s.checkGroups()
}

// checkGroups prints what the nodes with min-sync-replicas say about their groups. It returns errFailed if a master with slots cannot
// commit writes. Everything else is a warning, because clients are served.
func (s *session) checkGroups() (failed error) {
	holding := 0 // masters whose promise holds
	troubled := false
	for _, n := range s.nodes {
		info, err := client.AskClusterStatus(n.do)
		if err != nil {
			continue // the user may lack the permission, and the checks before have reported nodes that do not answer
		}
		isMaster := n.MasterID == ""
		broken, reason := info.Group.Broken(), info.Group.Reason
		switch {
		case !broken:
		case !isMaster:
			s.warn("[WARNING] Replica %s does not count for min-sync-replicas: %s\n", n.address(), reason)
		case n.Slots.Len() == 0:
			s.warn("[WARNING] Master %s has no slots, and could not commit writes: %s\n", n.address(), reason)
		default:
			s.bad("[ERR] Master %s cannot keep the durability guarantee of min-sync-replicas: %s\n", n.address(), reason)
			failed = errFailed
		}
		warning := info.Group.Warning
		switch {
		case warning == "" || !isMaster && s.byID(n.MasterID) != nil: // a master that answers speaks for its group
		case info.Group.NoFailover:
			s.warn("[WARNING] The group of %s could not elect a new master: %s\n", n.address(), warning)
		default:
			s.warn("[WARNING] The group of %s has a warning about min-sync-replicas: %s\n", n.address(), warning)
		}
		troubled = troubled || broken || warning != ""
		if isMaster && info.Group.Holds {
			holding++
		}
	}
	if holding > 0 && !troubled {
		s.good("[OK] The durability guarantee of min-sync-replicas holds in %d of %d shards.\n", holding, len(s.masters()))
	}
	return failed
}
