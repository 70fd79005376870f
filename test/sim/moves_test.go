package sim

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/internal/need"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/repl"
	"kvorum/rules/slotmove"
)

// Slots move to and fro between the masters of a cluster while clients count in one key of each slot. Any node ends, in order or
// not, or stands still at any step of a move, a synchronization or a handover, and any connection is lost. Invariants, beside those of
// clusters. V1: no count is lost, except when a replica takes over from a master that has failed, and even then none that all nodes of
// a shard have had. The changes of the last moment of a move are as safe as new writes. V2: no two nodes take writes for a key. V3: when everything works again, each key is on one side, and replicas
// have the data of their masters.

var flagMoves = need.CountFlag("moves", 10, 150, "how many clusters whose slots move")

const (
	countedSlots = 6      // slots that move, the first ones
	silentMax    = 3000   // how long another node may be silent, ms
	replicasMax  = 30_000 // how long a move waits for replicas that are behind, ms
)

// allSlots has every slot.
var allSlots = *slotmove.Set([]slot.Range{{First: 0, Last: slot.Count - 1}})

// exchange is a cluster whose slots move.
type exchange struct {
	*ring
	last map[int]int // newest count of each slot that a client was told
}

// count lets a client count in a random slot, again and again.
func (x *exchange) count() {
	s := x.rnd.Intn(countedSlots)
	var at *mover
	for _, n := range x.members {
		if !n.moves.serves(s) {
			continue
		}
		if at != nil {
			x.fail("V2: nodes %d and %d take writes for slot %d", at.n.id, n.id, s)
		}
		at = n.moves
	}
	if at != nil {
		if at.keys().hidden.Has(s) {
			x.fail("node %d serves slot %d, whose keys nobody sees", at.n.id, s)
		}
		x.checkCount(at, s)
		at.write(command{op: '+', slot: s})
		x.last[s] = at.keys().counts[s]
	}
	x.after(1+int64(x.rnd.Intn(4)), x.count)
}

// checkCount checks V1 for the node that serves a slot.
func (x *exchange) checkCount(at *mover, s int) {
	have := at.keys().counts[s]
	if have < x.committed[s] || have != x.last[s] && !x.unsure[s] {
		x.fail("V1: node %d has counted slot %d up to %d, and not %d, of which %d were safe", at.n.id, s, have, x.last[s], x.committed[s])
	}
	x.unsure[s] = false
	shard, least := at.n.m.Self().Shard, have
	for _, n := range x.members {
		if n.m.Self().Shard == shard {
			least = min(least, n.data.keys().counts[s])
		}
	}
	x.committed[s] = max(x.committed[s], least)
}

// order has some slots moved from a master to another one, as far as it agrees.
func (x *exchange) order() {
	to := x.members[x.rnd.Intn(len(x.members))]
	owner := to.view.Owner(x.rnd.Intn(countedSlots))
	if owner == nil { // the node has given the slot to one that does not tell yet
		return
	}
	from := x.member(owner.ID)
	if from == nil || !from.up || from.frozen || from == to {
		return
	}
	words := []string{}
	for s := range countedSlots {
		if from.view.Owner(s) == from.view.Self && x.rnd.Intn(2) == 0 {
			words = append(words, fmt.Sprint(s), fmt.Sprint(s))
		}
	}
	words = append(append([]string{"SLOTSRANGE"}, words...), "NODE", to.m.Self().ID.String())
	var args [][]byte
	for _, word := range words {
		args = append(args, []byte(word))
	}
	orders, err := slotmove.ParseOrders(from.m, args, from.moves.m.Exports)
	if err != nil {
		return
	}
	x.note("node %d moves %v", from.id, words)
	from.moves.change(func() {
		for _, o := range orders {
			name, _ := bus.ParseID(fmt.Sprintf("%040x", x.rnd.Uint64())) // always has the form of an ID
			from.moves.m.Begin(name, from.m.Self().ID, o)
		}
	})
}

// lurk has a random step of a move, synchronization or handover be the last one before a fault.
func (x *exchange) lurk() {
	steps := 1 + x.rnd.Intn(40)
	x.acts = func(id int) {
		steps--
		if steps == 0 {
			if x.rnd.Intn(3) == 0 {
				id = x.rnd.Intn(len(x.members)) // perhaps the other side
			}
			x.after(int64(x.rnd.Intn(3)), func() { x.hinder(x.members[id]) })
		}
	}
}

// hinder disturbs moves.
func (x *exchange) hinder(n *member) {
	back := int64(x.rnd.Intn(200))
	if x.rnd.Intn(3) == 0 {
		back = int64(x.rnd.Intn(5 * clusterTimeout))
	}
	switch x.rnd.Intn(12) {
	case 0, 1:
		if n.up && !n.frozen {
			n.stop()
			if x.rnd.Intn(2) == 0 {
				n.disk = n.written
			}
			x.after(back, n.restart)
		}
	case 2:
		x.note("node %d stands still for %d ms", n.id, back)
		n.freeze(true)
		x.after(back, func() { n.freeze(false) })
	case 3:
		a, b := n.id, x.rnd.Intn(len(x.members))
		x.note("nodes %d and %d cannot reach each other for %d ms", a, b, back)
		x.cut[[2]int{min(a, b), max(a, b)}] = true
		x.after(back, func() { delete(x.cut, [2]int{min(a, b), max(a, b)}) })
	case 4:
		x.note("the connections of moves from and to node %d end", n.id)
		for _, w := range n.moves.wires {
			w.sever()
		}
	case 5:
		if n.up && !n.frozen {
			x.note("node %d gives its moves up", n.id)
			n.moves.change(func() { _ = n.moves.m.Cancel() })
		}
	case 6, 7:
		n.retire(x.rnd.Intn(2) == 0)
	case 8:
		if n.up && !n.frozen {
			x.note("node %d is interrupted", n.id)
			n.moves.step(slotmove.Interrupted{Reason: "test"})
		}
	case 9:
		if n.up && !n.frozen && n.view.Replica {
			x.note("node %d is told to take over", n.id)
			n.takeOver()
		}
	case 10:
		x.note("the connection of node %d to its master ends", n.id)
		x.sever(n.data)
	case 11:
		x.note("the connections of the bus end that node %d has", n.id)
		for _, link := range slices.Sorted(maps.Keys(n.links)) {
			if c := n.links[link]; c != nil && c.peer != nil {
				c.peer.drop()
				c.drop()
			}
		}
	}
}

// unfinished returns why the moves are not over yet, or "" if V3 holds.
func (x *exchange) unfinished() string {
	for _, n := range x.members {
		for _, j := range n.moves.m.Jobs() {
			if !j.State.Ended() {
				return fmt.Sprintf("a move on node %d is %s", n.id, j.State)
			}
		}
		if n.moves.held != nil || len(n.moves.keys().hidden.Ranges()) > 0 {
			return fmt.Sprintf("node %d holds or hides slots", n.id)
		}
		if why := n.unsettled(); why != "" {
			return fmt.Sprintf("node %d %s", n.id, why)
		}
	}
	for s := range countedSlots {
		for _, n := range x.members {
			if n.view.Replica {
				continue
			}
			value, has := n.moves.keys().counts[s]
			if owns := n.view.Owner(s) == n.view.Self; owns != has || owns && value != x.last[s] {
				return fmt.Sprintf("node %d serves slot %d: %t, has its key: %t, with %d of %d", n.id, s, owns, has, value, x.last[s])
			}
		}
	}
	return ""
}

// lagMax is how many bytes of the stream may be on their way to a replica while clients write.
const lagMax = 300

// unsettled returns what a node still has to do, or "" if it is at rest, and has the data of its master if it is a replica.
func (n *member) unsettled() string {
	master := n.master()
	switch {
	case n.leaves || n.isPaused() || n.data.paused:
		return "is about to end, or lets writes wait"
	case n.data.m.Recovering():
		return "looks for the end of its log"
	case master == nil:
		return ""
	case n.data.m.Link().State != repl.LinkConnected:
		return "is not connected to its master"
	case !bytes.HasPrefix(master.data.log, n.data.log) || master.data.end()-n.data.end() > lagMax:
		return fmt.Sprintf("does not have the data of node %d", master.id)
	}
	return ""
}

func TestMovesUnderFaults(t *testing.T) {
	t.Parallel()
	first, last := seedRange(t, flagMoves())
	ends := map[slotmove.State]int{}
	for seed := first; seed <= last && !t.Failed(); seed++ {
		x := &exchange{ring: newCluster(t, seed, 3, int(seed%3)), last: map[int]int{}}
		for _, n := range x.members {
			n.moves = &mover{n: n}
			n.moves.begin()
			n.moves.replica = n.view.Replica
		}
		for s := range countedSlots {
			x.members[0].moves.write(command{'=', s, 0})
		}
		x.count()
		for range 8 {
			x.lurk()
			x.order()
			x.run(int64(x.rnd.Intn(120)))
			x.hinder(x.members[x.rnd.Intn(len(x.members))])
			pause := 600
			if x.rnd.Intn(5) == 0 {
				pause = 4 * clusterTimeout // replicas take over meanwhile
			}
			x.run(int64(x.rnd.Intn(pause)))
		}
		x.acts = nil
		x.heal()
		for began := x.now; x.unfinished() != ""; x.run(50) {
			if x.now-began > settleMs {
				x.fail("V3: %s", x.unfinished())
			}
		}
		for _, n := range x.members {
			for _, j := range n.moves.m.Jobs() {
				ends[j.State]++
			}
		}
		if *flagSeed != 0 {
			t.Log(strings.Join(x.trace, "\n"))
		}
	}
	t.Logf("moves on both sides by their ends: %v", ends)
	if *flagSeed == 0 && (ends[slotmove.Success] < flagMoves()/4 || ends[slotmove.Failed] < flagMoves()/4) {
		t.Error("the test does not see all ends of moves often enough")
	}
}
