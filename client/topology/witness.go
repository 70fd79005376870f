package topology

import (
	"fmt"
	"slices"

	"kvorum/base/nodeinfo"
	"kvorum/client"
)

// witnessSettled checks that a master with min-sync-witness counts on a witness that runs.
func witnessSettled(witnesses []Process, master surveyed, replicas int) error {
	group := master.Group
	if group.Witness.Port == 0 || len(witnesses) == 0 {
		return nil
	}
	isMember := false
	for _, p := range witnesses {
		info, err := client.AskStatus(p.call)
		if err != nil {
			return err
		}
		isMember = isMember || group.HasWitness() && info.Group.MemberID == group.Witness.ID
	}
	switch {
	case !isMember && replicas == 0: // it joins through both data servers, so waiting would not help
	case !isMember || !group.Witness.Online():
		return fmt.Errorf("the witness is not an online member of the group of %s: %s", master.Name, group.Warning)
	case !group.Holds:
		return fmt.Errorf("%s acknowledges no writes: %s", master.Name, group.Reason)
	case replicas > 0 && (group.NoFailover || group.Behind != ""):
		return fmt.Errorf("%s could not be replaced: %s", master.Name, group.Warning)
	}
	return nil
}

// isFull reports whether a group has a witness and a working replica. Further replicas are spares, which join when that one fails.
func isFull(group nodeinfo.Group, replicas []surveyed) bool {
	return group.HasWitness() && slices.ContainsFunc(replicas, func(r surveyed) bool { return isOnlineMember(group, r.Group.MemberID) })
}

func isOnlineMember(group nodeinfo.Group, id string) bool {
	return slices.ContainsFunc(group.Members, func(member nodeinfo.Peer) bool { return member.Online() && member.ID == id })
}
