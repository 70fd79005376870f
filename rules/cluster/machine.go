package cluster

import (
	"fmt"

	"kvorum/base/logx"
	"kvorum/base/rng"
	"kvorum/rules/cluster/bus"
)

const (
	tickMs    = 100  // time between two calls of Tick while something may be due at any moment
	restMs    = 1000 // longest time between two calls of Tick while all is quiet
	restShare = 15   // while all is quiet Tick is called 15 times per node timeout at least
)

// New returns a machine for a node that nobody knows yet: a master without slots. seed makes the
// IDs and the random delays.
func New(settings Settings, seed uint64) *Machine {
	m := &Machine{
		settings: settings, nodes: make(map[bus.ID]*Node), slots: ownership{migrating: make(map[int]*Node), importing: make(map[int]*Node)},
		bans: newBans(), random: rng.New(seed), links: make(map[LinkID]*busLink), now: 1,
	}
	m.manual.offset, m.data.lacks.upTo = -1, -1
	m.promises.longest, m.promises.former = settings.timeout(), settings.timeout()
	m.self = m.newNode(m.newID(), bus.Myself|bus.Master)
	m.loss.unmet = true
	m.announce()
	return m
}

// Version returns a number that grows whenever Lines must be saved. Take finds this out.
func (m *Machine) Version() uint64 { return m.version }

// Configure puts other settings in force.
func (m *Machine) Configure(s Settings) {
	m.lease.raise(m.settings.timeout(), s.timeout(), m.now)
	m.lease.renewAt = 0
	m.out.save = m.out.save || m.settings.Timeout != s.Timeout
	m.settings, m.detection.checkAt = s, 0
	m.announce()
	m.announcePlacement()
}

// announce takes over what the settings say about this node.
func (m *Machine) announce() {
	s, n := &m.settings, m.self
	if s.AnnounceIP == "" && m.announced != "" {
		m.findOwnAddress()
	}
	m.announced = s.AnnounceIP
	if n.siteName != s.Site {
		n.siteName = s.Site
		m.changed(0)
	}
	flags := n.Flags &^ bus.NoFailover
	if s.NoFailover || !n.isActive() || m.isOutsider() {
		flags |= bus.NoFailover
	}
	if flags == n.Flags && n.Port == s.Port && n.TLSPort == s.TLSPort && n.BusPort == s.BusPort && n.Hostname == s.Hostname &&
		n.Name == s.Name && n.Client == s.Client && (s.AnnounceIP == "" || n.IP == s.AnnounceIP) {
		return
	}
	n.Flags, n.Port, n.TLSPort, n.BusPort, n.Hostname, n.Name = flags, s.Port, s.TLSPort, s.BusPort, s.Hostname, s.Name
	n.Client = s.Client
	if s.AnnounceIP != "" {
		n.IP = s.AnnounceIP
	}
	m.changed(doState)
}

// observe takes over the time and what is to be known of the data.
func (m *Machine) observe(now int64, s ServerView) {
	m.verdicts.checked = false
	if master := m.self.master; s.Dropped {
		m.data.foreign = true
	} else if m.data.foreign && (master == nil || s.Source == m.AddressOf(master)) {
		m.data.foreign = false
	}
	if m.data.foreign {
		s.Offset = 0 // the number belongs to another stream
	}
	if filled := s.Offset != 0; filled != m.data.filled {
		m.data.filled, m.dirty = filled, true // the View has replicas with data only
	}
	m.now, m.server = now, s
	if s.Group.Epoch != 0 && m.self.master == nil {
		m.group.servedIn, m.group.served = s.Group.Epoch, s.Group.Name
	}
	m.noteAge()
	m.noteCaughtUp()
	m.noteCatchUp()
	m.noteProgress()
}

// Step gives the machine an event.
func (m *Machine) Step(now int64, s ServerView, e Event) {
	m.observe(now, s)
	m.checkManual() // Tick may be late, and a vote that comes then does not count any more
	switch e := e.(type) {
	case LinkUp:
		m.linkUp(e)
	case LinkDown:
		m.watchCrash(e)
		m.linkDown(e.Link)
	case Accepted:
		m.links[e.Link] = &busLink{id: e.Link, open: true, local: e.Local, remote: e.Remote, since: now, madeAt: s.UnixMs}
		if m.IsCopy() {
			m.hangUp(m.links[e.Link])
		}
	case DeliveryChecked:
		m.deliveryChecked(e)
	case Probed:
		m.probed(e)
	case *Received:
		m.receive(e)
	}
	m.finish()
}

// Tick lets the machine do what is due.
func (m *Machine) Tick(now int64, s ServerView) {
	m.observe(now, s)
	m.wakeAt = now + max(min(m.settings.Timeout/restShare, restMs), tickMs)
	if m.IsCopy() {
		return
	}
	m.connectAll()
	if m.isFenced() { // it only tells others that it is there
		m.finish()
		return
	}
	m.watchSilence()
	m.pingSome()
	m.askMasterPosition()
	m.watchBlank()
	m.watchNodes()
	m.sendDelayedFails()
	m.renewLease()
	m.awaitSuccessor()
	m.yieldAfterGrace()
	m.resign()
	m.announceMembership()
	m.watchStrangers()
	m.followLeader()
	m.followMaster()
	m.retryVoteRequest()
	m.forgetLongest()
	m.keepTimes()
	m.announcePlacement()
	m.spreadMasters()
	if m.self.Flags&bus.Replica != 0 {
		m.settleOrder()
		m.accuseEmpty()
		m.forgetEndedMoves()
		m.elect()
		m.adoptOrphan()
	}
	if !m.health.ok {
		m.todo |= doState
	}
	m.finish()
	if e := &m.election; !e.asked && e.at > now {
		m.wakeAt = min(m.wakeAt, e.at)
	}
}

// Deadline returns the time at which Tick must be called.
func (m *Machine) Deadline() int64 {
	master := m.self.master
	if !m.health.ok || m.gaps || m.detection.suspects > 0 || m.manual.until != 0 || m.voting.later != nil || len(m.newcomers) > 0 || m.server.MasterEmpty ||
		master != nil && (!m.following || m.leadsGroup() || master.is(bus.Down)) {
		return min(m.wakeAt, m.now+tickMs)
	}
	return m.wakeAt
}

// Begin has the present state saved, and commands use the present View. Change has to call it, before the first event.
func (m *Machine) Begin() { m.out.save, m.dirty = true, true }

// Change calls fn, which may call the methods that change something, and does what follows.
func (m *Machine) Change(now int64, s ServerView, fn func()) {
	m.observe(now, s)
	fn()
	m.finish()
}

// finish does what the last call has left to do.
func (m *Machine) finish() {
	m.checkManual()
	if m.todo&doElection != 0 {
		m.todo &^= doElection
		m.elect()
	}
	if m.todo&doAlarm != 0 {
		m.todo &^= doAlarm
		m.spreadDoubts()
		m.detection.withdrawn = nil
	}
	if m.todo&doState != 0 {
		m.todo &^= doState
		m.updateHealth()
	}
	m.watchOutage()
	m.reportSite()
}

// changed notes that the state that is saved has changed, and what is to be looked at.
func (m *Machine) changed(also todo) {
	m.out.save, m.dirty = true, true
	m.roster.heard.At, m.detection.checkAt = 0, 0
	m.todo |= also
	m.restartDelay()
}

// log writes a line of the log.
func (m *Machine) log(level logx.Level, format string, args ...any) {
	m.out.notices = append(m.out.notices, Notice{level, fmt.Sprintf(format, args...)})
}

// act has the driver change the data, or who may change them.
func (m *Machine) act(a DataAction) { m.out.data = append(m.out.data, a) }

// newID returns a random ID.
func (m *Machine) newID() (id bus.ID) {
	const digits = "0123456789abcdef"
	for i := range id {
		id[i] = digits[m.random.Intn(len(digits))]
	}
	return id
}
