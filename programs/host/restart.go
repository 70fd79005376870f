package host

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"kvorum/admin"
)

// restart is kvorum host restart.
func (s *session) restart() error {
	if err := s.openInstalled(); err != nil {
		return err
	}
	if err := s.checkConfig(directory{path: s.etc("")}, s.own()); err != nil {
		return err
	}
	if !s.force {
		s.restartLimits = s.nextLimits()
	}
	if err := s.checkMasterAuth(); err != nil {
		return err
	}
	if err := s.checkClocks(); err != nil {
		return err
	}
	// The disks are checked before the masters move, too: the full resync of a demoted master clears the error of its AOF.
	before := s.checkDisks()
	mayStop := func() error { return cmp.Or(before, s.checkDisks()) }
	s.joinLater = s.awaitingChange()
	return s.whileStopped(mayStop, func() error {
		s.say("Starting the services of %s.", s.Host)
		if err := s.start(s.own()); err != nil {
			return err
		}
		s.joinLater = s.awaitingChange() // this host's nodes may have been down before
		return errors.Join(s.finish(true), s.restartTools())
	})
}

// stop is kvorum host stop.
func (s *session) stop() error {
	if err := s.openInstalled(); err != nil {
		return err
	}
	return s.whileStopped(func() error { return nil }, func() error {
		s.say("%s is stopped until a reboot, or: kvorum host restart", s.Host)
		return nil
	})
}

func (s *session) openInstalled() (err error) {
	s.manifest, err = readManifest(directory{path: s.etc("")})
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("kvorum host install has not run on this machine. For the package's single server, use systemctl")
	}
	if err != nil {
		return err
	}
	return s.authenticate(directory{path: s.etc("")})
}

// whileStopped stops the services once the deployment can do without them, and calls then. No other host does the same meanwhile.
// mayStop is a last check, after the masters have moved.
func (s *session) whileStopped(mayStop, then func() error) error {
	replicated := false
	if slices.ContainsFunc(s.own(), s.active) {
		release, err := s.claim()
		defer release()
		if err == nil {
			err = s.vacate()
		}
		if err != nil && !s.force {
			return fmt.Errorf("%s cannot do without %s now: %w\nNothing was stopped. See kvorum status, or accept an outage with --force", s.Name, s.Host, err)
		}
		if err != nil {
			s.say("Warning: %v", err)
		}
		if err := mayStop(); err != nil && !s.force {
			return err
		}
		replicated = err == nil && !s.isPassive() // vacate does not check that a standby's master is up
		s.say("Stopping the services of %s.", s.Host)
	}
	if err := s.stopServices(replicated); err != nil {
		return err
	}
	s.disconnect()
	user, err := s.user()
	if err == nil {
		err = directory{s.etc(""), user}.commit()
	}
	if err != nil {
		s.say("Warning: the last kvorum host install may not take effect: %v", err)
	}
	return then()
}

// vacate fails this host's masters over, and returns nil if the rest works without the host.
func (s *session) vacate() error {
	if s.isPassive() {
		return nil
	}
	if s.Kind == clustered {
		return s.spread(admin.Spread{Avoid: s.Host, Partial: s.force, Restart: &s.restartLimits})
	}
	if err := s.await(stepTimeout, s.vacateReplication); err != nil {
		return err
	}
	// All Sentinels should have heard of a failover. But a broken service on this host must not prevent its own restart.
	_ = s.await(stepTimeout/2, s.settled)
	return s.vacateReplication()
}
