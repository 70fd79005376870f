package repl

const (
	// tickMs is the time between two calls of Tick while something is under way, and the least time between two calls.
	tickMs = 100
	// restMs is about the longest time between two calls of Tick. The calls come at multiples of ackMs, at which all of an
	// idle server wakes.
	restMs = 2000
	// keptUpMax is how many bytes a replica that keeps up with the stream may be behind. The smallest backlog is as
	// large, so the output of such a replica is within every limit.
	keptUpMax = 16 << 10
)

// Begin tells the machine when it starts to work. The first Tick is due a little later, so that the server is ready by then.
func (m *Machine) Begin(nowMs int64) { m.ticked, m.sentinelsAt = nowMs, nowMs }

// Deadline returns the time at which Tick must be called. Events make it earlier or later.
func (m *Machine) Deadline() int64 {
	soon := m.ticked + tickMs
	if m.view.Watch || m.Recovering() || m.failover.state != FailoverNone || m.master.busy() {
		return soon
	}
	deadline := min((m.now+restMs)/ackMs*ackMs, m.link.deadline(&m.cfg), m.master.deadline())
	return max(deadline, soon)
}

// deadline returns the time at which tickLink must be called.
func (l *masterLink) deadline(cfg *Config) int64 {
	switch l.state {
	case LinkNone:
		return never
	case LinkConnect:
		return l.nextAttempt(cfg)
	case LinkConnected:
		if silent := l.heard + cfg.Timeout + 1; l.withoutPsync || silent < l.nextAck() {
			return silent
		}
		return l.nextAck()
	}
	return 0
}

// nextAttempt returns the time at which to connect again. With repl-fast-failover, attempts are frequent in the first second after the
// link was lost: a crashed master may be back by then, and under min-replicas-to-write it refuses writes until its replicas are.
func (l *masterLink) nextAttempt(cfg *Config) int64 {
	if cfg.FastFailover && l.downSince > 0 && l.tried-l.downSince < retryMs {
		return l.tried + max(l.delayMs, quickRetryMs)
	}
	return l.tried + max(l.delayMs, retryMs)
}

// nextAck returns the time of the next acknowledgement, a multiple of ackMs.
func (l *masterLink) nextAck() int64 { return (l.acked/ackMs + 1) * ackMs }

// never is a time that does not come.
const never = 1 << 62

// KeepUp reports whether all replicas are sent the stream, and have acknowledged nearly all of it up to end.
func (m *Machine) KeepUp(end int64) bool {
	for _, p := range m.master.peers {
		if p.State != PeerOnline || p.Old || end-p.Ack > keptUpMax {
			return false
		}
	}
	return true
}

// busy reports whether replicas need a check ten times a second.
func (side *masterSide) busy() bool {
	end := side.m.view.End
	return side.snap != nil || len(side.peers) > 0 && (side.streamMoves || end != side.tickedEnd) || !side.m.KeepUp(end)
}

// deadline returns the time at which tick must be called if replicas are not busy. A replica acknowledges once a second. From
// the time on at which an acknowledgement is late, the replica is looked at ten times a second.
func (side *masterSide) deadline() int64 {
	deadline, isReplica := int64(never), side.m.IsReplica()
	for _, p := range side.peers {
		deadline = min(deadline, p.AckMs+ackMs+tickMs)
	}
	if len(side.peers) > 0 && !isReplica {
		deadline = min(deadline, side.pinged+side.m.cfg.PingPeriod)
	}
	if ttl := side.m.cfg.BacklogTTL; !isReplica && !side.m.bound.on && side.m.kept && side.idleSince >= 0 && ttl > 0 {
		deadline = min(deadline, side.idleSince+ttl)
	}
	return deadline
}
