package pod

import (
	"os"
	"slices"

	"kvorum/base/logx"
	"kvorum/programs/kube/health"
)

// applySyncOff turns synchronous replication off in the other pods, if the release has sync=false. A rolling update alone would take
// the replicas out of their group one by one, and leave a master that waits for them. The variable has the newest revision's value,
// so an old pod that restarts does not undo a later sync=true.
func (p *set) applySyncOff(a health.Access, log *logx.Logger) {
	if os.Getenv("KVORUM_SYNC") != "no" {
		return
	}
	others := slices.DeleteFunc(p.hosts(), func(host string) bool { return host == p.own() })
	servers := askServers(a, others)
	for _, masters := range []bool{true, false} {
		for _, s := range servers {
			if !s.info.Group.On || s.info.IsMaster() != masters {
				continue
			}
			if err := send(a, s.host, "CONFIG", "SET", "min-sync-replicas", "0"); err != nil {
				log.Warningf("Cannot turn synchronous replication off on %s, so writes may pause until its pod is replaced: %v", s.host, err)
				return
			}
			log.Noticef("Synchronous replication is now off on %s.", s.host)
		}
	}
}
