package bus

import "slices"

// SiteRole is the role of a node in a cluster that spans two sites.
type SiteRole uint8

// The roles. Nodes that know nothing of sites are active.
const (
	SiteActive SiteRole = iota
	SiteStandby
	SitePromoting
	SiteFenced
)

var siteRoleNames = []string{"active", "standby", "promoting", "fenced"}

// String returns the word for INFO and nodes.conf.
func (r SiteRole) String() string { return siteRoleNames[min(r, SiteFenced)] }

// ParseSiteRole reads what String has returned.
func ParseSiteRole(word string) (r SiteRole, ok bool) {
	i := slices.Index(siteRoleNames, word)
	return SiteRole(i), i >= 0
}

// Freshness says whether a node has had the current data of its shard since its start.
type Freshness uint8

// The degrees. Nodes that know nothing of them count as Current.
const (
	Current Freshness = iota // it has, or it is a master whose files lack nothing
	Stale                    // it has no data, or is a replica that has not reached its master yet
	Crashed                  // it has only its files, which may have lost acknowledged writes in a crash
)
