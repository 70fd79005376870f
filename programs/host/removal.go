package host

// A host leaves with the last kvorum host install. That is its own if it still runs, because only that one can stop its services.

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"kvorum/admin"
	"kvorum/base/nodeinfo"
	"kvorum/base/vfs"
	"kvorum/client"
	"kvorum/client/topology"
)

// leavers returns the services of removed hosts that the cluster or a Sentinel still lists.
func (s *session) leavers() (list []service) {
	if len(s.Removed) == 0 {
		return nil
	}
	if s.Kind == monitored {
		list = slices.Concat(topology.AskAll(s.seeds(), s.knownToSentinel)...)
	} else {
		for _, a := range s.askViews(s.home().all(dataServer)) {
			for _, n := range a.view {
				list = append(list, service{program: dataServer, host: hostOf(n), port: n.Port})
			}
		}
	}
	slices.SortFunc(list, func(a, b service) int { return strings.Compare(a.address(), b.address()) })
	return slices.DeleteFunc(slices.Compact(list), func(known service) bool { return !s.isRemoved(known.host) })
}

// silentHost returns a host of the manifest that does not run all its servers and Sentinels, and what is missing; "" if there is none.
func (s *session) silentHost() (string, error) {
	for _, a := range s.survey(slices.Concat(s.home().all(dataServer), s.all(sentinel), s.all(witnessServer))) {
		if a.err != nil {
			return a.host, a.err
		}
	}
	return "", nil
}

// leavesChangeToOthers reports whether a change has to wait for the installation of another host, and says so.
func (s *session) leavesChangeToOthers(leavers []service) bool {
	if host, err := s.silentHost(); err != nil {
		s.advise("%s is installed. %s changes when kvorum host install has also run on %s.", s.Host, s.Name, host)
		s.advise("If it has, check its services and the firewall, and repeat this command: %v", err)
		return true
	}
	for _, a := range s.survey(leavers) {
		if a.err == nil {
			s.advise("%s is installed. %s still runs, and leaves %s when kvorum host install has also run there.", s.Host, a.host, s.Name)
			if lacking, _ := s.syncProgress(); len(lacking) > 0 {
				s.advise("Synchronous replication does not begin before that.")
			}
			return true
		}
	}
	return false
}

// checkNotLeftBehind returns an error if removed hosts have the deployment, and no listed one knows of it. These must not found another.
func (s *session) checkNotLeftBehind(founded func() bool) error {
	if len(s.Removed) == 0 || founded() {
		return nil
	}
	for _, a := range s.survey(s.removed().all(dataServer)) {
		if a.err == nil && !isEmpty(a.Status) {
			return fmt.Errorf("the removed host %s has data, and no other host that answers has. Put it back into --hosts until the new ones have joined", a.host)
		}
	}
	return nil
}

// retire is kvorum host install on a removed host.
func (s *session) retire() error {
	if err := cmp.Or(s.checkLocal(s.Host), s.checkOccupant()); err != nil {
		return err
	}
	if !exists(s.etc(connectionFile)) {
		s.say("%s was removed from %s, and is not installed here.", s.Host, s.Name)
		return nil
	}
	if err := s.authenticate(directory{path: s.etc("")}); err != nil {
		return err
	}
	if err := s.handOver(); err != nil {
		return fmt.Errorf("%s cannot do without %s yet, so nothing was stopped: %w", s.Name, s.Host, err)
	}

	s.say("Stopping and disabling the services of %s.", s.Host)
	if err := s.yieldBackup(); err != nil {
		return err
	}
	if err := s.systemctl(unitsOf("disable", s.own())...); err != nil {
		return err
	}
	if err := s.stopServices(true); err != nil {
		return err
	}
	s.disconnect()
	if err := vfs.Gone(os.Remove(s.etc(hostFile))); err != nil { // or kvorum host restart would bring the host back
		return err
	}

	conclude := s.forgetRemoved
	if s.Kind == clustered {
		conclude = func() error { return s.spread(admin.Spread{}) }
	}
	if err := conclude(); err != nil {
		return err
	}
	s.say("%s has left %s. Its files stay in %s and %s.", s.Host, s.Name, s.etc(""), s.data(""))
	return s.enableSync()
}

// handOver returns nil when the listed hosts have all data and all masters.
func (s *session) handOver() error {
	if host, err := s.silentHost(); err != nil {
		return fmt.Errorf("%w\nRun kvorum host install on %s first", err, host)
	}
	if s.Kind == clustered {
		return s.reshape()
	}
	if err := s.switchWitness(); err != nil {
		return err
	}
	release, err := s.awaitClaim()
	if err != nil {
		return err
	}
	defer release()
	if err := s.await(s.timeout, s.settled); err != nil {
		return err
	}
	return s.vacate()
}

// forgetRemoved takes the removed hosts, which have stopped, out of all lists of a deployment with Sentinels.
func (s *session) forgetRemoved() error {
	if s.leavesChangeToOthers(s.leavers()) {
		return nil
	}
	release, err := s.awaitClaim()
	if err != nil {
		return err
	}
	defer release()
	if err := s.await(s.timeout, s.forgetAtServers); err != nil {
		return err
	}
	// The Sentinels come last, since their lists tell the next run that this one was interrupted. One that was reset needs no votes of
	// peers that it has not met again, so they take turns.
	for _, address := range s.seeds() {
		err := s.await(s.timeout, func() error {
			if err := s.settled(); err != nil {
				return err
			}
			if !slices.ContainsFunc(s.knownToSentinel(address), func(known service) bool { return s.isRemoved(known.host) }) {
				return nil
			}
			s.say("The Sentinel %s forgets the removed hosts.", address)
			return cmp.Or(s.send(address, "SENTINEL", "RESET", s.Name), fmt.Errorf("the Sentinel %s is discovering the others", address))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// forgetAtServers returns nil once no data server lists a removed host: as a replica, in its group, or as a peer for shared entries.
func (s *session) forgetAtServers() error {
	if err := s.settled(); err != nil {
		return err
	}
	isRemoved := func(p nodeinfo.Peer) bool { return s.isRemoved(p.Host) && p.Port == s.Port }
	for _, a := range s.survey(s.all(dataServer)) {
		if at := slices.IndexFunc(a.Group.Members, isRemoved); at >= 0 && a.IsMaster() {
			if err := s.send(a.address(), "SYNCGROUP", "FORGET", a.Group.Members[at].ID); err != nil {
				return err
			}
		}
		if at := slices.IndexFunc(a.Replicas, isRemoved); at >= 0 { // Sentinels would learn of it again
			return fmt.Errorf("%s lists the replica %s until its link times out (repl-timeout)", a.address(), a.Replicas[at].Address())
		}
		for _, gone := range s.removed().addresses(s.Port) {
			err := s.send(a.address(), "SHARED", "DETACH", gone)
			if _, isStranger := errors.AsType[*client.ReplyError](err); err != nil && !isStranger {
				return err
			}
		}
	}
	return nil
}
