package sim

import (
	"bytes"
	"fmt"
	"strings"

	"kvorum/base/lineage"
	"kvorum/nodes/driver"
	"kvorum/rules/repl"
)

// node is a server: its machine, its stream, which also stands for its data, and its connections.
type node struct {
	w     *world
	id    int
	ip    string
	m     *repl.Machine
	core  *driver.Core[repl.View, repl.Event, repl.Action]
	log   []byte // the data: everything that was ever applied. ~ is a PING, ? a REPLCONF GETACK
	base  int64  // offset of log[0]
	known keys   // what the AOF says of keys
	kept  bool
	from  int64 // lowest offset of the stream that replicas can still get
	past  []name
	group *group // nil without min-sync-replicas

	up        *conn    // to the master
	pending   *payload // has arrived
	receive   bool     // the machine waits for a payload
	loads     bool     // pending is being loaded
	peers     map[repl.PeerID]*conn
	fulls     int
	snapshots map[uint64]*payload
	secretive bool        // does not tell others how much of the stream it has
	dead      bool        // another node has replaced this one
	paused    bool        // no client may write
	frozen    bool        // the process stands still
	starved   bool        // nothing that the master sends arrives
	shares    func() bool // reports whether replicas may have the data; nil: always
	result    repl.Event  // result of the last action, which the machine does not know yet; nil if there is none
	number    int         // how many nodes were made before: the run ID
	timer     int64       // number of the newest timer for a Tick; older timers do nothing
	ticks     int         // calls of Tick
	moves     bool        // the machine is about to be told that the stream moves
	startedAt int64
	endedAt   int64 // if dead is set
	sessions  []*session
}

// name says to which replication history a server's stream belongs from an offset on; "" if this
// is not known.
type name struct {
	from int64
	id   string
}

type payload struct {
	log        []byte
	base, from int64
}

func (w *world) config(i int) repl.Config {
	cfg := repl.Config{
		Port: w.ports + i, DisklessSync: true, DisklessDelay: int64(w.rnd.Intn(3)) * 500, PingPeriod: 1000, Timeout: 5000, BacklogTTL: 20_000,
	}
	cfg.Standbys = w.standbys[i]
	if w.sync != nil {
		cfg.KeepOverEmpty = true
		if mb := w.sync.hosts[i].member; mb != nil {
			cfg.NodeID, cfg.MasterNode = mb.nodeID, mb.masterAt
		}
	}
	return cfg
}

// newNode returns a server without data.
func (w *world) newNode(id int) *node {
	w.numbers++
	n := &node{w: w, id: id, ip: hostIP, number: w.numbers, startedAt: w.now, peers: map[repl.PeerID]*conn{}, snapshots: map[uint64]*payload{}}
	n.begin()
	n.secretive = w.rnd.Intn(4) == 0
	return n
}

func (w *world) newID() string {
	return fmt.Sprintf("%016x%024x", w.rnd.Uint64(), w.rnd.Uint64())
}

func (n *node) end() int64 { return n.base + int64(len(n.log)) }

func (n *node) view() repl.View {
	start := max(n.from, n.end()-reachBytes)
	return repl.View{Start: start, End: n.end(), Synced: -1, Changes: uint64(n.writes())}
}

// begin gives the server a new machine.
func (n *node) begin() {
	n.m = repl.New(n.w.config(n.id), n.w.newID)
	n.core = driver.New[repl.View, repl.Event, repl.Action](n.m, site{n}, false)
	n.rest()
}

// later does something after some time, unless the process ends before. A process that stands still does it afterwards.
func (n *node) later(ms int64, run func()) {
	n.w.after(ms, func() {
		switch {
		case n.dead:
		case n.frozen:
			n.later(resendMs, run)
		default:
			run()
		}
	})
}

// changeMachine calls fn, which may change the machine, and has the node act.
func (n *node) changeMachine(fn func()) {
	n.core.Change(n.w.now, fn, nil)
	n.settle()
}

// site is what the Core of a node acts on. Its methods do at once what a server does one thing after the other.
type site struct{ *node }

func (s site) View() repl.View { return s.view() }

func (s site) Do(a repl.Action) {
	if s.result != nil {
		s.w.fail("node %d: %T follows an action whose result the machine does not know yet", s.id, a)
	}
	if _, isLog := a.(repl.Log); !isLog {
		s.w.act(s.id)
	}
	s.result = s.do(a)
}

func (s site) Write() { s.w.fail("the state of node %d has no file of its own", s.id) }

func (s site) Sync() { s.Write() }

func (s site) Hasten() {}

// step gives an event to the machine, which has the node act.
func (n *node) step(e repl.Event) {
	n.core.Step(n.w.now, e)
	n.settle()
}

// settle tells the machine the results of actions. Other events that actions cause come later.
func (n *node) settle() {
	for n.result != nil {
		e := n.result
		n.result = nil
		n.core.Step(n.w.now, e)
	}
	n.rest()
}

// rest sets the timer for the next Tick.
func (n *node) rest() {
	n.timer++
	timer := n.timer
	n.later(max(n.m.Deadline()-n.w.now, 0), func() {
		if n.timer == timer {
			n.ticks++
			n.core.Tick(n.w.now)
			n.settle()
		}
	})
}

// streamMoves tells the machine soon that replicas are sent new parts of the stream, unless a Tick is due soon.
func (n *node) streamMoves() {
	const soon = 100
	if n.moves || n.m.Deadline() <= n.w.now+soon {
		return
	}
	n.moves = true
	n.later(0, func() {
		n.moves = false
		n.step(repl.StreamMoved{})
	})
}

// note records the replication ID, as an AOF does.
func (n *node) note(id string) {
	if k := len(n.past); k == 0 || n.past[k-1].id != id {
		n.past = append(n.past, name{n.end(), id})
	}
}

// do carries out an action, and returns the event that it results in at once, nil if there is none.
func (n *node) do(a repl.Action) (result repl.Event) {
	w := n.w
	switch a := a.(type) {
	case repl.Log:
		w.trace = append(w.trace, fmt.Sprintf("%d: %d: %s", w.now, n.id, a.Text))
	case repl.KeepStream:
		if !n.kept {
			n.kept, n.from = true, n.end()
		}
	case repl.ForgetStream:
		n.kept = false
	case repl.Dial:
		n.dial(a)
	case repl.Hangup:
		n.hangup()
	case repl.EndLink:
		return n.endLink()
	case repl.Send:
		n.request(a.Args)
	case repl.Receive:
		n.receive = true
		n.takePayload()
	case repl.Adopt:
		p := n.pending
		if p.from != a.Offset {
			w.fail("node %d adopts offset %d of a payload made at %d", n.id, a.Offset, p.from)
		}
		n.log, n.base, n.from, n.known = bytes.Clone(p.log), p.base, a.Offset, keys{}
		n.fulls++
		n.pending = nil
		n.past = nil // an AOF of these data begins here
		return repl.Adopted{}
	case repl.Discard:
		n.pending = nil
	case repl.MarkReplID:
		n.note(a.ID)
	case repl.AskReplica:
		n.ask(a)
	case repl.PauseWrites:
		n.paused = true
	case repl.ResumeWrites:
		n.paused = false
	case repl.Apply, repl.RoleChanged, repl.AskToLead:
		n.group.hear(a)
	case repl.ResizeStream, repl.StopSnapshot, repl.FreeSnapshot, repl.AcksChanged:
	case repl.Reply:
		if c := n.peers[a.Peer]; c != nil {
			for line := range strings.SplitSeq(strings.TrimSuffix(a.Text, "\n"), "\n") {
				n.reply(c, strings.TrimSuffix(line, "\r"))
			}
		}
	case repl.Refuse:
		if c := n.peers[a.Peer]; c != nil {
			for line := range strings.SplitSeq(strings.TrimSuffix(a.Text, "\n"), "\n") {
				n.reply(c, strings.TrimSuffix(line, "\r"))
			}
		}
	case repl.Stream:
		if c := n.peers[a.Peer]; c != nil {
			c.streaming, c.sent = true, a.From
			n.pump(c)
		}
	case repl.Drop:
		n.closePeer(a.Peer)
	case repl.TakeSnapshot:
		n.snapshot(a.Snapshot)
	case repl.GiveSnapshot:
		n.give(a)
	case repl.Control:
		if a.Command[0] == "REPLCONF" {
			n.append([]byte("?"))
		} else {
			n.append([]byte("~"))
		}
	default:
		w.fail("unknown action %T", a)
	}
	return nil
}

// append adds bytes to the stream of a master and sends them to its replicas.
func (n *node) append(b []byte) {
	n.log = append(n.log, b...)
	if n.group != nil {
		n.group.streamGrew()
	}
	for _, c := range n.ordered() {
		n.pump(c)
	}
}

// apply adds a part of the stream to a replica. R1: it is the next part, and the result is a
// prefix of the master's stream.
func (n *node) apply(c *conn, at int64, data []byte) {
	if n.m.Link().State != repl.LinkConnected {
		return // as bytes that come behind a Hangup
	}
	if at != n.end() {
		n.w.fail("node %d at %d gets the stream of node %d at %d", n.id, n.end(), c.master.id, at)
	}
	n.step(repl.LinkActive{})
	n.append(data)
	if bytes.IndexByte(data, '?') >= 0 {
		n.step(repl.AckAsked{})
	}
	theirs := c.master.log
	if c.master.base != n.base || len(theirs) < len(n.log) || !bytes.Equal(theirs[:len(n.log)], n.log) {
		// The master may have got other data since it sent this.
		if c.masterUp {
			n.w.fail("the data of node %d are no prefix of those of node %d", n.id, c.master.id)
		}
	}
}

// write adds to the data of a server, and reports whether the server is a master that accepts
// writes.
func (w *world) write(n *node) bool {
	if n.m.IsReplica() || n.paused {
		return false
	}
	if n.group != nil {
		return n.group.write()
	}
	n.append(fmt.Appendf(nil, "%c", 'a'+n.id))
	return true
}

// restartFromAOF ends a server and starts it from its AOF, whose end may be lost. The server
// continues the history that the AOF names at this point.
func (w *world) restartFromAOF(n *node) {
	online, last := n.m.Online(), n.m.Position()
	silent := w.rnd.Intn(2) == 0 // as after a power failure: replicas learn of it when they next send something
	for _, c := range n.ordered() {
		if silent {
			c.masterUp = false
			delete(n.peers, c.id)
		} else {
			n.closePeer(c.id)
		}
	}
	n.hangup()
	lost := int64(0)
	if w.rnd.Intn(2) == 0 && len(n.past) > 0 {
		lost = min(int64(w.rnd.Intn(lostMax)), n.end()-n.past[0].from)
	}
	n.log = n.log[:int64(len(n.log))-lost]
	id := ""
	for _, p := range n.past {
		if p.from <= n.end() {
			id = p.id
		}
	}
	w.trace = append(w.trace, fmt.Sprintf("%d: %d: restart at %d of %q, %d bytes lost", w.now, n.id, n.end(), id, lost))
	link := n.m.Link()
	n.snapshots, n.kept, n.paused, n.past = map[uint64]*payload{}, false, false, nil
	n.begin()
	if link.Host != "" {
		n.changeMachine(func() { n.m.Follow(link.Host, link.Port) })
	}
	if id == "" {
		n.base = -int64(len(n.log))
		return
	}
	n.restore(id, n.end(), last, online)
	n.from = max(n.base, n.end()-int64(w.rnd.Intn(reachBytes)))
}

// restore tells a new machine the position of the loaded data, and what the server has recorded.
func (n *node) restore(id string, offset int64, last lineage.Position, replicas []string) {
	n.changeMachine(func() {
		n.m.Restore(n.w.now, id, offset, last)
		if len(replicas) > 0 {
			n.m.Recover(n.view(), repl.LastRun{Position: last, Replicas: replicas})
		}
	})
}

// writes returns how many writes of clients the data have.
func (n *node) writes() int {
	return len(n.log) - bytes.Count(n.log, []byte("~")) - bytes.Count(n.log, []byte("?"))
}

// follow makes the server a replica, unless it follows this master already.
func (n *node) follow(e repl.ReplicaOf) {
	l := n.m.Link()
	if l.Host != e.Host || l.Port != e.Port || n.m.Recovering() || !e.KeepOverEmpty && n.m.RefusesMaster() {
		n.step(e)
	}
}
