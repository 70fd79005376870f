package engine

import "kvorum/data/keyspace"

// Undisturbed runs fn while no command executes and no long one is under way. Commands that wait for another server may
// be: they see afterwards whether fn has changed their keys. Not in a batch.
func (e *Engine) Undisturbed(fn func()) {
	e.undisturbed(e.KS.Pins.Busy, func() {
		e.KS.Pins.WatchLoans()
		fn()
	})
}

// Settled runs fn when no command that began before will change anything later. Commands that wait for another server
// are ended, unless they are over in a moment. Not in a batch.
func (e *Engine) Settled(fn func()) {
	if e.hooks.EndRemoteWaits != nil {
		defer e.hooks.EndRemoteWaits()()
	}
	e.undisturbed(e.KS.Pins.Any, fn)
}

// undisturbed runs fn while no command executes and busy returns false.
func (e *Engine) undisturbed(busy func() bool, fn func()) {
	var turn *keyspace.PinWait // no other long command begins before fn has run
	for ran := false; !ran; {
		seq := e.KS.Pins.Seq()
		e.Exclusive(func() {
			if ran = !busy(); ran {
				fn()
			} else if turn == nil {
				turn = e.KS.Pins.BeginWaitAll(nil)
				e.long.wakeReplies()
			}
		})
		if !ran {
			e.awaitPinsUrgently(seq)
		}
	}
	if turn != nil {
		e.KS.Pins.EndWait(turn)
	}
}
