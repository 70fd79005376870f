package engine

import (
	"sync/atomic"

	"kvorum/command"
)

// dialect is what the engine knows about the commands of modules that it replays.
type dialect struct {
	origin    atomic.Uint32
	uncertain atomic.Int64
	metValkey atomic.Bool
}

// Dialect implements command.World.
func (e *Engine) Dialect() command.Dialect { return command.Dialect(e.dialect.origin.Load()) }

// SetDialect says where the commands come from that are replayed from now on.
func (e *Engine) SetDialect(d command.Dialect) { e.dialect.origin.Store(uint32(d)) }

// MeetValkey implements command.World.
func (e *Engine) MeetValkey() { e.dialect.metValkey.Store(true) }

// HasMetValkey implements command.World.
func (e *Engine) HasMetValkey() bool { return e.dialect.metValkey.Load() }

// CountUncertain implements command.World.
func (e *Engine) CountUncertain() int64 { return e.dialect.uncertain.Add(1) }

// Uncertain returns the number of calls of CountUncertain.
func (e *Engine) Uncertain() int64 { return e.dialect.uncertain.Load() }
