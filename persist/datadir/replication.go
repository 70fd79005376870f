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
}

// Role is a role that differs from the configured one. An address is HOST:PORT, and "" stands for the role of a master.
type Role struct {
	Master     string `json:"master"`
	Configured string `json:"configured"` // the role counts only while replicaof has this value
}

// needsRecord reports whether even a server without data files has something to remember.
func (r *Replication) needsRecord() bool { return len(r.Replicas) > 0 || r.Role != nil }
