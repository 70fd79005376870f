package repl

// A standby is a replica at the standby site of a cluster. It counts neither for WAIT nor for min-replicas-to-write, because no
// automatic failover would bring its data back. It says so in the handshake, and so reconnects when its role changes.

// CapaStandby is the capability by which a replica says that it is a standby.
const CapaStandby = "kvorum-standby"

const errSuspended = "-NOMASTERLINK Can't SYNC while this node is fenced, or its site is being promoted"

// Site is the event that tells what the server is in the sites of its cluster.
type Site struct {
	Standby   bool
	Suspended bool // the server neither receives nor sends a stream
}

func (Site) isEvent() {}

// StartInSite is the event Site before the first one.
func (m *Machine) StartInSite(s Site) { m.site = s }

// IsStandby reports whether the server is a standby.
func (m *Machine) IsStandby() bool { return m.site.Standby }

func (m *Machine) changeSite(e Site) {
	if e == m.site {
		return
	}
	m.site = e
	m.leave(func() {
		m.hangup()
		if e.Suspended {
			m.master.dropPeers()
		}
		m.link.tried, m.link.delayMs = -retryMs, 0
	})
}

// counts reports whether the acknowledgements of a replica count.
func (p *Peer) counts() bool { return p.State == PeerOnline && !p.Info.Standby }
