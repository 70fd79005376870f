//go:build linux && !portable

package netloop

import (
	"net"
	"testing"
	"time"
)

// inOneRound has all requests that send writes served in one round of the loop.
func inOneRound(t *testing.T, l *Loop, send func()) {
	t.Helper()
	busy, sent := make(chan struct{}), make(chan struct{})
	if !l.Post(func() { close(busy); <-sent }) {
		t.Fatal("Post refused")
	}
	<-busy
	send()
	close(sent)
}

// turns returns a handler that serves the connections of a round one after the other, whatever
// order their requests arrive in, and the channel that gets the number of each served request.
func turns(act func(turn int, first *Conn)) (h *script, served chan byte) {
	served = make(chan byte, 16)
	turn := 0
	var first *Conn
	return &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
		if turn == 0 {
			first = c
		}
		served <- in[0]
		l.Out = append(l.Out, in...)
		act(turn, first)
		turn++
		return len(in), 0
	}}, served
}

// Replies wait for the end of their round. What other connections send to the client, and the end
// of the connection, must follow its reply.
func TestRepliesOfARoundKeepTheirPlace(t *testing.T) {
	for _, how := range []struct {
		act   func(*Conn)
		after string
	}{
		{func(c *Conn) { c.Send([]byte(" sent")) }, " sent"},
		{func(c *Conn) { c.SendNow([]byte(" now")) }, " now"},
		{func(c *Conn) { c.Reply([]byte(" reply")); c.Reply(nil) }, " reply"},
		{func(c *Conn) { c.CloseAfterWrite() }, ""},
	} {
		h, served := turns(func(turn int, first *Conn) {
			if turn == 1 {
				how.act(first)
			}
		})
		s := start(t, Config{}, h)
		ln := listen(t, s, "tcp")
		clients := []net.Conn{dial(t, ln), dial(t, ln)}
		inOneRound(t, s.Loops()[0], func() { write(t, clients[0], []byte{0}); write(t, clients[1], []byte{1}) })
		first, second := <-served, <-served
		expect(t, clients[first], append([]byte{first}, how.after...))
		expect(t, clients[second], []byte{second})
		if how.after == "" {
			expectEnd(t, clients[first])
		}
	}
}

// A reply waits for at most one long request of another connection, not for several.
func TestRepliesDoNotWaitForLong(t *testing.T) {
	got := make(chan struct{})
	var s *Server
	h, served := turns(func(turn int, _ *Conn) {
		switch turn {
		case 1:
			for end := s.Mono() + 2*roundNs; s.Mono() < end; {
			}
		case 2:
			select {
			case <-got:
			case <-time.After(testTimeout):
				t.Error("the first reply waits for the third request")
			}
		}
	})
	s = start(t, Config{}, h)
	ln := listen(t, s, "tcp")
	clients := []net.Conn{dial(t, ln), dial(t, ln), dial(t, ln)}
	inOneRound(t, s.Loops()[0], func() {
		for i, c := range clients {
			write(t, c, []byte{byte(i)})
		}
	})
	first := <-served
	expect(t, clients[first], []byte{first})
	close(got)
	for range 2 {
		n := <-served
		expect(t, clients[n], []byte{n})
	}
}
