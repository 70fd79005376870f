package netloop

import (
	"crypto/tls"
	"net"
	"slices"
	"strconv"
	"testing"

	"kvorum/internal/wait"
)

func awaitQueued(t *testing.T, s *turnstile, count int) {
	t.Helper()
	wait.For(t, "queued handshakes", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.begun)+len(s.fresh) == count
	})
}

func TestBegunHandshakesComeFirst(t *testing.T) {
	s := newTurnstile(1)
	turns := []*turn{s.newTurn(), s.newTurn(), s.newTurn()}
	turns[2].take()
	turns[2].yield()
	holder := s.newTurn()
	holder.take()
	order := make(chan int, len(turns))
	for i, turn := range turns {
		go func() {
			turn.take()
			order <- i
			turn.yield()
		}()
		awaitQueued(t, s, i+1)
	}
	holder.yield()
	if have := []int{<-order, <-order, <-order}; !slices.Equal(have, []int{2, 0, 1}) {
		t.Errorf("the order is %v", have)
	}
}

func TestAbandonedHandshakeGivesItsTurnToTheNewest(t *testing.T) {
	const count = 4
	s := start(t, Config{}, &script{})
	var holder *turn
	for range s.turns.free {
		holder = s.turns.newTurn()
		holder.take()
	}
	order := make(chan string, count)
	config, o := serverTLS().Clone(), testTLS()
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		order <- hello.ServerName
		return nil, nil
	}
	o.Config = func() *tls.Config { return config }
	ln := listenTLS(t, s, o)
	var sockets []net.Conn
	for i := range count {
		sockets = append(sockets, dialPlain(t, ln))
		// With one curve, the server reads the whole ClientHello in its first turn.
		client := &tls.Config{InsecureSkipVerify: true, ServerName: "c" + strconv.Itoa(i), CurvePreferences: []tls.CurveID{tls.X25519}}
		go tls.Client(sockets[i], client).Handshake()
		awaitQueued(t, s.turns, i+1)
	}
	sockets[0].Close()
	c := dial(t, listen(t, s, "tcp")) // a round trip, after which the end of the stream has arrived
	write(t, c, frame(nil))
	expect(t, c, frame(nil))
	holder.yield()
	if have := []string{<-order, <-order, <-order}; !slices.Equal(have, []string{"c3", "c1", "c2"}) {
		t.Errorf("the order is %v", have)
	}
}
