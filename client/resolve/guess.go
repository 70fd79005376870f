package resolve

import (
	"context"
	"net"
	"net/netip"
	"slices"
)

// A connection to a last address is a guess. If the name was repointed and the old server still runs, a lasting connection would stay
// there for good. So the next answer checks each guess, and the owner of a wrong one is told.

const guessesMax = 1024 // of one name; the oldest are forgotten

type correctionKey struct{}

// WithCorrection returns a context for dialing a lasting connection. If the dial uses a last address, and the next answer has only other
// ones, then outdated is called once, on a goroutine of its own. It should end the connection, which may be closed already.
func WithCorrection(ctx context.Context, outdated func(net.Conn)) context.Context {
	return context.WithValue(ctx, correctionKey{}, outdated)
}

// Confirm is WithCorrection for a caller that has just connected to an address of a host by itself. It does nothing if the host's last
// lookup has been answered promptly.
func (r *Resolver) Confirm(host string, conn net.Conn, outdated func(net.Conn)) {
	r = r.orDefault()
	r.mu.Lock()
	n := r.names[host]
	doubtful := n != nil && (n.round != nil || n.failing || n.isSlow())
	r.mu.Unlock()
	if doubtful {
		r.noteGuess(WithCorrection(context.Background(), outdated), host, conn)
	}
}

// guess is a connection whose address no answer has confirmed yet.
type guess struct {
	conn     net.Conn
	ip       netip.Addr
	outdated func(net.Conn)
}

// noteGuess has a connection to a last address checked, if ctx asks for that.
func (r *Resolver) noteGuess(ctx context.Context, host string, conn net.Conn) {
	outdated, wanted := ctx.Value(correctionKey{}).(func(net.Conn))
	remote, isTCP := conn.RemoteAddr().(*net.TCPAddr)
	if !wanted || !isTCP {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.useLocked(host)
	if len(n.guesses) == guessesMax {
		n.guesses = slices.Delete(n.guesses, 0, 1)
	}
	n.guesses = append(n.guesses, guess{conn, remote.AddrPort().Addr().Unmap(), outdated})
	if n.round == nil && !n.failing { // the answer has come during the dial
		n.checkGuesses()
	}
}

// checkGuesses compares the guesses with a new answer. "No such host" ends no connection.
func (n *name) checkGuesses() {
	guesses := n.guesses
	n.guesses = nil
	if len(n.addrs) == 0 {
		return
	}
	for _, g := range guesses {
		if !slices.Contains(n.addrs, g.ip) {
			go g.outdated(g.conn)
		}
	}
}
