package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/config"
	sentinelnode "kvorum/nodes/sentinel"
	"kvorum/resp"
	"kvorum/rules/machine"
	"kvorum/rules/repl"
	"kvorum/rules/sentinel"
)

// Sentinels that watch the data servers of a world.
//
//	guard: machine, sentinelnode.Core ── session ──► node (data server) or guard (another Sentinel)
//
// All hosts have the address 10.0.0.1. The port is the number of the node or guard.

const (
	hostIP    = "10.0.0.1"
	guardPort = 10_000 // port of the first Sentinel; data servers have smaller ones
	saveMax   = 30     // longest time that a disk takes
)

// guard is one Sentinel: a process and its disk.
type guard struct {
	w         *world
	id        int // also the port
	m         *sentinel.Machine
	core      *sentinelnode.Core
	up        bool
	frozen    bool // the process stands still; messages wait
	sessions  map[sentinel.LinkID]*session
	served    []*session        // connections of other Sentinels
	timer     int64             // number of the newest timer; older ones do nothing
	disk      []string          // lines of the configuration file
	voted     map[string]string // candidate by master and epoch
	published map[string]int    // newest epoch of a configuration that was published, by master
}

// session is a connection from a Sentinel to a data server or to another Sentinel.
type session struct {
	link        sentinel.LinkID
	from        *guard
	node        *node
	guard       *guard
	closed      bool // no end gets anything more
	there, back direction
	queued      [][]string // commands between MULTI and EXEC
	inMulti     bool
	listens     bool // subscribed to hello messages
	owed        []*answer
}

// answer is the reply of a Sentinel to one request. It may have to wait for the disk, and later ones wait behind it.
type answer struct {
	ready bool
	value resp.Value
}

// newRing returns a world in which Sentinels watch masters with some replicas each. Master i is "m" and the number; its
// servers are groupOf(i).
func newRing(t *testing.T, seed uint64, guards, masters, replicas, quorum int, downAfter int64) *world {
	w := newWorld(t, seed, masters*(replicas+1)+1)
	w.now, w.group = 1, replicas+1
	w.named, w.manual = map[string]string{}, map[*guard]bool{}
	w.trace = append(w.trace, fmt.Sprint("seed ", seed))
	w.nodes[0].dead = true // no server has port 0
	for i := range masters {
		group := w.groupOf(i)
		for _, n := range group[1:] {
			n.step(repl.ReplicaOf{Host: hostIP, Port: group[0].id, By: "test"})
		}
	}
	for i := range guards {
		g := &guard{w: w, id: guardPort + i, voted: map[string]string{}}
		w.guards = append(w.guards, g)
		g.disk = []string{"sentinel myid " + fmt.Sprintf("%040x", g.id)}
		for i := range masters {
			name := "m" + strconv.Itoa(i)
			g.disk = append(g.disk,
				fmt.Sprintf("sentinel monitor %s %s %d %d", name, hostIP, w.groupOf(i)[0].id, quorum),
				fmt.Sprintf("sentinel down-after-milliseconds %s %d", name, downAfter),
				fmt.Sprintf("sentinel failover-timeout %s 60000", name))
		}
		g.start()
	}
	return w
}

// groupOf returns the servers of a master: at first the master itself, and then its replicas.
func (w *world) groupOf(master int) []*node { return w.nodes[master*w.group+1:][:w.group] }

// start runs a Sentinel with the state on its disk.
func (g *guard) start() {
	g.m = sentinel.New("", sentinel.Settings{Port: g.id}, g.w.rnd.Uint64())
	var lines []config.Line
	for i, line := range g.disk {
		lines = append(lines, config.Line{Number: i + 1, Text: line, Args: strings.Fields(line)})
	}
	if err := g.m.Load(lines); err != nil {
		g.w.fail("Sentinel %d does not load its file: %v", g.id-guardPort, err)
	}
	g.core = sentinelnode.NewCore(g.m, outside{g})
	g.published = map[string]int{}
	g.up, g.frozen, g.sessions, g.served = true, false, map[sentinel.LinkID]*session{}, nil
	g.core.Change(g.w.now, func() { g.m.Begin(g.w.now) }, nil)
	g.rest()
}

// stop ends the process of a Sentinel. What was not on the disk is lost.
func (g *guard) stop() {
	g.w.note("sentinel %d ends", g.id-guardPort)
	g.up = false
	for _, s := range g.sessions {
		s.end()
	}
	for _, s := range slices.Clone(g.served) {
		s.lose()
	}
}

// rest sets the timer for the next Tick.
func (g *guard) rest() {
	g.timer++
	timer := g.timer
	g.w.after(max(g.core.Deadline()-g.w.now, 0), func() { g.tick(timer) })
}

func (g *guard) tick(timer int64) {
	switch {
	case g.timer != timer || !g.up:
	case g.frozen:
		g.w.after(resendMs, func() { g.tick(timer) })
	default:
		g.core.Tick(g.w.now)
		g.rest()
	}
}

func (g *guard) step(e sentinel.Event) {
	if g.up {
		g.core.Step(g.w.now, e)
		g.rest()
	}
}

// outside is what a Sentinel's sentinelnode.Core acts on.
type outside struct{ *guard }

// View implements driver.World.
func (g outside) View() machine.Nothing { return machine.Nothing{} }

// Sync implements driver.World. Nobody calls it, because Write brings the state to the disk.
func (g outside) Sync() {}

// Hasten implements driver.World. The timer is set anew after each event anyway.
func (g outside) Hasten() {}

// Do implements driver.World. No Sentinel here has host names, scripts or a test that ends its process.
func (g outside) Do(a sentinel.Action) {
	switch a := a.(type) {
	case sentinel.Dial:
		g.dial(a)
	case sentinel.Probe:
		g.w.probe(g.id, a.Port, func() bool { return !g.w.nodes[a.Port].dead }, func() { g.stepUnlessFrozen(sentinel.Probed{Probe: a}) })
	case sentinel.CheckDelivery:
		g.w.after(0, func() {
			if s := g.sessions[a.Link]; s != nil {
				g.stepUnlessFrozen(sentinel.DeliveryChecked{Link: a.Link, Delivery: g.w.delivery(&s.there)})
			}
		})
	case sentinel.HangUp:
		g.hangUp(a.Link)
	case sentinel.Send:
		g.send(a.Link, a.Words)
	case sentinel.Notice:
		g.record(a)
	}
}

// dial connects to a data server or Sentinel. A host that is cut off does not answer at all.
func (g outside) dial(d sentinel.Dial) {
	s := &session{link: d.Link, from: g.guard}
	g.sessions[d.Link] = s
	g.w.after(g.w.delay(), func() { g.connect(s, d, g.w.now+d.TimeoutMs) })
}

func (g *guard) connect(s *session, d sentinel.Dial, until int64) {
	w := g.w
	switch {
	case s.closed || !g.up:
	case !w.open(g.id, d.Port) || !w.open(d.Port, g.id) || g.frozen:
		if w.now < until || g.frozen {
			w.after(resendMs, func() { g.connect(s, d, until) })
			return
		}
		s.drop("Connection timed out")
	case d.Port >= guardPort && w.guards[d.Port-guardPort].up:
		s.guard = w.guards[d.Port-guardPort]
		s.guard.served = append(s.guard.served, s)
		g.step(sentinel.LinkUp{Link: s.link, Local: hostIP, Remote: hostIP})
	case d.Port < guardPort && !w.nodes[d.Port].dead && !w.rejects(g.id, d.Port):
		s.node = w.nodes[d.Port]
		s.node.sessions = append(s.node.sessions, s)
		g.step(sentinel.LinkUp{Link: s.link, Local: hostIP, Remote: hostIP})
	default:
		s.drop(reasonRefused)
	}
}

func (g outside) hangUp(link sentinel.LinkID) {
	if s := g.sessions[link]; s != nil {
		delete(g.sessions, link)
		s.end()
	}
}

func (g outside) send(link sentinel.LinkID, words []string) {
	switch {
	case words[0] == "PUBLISH":
		g.helloLeaves(words[2])
	case words[0] == "SENTINEL" && len(words) > 5 && words[5] == g.runID():
		port, _ := strconv.Atoi(words[3])
		g.voteLeaves(port, words[4], words[5])
	}
	if s := g.sessions[link]; s != nil {
		g.w.pass(s, &s.there, func() { s.serve(words) })
	}
}

// Write writes the state to the disk, which takes some time. A crash before the end leaves the old state.
func (g outside) Write() {
	var disk []string
	for _, l := range g.m.Lines() {
		disk = append(disk, l.Lines...)
	}
	core := g.core
	g.w.after(int64(g.w.rnd.Intn(saveMax)), func() {
		if g.up && g.core == core {
			g.disk = disk
			g.core.Written(g.w.now, nil)
			g.rest()
		}
	})
}

// record records an event.
func (g outside) record(n sentinel.Notice) {
	if n.LogOnly && strings.Contains(n.Text, "saved on disk") || strings.HasSuffix(n.Type, "-reconnection") {
		return
	}
	g.w.note("sentinel %d: %s %s", g.id-guardPort, n.Type, n.Text)
	g.w.seen(g.guard, n)
}

// drop ends a session for a reason that the Sentinel hears of.
func (s *session) drop(reason string) {
	if s.closed {
		return
	}
	s.end()
	if g := s.from; g.sessions[s.link] == s {
		delete(g.sessions, s.link)
		g.step(sentinel.LinkDown{Link: s.link, Reason: reason, Refused: reason == reasonRefused})
	}
}

func (s *session) end() {
	s.closed = true
	same := func(other *session) bool { return other == s }
	if s.node != nil {
		s.node.sessions = slices.DeleteFunc(s.node.sessions, same)
	}
	if s.guard != nil {
		s.guard.served = slices.DeleteFunc(s.guard.served, same)
	}
}

// lose lets a Sentinel hear that the other end has closed the connection.
func (s *session) lose() {
	s.from.w.pass(s, &s.back, func() { s.drop("Connection closed") })
}

// pass delivers a message of a session in order. Messages wait while the network is cut, or while their receiver
// stands still.
func (w *world) pass(s *session, d *direction, run func()) {
	d.last = max(d.last, w.now+w.delay())
	d.queue = append(d.queue, item{at: d.last, run: run})
	w.after(d.last-w.now, func() { w.come(s, d) })
}

func (w *world) come(s *session, d *direction) {
	for len(d.queue) > 0 && d.queue[0].at <= w.now {
		if s.closed || !s.from.up {
			return
		}
		target, still := 0, false
		if s.node != nil {
			target, still = s.node.id, s.node.frozen
		} else {
			target, still = s.guard.id, s.guard.frozen
		}
		from, to := s.from.id, target
		if d == &s.back {
			from, to, still = target, s.from.id, s.from.frozen
		}
		w.acknowledge(d, from, to)
		if still || !w.open(from, to) {
			w.after(resendMs, func() { w.come(s, d) })
			return
		}
		it := d.queue[0]
		d.queue = d.queue[1:]
		it.run()
	}
}

// reply sends a reply or message to the Sentinel.
func (s *session) reply(v resp.Value) {
	s.from.w.pass(s, &s.back, func() { s.from.step(&sentinel.Received{Link: s.link, Value: v}) })
}

func status(text string) resp.Value    { return resp.Value{Type: text[0], Str: []byte(text[1:])} }
func bulk(text string) resp.Value      { return resp.Value{Type: '$', Str: []byte(text)} }
func number(n int64) resp.Value        { return resp.Value{Type: ':', Int: n} }
func array(v ...resp.Value) resp.Value { return resp.Value{Type: '*', Elems: v} }

// serve answers a request.
func (s *session) serve(words []string) {
	if s.node != nil {
		s.node.obey(s, words)
		return
	}
	g := s.guard
	if !g.up {
		return
	}
	now, own := g.w.now, &answer{}
	s.owed = append(s.owed, own)
	reply := func(v resp.Value) {
		own.ready, own.value = true, v
		for len(s.owed) > 0 && s.owed[0].ready {
			s.reply(s.owed[0].value)
			s.owed = s.owed[1:]
		}
	}
	switch strings.ToUpper(words[0]) {
	case "PING":
		reply(status("+PONG"))
	case "PUBLISH":
		g.core.Change(now, func() { g.m.Hello(now, words[2]) }, nil)
		reply(number(1))
	case "SENTINEL":
		if words[1] == "MYID" {
			reply(bulk(g.runID()))
			break
		}
		port, _ := strconv.Atoi(words[3])
		epoch, _ := strconv.ParseUint(words[4], 10, 64)
		var v resp.Value
		g.core.Change(now, func() {
			down, leader, voted := g.m.Vote(now, words[2], port, epoch, words[5])
			v = array(number(0), bulk(leader), number(int64(voted)))
			if down {
				v.Elems[0].Int = 1
			}
		}, func(error) {
			if leader := string(v.Elems[1].Str); leader != "*" {
				g.voteLeaves(port, strconv.FormatInt(v.Elems[2].Int, 10), leader)
			}
			reply(v)
		})
	default:
		reply(status("+OK"))
	}
	g.rest()
}
