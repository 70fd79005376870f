package server

import (
	"kvorum/base/nodeinfo"
)

// slowDNS describes the slow and failing lookups of this process; nil if there are none.
func (r *report) slowDNS() any {
	var slow nodeinfo.SlowDNS
	for _, t := range r.s.front.Resolver.Troubles() {
		slow.Add(t.Name, t.Duration.Milliseconds(), t.Failing)
	}
	if slow.Names == 0 {
		return nil
	}
	return slow.String()
}
