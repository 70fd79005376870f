package sentinel

import (
	"slices"

	"kvorum/base/logx"
)

// Sentinels that have started from copies of one file have one ID. They take each other's hello messages for their own, and all others
// count them as one. A hello message with this Sentinel's ID, and an address that it has never announced, comes from such a copy.
//
// COMPAT: sentinel-copied-id: Redis ignores these messages.

const (
	copiesMax   = 16 // copies that a Watch remembers
	copyPeriods = 3  // periods without a hello message after which a copy is gone
)

// copyOfSelf is another Sentinel with the ID of this one.
type copyOfSelf struct {
	addr            Address
	firstAt, lastAt int64 // times of its hello messages
	confirmed       bool  // it keeps sending; one message may be the last of this Sentinel's previous run
}

// heardOwnID handles a hello message that has this Sentinel's ID.
func (w *Watch) heardOwnID(from Address) {
	m := w.machine
	if slices.Contains(m.announced, from) {
		return
	}
	w.copies = slices.DeleteFunc(w.copies, m.isGone)
	i := slices.IndexFunc(w.copies, func(c copyOfSelf) bool { return c.addr == from })
	if i < 0 {
		if len(w.copies) < copiesMax {
			w.copies = append(w.copies, copyOfSelf{addr: from, firstAt: m.now, lastAt: m.now})
		}
		return
	}

	c := &w.copies[i]
	c.lastAt = m.now
	if !c.confirmed && m.now-c.firstAt >= m.timing.PublishPeriod/2 {
		c.confirmed = true
		m.logLine(logx.LevelWarning, describeCopy(hostPort(from.Host, from.Port)))
	}
}

func (m *Machine) isGone(c copyOfSelf) bool {
	return m.now-c.lastAt > copyPeriods*m.timing.PublishPeriod
}

// copyAddresses returns HOST:PORT of the running Sentinels that have the ID of this one.
func (w *Watch) copyAddresses() (addresses []string) {
	for _, c := range w.copies {
		if c.confirmed && !w.machine.isGone(c) {
			addresses = append(addresses, hostPort(c.addr.Host, c.addr.Port))
		}
	}
	return addresses
}

func describeCopy(address string) string {
	return "The Sentinel " + address + " has the ID of this one, so both count as one: the line \"sentinel myid\" was copied. " +
		"Stop one of them, delete that line from its file, and start it again"
}
