package host

// A planned restart moves masters, and a master expires keys by its own clock. So a wrong clock turns a routine step into a loss of data.

import (
	"fmt"
	"slices"
	"time"

	"kvorum/base/nodeinfo"
)

const clockRemedy = "so keys with a TTL would expire at the wrong time. Synchronize the clocks: see timedatectl on both hosts"

// withClocks returns the answers that count: those of the data servers that stay.
func (s *session) withClocks(answers []answer) []answer {
	return slices.DeleteFunc(slices.Clone(answers), func(a answer) bool {
		return a.program != dataServer || a.clock.TimeUs == 0 || s.isRemoved(a.host)
	})
}

// checkSkew returns an error if the clocks of two running servers differ too much for a failover.
func (s *session) checkSkew(answers []answer) error {
	ahead, behind, skew := nodeinfo.WidestSkew(s.withClocks(answers), func(a answer) nodeinfo.ClockReading { return a.clock })
	if skew < nodeinfo.SkewHarmful {
		return nil
	}
	return fmt.Errorf("the clock of %s is %v ahead of that of %s, %s", ahead.host, skew, behind.host, clockRemedy)
}

// checkOwnClock returns an error if servers that start on this host would disagree with all that run. A wrong clock elsewhere does not
// keep a host from starting: it may be the replacement.
func (s *session) checkOwnClock(answers []answer) (err error) {
	running := s.withClocks(answers)
	if len(s.ownServers()) == 0 || slices.ContainsFunc(running, func(a answer) bool { return a.host == s.Host }) {
		return nil
	}
	now := time.Now()
	own := nodeinfo.ClockReading{TimeUs: now.UnixMicro(), Sent: now, Received: now}
	for _, a := range running {
		skew := max(own.Lead(a.clock), a.clock.Lead(own))
		if skew < nodeinfo.SkewHarmful {
			return nil
		}
		err = fmt.Errorf("the clocks of %s and %s differ by %v, %s", s.Host, a.host, skew, clockRemedy)
	}
	return err
}

// checkClocks is for kvorum host restart, which only starts a host that is stopped.
func (s *session) checkClocks() error {
	answers := s.survey(s.all(dataServer))
	err := s.checkOwnClock(answers)
	if err == nil && slices.ContainsFunc(s.own(), s.active) {
		err = s.checkSkew(answers)
	}
	switch {
	case err == nil:
		return nil
	case s.force:
		s.say("Warning: %v", err)
		return nil
	}
	return fmt.Errorf("%w\nNothing was stopped or started. To accept that, add --force", err)
}

// reportClocks foresees checkClocks, and applies it to the first start, too.
func (s *session) reportClocks(r *Report, answers []answer) {
	if err := s.checkOwnClock(answers); err != nil {
		r.Refusals = append(r.Refusals, Refusal{Check: CheckClocks, Reason: err.Error()})
	} else if err := s.checkSkew(answers); err != nil {
		r.Refusals = append(r.Refusals, Refusal{Check: CheckClocks, Reason: err.Error(), OnlyRestart: true})
	}
}
