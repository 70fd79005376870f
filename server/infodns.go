package server

import (
	"kvorum/base/nodeinfo"
	"kvorum/client/resolve"
)

// slowDNS describes the slow and failing lookups of this process; nil if there are none.
func (*report) slowDNS() any {
	var slow nodeinfo.SlowDNS
	for _, t := range resolve.Default.Troubles() {
		slow.Add(t.Name, t.Duration.Milliseconds(), t.Failing)
	}
	if slow.Names == 0 {
		return nil
	}
	return slow.String()
}
