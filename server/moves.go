package server

import (
	"time"

	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/config"
	clusternode "kvorum/nodes/cluster"
	slotmover "kvorum/nodes/slotmove"
	"kvorum/persist"
	"kvorum/rules/cluster"
	"kvorum/rules/repl"
)

// newMover returns what moves slots between this server and others.
func (c *clustering) newMover() *slotmover.Mover {
	s := c.s
	return slotmover.New(slotmover.Options{
		Engine: s.eng, Table: s.table, Clock: &s.clock, Log: s.log, Node: settling{c.Driver}, Stop: s.stop, Group: ledgerGroup{s.group, s},
		Guard: func(run func()) { s.guard(nil, run) },
		View:  c.View, Hold: c.hold, Dial: s.repl.Dial, Secure: c.secure, Replicated: c.awaitReplicas, Migrating: s.repl.WarnOfMigration,
		Record:    func(on bool) { s.files.Record(persist.ForMoves, on) },
		Login:     func() (user, password string) { set := c.settings.Load(); return set.user, set.password },
		TimeoutMs: func() int64 { return c.settings.Load().timeoutMs },
		JobsMax:   func() int { return c.settings.Load().movesMax },
		LagMax:    &c.moveLagMax,

		SaveDiverged: s.repl.SaveDiverged, SavesDiverged: s.repl.SavesDiverged,
	})
}

// moveLagMin is the smallest limit of a move's lag: unlike a replica's, it also counts changes that are not sent.
const moveLagMin = 64 << 20

// limitMoveLag gives the targets of moves the hard output limit of replicas.
func (c *clustering) limitMoveLag() {
	limit := int64(c.s.cfg.OutputLimits()[config.ClassReplica].HardBytes)
	if limit > 0 {
		limit = max(limit, moveLagMin)
	}
	c.moveLagMax.Store(limit)
}

// secure returns when the AOF has all changes so far on disk, and replicas have them, too. Without all it does only what
// clients wait for, too: nothing unless appendfsync is always.
func (c *clustering) secure(all bool) {
	if all || c.settings.Load().syncsAll {
		c.s.files.FlushAOF()
	}
	if all {
		c.awaitReplicas(replicasWaitMax)
	}
}

const (
	replicasWaitMax      = 30 * time.Second     // how long a move waits for replicas that follow but are behind
	replicasPollInterval = 2 * time.Millisecond // time between two polls of what the replicas have
)

// awaitReplicas returns true when the replicas that follow this master have all changes so far, or false after a timeout.
func (c *clustering) awaitReplicas(timeout time.Duration) bool {
	end := c.s.eng.Feed.Settle()
	for began, asked := time.Now(), false; ; time.Sleep(replicasPollInterval) {
		behind := false
		c.s.repl.Ask(func(m *repl.Machine) { behind = m.Behind(end) })
		select {
		case <-c.s.stop:
			return false
		default:
		}
		if !behind || time.Since(began) >= timeout {
			return !behind
		}
		if !asked {
			asked = true
			c.s.repl.AskAcks()
		}
	}
}

// settling is a node of a cluster whose changes hold for commands when Change returns. nodes.conf has them soon
// afterwards: requests for slots that move do not wait for the disk.
type settling struct{ *clusternode.Driver }

// Change is that of the Driver.
func (n settling) Change(fn func(m *cluster.Machine) error) error {
	err := n.Driver.Change(fn, false)
	if err == nil {
		n.SettleView()
	}
	return err
}

// Moves implements command.ClusterHost.
func (c *clustering) Moves() command.MoveHost { return c.moves }

// holding is what the server adds to the Views of the machine.
type holding struct {
	slots     *slot.Set      // are being handed over to another node; nil: none
	successor *cluster.Place // see clusterload.go; nil: none
	number    uint64         // larger than that of older holdings
}

// hold lets requests for own slots wait, until it is called with nil.
func (c *clustering) hold(slots *slot.Set) {
	c.holdMu.Lock()
	h := c.held.Load()
	c.held.Store(&holding{slots: slots, successor: h.successor, number: h.number + 1})
	c.holdMu.Unlock()
	c.useNewest()
	c.s.front.ResumeAll() // requests for slots that are not held any more
}

// keep makes a View the latest one, unless there is a newer one.
func (c *clustering) keep(v *cluster.View) {
	for old := c.latest.Load(); old.Number < v.Number && !c.latest.CompareAndSwap(old, v); {
		old = c.latest.Load()
	}
	c.s.plain.viewChanged()
}

// newest returns the latest View, with the holding.
func (c *clustering) newest() *cluster.View {
	v, held := c.latest.Load(), c.held.Load()
	return v.Hold(held.slots, held.number).ReplacedBy(held.successor)
}

// useNewest has commands use the newest View. Another goroutine may make a newer one meanwhile, from an older
// part of what this one sees: then this goroutine repeats its work.
func (c *clustering) useNewest() {
	for {
		v := c.newest()
		c.s.eng.SetView(v)
		if now := c.newest(); now.Number == v.Number && now.Holds == v.Holds {
			return
		}
	}
}
