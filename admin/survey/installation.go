package survey

// Servers and Sentinels of kvorum init tell what is installed on their hosts. These checks compare that among the hosts, and with what
// runs, so they need no copy of the operator's directory.

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/client/resolve"
	"kvorum/client/topology/nodetable"
)

const (
	installationShows = 3 * time.Second // a server reads its files only after an INFO, so its first answer may be outdated
	removedLookupMax  = time.Second
)

// installedHost returns the name that kvorum init has for the node's host.
func (n *Node) installedHost() string {
	return cmp.Or(text.Line(n.Status.Installation.Host), n.Host)
}

func installedHosts(nodes []*Node) (hosts []string) {
	for _, n := range nodes {
		hosts = append(hosts, n.installedHost())
	}
	return hosts
}

// installations finds unfinished changes, and removed hosts that run. It must be the last check.
func (d *diagnosis) installations() {
	deployments := map[string][]*Node{} // there are two while one replicates from the other
	for _, n := range d.Where((*Node).answers) {
		if id := n.Status.Installation.Deployment; id != "" {
			deployments[id] = append(deployments[id], n)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(deployments)) {
		listed, removed := newestHosts(deployments[id])
		nodes := only(deployments[id], func(n *Node) bool { return !slices.Contains(removed, n.installedHost()) })
		d.removedHosts(id, removed)
		if !d.revisionsDiffer(nodes) {
			d.unfinishedSync(nodes)
		}
		d.missingHosts(listed)
	}
}

// addLasting adds a warning once it cannot come from an outdated answer.
func (d *diagnosis) addLasting(says text.Phrase) {
	if d.lasted(says.Key, installationShows) {
		d.add(Warning, nil, says, "")
	}
}

// newestHosts returns the hosts that the highest revision lists, and those that it has removed.
func newestHosts(nodes []*Node) (listed, removed []string) {
	highest := 0
	for _, n := range nodes {
		highest = max(highest, n.Status.Installation.Revision)
	}
	isRemoved := map[string]bool{}
	for _, n := range only(nodes, func(n *Node) bool { return n.Status.Installation.Revision == highest }) {
		for _, host := range n.Status.Installation.Hosts {
			if _, known := isRemoved[host]; !known && highest > 0 { // older files may list a host that was taken out by hand
				isRemoved[host] = false
			}
		}
		for _, host := range n.Status.Installation.Removed {
			isRemoved[host] = true
		}
	}
	for host, gone := range isRemoved {
		if gone {
			removed = append(removed, text.Line(host))
		} else {
			listed = append(listed, text.Line(host))
		}
	}
	return listed, removed
}

// removedHosts finds those that have not left yet, or have come back.
func (d *diagnosis) removedHosts(deployment string, removed []string) {
	var running []string
	for _, n := range d.Where((*Node).answers) {
		if n.Role != Proxy && cmp.Or(n.Status.Installation.Deployment, deployment) == deployment {
			running = append(append(running, n.installedHost()), n.member.removedReplicas...)
		}
	}
	running = slices.DeleteFunc(running, func(host string) bool { return !slices.Contains(removed, host) })
	if len(running) > 0 {
		d.addLasting(text.Say("problem.host.removed", list(running)))
		return
	}
	if dead := d.Where(func(n *Node) bool { return n.Role != Proxy && !n.answers() && slices.Contains(removed, n.Host) }); len(dead) > 0 {
		d.addLasting(text.Say("problem.change.removal", list(installedHosts(dead))))
	}
}

// findRemovedReplicas adds the removed hosts that replicate from a cluster node to its report. The cluster has forgotten their nodes, so
// that is their only trace. They are not contacted: another machine may have the address by now.
func (p *probe) findRemovedReplicas(ctx context.Context, r *report) {
	removed := r.info.Installation.Removed
	if len(removed) == 0 {
		return
	}
	if r.view != nil {
		p.listed = r.view.lines
	}
	strangers := slices.DeleteFunc(slices.Clone(r.info.Replicas), func(replica nodeinfo.Peer) bool {
		isListed := func(n nodetable.Node) bool { return addressOf(&n) == reach.At(replica.Host, replica.Port) }
		return replica.Port == 0 || slices.ContainsFunc(p.listed, isListed)
	})
	if len(strangers) == 0 || p.listed == nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, removedLookupMax)
	defer cancel()
	for _, host := range removed {
		addresses, _ := resolve.Default.LookupHost(ctx, host) // the name may be gone with the host
		if slices.ContainsFunc(strangers, func(replica nodeinfo.Peer) bool { return slices.Contains(addresses, replica.Host) }) {
			r.removedReplicas = append(r.removedReplicas, host)
		}
	}
}

// revisionsDiffer finds hosts with different settings. Copies of the directory can give one number to
// different settings, and different numbers to the same.
func (d *diagnosis) revisionsDiffer(nodes []*Node) bool {
	byDigest := map[string][]*Node{}
	for _, n := range nodes {
		if digest := n.Status.Installation.Digest; digest != "" {
			byDigest[digest] = append(byDigest[digest], n)
		}
	}
	if len(byDigest) < 2 {
		return false
	}
	var parts []string
	for digest, same := range byDigest {
		parts = append(parts, fmt.Sprintf("%s: %d (%s)", list(installedHosts(same)), same[0].Status.Installation.Revision, text.Line(digest)))
	}
	slices.Sort(parts)
	d.addLasting(text.Say("problem.change.revisions", strings.Join(parts, "; ")))
	return true
}

// unfinishedSync finds servers that an added --sync has not reached. The forgotten host may be one that tells no revision.
func (d *diagnosis) unfinishedSync(nodes []*Node) {
	added := slices.ContainsFunc(nodes, func(n *Node) bool { return n.Status.Installation.SyncAdded })
	lacking := only(nodes, func(n *Node) bool { return n.HasData() && !n.Promises })
	if added && len(lacking) > 0 {
		d.addLasting(text.Say("problem.change.sync", list(installedHosts(lacking))))
	}
}

// missingHosts finds listed hosts without any node. Another problem may be why a node is not found, and so may unknown Sentinels.
func (d *diagnosis) missingHosts(listed []string) {
	hasSentinels := slices.ContainsFunc(d.Groups, func(g *Group) bool { return len(g.Sentinels) > 0 })
	if len(d.found) > 0 || (!d.Cluster && !hasSentinels) {
		return
	}
	present := installedHosts(d.Where(func(n *Node) bool { return n.Role != Proxy }))
	if missing := slices.DeleteFunc(listed, func(host string) bool { return slices.Contains(present, host) }); len(missing) > 0 {
		d.addLasting(text.Say("problem.change.missing", list(missing)))
	}
}

// pendingRestarts notes the hosts whose installed settings are not in effect yet.
func (d *diagnosis) pendingRestarts() {
	if nodes := d.Where(func(n *Node) bool { return n.answers() && n.Status.Installation.RestartPending }); len(nodes) > 0 {
		d.add(Note, nil, text.Say("note.restart", list(installedHosts(nodes))), "")
	}
}
