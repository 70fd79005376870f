package engine

import (
	"runtime"

	"kvorum/command"
	"kvorum/engine/gate"
	"kvorum/resp"
)

// pass lets a goroutine that is no worker through the gate.
//
// The goroutine of a client's command shares the processors with others: like a long
// command, it works while it holds one of the slots, and gives that up every
// longSliceNs. Without this Go would let it run for 10 ms while a loop waits.
type pass struct {
	e        *Engine
	f        *gate.Flag // nil before the first slice
	shares   bool       // works in slots
	slot     bool       // holds one
	slotEnds int64      // ticks at which others have their turn

	need     int // bytes of working memory
	reserved *reservation
}

// Pass returns a pass for one goroutine that works beside the loops for a client. It may
// be called by a handler behind the closed gate, where nobody can register.
func (e *Engine) Pass() command.Pass { return &pass{e: e, shares: true} }

// LoaderPass returns a pass for a goroutine that loads data, for which clients wait: it
// takes a whole processor.
func (e *Engine) LoaderPass() command.Pass { return &pass{e: e} }

// Reserve implements command.Pass.
func (p *pass) Reserve(bytes int, out *resp.Writer) {
	p.need, p.reserved = bytes, p.e.reserve(bytes, false, out)
	p.e.AddWorkingMemory(bytes, 0)
}

// Enter begins a slice.
func (p *pass) Enter() {
	if p.f == nil {
		p.f = p.e.gate.Register()
	}
	if p.shares && !p.slot {
		p.takeSlot()
	}
	p.e.gate.Enter(p.f)
}

// Leave ends a slice.
func (p *pass) Leave() {
	p.e.gate.Leave(p.f)
	p.Rest()
}

// Rest lets others have the processor if it is their turn.
func (p *pass) Rest() {
	switch {
	case !p.shares:
	case !p.slot:
		p.takeSlot()
	case p.e.clock.Ticks() >= p.slotEnds:
		p.e.long.giveSlot()
		runtime.Gosched()
		p.takeSlot()
	}
}

// Refusal implements command.Pass.
func (p *pass) Refusal() string { return fixedErrors[admit(p.e.unusual.Load(), usesData, rereading)] }

func (p *pass) takeSlot() {
	p.e.long.takeSlot()
	p.slot, p.slotEnds = true, p.e.clock.Ticks()+p.e.clock.NsToTicks(longSliceNs)
}

// Close gives the pass back.
func (p *pass) Close() {
	p.e.AddWorkingMemory(-p.need, 0)
	p.e.working.release(p.reserved)
	p.need, p.reserved = 0, nil
	if p.slot {
		p.e.long.giveSlot()
		p.slot = false
	}
	if p.f != nil {
		p.e.gate.Unregister(p.f)
	}
}
