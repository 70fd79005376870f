package quorum

import (
	"slices"
	"testing"

	"kvorum/base/slot"
	"kvorum/internal/need"
	"kvorum/rules/slotmove"
)

// Q9: two groups are the shards of a cluster, and move slots to each other. Each server has the Machine of package rules/slotmove
// and its Keeper of the ledger beside the Machine of this package (node_test.go, mover_test.go).
//
// Each slot has one key, a list to which every write appends. What clients are shown of a list, at whichever shard, never
// contradicts what was shown before, and never lacks a confirmed write. At the end each slot confirms writes again.
//
// The bus is a model that helps less than the real one: packets are lost for long, and the other masters vote for each new master of a
// group, whichever slots it claims. The votes only make its epoch known.

const slots = 4

// change is what an entry of a stream does to the key of a slot.
type change struct {
	slot int
	list []uint64 // nil: the key is deleted
}

type cluster struct {
	*timeline
	shards      [2]*world
	nodes       []*node
	changes     map[uint64]change // by the entry of the stream
	partitioned map[*node]bool    // nodes that do not reach the other shard
	silent      bool              // the bus loses all packets
	voted       uint64            // newest epoch for which the masters have voted
	calm        bool              // no move begins, and no step of a move causes a fault

	shown     [slots][]uint64 // longest list that a client has seen
	confirmed [slots]int      // length of the list with the newest confirmed write
	moved     int             // moves that have succeeded
}

// simulateMoves runs two groups that move slots under faults.
func simulateMoves(t *testing.T, number uint64, omitted rules, wrong mistake) string {
	return runMoves(t, number, omitted, wrong).fault
}

func runMoves(t *testing.T, number uint64, omitted rules, wrong mistake) *cluster {
	c := &cluster{timeline: newTimeline(t, number, omitted, wrong), changes: make(map[uint64]change), partitioned: make(map[*node]bool), calm: true}
	defer func() {
		for _, n := range c.nodes {
			n.end()
		}
	}()
	for i := range c.shards {
		c.shards[i] = (&world{timeline: c.timeline, cluster: c})
		if !c.shards[i].form() {
			c.fail("the group does not form")
			return c
		}
	}
	c.awaitWrites()
	c.calm = false
	c.operator()
	for i := 0; i < 25 && c.fault == ""; i++ {
		c.disturb()
		c.runUntil(c.upTo([]int{30, 300, 2000}[c.random.Intn(3)]), nil)
	}
	c.heal()
	return c
}

// addNode makes a new server a node, which knows what the server with the number master knows.
func (c *cluster) addNode(s *server, master int) {
	n := &node{c: c, s: s, shard: slices.Index(c.shards[:], s.w), number: len(c.nodes)}
	if s.number == 0 {
		n.isMaster = true
		for at := range slots {
			n.owner[at] = at % 2
		}
	} else {
		n.chart = s.w.servers[master].node.chart
	}
	s.node, c.nodes = n, append(c.nodes, n)
}

// operator has masters move slots, again and again. A master that has been replaced, and does not know it, may be at either end.
func (c *cluster) operator() {
	if c.calm {
		return
	}
	c.after(c.upTo(400), c.operator)
	from, at := c.anyMaster(c.random.Intn(2)), c.random.Intn(slots)
	if from == nil {
		return
	}
	if to := c.anyMaster(1 - from.shard); to != nil {
		from.s.later(0, func() { from.begin(at, to) })
	}
}

// anyMaster returns a node of a shard that runs and takes itself for the master, nil if there is none.
func (c *cluster) anyMaster(shard int) *node {
	masters := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n.shard != shard || !n.isMaster || !n.s.up })
	if len(masters) == 0 {
		return nil
	}
	return masters[c.random.Intn(len(masters))]
}

// disturb causes a fault, repairs one, or does what the nodes of a shard without a master do.
func (c *cluster) disturb() {
	switch w := c.shards[c.random.Intn(2)]; c.random.Intn(8) {
	case 0:
		c.partitioned[w.anyServer().node] = true
	case 1:
		c.silent = !c.silent
	case 2, 3:
		clear(c.partitioned)
		clear(w.cut)
		if w.leader() == nil {
			w.order(w.anyServer(), Lead{})
		}
	default:
		w.disturb()
	}
}

// strike may replace a master at a decisive step of a move: by chance alone few faults would hit these milliseconds.
func (c *cluster) strike(n *node) {
	if c.calm || !c.oneIn(8) {
		return
	}
	s, w := n.s, n.s.w
	s.later(c.upTo([]int{0, 10}[c.random.Intn(2)]), func() {
		if c.calm {
			return
		}
		if c.trace != nil {
			c.trace("%v is struck", s)
		}
		c.silent = c.silent || c.oneIn(2)
		switch c.random.Intn(4) {
		case 0:
			w.restart(s)
		case 1:
			s.paused = c.now + c.upTo(3000)
		default:
			w.isolate(s)
			c.partitioned[n] = c.oneIn(2)
		}
		w.order(w.servers[(s.number+1+c.random.Intn(len(w.servers)-1))%len(w.servers)], Lead{})
	})
}

// heal repairs everything. Afterwards all slots must confirm writes.
func (c *cluster) heal() {
	c.calm, c.silent = true, false
	clear(c.partitioned)
	for _, w := range c.shards {
		clear(w.cut)
	}
	for _, w := range c.shards {
		w.heal()
	}
	c.awaitWrites()
}

// awaitWrites lets time pass until each slot has confirmed one more write.
func (c *cluster) awaitWrites() {
	before, lacking := c.confirmed, 0
	if !c.runUntil(30_000, func() bool {
		for lacking < slots && c.confirmed[lacking] > before[lacking] {
			lacking++
		}
		return lacking == slots
	}) {
		for _, n := range c.nodes {
			if c.trace != nil {
				c.trace("%v: master %v, opened %d, %v, moves %v, ledger %s; %s", n.s, n.isMaster, n.Opened(), n.chart, n.UnderWay(), n.status.Group.Note, n.status.Trouble)
			}
		}
		c.fail("nobody serves the confirmed writes of slot %d", lacking)
	}
}

// show checks a list that a client is shown. least is the length that was confirmed when the request came.
func (c *cluster) show(n *node, at int, list []uint64, least int) {
	both := min(len(list), len(c.shown[at]))
	if !slices.Equal(list[:both], c.shown[at][:both]) || len(list) < least {
		c.fail("server %v shows a list without confirmed writes of slot %d", n.s, at)
	}
	c.shown[at] = append(c.shown[at], list[both:]...)
}

// reaches reports whether packets pass between two nodes.
func (c *cluster) reaches(from, to *node) bool {
	if from.shard == to.shard {
		return !from.s.w.cut[[2]int{from.s.number, to.s.number}]
	}
	return !c.partitioned[from] && !c.partitioned[to]
}

// oneSlot returns the set that has one slot.
func oneSlot(at int) *slotmove.Slots { return slotmove.Set([]slot.Range{{First: at, Last: at}}) }

func TestSlotsTakeTheirSafetyAlong(t *testing.T) { runSeeds(t, simulateMoves) }

// In this world a master is cut off after it has granted a slot. Its successor gets the slot back. Then the first master is elected
// again, and only afterwards hears that its target had taken the slot.
func TestGrantOfAnEarlierTermCedesNothing(t *testing.T) {
	if fault := simulateMoves(t, 613006058, 0, 0); fault != "" {
		t.Error(fault)
	}
}

// A simulation in which hardly any move succeeds would show nothing.
func TestSlotsMoveInTheSimulation(t *testing.T) {
	t.Parallel()
	const worlds, movesMin = 100, 300
	moved := 0
	for number := range uint64(worlds) {
		moved += runMoves(t, number+1, 0, 0).moved
	}
	t.Logf("%d moves in %d worlds", moved, worlds)
	if moved < movesMin {
		t.Fail()
	}
}

func TestEachPartOfQ9IsNeeded(t *testing.T) {
	need.Long(t)
	t.Parallel()
	findViolations(t, simulateMoves, []omission{
		{"the source notes the grant", 0, givesUnnoted, 1},
		{"the target notes the claim", 0, takesUnnoted, 4},
		{"notes wait for replicas", settleNotes, 0, 16},
		{"the keys are safe before the claim", 0, takesUncommitted, 2105},
		{"the source keeps its keys", 0, deletesEarly, 3},
		{"only a master tells the outcome", 0, answersUnchecked, 231},
		{"a new master asks for the outcome", 0, inheritsBlindly, 12},
		{"a new master claims nothing that is gone", 0, forgetsGone, 5},
		{"a new master claims what is taken", 0, forgetsTaken, 10},
		{"a new master claims under a newer epoch", 0, forgetsEpoch, 1447},
		{"the source takes nothing back", 0, takesBack, 65},
	})
}
