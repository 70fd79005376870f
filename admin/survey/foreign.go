package survey

import (
	"maps"
	"slices"
	"time"

	"kvorum/admin/reach"
	"kvorum/base/nodeinfo"
)

// An address that a server names may lead the dashboard to an unrelated server: a loopback address of another host, or any address
// behind a tunnel or a port mapping.

// localize puts the host of a remote server in place of the loopback addresses in its INFO.
func (r *report) localize(host string) {
	if reach.IsLoopback(r.info.Link.Host) {
		r.info.Link.Host = host
	}
	for i, replica := range r.info.Replicas {
		if reach.IsLoopback(replica.Host) {
			r.info.Replicas[i].Host = host
		}
	}
	for i, address := range r.info.Unsynced {
		if ip, port := reach.Split(address); reach.IsLoopback(ip) {
			r.info.Unsynced[i] = reach.Join(host, port)
		}
	}
	for address, backend := range maps.Clone(r.backends) {
		if ip, port := reach.Split(address); reach.IsLoopback(ip) {
			delete(r.backends, address)
			r.backends[reach.Join(host, port)] = backend
		}
	}
}

// doubt is the suspicion that the server at the address of a replica's master is another one.
type doubt struct {
	master  *member
	cleared bool // that server has had the replica's replication ID, so the address is right, whatever becomes of the server
	since   time.Time
	certain bool
}

// isMisled reports whether a replica's link has been up although the server at its master's address has another replication ID. The two
// answers are from different moments, so both have to be repeated. The finding outlasts the link.
func (m *member) isMisled(master *member) bool {
	d := &m.doubt
	if d.master != master {
		*d = doubt{master: master}
	}
	if !nodeinfo.CannotBeLinked(m.info, master.info) || m.waitsForData() {
		*d = doubt{master: master, cleared: d.cleared || m.info.Position.SameStream(master.info.Position)}
		return false
	}
	askedSince := func(m *member) bool { return m.at.Add(-m.took).After(d.since) }
	switch {
	case d.certain, d.cleared:
	case !m.info.Link.Up || m.state != Answers || master.state != Answers:
		d.since = time.Time{}
	case d.since.IsZero():
		d.since = time.Now()
	default:
		d.certain = askedSince(m) && askedSince(master)
	}
	return d.certain
}

// ReachableAt returns an address of a server that is no loopback address, if one is known; else the given one.
func (p *Overview) ReachableAt(address string) string {
	if host, _ := reach.Split(address); !reach.IsLoopback(host) {
		return address
	}
	for _, alias := range slices.Sorted(maps.Keys(p.byAlias)) {
		if host, _ := reach.Split(alias); p.byAlias[alias] == p.Node(address) && !reach.IsLoopback(host) {
			return alias
		}
	}
	return address
}

// Misled returns a replica whose master's address leads the dashboard to another server, or nil.
func (p *Overview) Misled() *Node {
	for _, n := range p.Nodes {
		if n.misled {
			return n
		}
	}
	return nil
}
