package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/rules/slotmove"
)

// Nodes of kvorum, and those of Valkey 9 among each other, move whole slots by themselves, which is much faster than
// MIGRATE:
//
//	CLUSTER MIGRATESLOTS       the source begins a move, and answers at once
//	CLUSTER GETSLOTMIGRATIONS  the source tells how far its moves are
//
// Such a move happens completely or not at all, whatever ends it. The manager orders one move after the other,
// each with so many slots that it lasts about a second: then there is progress to show, and Ctrl-C does not
// wait long for the end of a move.

const (
	atomicKeysFirst   = 1 << 15          // keys in the first move
	atomicKeysMax     = 1 << 24          // keys in a move
	atomicAim         = time.Second      // how long a move should last
	atomicAimMax      = 10 * time.Second // the same at most, between distant nodes
	pollIntervalFirst = time.Millisecond // pause between the first two questions about a move; later ones grow
	pollIntervalMax   = 100 * time.Millisecond
	endWaitMax        = 30 * time.Second // longest wait for the end of a move after Ctrl-C
)

// refused says why nodes do not move slots by themselves. Nothing has changed, and MIGRATE may still work.
type refused string

func (r refused) Error() string { return string(r) }

// cancelled says that somebody has cancelled a move, so the manager must not begin it again.
type cancelled struct{ what string }

func (c cancelled) Error() string {
	return fmt.Sprintf("*** %s was cancelled. The slots are where they were.", c.what)
}

// mover returns the kind of program with whose nodes a node exchanges whole slots, "" if it does not do this.
func (n *node) mover() string {
	info, err := n.status()
	if err != nil {
		return ""
	}
	if _, err := n.do("CLUSTER", "GETSLOTMIGRATIONS"); err != nil {
		return ""
	}
	if info.Product != nodeinfo.Kvorum {
		return "valkey"
	}
	return "kvorum"
}

// chooseWays finds out which transfers the nodes can do by themselves, and puts these first.
func (s *session) chooseWays(list []*transfer) {
	if s.KeyByKey {
		return
	}
	var nodes []*node
	for _, t := range list {
		nodes = append(nodes, t.from, t.to)
	}
	slices.SortFunc(nodes, func(a, b *node) int { return strings.Compare(a.ID, b.ID) })
	nodes = slices.Compact(nodes)
	movers := topology.AskAll(nodes, (*node).mover)
	risky := make(map[*node]bool)
	for _, t := range list {
		from, to := movers[slices.Index(nodes, t.from)], movers[slices.Index(nodes, t.to)]
		t.whole = from != "" && from == to
		if t.whole && !s.AtomicOnly {
			t.whole = !s.hasOlderReplica(t.to, risky) && !s.hasOlderReplica(t.from, risky)
		}
	}
	slices.SortStableFunc(list, func(a, b *transfer) int {
		switch {
		case a.whole == b.whole:
			return 0
		case a.whole:
			return -1
		}
		return 1
	})
}

// hasOlderReplica reports whether a replica of a master is neither kvorum nor Valkey 9. If such a replica is promoted during an atomic
// migration, it keeps the keys that have arrived at a target, or that a source has not deleted yet. They come back to life when it gets
// the slots later. known has earlier results.
func (s *session) hasOlderReplica(master *node, known map[*node]bool) bool {
	if has, asked := known[master]; asked {
		return has
	}
	at := slices.IndexFunc(s.nodes, func(n *node) bool { return n.MasterID == master.ID && n.lacksMigrateSlots() })
	known[master] = at >= 0
	if at >= 0 {
		s.warn("*** Slots move to and from %s with MIGRATE, because its replica %s would keep stale keys after a failover during an atomic migration.\n",
			master.address(), s.nodes[at].address())
	}
	return at >= 0
}

// lacksMigrateSlots reports whether a node says that it does not know the commands of Valkey 9 for atomic migrations.
func (n *node) lacksMigrateSlots() bool {
	_, err := n.do("CLUSTER", "GETSLOTMIGRATIONS")
	var reply *client.ReplyError
	return errors.As(err, &reply) && strings.Contains(strings.ToLower(reply.Text), "unknown subcommand")
}

// job is a line of CLUSTER GETSLOTMIGRATIONS.
type job map[string]string

func (j job) ended() bool {
	return slices.Contains([]string{slotmove.Success.String(), slotmove.Failed.String(), slotmove.Cancelled.String()}, j["state"])
}

// jobs returns the moves that a node remembers, the newest first.
func (n *node) jobs() ([]job, error) {
	v, err := n.do("CLUSTER", "GETSLOTMIGRATIONS")
	list := make([]job, len(v.Elems))
	for i := range v.Elems {
		list[i] = job(client.Fields(v.Elems[i]))
	}
	return list, err
}

// moveWhole does what move does, by orders to the source. After an error of type refused the slots that moved
// has not been called for are where they were.
func (p *pair) moveWhole(slots []int, stop func() bool, moved func(slot, keys int)) error {
	if err := p.checkDatabasesFit(slots); err != nil {
		return err
	}
	counts, err := p.from.counts()
	if err != nil {
		return err
	}
	for size := (batchSize{keys: atomicKeysFirst, keysMax: atomicKeysMax, aim: atomicAim, aimMax: atomicAimMax}); len(slots) > 0; {
		if err := p.awaitStandbys(stop); err != nil || stop() {
			return err
		}
		var set slot.Set
		n := 0
		for keys := int64(0); n < len(slots) && (n == 0 || keys+counts[slots[n]] <= size.keys); n++ {
			set.Add(slots[n])
			keys += counts[slots[n]]
		}
		began := time.Now()
		if err := p.order(set.Ranges(), stop); err != nil {
			return err
		}
		for _, number := range slots[:n] {
			moved(number, int(counts[number]))
		}
		slots = slots[n:]
		size.adapt(time.Since(began))
	}
	return nil
}

// batchSize adapts the number of keys in a step to the time that steps take.
type batchSize struct {
	keys, keysMax int64
	aim, aimMax   time.Duration // how long a step should last
	halvedAfter   time.Duration // duration of the last step, if that was too long; else 0
}

// adapt takes the duration of a step. If half of the keys have taken nearly as long, then round trips take the time, and smaller steps
// would only add more of them.
func (b *batchSize) adapt(took time.Duration) {
	if b.halvedAfter > 0 && took > b.halvedAfter*3/4 {
		b.aim = min(2*took, b.aimMax)
	}
	if took < b.aim {
		b.keys, b.halvedAfter = min(2*b.keys, b.keysMax), 0
	} else {
		b.keys, b.halvedAfter = max(b.keys/2, 1), took
	}
}

// order has the source move slots, and waits for the end.
func (p *pair) order(ranges []slot.Range, stop func() bool) error {
	words := append([]string{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"}, slotmove.Words(ranges)...)
	_, err := p.from.do(append(words, "NODE", p.to.ID)...)
	var reply *client.ReplyError
	if errors.As(err, &reply) {
		return refused(reply.Text)
	}
	if err != nil {
		return err
	}
	what := fmt.Sprintf("The migration of the slots %s from %s to %s", slotmove.Text(ranges), p.from.address(), p.to.address())
	const hint = "CLUSTER GETSLOTMIGRATIONS on the first of these nodes shows its outcome."
	var deadline time.Time
	reported := ""
	for pause := pollIntervalFirst; ; pause = min(2*pause, pollIntervalMax) {
		jobs, err := p.from.jobs()
		if err != nil {
			return fmt.Errorf("*** %s may still be running. %s\n%w", what, hint, err)
		}
		at := slices.IndexFunc(jobs, func(j job) bool {
			return j["operation"] == "EXPORT" && j["target_node"] == p.to.ID && j["slot_ranges"] == slotmove.Text(ranges)
		})
		if at < 0 {
			return fmt.Errorf("*** %s is not known to its source any more. The command check shows who serves the slots.", what)
		}
		if jobs[at].ended() {
			return p.failure(jobs[at], what)
		}
		if waiting := jobs[at]["message"]; waiting != "" && waiting != reported {
			reported = waiting
			p.note(fmt.Sprintf("*** %s: %s.\n", what, waiting))
		}
		if pause == pollIntervalMax { // at the last step the source waits for the target, however long that is down
			if _, err := p.to.jobs(); err != nil && !errors.As(err, &reply) {
				return fmt.Errorf("*** %s may still be running. %s\n%w", what, hint, err)
			}
		}
		if stop() {
			if deadline.IsZero() {
				deadline = time.Now().Add(endWaitMax)
			} else if time.Now().After(deadline) {
				return fmt.Errorf("*** %s continues without the manager. %s", what, hint)
			}
		}
		time.Sleep(pause)
	}
}

// beforeKeys are the beginnings of messages about moves that have ended before a key was sent.
var beforeKeys = []string{"Failed to AUTH to target node", "Received error during handshake to target"}

// unsure is the beginning of the message about a move whose target may serve the slots or not.
const unsure = "Unpaused before migration completed"

// failure returns why an ended move has not happened, nil if it has.
func (p *pair) failure(j job, what string) error {
	message := strings.TrimSpace(j["message"])
	switch {
	case j["state"] == slotmove.Success.String():
		return nil
	case j["state"] == slotmove.Cancelled.String():
		return cancelled{what}
	case slices.ContainsFunc(beforeKeys, func(s string) bool { return strings.HasPrefix(message, s) }):
		return refused(p.from.whyRefused(p.to, message))
	case strings.HasPrefix(message, unsure):
		return fmt.Errorf("*** %s has ended without an answer from the target: %s\n"+
			"The command check shows who serves the slots. If they have not moved, call the command again.", what, message)
	}
	if jobs, err := p.to.jobs(); err == nil { // the source often knows only that the connection has ended
		for _, other := range jobs {
			if other["name"] == j["name"] && other["message"] != "" && other["message"] != message {
				message += "\nThe target says: " + other["message"]
			}
		}
	}
	return fmt.Errorf("*** %s has failed, and the slots are where they were: %s\n"+
		"Call the command again, or add --key-by-key to move them with MIGRATE.", what, message)
}

// checkIdle returns an error if one of the nodes still moves slots by itself: then it refuses other moves.
func (p *pair) checkIdle() error {
	for _, n := range []*node{p.from, p.to} {
		jobs, err := n.jobs()
		if err != nil {
			return err
		}
		for _, j := range jobs {
			if !j.ended() {
				return fmt.Errorf("*** Node %s is still busy with an earlier migration of the slots %s. Call the command again when it has "+
					"finished, or cancel it with CLUSTER CANCELSLOTMIGRATIONS on the node %s.", n.address(), j["slot_ranges"], j["source_node"])
			}
		}
	}
	return nil
}
