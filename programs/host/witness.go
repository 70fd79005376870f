package host

// Changes of a running deployment's witness. The data servers learn of them from kvorum host install, without a restart.

import (
	"cmp"
	"fmt"
	"os"
	"slices"

	"kvorum/base/vfs"
)

func (m member) wasWitness() bool { return m.WasWitness }

// withFormerWitness returns the running data servers whose witness is not that of the manifest.
func (s *session) withFormerWitness() []answer {
	if !s.hasWitness() && !slices.ContainsFunc(s.Hosts, member.wasWitness) {
		return nil
	}
	return slices.DeleteFunc(s.survey(s.all(dataServer)), func(a answer) bool {
		return !s.Sync || a.Group.Witness.Port == 0 || a.Group.Witness.Address() == s.witnessAddress()
	})
}

// switchWitness tells the data servers of another witness once that runs, or that they need none once the third data server is in sync.
func (s *session) switchWitness() error {
	outdated := s.withFormerWitness()
	if len(outdated) == 0 {
		return nil
	}
	if host, _ := s.silentHost(); host != "" {
		return nil
	}
	if !s.hasWitness() {
		if err := s.await(s.timeout, s.settled); err != nil {
			return err
		}
	}
	for _, a := range outdated {
		s.say("%s gets %s %q.", a.address(), witnessDirective, s.witnessAddress())
		if err := s.configure(a.service, witnessDirective, s.witnessAddress()); err != nil {
			return err
		}
	}
	return s.await(s.timeout, s.settled)
}

// dismissWitness stops the witness of a host that has become a data host, unless a data server may still need it.
func (s *session) dismissWitness() error {
	witness := s.witnessOn(s.Host)
	if !s.self().WasWitness || !exists(s.etc(witness.file())) {
		return nil
	}
	err := s.await(stepTimeout, func() error {
		for _, a := range s.survey(s.all(dataServer)) {
			if a.err != nil || a.Group.HasWitness() {
				return cmp.Or(a.err, fmt.Errorf("%s still counts on it", a.address()))
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%s is installed, but its witness keeps running: %w\nRepeat this command when all hosts are up", s.Host, err)
	}
	s.say("Stopping and disabling the witness %s.", witness.unit())
	if err := s.systemctl("disable", "--now", witness.unit()); err != nil {
		return err
	}
	return vfs.Gone(os.Remove(s.etc(witness.file())))
}

// copiesToKeep returns how many data servers of other hosts must be in sync before this host stops.
func (s *session) copiesToKeep(master answer) int {
	if s.hasWitness() && !s.self().Witness {
		return max(1, master.Group.CopiesNeeded())
	}
	// A failover ends only when the replicas follow the new master, so a second copy also shows that it is over.
	return max(2, master.Group.CopiesNeeded())
}

// awaitsConversion reports whether a former witness host still runs as one: its Sentinel has never heard of a data server there.
func (s *session) awaitsConversion() bool {
	at := slices.IndexFunc(s.Hosts, member.wasWitness)
	if at < 0 {
		return false
	}
	host := s.Hosts[at].Name
	known := s.knownToSentinel(s.sentinelOn(host).address())
	return len(known) > 0 && !slices.ContainsFunc(known, func(k service) bool { return k.program == dataServer && k.host == host })
}
