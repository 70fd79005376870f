package sentinel

// What the servers with min-sync-replicas say about their group, as of their last INFO. No decision of a Sentinel depends on this file.

// groupWarning returns the sync_warning of the master's group, and whether no election could succeed without the master. The master
// knows that best. While it is down its last INFO is outdated, and an election is possible if a replica that answers says so.
func (w *Watch) groupWarning() (warning string, noElection bool) {
	master := w.master
	if !master.promises || master.health.downSince == 0 {
		return master.syncWarning, master.noElection
	}
	warning = "no replica with min-sync-replicas answers"
	for _, n := range w.replicas {
		if !n.promises || n.health.downSince != 0 {
			continue
		}
		if !n.noElection {
			return n.syncWarning, false
		}
		warning = n.syncWarning
	}
	return warning, true
}

// groupRemarks returns the sentences that CKQUORUM adds about the master's group, and whether the group rules a failover out.
//
// COMPAT: sentinel-quorum-sync: Redis has no min-sync-replicas, and counts only Sentinels.
func (w *Watch) groupRemarks() (remarks []string, noElection bool) {
	warning, noElection := w.groupWarning()
	switch {
	case noElection:
		remarks = append(remarks, "No election among the members of min-sync-replicas could succeed without the master: "+warning)
	case warning != "":
		remarks = append(remarks, "Warning about min-sync-replicas: "+warning)
	}
	switch master := w.master; {
	case master.promises && master.health.downSince != 0:
		remarks = append(remarks, "The promise of min-sync-replicas does not hold: the master is down")
	case master.promiseTrouble != "":
		remarks = append(remarks, "The promise of min-sync-replicas does not hold: "+master.promiseTrouble)
	}
	return remarks, noElection
}
