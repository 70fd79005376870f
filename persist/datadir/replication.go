package datadir

import "kvorum/base/lineage"

// Replication is what a server remembers of its place in replication.
type Replication struct {
	Identity lineage.Identity `json:"identity,omitzero"`
	// Position has the replication IDs of the data in memory. Its offset is only a lower bound unless Stopped is set.
	Position lineage.Position `json:"position,omitzero"`
	// Stopped says that the server has shut down in order, with or without saving.
	Stopped bool `json:"stopped,omitempty"`
	// Replicas are the addresses of the last replicas of a master. They may have more of its stream than its files.
	Replicas []string `json:"replicas,omitempty"`
	// Watched is the address of a replica's master if Sentinels monitor them.
	Watched string `json:"watched,omitempty"`
	// Role is nil unless a failover has given the server another role than its configuration says.
	Role *Role `json:"role,omitempty"`
	// Resigned is the stream of a remembered master that has taken its configured role, until it has replicated from that master.
	Resigned lineage.Position `json:"resigned,omitzero"`
	// Address is where its master or its replicas last knew the server.
	Address string `json:"address,omitempty"`
	// Runs are the run IDs of the last starts from this directory, the newest last. Together they are the server's ID. A constant one
	// would stay the same in two servers after an unnoticed copy.
	Runs []string `json:"runs,omitempty"`
}

// Role is a role that differs from the configured one. An address is HOST:PORT, and "" stands for the role of a master.
type Role struct {
	Master     string `json:"master"`
	Configured string `json:"configured"` // the role counts only while replicaof has this value
}

// needsRecord reports whether even a server without data files has something to remember.
func (r *Replication) needsRecord() bool {
	return len(r.Replicas) > 0 || r.Role != nil || r.Resigned.Known()
}
