// Package driver lets a machine that decides act on the world, in the right order. Replication, Sentinels, nodes of a
// cluster, moves of slots and handovers use it, and so do their simulations.
//
//	events, time ─► Core ─► machine ─► outputs ─► outbox ─► World: sends, dials, changes of the data
//	                 ▲                              │ waits for
//	                 └── Written, Synced ◄── World: the machine's state on disk
//
// The caller holds one lock around all calls of a Core. The package must not open sockets or files, or start goroutines:
// that is up to the World.
package driver

import "kvorum/rules/machine"

// World is everything outside of a machine that a Core acts on. No method may wait, or call the Core.
type World[S, A any] interface {
	// View returns what the machine must see of the data.
	View() S
	// Do begins something that the machine wants. Results come back as events. Do does nothing for a link that is closed.
	Do(a A)
	// Write begins to write the machine's state. One call of Core.Written follows, and no other Write comes before it.
	Write()
	// Sync begins to bring to the disk what has been written. One call of Core.Synced follows, and no other Sync comes
	// before it.
	Sync()
	// Hasten says that Core.Deadline has become earlier.
	Hasten()
}

// Core lets a machine act on a World.
type Core[S, E, A any] struct {
	machine  machine.Machine[S, E, A]
	world    World[S, A]
	box      *outbox[A]
	version  uint64 // version of the machine's state that the outbox knows
	deadline int64
}

// New returns a Core. writesSync says that World.Write returns only when the state is on the disk, so that World.Sync is
// not needed.
func New[S, E, A any](m machine.Machine[S, E, A], w World[S, A], writesSync bool) *Core[S, E, A] {
	return &Core[S, E, A]{machine: m, world: w, box: newOutbox(w.Do, writesSync), version: m.Version()}
}

// Step gives the machine an event.
func (c *Core[S, E, A]) Step(nowMs int64, e E) {
	if ending, ok := any(e).(machine.Ending); ok {
		c.box.drop(ending.EndedLink())
	}
	c.machine.Step(nowMs, c.world.View(), e)
	c.carryOut(nowMs)
}

// Tick lets the machine do what is due.
func (c *Core[S, E, A]) Tick(nowMs int64) {
	c.machine.Tick(nowMs, c.world.View())
	c.deadline = c.machine.Deadline()
	c.carryOut(nowMs)
}

// Deadline returns the time at which Tick must be called.
func (c *Core[S, E, A]) Deadline() int64 { return c.deadline }

// Change calls fn, which may change the machine, and carries out what follows. It calls done, if done is not nil, when
// the machine's state is on disk, or with the reason why it cannot be saved. This may happen before Change returns.
func (c *Core[S, E, A]) Change(nowMs int64, fn func(), done func(err error)) {
	fn()
	c.carryOut(nowMs)
	if done != nil {
		c.box.await(machine.Synced, done)
		c.save(nowMs)
	}
}

// AwaitWritten calls done when the present state survives the end of the process, or could not be saved. This may happen
// before AwaitWritten returns.
func (c *Core[S, E, A]) AwaitWritten(nowMs int64, done func(err error)) {
	c.box.await(machine.Written, done)
	c.save(nowMs)
}

// IsWritten reports whether the present state survives the end of the process.
func (c *Core[S, E, A]) IsWritten() bool { return c.box.isWritten() }

// StateTaken says that the World reads the machine's state now, for the write that has begun. So one write saves all
// changes up to the last moment.
func (c *Core[S, E, A]) StateTaken() { c.box.takeNewest() }

// DeferWrites postpones the writes that no output and no caller waits for, to the first event or tick from untilMs on.
func (c *Core[S, E, A]) DeferWrites(untilMs int64) { c.box.writeAt = untilMs }

// Written tells the result of the last World.Write.
func (c *Core[S, E, A]) Written(nowMs int64, err error) {
	c.box.endWrite(nowMs, err)
	c.save(nowMs)
}

// Synced tells the result of the last World.Sync.
func (c *Core[S, E, A]) Synced(nowMs int64, err error) {
	c.box.endSync(nowMs, err)
	c.save(nowMs)
}

// save has the present state written if the file does not have it, and synced if somebody needs it on disk.
func (c *Core[S, E, A]) save(nowMs int64) {
	if c.box.beginWrite(nowMs) {
		c.world.Write()
	}
	if c.box.beginSync(nowMs) {
		c.world.Sync()
	}
}

// carryOut does what the machine wants.
func (c *Core[S, E, A]) carryOut(nowMs int64) {
	outputs := c.machine.Take()
	if v := c.machine.Version(); v != c.version {
		c.version = v
		c.box.changed()
	}
	for i := range outputs {
		c.box.put(&outputs[i])
	}
	c.save(nowMs)
	if deadline := c.machine.Deadline(); deadline < c.deadline {
		c.deadline = deadline
		c.world.Hasten()
	}
}
