package survey

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/client/resolve"
)

// While DNS is slow or fails, the last addresses serve, so by itself that is a note. It is a problem, and the cause of others, where a
// connection is missing. A server that is dead at a known address stays a problem of its own.

// lastAddressWait is enough for the resolver to return an address that it knows.
const lastAddressWait = 200 * time.Millisecond

// ownSlowDNS describes the lookups of this process.
func ownSlowDNS() (slow nodeinfo.SlowDNS) {
	for _, t := range resolve.Default.Troubles() {
		slow.Add(t.Name, t.Duration.Milliseconds(), t.Failing)
	}
	return slow
}

// isUnresolved reports whether the host of an address has no IP address for want of an answer from DNS.
func isUnresolved(ctx context.Context, address string) bool {
	host := resolve.HostOf(address)
	if !slices.ContainsFunc(resolve.Default.Troubles(), func(t resolve.Trouble) bool { return t.Name == host }) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, lastAddressWait)
	defer cancel()
	_, err := resolve.Default.Lookup(ctx, host)
	return err != nil && !resolve.IsNotFound(err)
}

func describeLookups(slow nodeinfo.SlowDNS) string {
	switch slow.Names {
	case 0:
		return ""
	case slow.Failing:
		return "The lookup of " + slow.Slowest + " fails"
	}
	return fmt.Sprintf("The lookup of %s takes %.1f s", slow.Slowest, float64(slow.LookupMs)/1000)
}

// ownDNS reports the slow lookups of this process, if they have a level.
func (d *diagnosis) ownDNS(level string) {
	// The name of a stopped container may fail too, so the verdict of Sentinels or a cluster counts for more.
	unresolved := d.Where(func(n *Node) bool { return n.silent() && n.member.unresolved && !n.Failed })
	switch {
	case level != Note && len(unresolved) > 0:
		d.add(level, unresolved[0], text.Say("problem.dns.own", hostsOf(unresolved)), unresolved[0].Reason).concerns(unresolved)
	case level == Note && len(unresolved) == 0 && d.slowDNS.Names > 0:
		d.add(level, nil, text.Say("note.dns.own"), describeLookups(d.slowDNS))
	}
}

// nodesDNS reports the slow lookups of servers and Sentinels, if they have a level.
func (d *diagnosis) nodesDNS(level string) {
	slow := d.Where(func(n *Node) bool { return n.answers() && n.Status.SlowDNS.Names > 0 })
	var affected []*Node
	for _, n := range slow {
		master := d.Node(n.Master)
		switch {
		case n.Link == "down" && master != nil && master.answers():
			affected = append(affected, n, master)
		case len(d.missedBy(n)) > 0:
			affected = append(affected, n)
		}
	}

	deserved := Note
	if affected != nil {
		deserved = Warning
	}
	if len(slow) > 0 && level == deserved {
		d.add(level, slow[0], text.Say("problem.dns", hostsOf(slow)), describeLookups(slow[0].Status.SlowDNS)).concerns(affected)
	}
}
