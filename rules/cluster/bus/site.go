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
