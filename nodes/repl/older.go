package repl

import (
	"context"
	"slices"

	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
)

// Replicas that are too old. TTLs on fields of hashes (HEXPIRE) have no form that Redis before 7.4 and Valkey before 9
// understand, and XNACK and idempotent producers have none for Redis before 8.8 and Valkey: such a replica drops these changes
// without a word, and cannot load a snapshot that has them. Replicas do not say their version when they connect, so the master
// asks for the version as soon as there are such data.

// need is what replicas must understand to follow. A server that meets a need meets the lower ones.
type need int

const (
	needsNothing need = iota
	needsFieldTTLs
	needsNewerStreams
)

// needs has the first versions that meet a need, as major and minor number, and the texts for the log.
var needs = [...]struct {
	redis, valkey     []int // nil: no version does
	have, what, avoid string
}{
	needsFieldTTLs: {[]int{7, 4}, []int{9, 0}, "Hash fields have TTLs (HEXPIRE)", "hash field TTLs (HEXPIRE)", "remove the TTLs (HPERSIST) and set"},
	needsNewerStreams: {[]int{8, 8}, nil, "Streams have released entries (XNACK) or idempotent producers (XADD IDMP)",
		"XNACK, XADD IDMP and XCFGSET", "set"},
}

// needed returns what the present data need.
func (r *Node) needed() need {
	switch dumps := r.files.Dumps(); {
	case dumps.HasNewerStreams():
		return needsNewerStreams
	case dumps.HasTimed():
		return needsFieldTTLs
	}
	return needsNothing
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
		if n <= rc.checked {
			continue
		}
		if rc.askIn--; rc.askIn < 0 {
			rc.askPause = min(max(2, 2*rc.askPause), askPauseMax)
			rc.askIn = rc.askPause
			go r.guard(func() { r.askVersion(rc, n) })
		}
	}
}

func (r *Node) askVersion(rc *replicaConn, n need) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*askTimeout)
	defer cancel()
	info, err := r.askStatus(ctx, rc.host, rc.port, "server")
	is := tooOld(info, n)
	found := is
	if err != nil {
		found = logx.Reason(err)
	}
	found += needs[n].what
	r.mu.Lock()
	told := r.olderTold[rc.name] == found
	if len(r.olderTold) == addressesMax {
		clear(r.olderTold)
	}
	r.olderTold[rc.name] = found
	r.mu.Unlock()
	if !told {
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
func (r *Node) logVersion(name, is string, n need, err error) {
	switch {
	case err != nil:
		r.log.Noticef("%s, and replica %s does not report whether it supports them: %s", needs[n].have, name, logx.Reason(err))
	case is != "":
		r.log.Warningf("Replica %s is %s and cannot replicate %s: it loses these changes and cannot complete a full "+
			"resync. Upgrade it, or %s compatible-with, which refuses such commands.", name, is, needs[n].what, needs[n].avoid)
	}
}

// tooOld returns the name and version of a server that does not meet a need, "" for one that does.
func tooOld(s nodeinfo.Status, n need) string {
	var since []int
	switch s.Product {
	case nodeinfo.Redis:
		since = needs[n].redis
	case nodeinfo.Valkey:
		since = needs[n].valkey
	default:
		return ""
	}
	if since != nil && s.Version.AtLeast(since[0], since[1]) {
		return ""
	}
	return string(s.Product) + " " + string(s.Version)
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

// The first versions, in the form of Dumps.MadeBy, of Redis that propagates commands which Valkey lacks, and of Valkey that does the reverse.
const redisOwnWritesSince, valkeyOwnWritesSince = 704, 900

// warnOfOtherProduct logs that a new sub-replica may not understand the master's stream, which this server passes on byte for byte.
func (r *Node) warnOfOtherProduct(rc *replicaConn, isValkey9 bool) {
	master := r.files.Dumps().MadeBy.Load()
	if r.eng.IsReplica() && (isValkey9 && master >= redisOwnWritesSince && master < valkeyOwnWritesSince || rc.keepsCopies && master >= valkeyOwnWritesSince) {
		r.log.Warningf("Replica %s gets the writes of this server's master (version %d.%d) unchanged. If one is Redis and the other Valkey, the "+
			"replica loses the writes that it does not know, such as RESTORE: attach it after this server's promotion.", rc.name, master/100, master%100)
	}
}
