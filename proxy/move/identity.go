package move

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/proxy/place"
)

// A record is found by the name of its pool, and unrelated pools often have the same name. So whoever finds a record also checks that it
// is about the same servers.
//
// Only the names of the servers last: they decide where keys are, so nobody changes them. A server without a name is named by its address.
// Addresses and run_ids change when servers restart, and a marker key would be missing after a restart from an older snapshot. So a
// difference in these proves nothing by itself, and a standby copy of an old server looks like the server of another pool. In doubt a proxy
// follows the record, as version 4044435a always does: outdated servers would lose its writes unnoticed. The evidence counts in this order:
//
//	the proxy uses the cluster                                                         Same
//	a server was reopened by hand (Entry.Reopened), and the proxy has served keys      Unsure
//	a server was reopened by hand                                                      Disputed
//	the proxy used the cluster with these addresses before its restart                 Same
//	a server has a recorded run_id, or is a replica with a recorded replication ID     Same
//	the cutover is still to come, and all names differ or a server is foreign          Other
//	the servers are in use, and all their configured names and addresses differ        Other
//	a proxy with these addresses reports Other                                         Other
//	the cluster is empty, and a server with keys is older than the cutover             Other
//	the proxy has served keys; the servers have keys and do not fit, or the next line  Unsure
//	a proxy with these addresses reports Unsure                                        Disputed
//	the servers do not fit: all names differ, or Origin.Excludes one                   Doubtful
//	a server is a promoted replica of a recorded one                                   Same
//	anything else                                                                      Assumed
//
// The empty cluster is what a rehearsal and FLUSHALL leave. It does not count once a proxy with these addresses has followed the record.
//
// A proxy for Codis knows no servers until it gets its slots, and after a migration it may never get any. See evidence.withoutServers.
//
// That a proxy has served keys proves nothing about the servers: it may have run from an outdated file without moves_to. So Unsure keeps
// only that process where it is. But clients have now used both sides, and either choice may lose writes, so the other proxies serve neither.
//
// The operator overrules Other and settles Unsure, Disputed and Doubtful with Entry.Adopt. A pool that wrongly follows a record has to be
// renamed and restarted.

// Verdict says whether a record is about a pool.
type Verdict uint8

// The verdicts.
const (
	Other    Verdict = iota
	Pending          // a proxy for Codis waits for its slots
	Unsure           // another pool, or outdated copies: the proxy stays on the servers, because its clients have used them
	Disputed         // another proxy is or was Unsure about these servers: requests fail until the operator decides
	Doubtful         // the servers do not fit, but may be outdated copies: a proxy follows the record, and the import needs the operator's word
	Assumed          // the names fit, but other processes answer: the servers have restarted, or another pool has the same names
	Same
)

// follows reports whether a proxy with the verdict acts on the record.
func (v Verdict) follows() bool { return v >= Doubtful }

// Origin is what the import has recorded about the pool. It is stored next to the entry, not in it: proxies of version 4044435a rewrite
// the entry, and drop the fields that they do not know. Records of that version have the zero value.
type Origin struct {
	ID        string   `json:"id"`                   // equal for attempts that may have left keys to each other
	Import    string   `json:"import"`               // prefix of Entry.Attempt in the newest import to the cluster
	Names     []string `json:"names,omitempty"`      // names of servers besides those in Entry.Servers
	Addresses []string `json:"addresses"`            // Identity.Addresses of the import and of the proxies
	Replicas  []string `json:"replicas,omitempty"`   // addresses; after a promotion they are the names of servers that have no other
	Masters   []string `json:"masters,omitempty"`    // addresses of the old servers, as the import has reached them
	Sentinels bool     `json:"sentinels,omitempty"`  // Sentinels are known to have monitored the old servers
	RunIDs    []string `json:"run_ids"`              // of the old servers
	ReplIDs   []string `json:"repl_ids,omitempty"`   // their replication IDs, which their replicas have, too
	CutoverMs int64    `json:"cutover_ms,omitempty"` // Store.Now just before the step Closing; the import's sources still ran then
	Shared    bool     `json:"shared,omitempty"`     // the cluster had keys that are not the pool's

	// NodeRunIDs are those of the cluster's masters at the cutover, and of their replicas, since a promotion is no restart. Records of older
	// versions have none.
	NodeRunIDs []string `json:"node_run_ids,omitempty"`
	// MasterKeys has the number of keys of each master at the cutover, by node ID. Records of older versions have none.
	MasterKeys map[string]int64 `json:"master_keys,omitempty"`

	// Libraries are the names of the function libraries that the pool's imports have copied; nil in records of older versions.
	Libraries []string `json:"libraries"`
}

// With returns the origin with some running servers, and their replicas, among those that it is about.
func (o Origin) With(running []Process) Origin {
	for _, p := range running {
		o.RunIDs, o.Replicas = Union(o.RunIDs, []string{p.RunID}), Union(o.Replicas, p.Replicas)
		o.Masters = Union(o.Masters, []string{p.Address})
		if p.Position.Known() {
			o.ReplIDs = Union(o.ReplIDs, []string{p.Position.ID})
		}
	}
	return o
}

// Has reports whether a server is a recorded one, or replicates one. masterID is the replication ID of a replica, and "" for a master.
func (o Origin) Has(runID, masterID string) bool {
	return slices.Contains(o.RunIDs, runID) || slices.Contains(o.ReplIDs, masterID)
}

// Identity is what a proxy or the import knows about its pool without asking a server.
type Identity struct {
	Names     []string // names of the old servers
	Addresses []string // sorted
	Proxies   []string // names of proxies that certainly belong to the pool
	InCluster bool     // the proxy already sends requests to the cluster
	Served    bool     // a server has answered a request for keys that this process of the proxy has forwarded
	Waited    bool     // a proxy for Codis has waited long enough for its slots
}

// IdentityOf returns the identity of a pool of twemproxy. A master that Sentinels may replace is identified by its name at the Sentinels.
func IdentityOf(servers []place.Server, sentinels []string) (id Identity) {
	for _, s := range servers {
		id.Names = append(id.Names, s.Name)
		for _, sentinel := range sentinels {
			id.Addresses = append(id.Addresses, s.Name+"@"+sentinel)
		}
		if len(sentinels) == 0 {
			id.Addresses = append(id.Addresses, client.Address(s.Host, s.Port))
		}
	}
	slices.Sort(id.Addresses)
	return id
}

// Overlap reports whether two lists have a common element.
func Overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

// Union returns the elements of some lists, sorted and each once.
func Union(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// Identify tells whether an entry, which must have a step, is about the pool with an identity. probe returns the old servers that answer.
func (s *Store) Identify(e Entry, id Identity, probe func() []Process) (Verdict, error) {
	if id.InCluster || len(e.Servers) == 0 {
		return Same, nil
	}
	reports, err := s.Reports()
	if err != nil {
		return Other, err
	}
	known := recall(e, id, reports)
	if known.unchanged && e.InCluster {
		return Same, nil
	}
	if len(id.Names) == 0 {
		return known.withoutServers(e, id, s.isEmpty), nil
	}
	running := probe()
	now, err := s.Now() // after the probe, so that the cutover seems older rather than newer
	if err != nil {
		return Other, err
	}
	return known.verdict(e, id, running, now, s.isEmpty), nil
}

// evidence is what a record and the reports in it say about a pool.
type evidence struct {
	names      []string // server names of the record, of its replicas, and of the proxies that follow it
	followed   bool     // a proxy of the pool has followed the record
	unchanged  bool     // it had the pool's present addresses then
	joined     bool     // any proxy with these addresses has followed the record
	rejected   bool     // a proxy with these addresses has found the record to be another pool's; any proxy, if the addresses are not known yet
	disputed   bool     // as rejected, for the verdict Unsure
	ownFinding bool     // one of these two findings is the proxy's own
}

func recall(e Entry, id Identity, reports map[string]Report) evidence {
	h := evidence{names: Union(e.Names(), e.Origin.Replicas)}
	for proxy, r := range reports {
		own := slices.Contains(id.Proxies, proxy)
		sameAddresses := slices.Equal(r.Addresses, id.Addresses)
		if r.Seen != "" && (r.Seen == e.Attempt || strings.HasPrefix(r.Seen, e.Origin.Import)) {
			h.names = append(h.names, r.Names...)
			h.followed = h.followed || own
			h.unchanged = h.unchanged || own && sameAddresses
			h.joined = h.joined || sameAddresses
		}
		// An address such as 127.0.0.1:6379 may mean the recorded server here, and another one at the proxy of the report.
		sameServers := sameAddresses && (own || !Overlap(id.Addresses, e.Origin.Addresses))
		if e.InCluster && r.Rejected == e.rejectionMark() && (sameServers || len(id.Addresses) == 0) {
			h.rejected = h.rejected || !r.Unsure
			h.disputed = h.disputed || r.Unsure
			h.ownFinding = h.ownFinding || own
		}
	}
	return h
}

// withoutServers returns the verdict of a proxy for Codis that has no slots. It waits for them if the record may be another pool's: for a
// while, or without a limit if it has found that out itself before a restart.
func (h evidence) withoutServers(e Entry, id Identity, isEmpty func() bool) Verdict {
	if !e.InCluster && !h.followed || h.ownFinding {
		return Pending
	}
	inDoubt := e.InCluster && (h.rejected || h.disputed || !h.followed && isEmpty())
	switch {
	case !inDoubt:
		return Same
	case !id.Waited:
		return Pending
	}
	return Doubtful
}

func (h evidence) verdict(e Entry, id Identity, running []Process, now time.Time, isEmpty func() bool) Verdict {
	if slices.ContainsFunc(running, func(p Process) bool { return e.Origin.Has(p.RunID, p.masterID()) }) {
		return Same
	}
	sameNames := Overlap(id.Names, h.names)
	otherNames := !sameNames && !h.followed
	if !e.InCluster && e.Step != Closing {
		// A source that restarts before the step Closing ends its import. So either these are other servers, or that import never cuts over.
		switch {
		case otherNames, e.isOfOrigin() && slices.ContainsFunc(running, e.Origin.isForeign):
			return Other
		case e.isOfOrigin() && len(running) > 0:
			return Assumed
		}
		return Same
	}
	misfit, hasKeys, older := otherNames, false, false
	for _, p := range running {
		added := sameNames && !slices.Contains(h.names, p.Name) // says nothing about the pool's other servers
		misfit = misfit || !added && e.Origin.Excludes(p, now)
		older = older || !added && e.Origin.predates(p, now)
		hasKeys = hasKeys || p.HasKeys
	}
	unrelated := otherNames && areConfigured(id.Names) && areConfigured(e.Names()) && !Overlap(id.Addresses, e.Origin.Addresses)
	switch {
	case h.rejected, unrelated && (hasKeys || id.Served), older && !h.followed && !h.joined && !h.disputed && isEmpty():
		return Other
	case id.Served && (misfit && hasKeys || h.disputed):
		return Unsure
	case h.disputed:
		return Disputed
	case misfit:
		return Doubtful
	case len(running) == 0 || len(e.Origin.RunIDs) == 0: // nothing speaks against the names
		return Same
	case slices.ContainsFunc(running, e.Origin.isContinuedBy):
		return Same // only here: the server of another pool may have begun as a copy of an old server, too
	}
	return Assumed
}

// areConfigured reports whether there are names of servers, and none looks like an address, which may change in a restart.
func areConfigured(names []string) bool {
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return strings.ContainsAny(name, ":/.") })
}

// isOfOrigin reports whether the attempt is one of the import that has written Origin: not a rollback, and not an import of version 4044435a.
func (e Entry) isOfOrigin() bool {
	return e.Origin.Import != "" && strings.HasPrefix(e.Attempt, e.Origin.Import)
}

// isForeign reports whether a process that the origin does not have cannot be a replica of the sources of a running import either. A replica
// may lose its link, or be promoted, and Redis before 4.0 does not tell whose replica it is.
func (o Origin) isForeign(p Process) bool {
	if p.IsReplica {
		return p.InSync && p.Position.Known() && len(o.ReplIDs) > 0
	}
	return !p.WasReplica || !slices.Contains(o.Replicas, p.Address)
}

// isContinuedBy reports whether a process has had the stream of an old server, before a promotion or a restart.
func (o Origin) isContinuedBy(p Process) bool {
	return slices.ContainsFunc(o.ReplIDs, p.Position.Parent().Continues)
}

// predates reports whether a process that the origin does not have has keys, was running at the cutover, and is not known to have been a
// replica of an old server. now is Store.Now.
func (o Origin) predates(p Process, now time.Time) bool {
	if o.CutoverMs == 0 || !p.HasKeys || slices.Contains(o.Replicas, p.Address) || o.isContinuedBy(p) {
		return false
	}
	return p.Uptime > max(now.Sub(time.UnixMilli(o.CutoverMs)), 0)
}

// Excludes reports whether a process without a recorded run_id is no successor of an old server: not a restart, not a promoted
// replica, and not an empty replacement. now is Store.Now.
func (o Origin) Excludes(p Process, now time.Time) bool { return !p.WasReplica && o.predates(p, now) }

// Adopt returns the entry with the present servers of a pool among those that it is about. They count as outdated even if they are open.
func (e Entry) Adopt(id Identity, running []Process) Entry {
	o := e.Origin.With(running)
	o.Names, o.Addresses = Union(o.Names, id.Names), Union(o.Addresses, id.Addresses)
	e.Origin, e.Servers = o, withoutProcesses(e.Servers)
	return e
}

// Names returns the names of the old servers of an entry.
func (e Entry) Names() []string { return Union(slices.Collect(maps.Keys(e.Servers)), e.Origin.Names) }

// DescribeServers returns the old servers of an entry for a message: their names, and their addresses if these say more.
func (e Entry) DescribeServers() string {
	const shown = 4
	some := func(list []string) string {
		if len(list) > shown {
			return strings.Join(list[:shown], ", ") + " and others"
		}
		return strings.Join(list, ", ")
	}
	names := e.Names()
	if len(e.Origin.Addresses) == 0 || Overlap(names, e.Origin.Addresses) {
		return some(names)
	}
	return some(names) + " at " + some(e.Origin.Addresses)
}

// subject returns a text that changes whenever an import has recorded other servers.
func (e Entry) subject() string {
	return fmt.Sprintf("%s-%08x", e.Origin.Import, crc32.ChecksumIEEE(fmt.Append(nil, e.Origin.RunIDs, e.Names())))
}

// rejectionMark returns Report.Rejected for an entry. It changes at the cutover: an earlier verdict may be about this very pool before a restart.
func (e Entry) rejectionMark() string { return fmt.Sprint(e.subject(), "-", e.InCluster) }
