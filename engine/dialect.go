package engine

import (
	"sync/atomic"

	"kvorum/command"
)

// dialect is what the engine knows about the commands of modules that it replays.
type dialect struct {
	origin    atomic.Uint32
	uncertain atomic.Int64
	valkeys   atomic.Int32 // replication links with Valkey
	unsuited  atomic.Bool  // JSON was written without such a link, since the last one began
	linked    atomic.Bool  // JSON was written with such a link, since the last call of WroteJSONWithValkey
}

// Dialect implements command.World.
func (e *Engine) Dialect() command.Dialect { return command.Dialect(e.dialect.origin.Load()) }

// SetDialect says where the commands come from that are replayed from now on.
func (e *Engine) SetDialect(d command.Dialect) { e.dialect.origin.Store(uint32(d)) }

// FeedsValkey implements command.World.
func (e *Engine) FeedsValkey() bool {
	d := &e.dialect
	if d.valkeys.Load() == 0 {
		if !d.unsuited.Load() {
			d.unsuited.Store(true)
		}
		if d.valkeys.Load() == 0 { // read again: a link that begins meanwhile either sees the mark, or is seen here
			return false
		}
	}
	if !d.linked.Load() {
		d.linked.Store(true)
	}
	return true
}

// WroteJSONWithValkey reports whether FeedsValkey has returned true since the last call.
func (e *Engine) WroteJSONWithValkey() bool { return e.dialect.linked.Swap(false) }

// BeginValkeyLink counts a replica or a master that is Valkey, until EndValkeyLink. It reports whether the stream has got JSON writes
// that do not suit Valkey since the last call.
func (e *Engine) BeginValkeyLink() (unsuited bool) {
	e.dialect.valkeys.Add(1)
	return e.dialect.unsuited.Swap(false)
}

// EndValkeyLink ends what BeginValkeyLink has begun.
func (e *Engine) EndValkeyLink() { e.dialect.valkeys.Add(-1) }

// CountUncertain implements command.World.
func (e *Engine) CountUncertain() int64 { return e.dialect.uncertain.Add(1) }

// Uncertain returns the number of calls of CountUncertain.
func (e *Engine) Uncertain() int64 { return e.dialect.uncertain.Load() }
