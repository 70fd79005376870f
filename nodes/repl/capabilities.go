package repl

import (
	"context"
	"slices"

	"kvorum/base/capability"
	"kvorum/base/logx"
	"kvorum/command"
)

// What a master does about a replica that lacks a capability. JSON writes have a form that Valkey replays (feed/capabilities.go). Field TTLs and
// the state of streams have none: the replica silently drops these changes, and cannot load a snapshot that has them, so the master warns.
// Redis does not say its version when it connects, so the master asks for it as soon as there are such data.

// needs has the texts for the log.
var needs = [...]struct{ have, what, avoid string }{
	capability.FieldTTLs:   {"Hash fields have TTLs (HEXPIRE)", "hash field TTLs (HEXPIRE)", "remove the TTLs (HPERSIST) and set"},
	capability.StreamState: {"Streams have released entries (XNACK) or idempotent producers (XADD IDMP)", "XNACK, XADD IDMP and XCFGSET", "set"},
}

// needed returns the newest capability that the present data need. A server that has it has the older one, too.
func (r *Node) needed() capability.Capability {
	for _, c := range [...]capability.Capability{capability.StreamState, capability.FieldTTLs} {
		if r.files.Dumps().Needs(c) {
			return c
		}
	}
	return capability.None
}

// askPauseMax is the most calls of AskVersions between two questions to a replica that does not answer.
const askPauseMax = 64

// AskVersions asks replicas whether they can follow, again and again until they answer. The server calls it about once a second.
func (r *Node) AskVersions() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.askCompressionLocked()
	r.warnOfRelayedJSONLocked()
	for _, rc := range r.peers {
		if rc.newEnough || rc.port == 0 { // port 0: nobody knows where the replica listens
			continue
		}
		n := r.needed()
		if n <= rc.checked || rc.software.Has(n) {
			continue
		}
		rc.askIn--
		if rc.askIn < 0 {
			rc.askPause = min(max(2, 2*rc.askPause), askPauseMax)
			rc.askIn = rc.askPause
			go r.guard(func() { r.askVersion(rc, n) })
		}
	}
}

func (r *Node) askVersion(rc *replicaConn, n capability.Capability) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*askTimeout)
	defer cancel()
	info, err := r.askStatus(ctx, rc.host, rc.port, "server")
	is := ""
	if info.Product != "" && !capability.Of(info).Has(n) {
		is = string(info.Product) + " " + string(info.Version)
	}
	found := is
	if err != nil {
		found = logx.Reason(err)
	}
	found += needs[n].what
	r.mu.Lock()
	logged := r.olderLogged[rc.name] == found
	if len(r.olderLogged) == addressesMax {
		clear(r.olderLogged)
	}
	r.olderLogged[rc.name] = found
	r.mu.Unlock()
	if !logged {
		r.logVersion(rc.name, is, n, err)
	}
	// The log has the reason before INFO names the replica.
	r.mu.Lock()
	if err == nil && n >= rc.checked {
		rc.tooOld, rc.checked = is, n
	}
	r.mu.Unlock()
}

// logVersion tells the operator about a replica that is too old (is has its name and version), or that did not say its version.
func (r *Node) logVersion(name, is string, n capability.Capability, err error) {
	switch {
	case err != nil:
		r.log.Noticef("%s, and replica %s does not report whether it supports them: %s", needs[n].have, name, logx.Reason(err))
	case is != "":
		r.log.Warningf("Replica %s is %s and cannot replicate %s: it loses these changes and cannot complete a full "+
			"resync. Upgrade it, or %s compatible-with, which refuses such commands.", name, is, needs[n].what, needs[n].avoid)
	}
}

// TooOld returns the connected replicas that cannot follow: each address with the name and version of the server.
func (r *Node) TooOld() (list []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rc := range r.peers {
		if rc.tooOld != "" {
			list = append(list, rc.name+" "+rc.tooOld)
		}
	}
	slices.Sort(list)
	return list
}

// WarnOfMigration logs the replicas for which an atomic slot migration to or from this server is a risk.
func (r *Node) WarnOfMigration() {
	var names []string
	r.mu.Lock()
	for _, rc := range r.peers {
		if rc.keepsCopies {
			names = append(names, rc.name)
		}
	}
	r.mu.Unlock()
	for _, name := range names {
		r.log.Warningf("Replica %s is neither kvorum nor Valkey 9: if it is promoted during this atomic slot migration, it keeps the keys "+
			"that this node has of the slots, and serves these stale copies if it gets the slots later. Migrating key by key avoids this.", name)
	}
}

// warnOfOtherProduct logs that a new sub-replica may not understand the master's stream, which this server passes on byte for byte.
func (r *Node) warnOfOtherProduct(rc *replicaConn, isValkey9 bool) {
	master := r.files.Dumps().MadeBy()
	differs := (isValkey9 && master.Has(capability.RedisFormats)) || (rc.keepsCopies && master.Has(capability.ValkeyFormats))
	if differs && r.eng.IsReplica() {
		r.log.Warningf("Replica %s gets the writes of this server's master (version %s) unchanged. If one is Redis and the other Valkey, the "+
			"replica loses the writes that it does not know, such as RESTORE: attach it after this server's promotion.", rc.name, master.Version())
	}
}

// admitValkey restricts the feed for a replica that is Valkey, and makes its request one for a full resync if it would get JSON writes
// that it skips. fresh says that they may also follow a snapshot that is under way.
func (r *Node) admitValkey(rc *replicaConn, req *command.StreamRequest) (fresh bool) {
	upTo := r.eng.Feed.Restrict(capability.RedisJSON)
	if req.ID != "?" && !req.Failover && req.Offset <= upTo {
		r.log.Noticef("Replica %s is Valkey and gets a full resync: it could skip JSON writes that were made while it was away", rc.name)
		req.ID, req.Offset = "?", -1
	}
	return upTo > 0
}

// warnOfRelayedJSONLocked logs each Valkey sub-replica once that gets JSON writes of a master which does not know of it. r.mu is held.
func (r *Node) warnOfRelayedJSONLocked() {
	if !r.eng.Feed.Denied(capability.RedisJSON) || r.follower.link.Load() == nil || r.follower.fromValkey.Load() {
		return
	}
	for _, rc := range r.peers {
		if rc.valkey && !rc.warnedOfJSON {
			rc.warnedOfJSON = true
			r.log.Warningf("Replica %s is Valkey and gets the JSON writes of this server's master unchanged. It silently loses those that "+
				"it lacks, such as JSON.MERGE: make it a replica of the master itself.", rc.name)
		}
	}
}
