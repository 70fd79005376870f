package repl

import "kvorum/command"

// Valkey silently skips a JSON command that it lacks or reads differently. While it is linked, such commands are fed as their results
// (command/jsoncmd/dialect.go). Those from other times are in the backlog as they were sent, so it must not get them by a partial resync.

// beginValkeyLink reports whether JSON writes that do not suit Valkey have been fed since the last link began.
func (r *Node) beginValkeyLink() (unsuited bool) {
	unsuited = r.eng.BeginValkeyLink()
	if unsuited {
		// Such a write may still be on its way to the feed, as that of a running script is. So the next byte counts, too.
		r.unsuitedUpTo.Store(r.eng.Feed.Offset() + 1)
	}
	return unsuited
}

// admitValkey counts a replica that is Valkey, and makes its request one for a full resync if it would get such writes. fresh says
// that they may also follow a snapshot that is under way.
func (r *Node) admitValkey(rc *replicaConn, req *command.StreamRequest) (fresh bool) {
	unsuited := r.beginValkeyLink()
	if req.ID != "?" && !req.Failover && (unsuited || req.Offset <= r.unsuitedUpTo.Load()) {
		r.log.Noticef("Replica %s is Valkey and gets a full resync: it could skip JSON writes that were made while it was away", rc.name)
		req.ID, req.Offset = "?", -1
	}
	return unsuited || r.unsuitedUpTo.Load() > 0
}

// warnOfRelayedJSONLocked logs each Valkey sub-replica once that gets JSON writes of a master which does not know of it. r.mu is held.
func (r *Node) warnOfRelayedJSONLocked() {
	if !r.eng.WroteJSONWithValkey() || r.follower.link.Load() == nil || r.follower.fromValkey.Load() {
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
