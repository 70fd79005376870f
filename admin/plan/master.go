package plan

import (
	"maps"
	"slices"
	"strings"
)

// These checks ask whether a server is fit to be the master of some data, be it after a failover or a slot migration.

// weakerPersistence finds that one of the holders of the data persists them better.
func (fs *Findings) weakerPersistence(master *Server, holders ...*Server) {
	own := master.Settings.Durability
	better := where(holders, func(s *Server) bool { return s.Settings.Durability > own })
	if own != UnknownDurability && len(better) > 0 {
		fs.add(WeakerPersistence, master.Address, better[0].Address)
	}
}

// fewReplicas finds that a master needs more replicas for writes than it is about to have.
func (fs *Findings) fewReplicas(master *Server, replicas []*Server) {
	switch members := len(where(replicas, synchronous)); {
	case members < master.Settings.MinSyncReplicas:
		fs.add("risk.replicas", master.Address, members)
	case len(replicas) < master.Settings.MinReplicasToWrite:
		fs.add("risk.replicas", master.Address, len(replicas))
	}
}

// missingUsers finds the ACL users of source that are missing or different on the servers that may get its clients. Users are not
// replicated, and do not migrate with slots.
func (fs *Findings) missingUsers(source *Server, targets []*Server) {
	var unknown []*Server
	for _, target := range targets {
		if source.Users == nil || target.Users == nil {
			unknown = append(unknown, target)
			continue
		}
		sameVersion := source.Product == target.Product && source.Version == target.Version
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(source.Users)), func(name string) bool {
			return sameRules(source.Users[name], target.Users[name], sameVersion)
		})
		if len(names) > 0 {
			fs.add("risk.users", source.Address, target.Address, strings.Join(names, ", "))
		}
	}
	if unknown != nil {
		fs.add("risk.users.unknown", source.Address, addresses(unknown))
	}
}

// sameRules reports whether two servers describe a user alike. Versions differ in how they print the same command permissions, and in
// whether they print defaults, so between versions only the state, passwords, keys and channels are compared.
func sameRules(a, b []string, sameVersion bool) bool {
	ignored := func(rule string) bool {
		isDefault := rule == "sanitize-payload" || rule == "resetchannels" || rule == "alldbs"
		isCommand := rule[0] == '+' || rule[0] == '-'
		return isDefault || (isCommand && !sameVersion)
	}
	return slices.Equal(slices.DeleteFunc(slices.Clone(a), ignored), slices.DeleteFunc(slices.Clone(b), ignored))
}
