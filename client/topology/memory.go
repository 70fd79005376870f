package topology

import "kvorum/client/topology/nodetable"

// Memory is what a Follower has learned and its seeds may no longer tell: they can be down, or retired. The Follower that replaces it, also
// in another process, goes on from there. A Memory is never changed, and its JSON must stay readable for later versions.
type Memory struct {
	Seeds []string `json:"seeds"` // Options.Seeds; what was learned from other seeds does not count

	Nodes     nodetable.Table `json:"nodes,omitempty"`     // newest table of a cluster
	ByName    bool            `json:"by_name,omitempty"`   // that cluster wants clients to use host names
	Masters   []NamedMaster   `json:"masters,omitempty"`   // those that Sentinels have named
	Sentinels []KnownSentinel `json:"sentinels,omitempty"` // those that are no seeds
	Replicas  []KnownReplicas `json:"replicas,omitempty"`  // with Options.Replicas
}

// NamedMaster is a master that Sentinels have named.
type NamedMaster struct {
	Name    string `json:"name"`    // as in Options.Names
	Known   string `json:"known"`   // as in Options.Known
	Called  string `json:"called"`  // the Sentinels' name
	Address string `json:"address"` // of the master
	Epoch   int64  `json:"epoch"`
}

// KnownSentinel is a Sentinel that others have listed.
type KnownSentinel struct {
	Address string `json:"address"`
	ID      string `json:"id"`
}

// KnownReplicas are the replicas of a master, which cannot list them while it is down.
type KnownReplicas struct {
	Master   string   `json:"master"`
	ReplID   string   `json:"history"` // master_replid
	Listed   []string `json:"listed"`
	Standbys []string `json:"standbys"`
}
