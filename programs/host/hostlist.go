package host

// What a repeated kvorum init does to the hosts of a deployment. No host that stays ever loses a node, so none has to stop a service.

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"slices"

	"kvorum/rules/placement"
)

func (d *deployment) isRemoved(host string) bool {
	return slices.ContainsFunc(d.Removed, func(m member) bool { return m.Name == host })
}

// removed returns the part of the deployment that is to leave it, or has left.
func (d *deployment) removed() *deployment {
	part := *d
	part.Hosts = d.Removed
	return &part
}

// wasReshaped reports whether the operator has ever asked for a change that moves existing nodes.
func (d *deployment) wasReshaped() bool { return len(d.Removed) > 0 || d.SyncAdded }

// applyHosts applies --remove, --hosts, --witness and --zones. A new host takes the nodes and the zone of a removed one, if there is one.
func (p *project) applyHosts(o *initOptions) error {
	var vacant []member
	for _, name := range o.remove {
		if at := p.index(name); at >= 0 {
			vacant = append(vacant, p.Hosts[at])
			p.Hosts = slices.Delete(p.Hosts, at, at+1)
		} else if !p.isRemoved(name) {
			return fmt.Errorf("--remove: %s has no host %s", p.Name, name)
		}
	}
	if len(vacant) > 0 && len(p.Hosts) == 0 && !o.lostSite {
		return fmt.Errorf("--remove names all hosts of %s. Keep one until the new hosts are installed, or add --lost-site if all are gone for good", p.Name)
	}
	p.Removed = slices.DeleteFunc(append(p.Removed, vacant...), func(m member) bool { return slices.Contains(o.listed(), m.Name) })

	for i, name := range o.firstSite() {
		switch {
		case p.index(name) >= 0:
		case len(vacant) > 0:
			successor := vacant[0]
			successor.Name = name
			p.Hosts, vacant = append(p.Hosts, successor), vacant[1:]
		default:
			p.add(name)
		}
		if o.zones != nil {
			p.Hosts[p.index(name)].Zone = o.zones[i]
		}
	}
	p.applyWitness(o)
	p.forgetConversions(o)
	if err := p.check(); err != nil || len(vacant) == 0 || p.Kind != clustered {
		return err
	}
	return p.shrink()
}

// shrink chooses the fewest shards that use all remaining nodes, and survive the loss of a failure domain.
func (d *deployment) shrink() error {
	domains, _ := d.domains()
	least := (len(d.all(dataServer)) + d.copies() - 1) / d.copies()
	for _, domain := range domains {
		least = max(least, min(d.nodesOf(domain), d.Shards))
	}
	for shards := least; shards <= d.Shards; shards++ {
		if placement.Feasible(shards, len(domains)) {
			d.Shards = shards
			return d.fill()
		}
	}
	return fmt.Errorf("one of the remaining hosts or zones would have half of the %d masters. Name a replacement in --hosts", d.Shards)
}

func (d *deployment) nodesOf(hosts []int) (nodes int) {
	for _, i := range hosts {
		nodes += d.Hosts[i].Nodes
	}
	return nodes
}

// fill adds the nodes that the shards lack, each to the emptiest host of the emptiest failure domain.
func (d *deployment) fill() error {
	domains, _ := d.domains()
	for range d.Shards*d.copies() - len(d.all(dataServer)) {
		domain := slices.MinFunc(domains, func(a, b []int) int { return d.nodesOf(a) - d.nodesOf(b) })
		host := slices.MinFunc(domain, func(a, b int) int { return d.Hosts[a].Nodes - d.Hosts[b].Nodes })
		d.Hosts[host].Nodes++
	}
	return d.check()
}

// describeChanges says what installing the files will do to a deployment that was described by before.
func (d *deployment) describeChanges(out io.Writer, before *deployment) {
	var changes text
	for _, m := range d.Hosts {
		if at := before.index(m.Name); at < 0 {
			changes.line("  %s joins.", m.Name)
		} else if before.Hosts[at].Witness && !m.Witness {
			changes.line("  %s becomes a data host for good, and needs the memory, the disk and the ports of one.", m.Name)
		} else if had := before.Hosts[at].Nodes; m.Nodes > had {
			changes.line("  %s runs %d nodes instead of %d, and needs the memory and the ports for them.", m.Name, m.Nodes, had)
		}
	}
	switch {
	case d.Shards < before.Shards:
		changes.line("  %d of the %d shards remain, and take over all keys.", d.Shards, before.Shards)
	case d.Shards > before.Shards:
		changes.line("  There are %d shards instead of %d. A new one gets its slots by a rebalancing.", d.Shards, before.Shards)
	}
	for _, m := range before.Hosts {
		if d.isRemoved(m.Name) {
			changes.line("  %s leaves, once other hosts have its data. Take it out of the applications' addresses.", m.Name)
		}
	}
	if d.Sync && !before.Sync {
		changes.line("  Synchronous replication begins when all hosts are installed. Writes pause briefly.")
	}
	if d.MaxMemory != before.MaxMemory {
		changes.line("  maxmemory goes from %s to %s, with a restart of each host.", cmp.Or(before.MaxMemory, "0"), d.MaxMemory)
	}
	if len(before.Hosts) > 0 && changes.Len() > 0 {
		fmt.Fprintf(out, "\nWhat will change:\n%s", &changes)
	}
}

// writeRemoved gives each removed host the manifest by which kvorum host install retires it.
func (p *project) writeRemoved(dir string) error {
	for _, m := range p.Removed {
		own := directory{path: filepath.Join(dir, m.Name)}
		if !exists(own.path) { // the operator has cleaned up
			continue
		}
		if _, err := own.write(jsonFile(hostFile, manifest{m.Name, p.deployment, p.history})); err != nil {
			return err
		}
	}
	return nil
}

func (m member) isLoopback() bool {
	ip, _ := netip.ParseAddr(m.Name) // a name gives the zero address
	return ip.IsLoopback() || m.Name == "localhost"
}

func (d *deployment) warnOfLoopback(out io.Writer) {
	at := slices.IndexFunc(d.Hosts, member.isLoopback)
	if at >= 0 && slices.ContainsFunc(d.Hosts, func(m member) bool { return !m.isLoopback() }) {
		fmt.Fprintf(out, "Warning: the other hosts cannot reach %s. Put its real name into --hosts, and add --remove %[1]s.\n", d.Hosts[at].Name)
	}
}
