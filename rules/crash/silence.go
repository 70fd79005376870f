package crash

import "slices"

// A lost host closes no connection. But a kernel works while its process stands still, so TCP tells the two apart:
//
//	ms   0        250                  300 ... 550
//	     Asked    NextCheck, Checked   the same, every 50 ms                      IsSilent
//	              │ acknowledged: the host lives, and no connection is made
//	              └ otherwise the watcher tries a new connection (a probe), and from the second one on asks the other watchers, too
//
// Only both failures together are evidence. A full accept queue drops each SYN, but the established connection is still acknowledged. After
// packet loss TCP backs off on that connection, but a new one gets through. Each probe is one SYN, since TCP would repeat it only after a second.
//
// The evidence is counted in checks, not read from the clock. It begins anew when a check comes late, when a probe cannot be sent, and
// while the watcher hears no majority. So after an outage of the whole network the server has all of SilenceMs to be heard again.

const (
	// SilenceMs is how long nothing must come from a host, besides the round trip.
	SilenceMs = 550
	// ProbeTimeoutMs is how long a probe waits. It ends before TCP repeats its SYN.
	ProbeTimeoutMs = 900
	// FreshMs is for how long another watcher that was heard need not be asked.
	FreshMs = quickCheckMs / 2

	lateReplyMs  = 250 // TCP has repeated a lost request by then, and sent a delayed acknowledgement
	quickCheckMs = 50  // between two checks while they can lead to a suspicion
	slowCheckMs  = 200 // between the others
	checkMinMs   = 20  // however short the failure timeout is
	toleranceMs  = 150 // by which a check, or the reply of the majority, may be late
	kernelTickMs = 10  // precision of Delivery.AckedAgoMs
)

// Delivery is what TCP knows about the connection that has carried the requests. The zero value says that nothing is known.
type Delivery struct {
	Known       bool
	Awaited     bool  // bytes wait for an acknowledgement, although the other side has space for them
	AckedAgoMs  int64 // time since the last acknowledgement
	RoundTripMs int64 // the usual time until one comes, with a margin for its variation
}

// Finding is the result of a check.
type Finding uint8

// The findings.
const (
	Undecided    Finding = iota // the acknowledgement may be on its way, or the server has answered meanwhile
	Acknowledged                // the host has the request
	NeedsProbe                  // the watcher tries a new connection, and reports the result to Probed
)

// ProbeResult is the fate of a probe that has not simply timed out, or been turned away.
type ProbeResult uint8

// The results of a probe.
const (
	Accepted ProbeResult = iota
	NotSent              // the watcher lacks a descriptor, a port or memory
)

// silence is the wait for a sign of life of the host.
type silence struct {
	askedAt      int64 // oldest request since the last sign of life; 0: there is none
	lastAskedAt  int64
	checkedAt    int64 // last check; 0: none since askedAt
	sinceCheckMs int64 // time between that check and the one before
	probingFrom  int64 // first probe; 0: none
	roundTripMs  int64
	evidenceMs   int64
	growing      bool // the last check has added to the evidence, which does not suffice yet
	suspected    bool
}

// Asked notes a request that the server must answer.
func (d *Detector) Asked(at int64) {
	s := &d.silence
	if s.askedAt == 0 {
		s.askedAt = at
	}
	s.lastAskedAt = max(s.lastAskedAt, at)
}

// StopWaiting ends the checks until the next request, and a suspicion of the host with them.
func (d *Detector) StopWaiting() { d.silence = silence{} }

// NextCheck returns when the watcher must ask TCP about its requests; 0: never. timeoutMs is its failure timeout.
func (d *Detector) NextCheck(timeoutMs int64) int64 {
	s := &d.silence
	switch {
	case s.askedAt == 0:
		return 0
	case s.checkedAt == 0:
		return s.askedAt + min(lateReplyMs, timeoutMs/4)
	}
	return s.checkedAt + min(s.periodMs(), max(timeoutMs/10, checkMinMs))
}

func (s *silence) periodMs() int64 {
	if s.growing || s.probingFrom == 0 {
		return quickCheckMs
	}
	return slowCheckMs
}

// Checking notes that the watcher asks TCP now.
func (d *Detector) Checking(now int64) {
	s := &d.silence
	s.sinceCheckMs = 0
	if s.checkedAt != 0 {
		s.sinceCheckMs = now - s.checkedAt
	}
	s.checkedAt = now
}

// Checked takes the answer of TCP. majorityAt is the time since which the watcher has heard a majority of the watchers, counting itself;
// 0 if it may not suspect this server.
func (d *Detector) Checked(now int64, tcp Delivery, majorityAt int64) Finding {
	s := &d.silence
	ackedAt := now - tcp.AckedAgoMs
	switch {
	case s.checkedAt == 0:
		return Undecided
	case tcp.Known && ackedAt >= s.askedAt-kernelTickMs:
		s.restartAfter(ackedAt, tcp.Awaited)
		return Acknowledged
	case tcp.Awaited && now-s.askedAt <= tcp.RoundTripMs:
		return Undecided
	}
	s.weigh(now, tcp, majorityAt)
	return NeedsProbe
}

// restartAfter goes on with the requests that an acknowledgement has not covered.
func (s *silence) restartAfter(ackedAt int64, awaited bool) {
	next := max(s.lastAskedAt, ackedAt+kernelTickMs+1)
	uncovered := awaited || next == s.lastAskedAt
	*s = silence{}
	if uncovered {
		s.askedAt, s.lastAskedAt = next, next
	}
}

// weigh counts a check that has found no sign of life.
func (s *silence) weigh(now int64, tcp Delivery, majorityAt int64) {
	first := s.probingFrom == 0
	if first {
		s.probingFrom = now
	}
	allowedMs := s.periodMs() + toleranceMs
	s.roundTripMs = max(s.roundTripMs, tcp.RoundTripMs)
	isolated := majorityAt == 0 || now-max(majorityAt, s.probingFrom) > allowedMs+s.roundTripMs
	stalled := !first && s.sinceCheckMs > allowedMs

	switch {
	case isolated, stalled:
		s.evidenceMs, s.suspected = 0, false
	case !tcp.Awaited:
		// The connection is gone, or TCP does not tell. The probes alone can only withdraw a suspicion.
	case first:
		s.evidenceMs = min(now-s.askedAt, lateReplyMs)
	default:
		s.evidenceMs += min(s.sinceCheckMs, quickCheckMs)
		s.suspected = s.evidenceMs >= SilenceMs+s.roundTripMs && majorityAt > s.probingFrom
	}
	s.growing = tcp.Awaited && !isolated && !s.suspected
}

// NeedsMajority reports whether the watcher must now ask the other watchers for a sign of life. Under mere packet loss, the first probe
// mostly spares it that.
func (d *Detector) NeedsMajority() bool { return d.silence.checkedAt > d.silence.probingFrom }

// Probed takes the result of a probe.
func (d *Detector) Probed(result ProbeResult) {
	s := &d.silence
	if result == Accepted {
		d.StopWaiting()
		return
	}
	s.evidenceMs, s.growing, s.suspected = 0, false, false
}

// IsProbing reports whether a check has found no sign of life, and none has come since.
func (d *Detector) IsProbing() bool { return d.silence.probingFrom != 0 }

// IsSilent reports whether the server's host seems to be lost.
func (d *Detector) IsSilent() bool { return d.silence.suspected }

// HeardSince returns the time since which so many watchers have been heard, given when each one was heard last; 0 if there are fewer.
// It reorders heardAt.
func HeardSince(heardAt []int64, count int) int64 {
	if count > len(heardAt) {
		return 0
	}
	slices.Sort(heardAt)
	return heardAt[len(heardAt)-count]
}
