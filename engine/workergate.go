package engine

import "kvorum/engine/gate"

// place is where a worker stands at the engine's gate.
type place struct {
	gate   *gate.Gate
	flag   *gate.Flag
	behind bool // the caller of the worker has closed the gate, and the worker runs exclusively behind it
}

// newPlace returns a place for one more worker.
func (e *Engine) newPlace() place { return place{gate: &e.gate, flag: e.gate.Register()} }

// enter begins to execute, leave ends it.
func (p *place) enter() {
	if !p.behind {
		p.gate.Enter(p.flag)
	}
}

func (p *place) leave() {
	if !p.behind {
		p.gate.Leave(p.flag)
	}
}

// stopOthers stops all other goroutines that execute commands, in the middle of a batch. It returns false if a script runs for
// long: then it has only let others have their turn.
func (p *place) stopOthers() bool {
	if p.behind {
		return true
	}
	p.gate.Leave(p.flag)
	if p.gate.Stop(p.flag.Loop) {
		return true
	}
	p.gate.Enter(p.flag)
	return false
}

// startOthers ends stopOthers.
func (p *place) startOthers() {
	if !p.behind {
		p.gate.Start()
		p.gate.Enter(p.flag)
	}
}
