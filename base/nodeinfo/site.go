package nodeinfo

import (
	"strings"

	"kvorum/base/slot"
)

// SiteRole is the role of a node in a cluster that spans two sites; "" if the node has nothing to do with sites.
type SiteRole string

// The roles.
const (
	SiteActive    SiteRole = "active"
	SiteStandby   SiteRole = "standby"
	SitePromoting SiteRole = "promoting" // from CLUSTER SITE PROMOTE to CLUSTER SITE ACTIVE
	SiteFenced    SiteRole = "fenced"    // a promotion has left the node out
)

// Site is what a cluster node says about its site, in the section Cluster of INFO.
type Site struct {
	Name       string // cluster-site
	Role       SiteRole
	Generation int64
	FencedBy   int64 // the generation that has fenced the node
	// Suspended says that the node neither receives nor sends a replication stream: it is fenced, or no node has taken its shard
	// over since CLUSTER SITE PROMOTE.
	Suspended bool
	HasData   bool // the node has a copy of its shard, of any age
	// CaughtUpMs is a Unix time, by the node's clock: the node has all writes that its shard acknowledged before. 0: unknown.
	CaughtUpMs int64
	LagMs      int64        // time since CaughtUpMs; -1: unknown
	Missing    []slot.Range // slots that the shard has received, and whose keys the node may lack

	Standbys       int      // of a master: the standbys that it knows
	StandbysOnline int      // of a master: those that are reachable and in sync
	FencedPeers    []string // HOST:PORT of the nodes of older generations that are connected to this one

	// After a crash of all active nodes of its shard: HOST:PORT of the standbys that the node waits for, and for how long at most.
	Awaited    []string
	WaitLeftMs int64
}

// IsStandby reports whether the node is a standby.
func (s Site) IsStandby() bool { return s.Role == SiteStandby }

// SiteNode is a line of CLUSTER SITE NODES: what a node has last said about itself. It may be down by now.
type SiteNode struct {
	ID   string
	Role SiteRole
	Name string // "": it has no cluster-site
}

// ParseSiteNodes reads the reply to CLUSTER SITE NODES.
func ParseSiteNodes(text string) (nodes []SiteNode) {
	for line := range strings.Lines(text) {
		if words := append(strings.Fields(line), ""); len(words) >= 3 {
			nodes = append(nodes, SiteNode{ID: words[0], Role: SiteRole(words[1]), Name: words[2]})
		}
	}
	return nodes
}

// splitList returns nil for an empty text.
func splitList(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(text, ",")
}

// parseRanges reads "0-5,9-9".
func parseRanges(text string) (ranges []slot.Range) {
	for _, part := range splitList(text) {
		first, last, _ := strings.Cut(part, "-")
		if r := (slot.Range{First: int(number(first)), Last: int(number(last))}); r.Last < slot.Count {
			ranges = append(ranges, r)
		}
	}
	return ranges
}
