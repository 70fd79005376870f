package keyspace

import "slices"

// A command that waits for another server needs its pinned keys only when the answer has come. It lends them meanwhile:
// whoever runs exclusively, such as FLUSHALL, does not wait for the other server, and may change the keys. Others wait as for
// any pin.
//
//	MIGRATE   ── Lend ──► waits for the other server ... ── TakeBack ──► have the keys changed? ──► deletes them
//	FLUSHALL                   Busy? no: WatchLoans ──► deletes everything

// Loan is what a command lends. DB and Keys belong to the command, and do not change during the loan.
type Loan struct {
	DB   *DB
	Keys []Key

	watcher Watcher // watches the keys since somebody has run exclusively
}

// Busy reports whether any command has pinned keys and has not lent them. Safe from any goroutine.
func (ps *Pins) Busy() bool { return ps.count.Load() > ps.lent.Load() }

// Lend begins a loan of all keys that the calling command has pinned. It returns whom to wake, as Remove does. Under the
// locks of the keys' shards.
func (ps *Pins) Lend(l *Loan) (wake []any) {
	ps.mu.Lock()
	ps.loans = append(ps.loans, l)
	ps.mu.Unlock()
	ps.lent.Add(1)
	return ps.removed()
}

// TakeBack ends a loan, and reports whether any of the keys has changed. The caller is in a batch and holds no lock.
func (ps *Pins) TakeBack(l *Loan) (changed bool) {
	ps.lent.Add(-1)
	ps.mu.Lock()
	ps.loans = slices.DeleteFunc(ps.loans, func(other *Loan) bool { return other == l })
	ps.mu.Unlock()
	changed = l.watcher.Dirty()
	if l.watcher.Len() > 0 {
		ps.ks.Unwatch(&l.watcher)
	}
	return changed
}

// WatchLoans is called by whoever runs exclusively, before the first change: the commands that have lent keys will know what has
// happened to them. Unlike for WATCH, the removal of a key that had expired before counts as a change.
func (ps *Pins) WatchLoans() {
	const beforeAllExpiry = 0
	for _, l := range ps.loans {
		if l.watcher.Len() > 0 {
			continue
		}
		for _, k := range l.Keys { // a key that was named twice is watched twice, which does no harm
			l.DB.watch(k, watchKey{l.DB.index, string(k.Bytes)}, &l.watcher, beforeAllExpiry)
		}
	}
}
