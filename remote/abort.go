package remote

import (
	"context"
	"errors"
	"time"
)

// A MIGRATE deletes its keys when the other server has answered, and a server that is to change its role waits for
// that, as does CLIENT PAUSE. If the other server hangs, this would take as long as the timeout of the MIGRATE, during
// a failover. So whoever waits for all MIGRATEs calls AbortSoon.

// abortGrace is how long a MIGRATE may still take.
const abortGrace = 100 * time.Millisecond

var errAborted = errors.New("remote: the data of this server must not change now")

// abortState is guarded by Pool.mu.
type abortState struct {
	allowed context.Context // done when the running MIGRATEs must end
	stop    context.CancelFunc
	count   int // calls of AbortSoon whose time is over; while there are any, nobody connects
}

func (h *abortState) begin(ending context.Context) { h.allowed, h.stop = context.WithCancel(ending) }

// allowed returns the context of a MIGRATE that begins.
func (p *Pool) allowed() context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.abort.allowed
}

// note adds a connection of an event loop.
func (p *Pool) note(n *near) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nears[n] = true
}

// AbortSoon ends all MIGRATEs that are not over in a moment, with an error, and those that begin before done is
// called. Any goroutine may call it.
func (p *Pool) AbortSoon() (done func()) {
	fired, over := false, false // guarded by p.mu
	timer := time.AfterFunc(abortGrace, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if over {
			return
		}
		fired = true
		p.abort.count++
		p.abort.stop()
		for n := range p.nears {
			n.at.loop.Post(n.giveUp)
		}
	})
	return func() {
		timer.Stop()
		p.mu.Lock()
		defer p.mu.Unlock()
		over = true
		if !fired {
			return
		}
		p.abort.count--
		if p.abort.count == 0 {
			p.abort.begin(p.ending)
		}
	}
}

// giveUp ends the wait for replies. On the loop.
func (n *near) giveUp() {
	if n.waits {
		n.err = errAborted
		n.next()
	}
}
