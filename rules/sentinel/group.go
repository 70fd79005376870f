package sentinel

import "fmt"

// What the servers with min-sync-replicas say about their group, as of their last INFO. No decision of a Sentinel depends on this file.

// groupWarning returns the sync_warning of the master's group, and whether no election could succeed without the master. While the
// master is down its last INFO is outdated, and so is what replicas repeat of it. Then the Sentinel counts the replicas that answer.
func (w *Watch) groupWarning() (warning string, noElection bool) {
	master := w.master
	if !master.syncEnabled || master.health.downSince == 0 {
		return master.syncWarning, master.noElection
	}
	answering := 0
	for _, n := range w.replicas {
		if n.syncEnabled && n.health.downSince == 0 {
			if n.hasWitness && n.noElection { // only the replica knows whether the witness answers, and has it marked
				return n.syncWarning, true
			}
			answering++
		}
	}
	if voters := master.members - master.needed; answering < voters {
		return fmt.Sprintf("an election needs %d of the %d members, and this Sentinel reaches %d. Start the missing members", voters, master.members, answering), true
	}
	return "", false
}

// groupRemarks returns the sentences that CKQUORUM adds about the master's group, and whether the group rules a failover out.
//
// COMPAT: sentinel-quorum-sync: Redis has no min-sync-replicas, and counts only Sentinels.
func (w *Watch) groupRemarks() (remarks []string, noElection bool) {
	warning, noElection := w.groupWarning()
	switch {
	case noElection:
		remarks = append(remarks, "The min-sync-replicas group could not fail over: "+warning)
	case warning != "":
		remarks = append(remarks, "Warning about min-sync-replicas: "+warning)
	}
	switch master := w.master; {
	case master.syncEnabled && master.health.downSince != 0:
		remarks = append(remarks, "The durability guarantee of min-sync-replicas does not hold: the master is down")
	case master.promiseTrouble != "":
		remarks = append(remarks, "The durability guarantee of min-sync-replicas does not hold: "+master.promiseTrouble)
	}
	return remarks, noElection
}
