package host

// --sync for a deployment that runs without it. A master with min-sync-replicas refuses writes unless its replicas have it too, so a
// restart or a failover must not bring the setting in early. It stays out of the installed files, and the last installation gives it to
// all servers. An installed host shows by its new nodes; with Sentinels, by a disabled user on its Sentinel.

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"kvorum/base/num"
)

const (
	syncDirective = "min-sync-replicas"
	syncReadyUser = "installed-for-sync"
)

// syncProgress returns the running servers that are yet to get the setting, and whether any has it.
func (s *session) syncProgress() (lacking []answer, begun bool) {
	if !s.SyncAdded {
		return nil, false
	}
	for _, a := range s.survey(s.home().all(dataServer)) {
		begun = begun || a.Group.On
		if a.err == nil && !a.Group.On {
			lacking = append(lacking, a)
		}
	}
	return lacking, begun
}

// markReadyForSync tells later installations on other hosts of this one.
func (s *session) markReadyForSync() error {
	if s.Kind != monitored {
		return nil
	}
	return s.insist(s.ownSentinel().address(), "ACL", "SETUSER", syncReadyUser, "off")
}

// enableSync gives the setting to the replicas and then to the masters, if all hosts are installed.
func (s *session) enableSync() error {
	lacking, begun := s.syncProgress()
	if len(lacking) == 0 {
		return nil
	}
	for _, watcher := range s.all(sentinel) {
		user, _ := s.at(watcher.address())("ACL", "GETUSER", syncReadyUser) // empty if it is down
		if !begun && len(user.Elems) == 0 {
			s.advise("Synchronous replication begins when kvorum host install has also run on %s.", watcher.host)
			return nil
		}
	}
	if !begun { // otherwise writes may be waiting for the rest
		if err := s.await(s.timeout, s.settled); err != nil {
			return err
		}
	}

	servers := s.survey(s.home().all(dataServer))
	settings := []string{syncDirective, "1"}
	if s.hasWitness() {
		settings = append(settings, witnessDirective, s.witnessAddress())
	}
	for _, masters := range []bool{false, true} {
		for _, a := range servers {
			if a.IsMaster() != masters {
				continue
			}
			if err := s.configure(a.service, settings...); err != nil {
				return err
			}
		}
	}
	for _, watcher := range s.all(sentinel) {
		_ = s.send(watcher.address(), "ACL", "DELUSER", syncReadyUser) // it has no permissions, so it may also stay
	}
	err := s.await(s.timeout, s.settled)
	if err == nil {
		s.say("Synchronous replication is on.")
	}
	return err
}

// checkMemory returns an error if a change gives this host more nodes than it has memory for. Each may get the largest shard.
func (s *session) checkMemory() error {
	added := int64(len(slices.DeleteFunc(s.own(), s.hasRun)))
	if s.Kind != clustered || !s.wasReshaped() || added == 0 || s.force {
		return nil
	}
	meminfo, _ := os.ReadFile(s.path("proc/meminfo")) // without it nothing is known
	var availableKiB, largest int64
	if _, err := fmt.Sscanf(linesOf(string(meminfo), "MemAvailable:"), "MemAvailable: %d", &availableKiB); err != nil {
		return nil
	}
	for _, a := range s.survey(s.all(dataServer)) {
		largest = max(largest, a.Memory.Used)
	}
	if added*largest > availableKiB<<10 {
		return fmt.Errorf("the new nodes of %s need %s of memory, and %s is available. Nothing was installed; --force skips this check",
			s.Host, num.HumanBytes(added*largest), num.HumanBytes(availableKiB<<10))
	}
	return nil
}

// checkQuorums returns an error if groups can elect no master without members that are down. New nodes cannot help them.
func (s *session) checkQuorums() error {
	if !s.Sync {
		return nil
	}
	const salvage = "SYNCGROUP SALVAGE"
	stranded := map[string]string{} // by group, a member that has given up. It says so only between its attempts
	_ = s.await(stepTimeout/2, func() (waiting error) {
		servers := s.survey(s.home().all(dataServer))
		for _, a := range servers {
			mayServe := func(b answer) bool {
				return b.Group.Name == a.Group.Name && (b.Group.Holds || b.Group.WaitSuffices) || b.Persistence.Loading
			}
			present := slices.DeleteFunc(slices.Clone(servers), func(b answer) bool { return b.Group.Name != a.Group.Name })
			if len(present) >= a.Group.Size || slices.ContainsFunc(servers, mayServe) {
				delete(stranded, a.Group.Name)
				continue
			}
			waiting = fmt.Errorf("the group of %s has no working master", a.address())
			if strings.Contains(a.Group.Reason, salvage) {
				stranded[a.Group.Name] = a.address()
			}
		}
		return waiting
	})
	if len(stranded) == 0 {
		return nil
	}
	return fmt.Errorf("%s is installed, but too few members with their data are left to elect a master. If the missing ones are gone for good, "+
		"run %s ACCEPT-LOSS on %s. That discards writes that only they had. Otherwise start them. Then repeat this command",
		s.Host, salvage, strings.Join(slices.Sorted(maps.Values(stranded)), ", "))
}
