package engine

import (
	"kvorum/base/rng"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/load"
	"kvorum/rules/cluster"
)

// The load of keys and slots is counted only while HOTKEYS runs or cluster-slot-stats-enabled is on. Then the reporter looks at
// every command; otherwise it looks only at slow and large commands.
//
// Each command counts for the keys that it names, in equal shares. The commands of a transaction count one by one. A
// script counts as one command, for the keys that it declares.
//
// COMPAT: load-counts: the bytes are those of requests and their replies.

// CountHotKeys has all commands counted in h, from each goroutine's next batch on; nil ends the counting. Any goroutine.
func (e *Engine) CountHotKeys(h *load.HotKeys) { e.hot.Store(h) }

// forgetSlots resets the load of each slot for which gone returns true.
func (e *Engine) forgetSlots(gone func(s int) bool) {
	counted := e.Settings().SlotLoad
	for s := 0; counted != nil && s < slot.Count; s++ {
		if gone(s) {
			counted.Forget(s)
		}
	}
}

// forgetMovedSlots resets the load of each slot that has joined or left the node's shard between two Views. old may be nil.
func (e *Engine) forgetMovedSlots(old, v *cluster.View) {
	e.forgetSlots(func(s int) bool { return old != nil && command.ShardHas(old, s) != command.ShardHas(v, s) })
}

// meter counts the load of commands for one goroutine.
type meter struct {
	hot    *load.HotKeys // nil unless HOTKEYS counts
	slots  *load.Slots   // nil unless cluster-slot-stats-enabled is on
	id     uint64        // number of the worker; chooses the set of totals in hot
	random rng.Rand
	finder keyFinder
	keys   []keyspace.Key // buffer that note uses again for each command
}

// on reports whether anybody asks for the load.
func (m *meter) on() bool { return m.hot != nil || m.slots != nil }

// forTask returns a meter for a Task, which runs on another goroutine.
func (m *meter) forTask() *meter {
	other := &meter{hot: m.hot, slots: m.slots, id: m.id, finder: keyFinder{ks: m.finder.ks}}
	other.random.Seed(m.random.Uint64())
	return other
}

// note counts a command.
func (m *meter) note(spec *command.Spec, args [][]byte, c load.SlotCost) {
	keys := m.finder.appendSlotted(m.keys[:0], spec, args)
	if m.slots != nil && len(keys) > 0 {
		m.slots.Note(keyspace.SlotOf(keys[0].Hash), c)
	}
	if m.hot != nil {
		m.noteKeys(keys, spec.NamesChannels(), load.Cost{Ns: c.Ns, Bytes: c.In + c.Out})
	}
	clear(keys)
	if cap(keys) <= keysKept { // the bytes of the keys are borrowed
		m.keys = keys
	}
}

// noteKeys counts a command for HOTKEYS. channels says that keys are channels, which have a slot and are not ranked.
func (m *meter) noteKeys(keys []keyspace.Key, channels bool, c load.Cost) {
	share := load.Sampled
	if only := m.hot.Slots; only != nil && (len(keys) == 0 || !only.Has(keyspace.SlotOf(keys[0].Hash))) {
		share = load.Any
	} else if m.hot.Sample > 1 && m.random.Uint64n(m.hot.Sample) != 0 {
		share = load.Selected
	}
	m.hot.NoteCommand(m.id, share, c)
	if share != load.Sampled || channels {
		return
	}
	if n := uint64(len(keys)); n > 1 {
		c = load.Cost{Ns: c.Ns / n, Bytes: c.Bytes / n}
	}
	for _, k := range keys {
		m.hot.NoteKey(k.Bytes, k.Hash, c)
	}
}

// Sizes in bytes of what a transaction sends and gets beside its commands and their replies.
const (
	multiExecBytes = len("*1\r\n$5\r\nMULTI\r\n*1\r\n$4\r\nEXEC\r\n")
	queuedBytes    = len("+QUEUED\r\n")
)

// noteTransaction counts MULTI, EXEC and the first line of EXEC's reply for the slot of the transaction's keys.
func (m *meter) noteTransaction(keys []keyspace.Key, commands int) {
	if m.slots != nil && len(keys) > 0 {
		m.slots.Note(keyspace.SlotOf(keys[0].Hash), load.SlotCost{In: uint64(multiExecBytes), Out: uint64(headerBytes(commands))})
	}
}

// requestBytes returns the size of a request as client libraries send it.
//
// COMPAT: load-counts: an inline request counts as more bytes than it has.
func requestBytes(args [][]byte) int {
	size := headerBytes(len(args))
	for _, arg := range args {
		size += headerBytes(len(arg)) + len(arg) + len("\r\n")
	}
	return size
}

// headerBytes returns the size of the line that begins an array or a string of a length.
func headerBytes(length int) int {
	size := len("*0\r\n")
	for ; length >= 10; length /= 10 {
		size++
	}
	return size
}
