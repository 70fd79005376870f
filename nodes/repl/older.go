package repl

import (
	"context"
	"slices"
	"strings"

	"kvorum/base/logx"
	"kvorum/client"
)

// Replicas that are too old. Only TTLs on fields of hashes (HEXPIRE) have no form that Redis before 7.4 and Valkey before 9
// understand: such a replica drops these changes without a word, and cannot load a snapshot that has them. Replicas do not
// say their version when they connect, so the master asks for the version as soon as there are such TTLs.

// fieldTTLSince is the first version of Redis with TTLs on fields of hashes.
const fieldTTLSince = "7.4"

// askPauseMax is the most calls of AskVersions between two questions to a replica that does not answer.
const askPauseMax = 64

// AskVersions asks replicas whether they can follow, again and again until they answer. The server calls it about once a second.
func (r *Node) AskVersions() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rc := range r.peers {
		if rc.newEnough || rc.versionKnown || rc.port == 0 || !r.files.Dumps().HasTimed() { // port 0: nobody knows where the replica listens
			continue
		}
		if rc.askIn--; rc.askIn < 0 {
			rc.askPause = min(max(2, 2*rc.askPause), askPauseMax)
			rc.askIn = rc.askPause
			go r.guard(func() { r.askVersion(rc) })
		}
	}
}

func (r *Node) askVersion(rc *replicaConn) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*askTimeout)
	defer cancel()
	info, err := r.askInfo(ctx, rc.host, rc.port, "server")
	is := tooOld(client.ParseInfo(info))
	found := is
	if err != nil {
		found = logx.Reason(err)
	}
	r.mu.Lock()
	told := r.olderTold[rc.name] == found
	if len(r.olderTold) == addressesMax {
		clear(r.olderTold)
	}
	r.olderTold[rc.name] = found
	r.mu.Unlock()
	if !told {
		r.logVersion(rc.name, is, err)
	}
	// The log has the reason before INFO names the replica.
	r.mu.Lock()
	rc.tooOld, rc.versionKnown = is, err == nil
	r.mu.Unlock()
}

// logVersion tells the operator about a replica that is too old (is has its name and version), or that did not say its version.
func (r *Node) logVersion(name, is string, err error) {
	switch {
	case err != nil:
		r.log.Noticef("Hash fields have TTLs (HEXPIRE), and replica %s does not report whether it supports them: %s", name, logx.Reason(err))
	case is != "":
		r.log.Warningf("Replica %s is %s and cannot replicate hash field TTLs (HEXPIRE): it loses these changes and cannot complete a full "+
			"resync. Upgrade it, or remove the TTLs (HPERSIST) and set compatible-with, which refuses such commands.", name, is)
	}
}

// tooOld returns the name and version of a server that has no TTLs on fields of hashes, "" for a newer one.
func tooOld(info client.Info) string {
	switch {
	case info["kvorum_version"] != "":
		return ""
	case info["valkey_version"] != "":
		if major, _, _ := strings.Cut(info["valkey_version"], "."); len(major) == 1 && major < "9" {
			return "Valkey " + info["valkey_version"]
		}
		return ""
	}
	version := info["redis_version"]
	if major, _, _ := strings.Cut(version, "."); version == "" || len(major) > 1 || version >= fieldTTLSince {
		return ""
	}
	return "Redis " + version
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
