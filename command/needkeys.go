package command

import "kvorum/data/keyspace"

// A handler of the mode FindsKeys learns from the data which other keys it needs. It begins with
// the keys that the row names, looks at them without changing anything, and passes the other keys
// to Need. The engine unlocks all shards, locks them again together with those of the other keys,
// in order, and calls the handler again. The handler looks at the data again: they may have changed
// in between, and it may need others now.

// Need makes the engine call the handler again with the shards of more keys locked. The handler
// returns at once: it has changed nothing and replied nothing. Only the hashes of the keys are
// used.
func (c *Ctx) Need(keys []keyspace.Key) {
	c.Retry.needed = keys
	c.Retry.needs++
}

// Retry is what a handler has asked the engine for in place of a reply: to be called again, with
// more keys locked (Need) or when a key has changed (Block). All methods but NeedCount are for the
// engine.
type Retry struct {
	needed []keyspace.Key
	needs  int
	missed bool // a key without which a waiting request cannot be served is not locked
	block  blockRequest
}

// NeedCount returns how often the handler has called Need for this request. A handler that has
// called it too often asks for all shards, to come to an end.
func (r *Retry) NeedCount() int { return r.needs }

// ForgetNeeds sets NeedCount to 0 at the end of a request.
func (r *Retry) ForgetNeeds() { r.needs = 0 }

// NeedsKeys reports whether the handler has called Need, and is to be called again.
func (r *Retry) NeedsKeys() bool { return r.needed != nil }

// TakeNeeded returns and forgets the keys that were passed to Need.
func (r *Retry) TakeNeeded() []keyspace.Key {
	keys := r.needed
	r.needed = nil
	return keys
}

// Group returns what was passed to BlockInGroup, or nil. TakeBlock forgets it.
func (r *Retry) Group() []byte { return r.block.group }

// TakeMissed returns and forgets whether Needs has returned false.
func (r *Retry) TakeMissed() bool {
	missed := r.missed
	r.missed = false
	return missed
}

// AgainMs returns the argument of BlockAgainAt, 0 if there is none. TakeBlock forgets it.
func (r *Retry) AgainMs() int64 { return r.block.againMs }

// TakeBlock returns and forgets the arguments of Block. args are borrowed as Args
// are.
func (r *Retry) TakeBlock() (from, to int, untilMs int64, args [][]byte, ok bool) {
	b := r.block
	r.block = blockRequest{}
	return b.from, b.to, b.untilMs, b.args, b.on
}
