package server

import (
	"runtime/debug"
	"time"

	"kvorum/base/clock"
	"kvorum/data/mem"
	"kvorum/process"
)

const (
	// cronPerSec is how many times per second cron runs.
	cronPerSec = 10
	// restPerSec is how many times per second cron runs when the server has had no work for restAfterTicks rounds.
	restPerSec     = 1
	restAfterTicks = 50
	// heartbeatsMax is how many heartbeats of other servers in a round are no work.
	heartbeatsMax = 20
	// After a round with at most lightRequestsMax requests, as those of monitoring, catchUpBytes more of the free memory are
	// returned to the system.
	lightRequestsMax = 20
	catchUpBytes     = 64 << 20
	// availableTicks is for how many rounds of cron the memory that this process can have is taken to
	// be constant. An operator may change the limit of a container while it runs.
	availableTicks = 100
)

// processStart is the origin of the time of package mem, which all servers of a process share.
var processStart = time.Now()

// cron maintains the memory, samples counters and starts automatic saves until the server ends.
func (s *Server) cron() {
	defer s.done.Done()
	percent := gcPercent
	if s.watches() {
		percent = sentinelGCPercent
	}
	limit := newHeapLimit(s.ownsProcess, percent)
	var spare spareHeap
	pace := pace{clock: &s.clock, step: 1}
	timer := time.NewTimer(pace.pause())
	defer timer.Stop()
	last := time.Now()
	var saveCheckedAt time.Time
	for turns := 0; ; {
		select {
		case <-s.stop:
			return
		case <-s.front.Memory.Over():
			s.front.Memory.Evict()
			continue
		case <-s.front.CronIdle.Over():
			pace.note(true)
			timer.Reset(pace.pause())
			continue
		case <-timer.C:
		}
		if s.cronPaused.Load() {
			timer.Reset(pace.pause())
			continue
		}
		now := time.Now()
		worked, light := s.worked(&pace)
		purging := mem.Housekeep(now.Sub(processStart).Milliseconds())
		if purging && light {
			mem.CatchUp(catchUpBytes)
		}
		s.reports.sampleRates(now.Sub(last))
		last = now
		s.targets.Retire(now)
		s.front.RefreshCertificates(now, s.plain.certificatesChanged)
		s.retireTracking()
		if turns%cronPerSec < pace.step {
			s.process.FollowLog()
			s.repl.AskVersions()
			s.front.NoteLinks(s.nodeLinks())
		}
		if turns%availableTicks < pace.step {
			s.noteAvailable(process.AvailableMemory())
		}
		s.tendCompression(turns%availableTicks < pace.step)
		heap := readGo()
		s.noteMemory(heap)
		limit.adjust(s.heapCeiling(heap))
		_, backlogBytes, _ := s.repl.Memory()
		limit.adjustPercent(heap, backlogBytes, s.clock.NowMs())
		if s.ownsProcess && spare.found(heap, s.goMem.live+s.front.Memory.Bytes()) {
			debug.FreeOSMemory()
		}
		saves := s.files.SaveCron(&saveCheckedAt)
		if turns%stateLogTicks < pace.step && !s.watches() {
			s.reports.logState()
		}
		turns += pace.step
		works := worked || purging || saves
		if pace.note(works && !s.watches()) && !s.watches() { // a Sentinel has no data, so it rests always
			s.front.CronIdle.Begin()
		}
		timer.Reset(pace.pause())
	}
}

// nodeLinks returns how many connections the cluster bus or the Sentinel has.
func (s *Server) nodeLinks() (count int) {
	switch {
	case s.cluster != nil:
		count, _ = s.cluster.Links()
	case s.watches():
		count = s.sentinel.Links()
	}
	return count
}

// worked reports whether clients or a master have sent more than heartbeats since the last round of cron, and whether
// they have sent little or nothing.
func (s *Server) worked(p *pace) (worked, light bool) {
	sum := s.front.SumLoops()
	_, loaded := s.repl.Transfer()
	requests := sum.Worked + s.eng.Streamed() + uint64(loaded)
	worked = requests != p.requests || sum.Heartbeats-p.heartbeats > uint64(heartbeatsMax*p.step)
	light = requests-p.requests <= uint64(lightRequestsMax*p.step)
	p.requests, p.heartbeats = requests, sum.Heartbeats
	return worked, light
}

// pace is how often cron runs.
type pace struct {
	clock     *clock.Clock
	step      int // rounds that one round stands for: more than 1 while cron rests
	idleTicks int // rounds since the server last had work

	// What clients and a master had sent at the last round: a number that changes with every request that is no heartbeat,
	// and the number of heartbeats.
	requests, heartbeats uint64
}

// pause returns the time until the next round.
func (p *pace) pause() time.Duration {
	return time.Duration(p.clock.UntilBeat(int64(p.step)*clock.NsPerSec/cronPerSec)) + time.Millisecond
}

// note tells whether the server has work, and reports whether cron begins to rest.
func (p *pace) note(works bool) (rests bool) {
	switch {
	case works:
		p.step = 1
	case !works && p.idleTicks == restAfterTicks:
		p.step = cronPerSec / restPerSec
		rests = true
	}
	p.idleTicks++
	if works {
		p.idleTicks = 0
	}
	return rests
}

// trackingRetireTicks is for how many rounds of cron no client may track keys before the server
// stops to record changes for tracking.
const trackingRetireTicks = 100

// retireTracking ends the cost of tracking when no client has tracked keys for a while. Called by
// cron.
func (s *Server) retireTracking() {
	if s.eng.Tracking.Any() {
		s.untracked = 0
		return
	}
	s.untracked++
	if s.untracked == trackingRetireTicks {
		s.eng.RetireTracking()
		s.untracked = 0
	}
}
