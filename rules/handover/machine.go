// Package handover decides how a master gives its role to a replica before the master ends, so that a restart loses no
// write and nobody has to notice a failure.
//
//	node of a cluster ─► CLUSTER FAILOVER to one replica after the other, until one is the master
//	no Sentinel watches the server ─► coordinated failover to the replica that is in step first
//	one of kvorum's does ───────────► SENTINEL FAILOVER: the Sentinel asks this master for the same
//	only others do ─► writes wait until the replicas are in step ─► SENTINEL FAILOVER
//	                                     ─► every Sentinel has told that it knows the new master
//
// A server may be told to end when it has been the master for only a moment. Then the old master is not yet its replica, and
// the Sentinels are still busy with the last failover, or name the old master. The handover waits until they are ready, for half
// of its time at most: a failover that begins later may go on after the server has ended, or has let clients write again.
//
// H1: a handover that fails leaves a master that takes writes. H2: Stopped ends a handover at once.
//
// The package must not read sockets, clocks or data. Package nodes/handover does what is decided here.
package handover

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"kvorum/rules/machine"
)

// Machine decides about one handover.
type Machine struct {
	now     int64
	view    View
	stage   stage
	limit   int64  // time at which the present stage is given up; 0: only Stopped ends it
	ready   int64  // time until which the handover waits for replicas and Sentinels to get ready
	stopped bool   // nothing new is to be begun
	paused  bool   // clients cannot write, or are about to be kept from it
	reason  string // why the last attempt has failed

	isNode  bool     // the server is a node of a cluster
	ordered []string // replicas in the cluster that were told to take over; the last one is the present one

	sentinels []Sentinel // Sentinels: the first one is asked, the others later
	best      *leader    // Sentinel that leads the handover, nil if none has answered yet

	laggards laggards

	replicaAt int64 // time since which the master has been waiting for the Sentinel without any replica

	lastLink    LinkID
	outs, taken []machine.Output[Action]
}

// leader is a Sentinel with a connection.
type leader struct {
	Sentinel
	link LinkID
	ours bool // the Sentinel is one of kvorum's: its failover of a master that works loses no write

	asks     bool   // the Sentinel is being asked who the master is
	named    Follow // other master that the Sentinel has named
	againAt  int64  // time at which the Sentinel is asked once more to replace this master; 0: it has agreed
	refusals int    // how often the Sentinel has found no replica to promote
}

// stage is what a handover waits for.
type stage uint8

const (
	connecting stage = iota // a replica of the cluster, or a Sentinel, answers
	ordering                // the replica of the cluster agrees to take over
	awaiting                // the replica takes over
	seeking                 // the master gets a replica
	beginning               // the coordinated failover begins
	alone                   // the coordinated failover ends
	pausing                 // clients cannot write any more
	syncing                 // the replicas have the whole stream
	asking                  // the Sentinel agrees to replace this master
	replacing               // the Sentinel does so
	checking                // the server that the Sentinel names as master answers
	learning                // all Sentinels know the new master
	over
)

const (
	pollMs     = 10   // time between two polls of the server
	takeoverMs = 5000 // longest wait for one replica of a cluster. A replica gives up after five seconds, too
	aloneMs    = 2000 // longest wait for a Sentinel that has agreed, while no replica is connected. Replicas reconnect every second
	learnMs    = 5000 // longest wait for Sentinels to tell that they know the new master. Each one tells every two seconds

	againMs     = 100 // time between two requests to a Sentinel that is not ready for a failover
	refusalsMax = 10  // most requests to a Sentinel that finds no replica to promote. After a failover it has to ask all replicas anew
)

// New returns a machine for a server that no cluster has.
func New() *Machine { return &Machine{} }

// NewNode returns a machine for a node of a cluster.
func NewNode() *Machine { return &Machine{isNode: true, reason: "no replica is healthy"} }

// Begin begins the handover, which will be stopped after lastsMs. Begin must be called before any other method.
func (m *Machine) Begin(nowMs, lastsMs int64, s View) {
	m.now, m.view, m.ready = nowMs, s, nowMs+lastsMs/2
	switch {
	case m.isNode:
		m.askReplica()
	case len(s.Sentinels) > 0:
		m.sentinels = remoteFirst(s.Sentinels)
		m.askSentinel()
	default:
		m.log("No Sentinel monitors this server: it fails over to a replica by itself.")
		m.stage = beginning
		m.do(Failover{})
	}
}

// remoteFirst puts the Sentinels of the master's host last. In a reboot they stop, too, and a failover that one of them leads ends with it.
func remoteFirst(sentinels []Sentinel) []Sentinel {
	var remote, local []Sentinel
	for _, s := range sentinels {
		if s.IP == s.MasterHost {
			local = append(local, s)
		} else {
			remote = append(remote, s)
		}
	}
	return append(remote, local...)
}

// Step implements machine.Machine.
func (m *Machine) Step(nowMs int64, s View, e Event) {
	m.now, m.view = nowMs, s
	switch e := e.(type) {
	case Connected:
		m.laggards.checked(false)
		m.connected(e)
	case Replied:
		m.replied(e)
	case Broken:
		m.laggards.checked(e.Refused)
		m.fail(e.Reason)
	case Stopped:
		m.stopped = true
		m.giveUp()
	}
	m.poll()
}

// Tick implements machine.Machine.
func (m *Machine) Tick(nowMs int64, s View) {
	m.now, m.view = nowMs, s
	if m.limit != 0 && nowMs >= m.limit {
		m.giveUp()
	}
	m.poll()
	if m.stage == replacing && !m.best.asks {
		m.best.asks = true
		m.do(Ask{m.best.link, []string{"SENTINEL", "GET-MASTER-ADDR-BY-NAME", m.best.Master}})
	}
}

// Deadline implements machine.Machine.
func (m *Machine) Deadline() int64 {
	if m.stage == over {
		return math.MaxInt64
	}
	return m.now + pollMs
}

// Take implements machine.Machine.
func (m *Machine) Take() []machine.Output[Action] {
	m.outs, m.taken = m.taken[:0], m.outs
	return m.taken
}

// Version implements machine.Machine. There is no state that must outlive the process.
func (m *Machine) Version() uint64 { return 0 }

func (m *Machine) do(a Action) { m.outs = append(m.outs, machine.Output[Action]{Do: a}) }

func (m *Machine) log(format string, args ...any) { m.do(Log{fmt.Sprintf(format, args...)}) }

// connect makes a connection to another server. Connected or Broken follows.
func (m *Machine) connect(address string) {
	m.stage = connecting
	m.lastLink++
	m.do(Connect{m.lastLink, address})
}

// askReplica asks the best replica of the cluster to take over that has not been asked yet, or waits for one.
func (m *Machine) askReplica() {
	shard := &m.view.Shard
	next := slices.IndexFunc(shard.Replicas, func(address string) bool { return !slices.Contains(m.ordered, address) })
	switch {
	case m.stopped, next < 0 && !shard.Joining:
		m.end(m.reason)
	case next < 0:
		m.seek()
	default:
		m.ordered = append(m.ordered, shard.Replicas[next])
		m.log("Starting a planned failover to replica %s.", shard.Replicas[next])
		m.limit = m.now + takeoverMs
		m.connect(shard.Replicas[next])
	}
}

// seek waits for a replica. Clients can write meanwhile.
func (m *Machine) seek() {
	if m.stage != seeking {
		m.log("Waiting for a replica that can be promoted.")
		m.stage, m.limit = seeking, m.ready
	}
}

// askSentinel finds out what the next Sentinel is. One of kvorum's leads the handover if there is one.
func (m *Machine) askSentinel() {
	switch {
	case !m.stopped && len(m.sentinels) > 0 && (m.best == nil || !m.best.ours):
		m.connect(m.sentinels[0].Address)
	case m.best == nil:
		m.end(m.reason)
	case !m.best.ours && !m.view.HasReplicas:
		m.seek()
	default:
		m.log("Asking Sentinel %s to fail over this master (%s).", &m.best.Sentinel, m.best.Master)
		m.limit = 0
		if m.best.ours {
			m.askLeader()
			return
		}
		m.stage, m.paused = pausing, true // the Sentinel will promote a replica without asking this master
		m.do(Pause{})
	}
}

// askLeader has the Sentinel replace this master.
func (m *Machine) askLeader() {
	m.stage = asking
	m.do(Ask{m.best.link, []string{"SENTINEL", "FAILOVER", m.best.Master}})
}

// connected goes on with a server that has answered.
func (m *Machine) connected(e Connected) {
	switch {
	case m.stage == checking:
		m.do(HangUp{e.Link})
		m.checked(e.Itself)
	case m.stage != connecting:
		m.do(HangUp{e.Link})
	case m.isNode:
		m.stage = ordering
		m.do(Ask{e.Link, []string{"CLUSTER", "FAILOVER"}})
	default:
		s := &leader{Sentinel: m.sentinels[0], link: e.Link, ours: e.Ours}
		m.sentinels = m.sentinels[1:]
		if m.best == nil || s.ours {
			m.best, s = s, m.best
		}
		if s != nil {
			m.do(HangUp{s.link})
		}
		m.askSentinel()
	}
}

// replied handles the reply to a question.
func (m *Machine) replied(e Replied) {
	switch m.stage {
	case ordering:
		if e.IsError {
			m.fail(e.Text)
			return
		}
		m.stage = awaiting
	case beginning:
		m.stage = alone
	case pausing:
		m.stage = syncing
	case asking:
		m.leaderAnswered(e)
	case replacing:
		m.leaderNamed(e)
	}
}

// leaderAnswered handles the reply to SENTINEL FAILOVER. A failover that is in progress may be the one that has made this
// server the master, so the Sentinel is asked again until it agrees, or names another master.
func (m *Machine) leaderAnswered(e Replied) {
	s := m.best
	m.stage, s.againAt = replacing, m.now+againMs
	switch {
	case !e.IsError:
		s.againAt = 0
	case strings.HasPrefix(e.Text, "INPROG"): // the Sentinel is asked again at againAt
	case strings.HasPrefix(e.Text, "NOGOODSLAVE") && s.refusals < refusalsMax:
		s.refusals++
	default:
		m.end(fmt.Sprintf("Sentinel %s refuses: %s", &s.Sentinel, e.Text))
	}
}

// leaderNamed handles the address that the Sentinel names as that of the master.
func (m *Machine) leaderNamed(e Replied) {
	s := m.best
	s.asks = false
	switch {
	case e.Host == "":
		m.end(fmt.Sprintf("Sentinel %s does not report the current master: %s", &s.Sentinel, e.Text))
	case m.view.IsReplica: // the method look goes on to the next stage
	case e.Host != s.MasterHost || e.Port != s.MasterPort:
		s.named = Follow{e.Host, e.Port}
		m.connect(e.Address)
		m.stage = checking
	case s.againAt != 0 && m.now >= s.againAt && m.now < m.ready:
		m.askLeader()
	}
}

// checked goes on when it is known whether the Sentinel has named this server or another one. The address of this server is
// news if the last message of the Sentinel is older than the failover that has made this server the master.
func (m *Machine) checked(itself bool) {
	s := m.best
	if itself {
		s.MasterHost, s.MasterPort = s.named.Host, s.named.Port
		m.stage, s.againAt = replacing, m.now+againMs // the Sentinel may have agreed to replace the old master
		return
	}
	m.do(s.named) // the Sentinel itself would only do this seconds later
	m.learn()
}

// fail deals with a server that does not do what it was asked.
func (m *Machine) fail(reason string) {
	switch {
	case m.isNode && m.stage <= awaiting:
		m.reason = fmt.Sprintf("replica %s: %s", m.ordered[len(m.ordered)-1], reason)
		m.log("No planned failover: %s", m.reason)
		m.do(HangUp{m.lastLink})
		m.askReplica()
	case m.stage == connecting:
		m.reason = fmt.Sprintf("Sentinel %s: %s", &m.sentinels[0], reason)
		m.sentinels = m.sentinels[1:]
		m.askSentinel()
	case m.stage == beginning:
		m.end(reason)
	case m.stage == checking:
		m.checked(false)
	case m.stage == replacing && m.best.ours && m.best.againAt == 0: // the Sentinel has agreed, and will have this master hand over
	case m.stage == asking || m.stage == replacing:
		m.end(fmt.Sprintf("Sentinel %s: %s", &m.best.Sentinel, reason))
	}
}

// poll goes on when the server has come to what the present stage waits for.
func (m *Machine) poll() {
	s := &m.view
	if s.HasReplicas || m.stage != replacing {
		m.replicaAt = m.now
	}
	switch {
	case m.awaitsVotes():
		m.limit = 0
	case m.stage == awaiting && s.IsReplica:
		m.do(HangUp{m.lastLink})
		m.end("")
	case m.stage == seeking && s.IsReplica:
		m.end("")
	case m.stage == seeking && m.isNode:
		m.askReplica()
	case m.stage == seeking:
		m.askSentinel()
	case m.stage == alone && !s.FailingOver:
		if s.IsReplica {
			m.end("")
		} else {
			m.end("no replica was promoted")
		}
	case m.stage == syncing && s.InStep:
		m.askLeader()
	case m.stage == replacing && s.IsReplica:
		m.learn()
	case m.stage == replacing && m.best.againAt == 0 && !s.FailingOver && m.now-m.replicaAt >= aloneMs:
		// All servers are probably shutting down. A longer wait would only add writes that no replica has.
		m.end("all replicas are gone")
	case m.stage == learning && m.behind(s.Sentinels) == nil:
		m.end("")
	case m.stage == learning:
		m.checkLaggard(m.behind(s.Sentinels))
	}
}

// awaitsVotes reports whether this node has stepped down in its group (min-sync-replicas), while its successor still lacks the votes
// of the cluster. The node is one of the voters, so it stays until Stopped: if two of three masters left now, no majority would remain.
func (m *Machine) awaitsVotes() bool {
	waits := m.stage == awaiting || m.stage == seeking
	return waits && m.view.IsReplica && m.view.Shard.HasSlots
}

// learn waits until every Sentinel that is alive has told that it knows the new master. If one of them did not learn of the
// master, it would take the end of this server for a failure.
func (m *Machine) learn() {
	m.resume()
	m.stage, m.limit = learning, m.now+learnMs
	m.laggards.checkAt = m.now + laggardMs
}

// behind returns a Sentinel that has not told yet that it knows the new master, nil if there is none.
func (m *Machine) behind(hellos []Sentinel) *Sentinel {
	s := m.best
	for i := range hellos {
		h := &hellos[i]
		if slices.Contains(m.laggards.stopped, h.Address) {
			continue
		}
		if h.Master == s.Master && (h.ConfigEpoch <= s.ConfigEpoch || h.MasterHost == s.MasterHost && h.MasterPort == s.MasterPort) {
			return h
		}
	}
	return nil
}

// giveUp ends the present stage, because its time or that of the whole handover is over.
func (m *Machine) giveUp() {
	m.limit = 0
	switch m.stage {
	case connecting, ordering, awaiting:
		if m.isNode {
			m.fail("it was not promoted in time")
		} else {
			m.fail("it has not answered in time")
		}
	case seeking:
		m.end("no replica has connected in time")
	case beginning, alone:
		m.end("no replica was promoted in time")
	case pausing, syncing:
		m.end("no replica is in sync yet")
	case asking, replacing, checking:
		m.end("the Sentinels have not completed the failover in time")
	case learning:
		if h := m.behind(m.view.Sentinels); h != nil {
			m.log("Sentinel %s has not yet reported the new master.", h)
		}
		m.end("")
	}
}

// resume lets clients write again.
func (m *Machine) resume() {
	if m.paused {
		m.paused = false
		m.do(Resume{})
	}
}

// end ends the handover. reason says why it has failed, "" if it has not.
func (m *Machine) end(reason string) {
	if m.best != nil {
		m.do(HangUp{m.best.link})
	}
	m.resume()
	m.stage, m.limit = over, 0
	m.do(Done{reason})
}
