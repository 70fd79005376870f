package handover

// In a reboot the Sentinel of the master's host stops, too. It has sent hello messages until a moment ago, and will never report the new
// master. So the handover connects to a Sentinel that is late, and does not wait for one that no longer listens.

// laggardMs is the time between two such connections.
const laggardMs = 300

// laggards are the Sentinels that are late in reporting the new master.
type laggards struct {
	checkAt  int64
	checking string   // address to which a connection is being made; "": none
	stopped  []string // addresses that have refused it
}

func (m *Machine) checkLaggard(s *Sentinel) {
	l := &m.laggards
	if l.checking != "" || m.now < l.checkAt {
		return
	}
	l.checking, l.checkAt = s.Address, m.now+laggardMs
	m.lastLink++
	m.do(Connect{m.lastLink, s.Address})
}

// checked notes how a Connect has ended.
func (l *laggards) checked(refused bool) {
	if refused && l.checking != "" {
		l.stopped = append(l.stopped, l.checking)
	}
	l.checking = ""
}
