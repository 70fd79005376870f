package conformance

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/resp"
	"kvorum/test/peer"
)

// Waiting clients in streams. Two further connections send commands such as BLPOP, without a time limit. Whom the
// requests of the others serve, and with what, must be as on the other server. The number of waiting clients in INFO
// says when all who can be served have been.

const waiterCount = 2

// waiter is a connection that may wait for an element.
type waiter struct {
	conns [2]*peer.Conn // to our server and to the other one
	args  []string      // request that waits; nil if none does
}

// waitingRequest returns a request that waits until somebody serves it.
func (g *generator) waitingRequest(w *words) []string {
	a, b, to, z, y := w.from(listKeyPool), w.from(listKeyPool), w.from(listKeyPool), w.from(zsetKeyPool), w.from(zsetKeyPool)
	if peer.Older(g.oracle, "7.2.0") { // Redis 7.0 serves from the key that was written first, later servers from the first key of the request
		b, y = a, z
	}
	// Other commands write these keys, too. See COMPAT.md, waits-type.
	if slices.Contains(keyPool, a) || slices.Contains(keyPool, b) {
		b = a
	}
	if slices.Contains(keyPool, z) || slices.Contains(keyPool, y) {
		y = z
	}
	all := [][]string{
		{"BLPOP", a, "0"}, {"BLPOP", a, b, "0"}, {"BRPOP", a, b, "0"}, {"BLMOVE", a, to, "LEFT", "RIGHT", "0"}, {"BRPOPLPUSH", a, to, "0"},
		{"BLMPOP", "0", "2", a, b, "RIGHT", "COUNT", "2"}, {"BZPOPMIN", z, y, "0"}, {"BZPOPMAX", z, "0"}, {"BZMPOP", "0", "2", z, y, "MIN", "COUNT", "3"},
	}
	return all[w.IntN(len(all))]
}

// resetWaiters opens new connections.
func (p *pair) resetWaiters() error {
	for i := range p.waiters {
		w := &p.waiters[i]
		w.args = nil
		for k, s := range []*side{p.ours, p.theirs} {
			if w.conns[k] != nil {
				w.conns[k].Close()
			}
			var err error
			if w.conns[k], err = s.srv.Dial(); err != nil {
				return err
			}
		}
	}
	for _, s := range []*side{p.ours, p.theirs} { // closed connections wait for a moment longer
		for n := 1; n > 0; {
			var err error
			if n, err = s.waitingClients(); err != nil {
				return err
			}
		}
	}
	return nil
}

// waitingClients returns how many clients of a server wait.
func (s *side) waitingClients() (int, error) {
	v, err := s.admin.DoChecked("INFO", "clients")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(v.Str), "blocked_clients:")
	text, _, _ := strings.Cut(rest, "\r")
	return strconv.Atoi(text)
}

func (p *pair) waiting() (count int) {
	for i := range p.waiters {
		if p.waiters[i].args != nil {
			count++
		}
	}
	return count
}

// wait sends a request that may wait, unless the connection waits already.
func (p *pair) wait(o op) (*mismatch, error) {
	w := &p.waiters[o.conn-connCount]
	if w.args != nil {
		return nil, nil
	}
	wire := resp.AppendCommandStrings(nil, o.args...)
	for _, c := range w.conns {
		if err := c.Send(wire); err != nil {
			return nil, err
		}
	}
	w.args = o.args
	for { // until the other server has replied, or counts the client among those who wait
		n, err := p.theirs.waitingClients()
		if err != nil {
			return nil, err
		}
		if n == p.waiting() {
			// Our server must have the request, too: otherwise later requests on other connections could overtake it.
			if m := p.awaitWaiting(n); m != nil {
				return m, nil
			}
		}
		if n == p.waiting() || w.conns[1].Arrived() {
			return p.served()
		}
	}
}

// awaitWaiting waits until so many clients of our server wait. The result is a mismatch if that does not happen.
func (p *pair) awaitWaiting(want int) *mismatch {
	failure := ""
	counted := soon(func() bool {
		n, err := p.ours.waitingClients()
		if err != nil {
			failure = p.gone(err)
		}
		return err != nil || n == want
	})
	if failure != "" || !counted {
		return &mismatch{ours: cmp.Or(failure, "other clients wait"), theirs: fmt.Sprint(want, " clients wait")}
	}
	return nil
}

// served reads the replies to requests that no longer wait on the other server, and awaits the same on ours.
func (p *pair) served() (*mismatch, error) {
	before := p.waiting()
	p.hadWaiters = before > 0
	if !p.hadWaiters {
		return nil, nil
	}
	left, err := p.theirs.waitingClients()
	if err != nil || left == before {
		return nil, err
	}
	if m := p.awaitWaiting(left); m != nil {
		return m, nil
	}
	for i := range p.waiters {
		w := &p.waiters[i]
		if w.args == nil || !w.conns[1].Arrived() {
			continue
		}
		theirs, err := w.conns[1].Reply()
		if err != nil {
			return nil, err
		}
		if !soon(w.conns[0].Arrived) {
			return &mismatch{ours: fmt.Sprintf("%q still waits", w.args), theirs: string(theirs)}, nil
		}
		ours, err := w.conns[0].Reply()
		if err != nil {
			return &mismatch{ours: p.gone(err), theirs: string(theirs)}, nil
		}
		if !same(p.theirs.srv, w.args, ours, theirs) {
			return &mismatch{ours: fmt.Sprintf("%q gets %q", w.args, ours), theirs: string(theirs)}, nil
		}
		w.args = nil
	}
	return nil, nil
}

// soon reports whether ok ever holds: a server that hangs would take longer.
func soon(ok func() bool) bool {
	for end := time.Now().Add(time.Minute); !ok(); {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}
