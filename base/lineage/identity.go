package lineage

import "slices"

// Identity says to which deployment a server's data belong, like the system identifier of PostgreSQL. A master makes up the ID, its
// replicas inherit it, and each records it in its data directory. Failovers, restarts, FLUSHALL and restores do not change it.
// Redis, Valkey and their replicas have the zero value.
type Identity struct {
	Dataset string `json:"dataset,omitempty"`
	// Former is the dataset ID that the server had before it first replicated the present one, as in a migration by REPLICAOF.
	Former string `json:"former,omitempty"`
	// Established says that the server has started with recorded data of this ID, or has got them from a master. Otherwise it has
	// started empty or without a record, and may be the replacement of any server.
	Established bool `json:"-"`
}

// ForeignTo reports whether a server is known to belong to none of some datasets. Empty IDs are ignored; without any, it cannot be told.
func (i Identity) ForeignTo(datasets ...string) bool {
	known := slices.ContainsFunc(datasets, func(id string) bool { return id != "" })
	member := slices.ContainsFunc(datasets, func(id string) bool { return id != "" && (id == i.Dataset || id == i.Former) })
	return i.Established && known && !member
}
