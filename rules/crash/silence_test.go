package crash

import "testing"

// story says what a watcher finds, by the milliseconds since it sent a request. A nil function means never.
type story struct {
	acks, accepts, lacksFiles, isolated, stalled, linkless func(ms int64) bool
	roundTripMs                                            int64
}

func during(from, to int64) func(int64) bool {
	return func(ms int64) bool { return ms >= from && ms < to }
}

const storyMs = 3000

// play returns when the first suspicion begins and ends, 0 for never, and the number of probes.
func (s story) play() (from, to int64, probes int) {
	const askedAt, timeoutMs = 10_000, 2000
	var d Detector
	d.Asked(askedAt)
	majorityAt, ackedAt := int64(askedAt-500), int64(askedAt-250)
	for ms := int64(0); ms < storyMs && to == 0; ms++ {
		now := askedAt + ms
		is := func(f func(int64) bool) bool { return f != nil && f(ms) }
		if is(s.acks) {
			ackedAt = now
		}
		if at := d.NextCheck(timeoutMs); at == 0 || now < at || is(s.stalled) {
			continue
		}
		d.Checking(now)
		tcp := Delivery{Known: true, Awaited: ackedAt < askedAt, AckedAgoMs: now - ackedAt, RoundTripMs: s.roundTripMs}
		if is(s.linkless) {
			tcp = Delivery{}
		}
		if d.Checked(now, tcp, majorityAt) == NeedsProbe {
			probes++
			if d.NeedsMajority() && !is(s.isolated) {
				majorityAt = now
			}
			if is(s.lacksFiles) {
				d.Probed(NotSent)
			} else if is(s.accepts) {
				d.Probed(Accepted)
			}
		}
		if from == 0 && d.IsSilent() {
			from = ms
		} else if from != 0 && !d.IsSilent() {
			to = ms
		}
	}
	return from, to, probes
}

func TestOnlyALostHostIsSuspected(t *testing.T) {
	always := during(0, storyMs)
	for name, test := range map[string]struct {
		story
		from, to int64
	}{
		"lost host":                            {story{}, 550, 0},
		"distant lost host":                    {story{roundTripMs: 320}, 1000, 0},
		"full accept queue":                    {story{acks: during(40, 41)}, 0, 0},
		"backed-off connection":                {story{accepts: during(450, storyMs)}, 0, 0},
		"late acknowledgement":                 {story{acks: during(540, 541)}, 0, 0},
		"no descriptors":                       {story{lacksFiles: always}, 0, 0},
		"TCP does not tell":                    {story{linkless: always}, 0, 0},
		"watcher cut off":                      {story{isolated: always}, 0, 0},
		"watcher cut off after the master":     {story{isolated: during(330, storyMs)}, 0, 0},
		"watcher hears the others again":       {story{isolated: during(0, 1200)}, 2000, 0},
		"watcher stands still":                 {story{stalled: during(400, 1400)}, 2100, 0},
		"connection is replaced":               {story{linkless: during(1000, storyMs)}, 550, 0},
		"host returns":                         {story{linkless: during(1000, storyMs), accepts: during(1100, storyMs)}, 550, 1150},
		"watcher cut off during its suspicion": {story{isolated: during(700, storyMs)}, 550, 950},
	} {
		if from, to, _ := test.play(); from != test.from || to != test.to {
			t.Errorf("%s: suspected from %d to %d ms, want from %d to %d", name, from, to, test.from, test.to)
		}
	}
}

// Probes would fill the accept queue of a stalled server, and count as its clients.
func TestAHostThatAcknowledgesGetsNoProbe(t *testing.T) {
	for _, s := range []story{{acks: during(0, 1)}, {acks: during(200, 201)}, {acks: during(380, 381), roundTripMs: 400}} {
		if _, _, probes := s.play(); probes > 0 {
			t.Errorf("%d probes with a round trip of %d ms", probes, s.roundTripMs)
		}
	}
}
