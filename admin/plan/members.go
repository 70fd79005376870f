package plan

import (
	"slices"

	"kvorum/base/num"
)

// NewReplica returns the risks of a server as a replica of master. automatic says that Sentinels or a cluster may promote it, which they
// do without any plan.
func NewReplica(added, master *Server, automatic bool) (fs Findings) {
	if synchronous(master) && !synchronous(added) {
		fs.add("risk.add.outsider", added.Address)
	}
	if added.Group.Size > 1 && added.Group.Name != master.Group.Name && !added.Clustered { // CLUSTER REPLICATE leaves the group
		fs.add("risk.add.group", added.Address)
	}
	fs.lacksCapacity(added, master)
	if automatic {
		fs.weakerPersistence(added, master)
	}
	return fs
}

// lacksCapacity finds that a replica lacks the memory or the databases for the data of master.
func (fs *Findings) lacksCapacity(added, master *Server) {
	used, limit := master.Memory.At(added.Memory), added.Memory.Max
	alike := limit == master.Memory.Max && added.Memory.Policy == master.Memory.Policy && used == master.Memory.Used
	if limit > 0 && limit <= used && !alike {
		fs.add("risk.maxmemory.replica", added.Address, num.HumanBytes(used), num.HumanBytes(limit))
	}
	if added.Clustered && master.Settings.ClusterDatabases > max(added.Settings.ClusterDatabases, 1) {
		fs.add("risk.add.databases", added.Address, master.Address)
	}
}

// Removal returns what a shard loses with one of its servers, which may be the master itself.
func Removal(gone, master *Server, inCluster bool) (fs Findings) {
	if inCluster && gone == master && len(gone.Followers) > 0 {
		fs.add(ReplicasReassigned, addresses(gone.Followers))
	}
	if gone.Silent || !slices.Contains(master.Followers, gone) {
		return fs
	}

	if gone.Site.IsStandby() {
		if len(where(master.Followers, func(s *Server) bool { return s.Site.IsStandby() })) == 1 {
			fs.add("risk.site.last", master.Address)
		}
		fs.add(ReplicaReset, gone.Address)
		if !master.alive() && len(where(master.Followers, reachable)) == 1 {
			fs.add("risk.reset.last", gone.Address, master.Address)
		}
		return fs
	}

	last := len(where(master.Followers, counts)) == 1
	serves := !inCluster || master.Slots > 0
	if last && serves {
		fs.add("risk.last.replica", master.Address)
	}
	if master.alive() && serves {
		others := without(master.linked(), gone)
		fs.fewReplicas(master, others)
		fs.noSpare(master, others)
	}
	if inCluster {
		fs.add(ReplicaReset, gone.Address)
	}
	if inCluster && last && !master.alive() {
		fs.add("risk.reset.last", gone.Address, master.Address)
	}
	return fs
}

// noSpare finds that a master needs all the replicas that it is about to have.
func (fs *Findings) noSpare(master *Server, replicas []*Server) {
	switch members := len(where(replicas, synchronous)); {
	case members > 0 && members == master.Settings.MinSyncReplicas:
		fs.add("risk.no.spare", master.Address, members)
	case len(replicas) > 0 && len(replicas) == master.Settings.MinReplicasToWrite:
		fs.add("risk.no.spare", master.Address, len(replicas))
	}
}
