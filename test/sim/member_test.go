package sim

import (
	"maps"
	"slices"
	"strings"

	clusternode "kvorum/nodes/cluster"
	"kvorum/nodes/driver"
	"kvorum/rules/cluster"
	"kvorum/rules/repl"
)

// member is a node of a cluster: a process and its disk.
type member struct {
	r          *ring
	id         int
	m          *cluster.Machine
	core       *driver.Core[cluster.ServerView, cluster.Event, cluster.Action]
	view       *cluster.View
	up         bool
	frozen     bool
	busStalled bool // nothing arrives on the cluster bus
	disk       []byte
	written    []byte // state that survives the end of the process, but not that of the machine
	timer      int64
	links      map[cluster.LinkID]*cable
	accepted   cluster.LinkID
	data       *node              // the data, with their replication
	file       *saved             // what the disk has of the data; nil: nothing
	starts     int                // how often the process was started
	pausedAt   int64              // time at which the data are or were paused last; in the future while a long command runs
	paused     bool               // clients cannot write until pausedTo
	pausedTo   int64              // time of the node's clock
	promotedAt int64              // time at which the node became a master last
	pausedEnd  int64              // end of the stream when writes were paused
	handover   int                // starts of the master plus 1 when this replica had all its writes; 0: no handover
	reached    map[int]int64      // for each master by its number: when the node could last exchange packets with it
	ip         string             // where the host of the node is
	name       string             // host name that the node announces; "": none
	drift      int64              // by how many steps of 1/driftSteps the clock of the node is too fast
	foreign    bool               // stands for a node of Redis or Valkey
	wrong      int64              // by how many ms the wall clock of the host is ahead
	lease      int64              // time of the node's clock until which clients may use its slots
	timeout    int64              // cluster-node-timeout, ms
	jobs       []func(end func()) // what is to be done to the data and to what commands see, in order
	busy       bool               // the first job is not over
	moves      *mover             // moves slots; nil: nothing does
	leaves     bool               // the node was told to end in order
	ending     bool               // the node is about to end, so its data stay as they are
	followed   cluster.DataAction // with min-sync-replicas: the last order to follow a master

	site         string
	physicalHost string
	spreadDelay  int64 // ms
	spreadFirst  int64 // ms
}

// driftSteps and driftMax say that the clock of a node is wrong by 5 ms per second at most.
const (
	driftSteps = 10_000
	driftMax   = 50
)

// now returns the time of the node's clock.
func (n *member) now() int64 { return n.r.now + n.r.now*n.drift/driftSteps }

// isPaused reports whether writes are paused for a manual failover. The data end a pause by themselves if nobody else does.
func (n *member) isPaused() bool { return n.paused && n.now() < n.pausedTo }

// isLeased reports whether the lease lets commands use the node's view.
func (n *member) isLeased() bool { return !n.view.HasSlots() || n.now() < n.lease }

// takesWrites reports whether clients can change the keys of the slots that the node holds for its own.
func (n *member) takesWrites() bool {
	return n.up && !n.frozen && !n.isPaused() && n.view.OK && !n.view.Replica && n.isLeased() && !n.data.m.IsReplica() && !n.data.paused && !n.ending
}

func (n *member) change(fn func() error) {
	n.changeMachine(func() {
		if err := fn(); err != nil {
			n.r.fail("node %d: %v", n.id, err)
		}
	}, nil)
	n.rest()
}

// changeMachine has the machine make a change, and calls done, if it is not nil, when the disk has it.
func (n *member) changeMachine(fn func(), done func(error)) {
	n.core.Change(n.now(), func() { n.m.Change(n.now(), field{n}.View(), fn) }, done)
}

func (n *member) settings() cluster.Settings {
	return cluster.Settings{
		Timeout: n.timeout, ValidityFactor: 10, ReplicaPing: 10_000, ManualTimeout: 5000, BanMs: 60_000, Barrier: 1, MovesReplicas: true,
		NeedsAllSlots: true, Port: 1000 + n.id, BusPort: busPort + n.id, Hostname: n.name, Host: n.physicalHost, Site: n.site,
		SpreadDelay: n.spreadDelay, SpreadFirst: n.spreadFirst,
		FastFailover: n.r.fast && (n.r.sync == nil || !n.r.sync.hosts[n.id].older),
	}
}

// start runs a node with the state on its disk.
func (n *member) start() {
	n.m = cluster.New(n.settings(), n.r.rnd.Uint64())
	if n.disk != nil {
		if err := n.m.Load(n.disk); err != nil {
			n.r.fail("node %d does not load its file: %v", n.id, err)
		}
	}
	n.jobs, n.busy = nil, false
	n.up, n.frozen, n.links, n.reached = true, false, map[cluster.LinkID]*cable{}, map[int]int64{}
	n.starts, n.paused, n.handover, n.lease, n.leaves, n.ending = n.starts+1, false, 0, 0, false, false
	n.load()
	n.data.m.StartInSite(clusternode.ReplicationSite(n.m.SiteState()))
	if n.r.noFence {
		n.m.IgnoreGenerations()
	}
	n.m.Adopt(n.file != nil, func(int) bool { return false })
	if n.moves != nil {
		n.moves.begin()
	}
	n.core = driver.New[cluster.ServerView, cluster.Event, cluster.Action](n.m, field{n}, false)
	n.changeMachine(n.m.Begin, func(error) {})
	n.core.Tick(n.now())
	n.rest()
}

// load gives the node the data that its disk has.
func (n *member) load() {
	host, port := "", 0
	if master := n.m.View().Master; master != nil {
		host, port = master.IP, master.Port
		n.followed = cluster.DataAction{IP: host, Port: port, Node: master.ID}
	}
	n.data = n.r.startNode(n.id, host, port, n.file)
	n.data.ip, n.data.shares = n.ip, func() bool { return n.view.Shares || n.data.group.on() }
}

// master returns the node whose data this replica copies, nil if there is none.
func (n *member) master() *member {
	if l := n.data.m.Link(); l.Host != "" {
		return n.r.members[l.Port-n.r.ports]
	}
	return nil
}

// stop ends the process of a node. What was not on the disk is lost.
func (n *member) stop() {
	n.r.note("node %d ends", n.id)
	if n.moves != nil {
		n.moves.end()
	}
	if n.promotedAt != 0 && n.r.now-n.promotedAt < clusterTimeout {
		n.mayLose() // others may not know yet that the node is a master, and the old one may go on
	}
	n.up = false
	n.file = n.data.save()
	n.file.online = n.data.m.Online()
	n.r.kill(n.data)
	for _, link := range slices.Sorted(maps.Keys(n.links)) { // a seed must give the same run each time
		n.links[link].close()
	}
}

func (n *member) restart() {
	if !n.up {
		n.r.note("node %d starts", n.id)
		n.start()
	}
}

func (n *member) rest() {
	n.timer++
	timer := n.timer
	n.r.after(max(n.core.Deadline()-n.now(), 0), func() { n.tick(timer) })
}

func (n *member) tick(timer int64) {
	switch {
	case n.timer != timer || !n.up:
	case n.frozen:
		n.r.after(resendMs, func() { n.tick(timer) })
	default:
		if n.takesWrites() {
			n.r.write(n.data)
		}
		n.core.Tick(n.now())
		n.rest()
		n.checkAlone()
		n.checkOnly()
		n.checkView()
	}
}

func (n *member) step(e cluster.Event) {
	if n.up {
		n.core.Step(n.now(), e)
		n.rest()
	}
}

// field is what a node's driver.Core acts on.
type field struct{ *member }

func (n field) View() cluster.ServerView {
	return n.data.group.addTo(clusternode.ViewOfData(n.data.m, n.r.now, 1_700_000_000_000+n.r.now+n.wrong, n.data.end()))
}

func (n field) Write() {
	n.core.StateTaken()
	text := n.m.Lines()
	n.save(func() {
		n.written = text
		n.core.Written(n.now(), nil)
	})
}

func (n field) Sync() {
	text := n.written
	n.save(func() {
		n.disk = text
		n.core.Synced(n.now(), nil)
	})
}

// save lets the disk end something after some time, if the process still runs.
func (n field) save(end func()) {
	core := n.core
	n.r.after(int64(n.r.rnd.Intn(saveMax)), func() {
		if n.up && n.core == core {
			end()
			n.rest()
		}
	})
}

// Hasten implements driver.World. The timer is set anew after each event anyway.
func (n field) Hasten() {}

// Do implements driver.World. Nobody here publishes messages.
func (n field) Do(a cluster.Action) {
	switch a := a.(type) {
	case cluster.Dial:
		n.dial(a)
	case cluster.CheckDelivery:
		n.checkDelivery(a)
	case cluster.Probe:
		n.probe(a)
	case cluster.HangUp:
		n.hangUp(a.Link)
	case cluster.Send:
		n.send(a.Link, a.Packet)
	case cluster.Lease:
		n.lease = a.Until
	case cluster.Show:
		v := n.m.View()
		n.do(func(end func()) {
			n.show(v)
			end()
		})
	case cluster.DataAction:
		if a.Kind == cluster.BecomeMaster && n.r.sync != nil {
			n.checkTakeover()
		}
		n.do(func(end func()) { n.carryOut(a, end) })
	case cluster.Notice:
		n.record(a)
	}
}

// do has something done after earlier jobs.
func (n *member) do(job func(end func())) {
	n.jobs = append(n.jobs, job)
	if !n.busy {
		n.nextJob()
	}
}

func (n *member) nextJob() {
	n.busy = len(n.jobs) > 0
	if n.busy {
		job := n.jobs[0]
		n.jobs = n.jobs[1:]
		job(n.nextJob)
	}
}

// show has commands use a view.
func (n *member) show(v *cluster.View) {
	if n.moves != nil {
		n.moves.reveal(v)
	}
	n.view = v
	if n.moves != nil {
		n.moves.checkSlots()
	}
}

// carryOut changes the data. A node becomes a master when this is written, so that it is one also after a crash.
func (n field) carryOut(a cluster.DataAction, end func()) {
	act := func() {
		if n.data.group != nil {
			n.actInGroup(a, end)
			return
		}
		n.act(a)
		end()
	}
	if a.Kind != cluster.BecomeMaster {
		act()
		return
	}
	n.data.later(0, func() { n.core.AwaitWritten(n.now(), func(error) { act() }) })
}

func (n field) act(a cluster.DataAction) {
	n.r.act(n.id)
	if n.moves != nil {
		n.moves.act(a)
	}
	switch a.Kind {
	case cluster.FollowMaster:
		n.handover = 0
		n.data.follow(repl.ReplicaOf{Host: a.IP, Port: a.Port, KeepOverEmpty: a.Same})
	case cluster.BecomeMaster:
		n.checkHandover()
		n.data.step(repl.NoOne{})
	case cluster.ChangeSite:
		n.data.step(clusternode.ReplicationSite(a.Site))
	case cluster.PauseWrites: // waits for the command that is running
		n.pausedTo = n.now() + a.Ms
		n.pausedAt = max(n.pausedAt, n.r.now) + int64(n.r.rnd.Intn(pauseMax))
		n.whenPaused(func() {
			n.paused = true
			n.data.step(repl.Pausing{On: true})
			n.pausedEnd = n.data.end()
			n.changeMachine(func() { n.m.Paused(n.now(), n.View()) }, nil)
		})
	case cluster.ResumeWrites:
		n.whenPaused(func() {
			n.paused = false
			n.data.step(repl.Pausing{On: false})
		})
	}
}

// whenPaused does something after earlier pauses have begun.
func (n field) whenPaused(do func()) {
	start := n.starts
	n.r.after(max(n.pausedAt-n.r.now, 0), func() {
		if n.up && n.starts == start {
			do()
		}
	})
}

func (n field) record(x cluster.Notice) {
	switch {
	case strings.Contains(x.Text, "election won"):
		n.r.wins++
	case strings.HasPrefix(x.Text, "All master replication stream processed") && n.r.sync == nil:
		n.handover = n.master().starts + 1
	case strings.HasPrefix(x.Text, "Manual failover timed out"), strings.HasPrefix(x.Text, "Manual failover aborted"):
		n.handover = 0
	case strings.HasPrefix(x.Text, "Forced failover"):
		n.handover, n.r.forcedTo = 0, n.r.now+forcedMax
	}
	if x.Level > 0 {
		n.r.note("node %d: %s", n.id, x.Text)
	}
}

// freeze has the process of a node stand still, or go on.
func (n *member) freeze(on bool) { n.frozen, n.data.frozen = on, on }
