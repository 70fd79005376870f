package engine_test

import (
	"slices"
	"strings"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
)

// narrowSocket is an engine.DirectWriter that takes a given number of bytes.
type narrowSocket struct {
	capacity int
	taken    []byte
}

func (*narrowSocket) MayWriteDirect(*command.Session, int) bool { return true }

func (s *narrowSocket) WriteDirect(head, value, tail []byte) int {
	all := slices.Concat(head, value, tail)
	n := min(len(all), s.capacity-len(s.taken))
	s.taken = append(s.taken, all[:n]...)
	return n
}

func TestDirectReplyGoesOnWhereTheSocketStopped(t *testing.T) {
	e := newEngine(t, clock.New())
	w, s := e.NewWorker(), e.NewSession(nil)
	defer w.Close()
	value := strings.Repeat("0123456", 10_000)
	reply := "$70000\r\n" + value + "\r\n"
	for _, capacity := range []int{0, 3, 8, 9, len(reply) - 2, len(reply) - 1, len(reply), len(reply) + 1, 2 * len(reply)} {
		do(w, s, "SET k "+value)
		socket := &narrowSocket{capacity: capacity}
		w.Direct = socket
		_, _, rest := w.Serve(s, []byte("GET k\r\nGET k\r\nSETRANGE k 69999 x\r\nDEL k\r\n"), nil)
		if len(socket.taken) != capacity || string(socket.taken)+string(rest) != reply+reply+":70000\r\n:1\r\n" {
			t.Errorf("room for %d bytes: wrong replies, %d bytes direct and %d copied", capacity, len(socket.taken), len(rest))
		}
	}
}

func TestDirectRepliesEndWhenWorkersShareAKey(t *testing.T) {
	e := newEngine(t, clock.New())
	first, second, s := e.NewWorker(), e.NewWorker(), e.NewSession(nil)
	defer first.Close()
	defer second.Close()
	do(first, s, "SET k "+strings.Repeat("v", 20_000))
	for range 1000 { // on a busy machine two reads can be far apart
		first.Direct, second.Direct = &narrowSocket{capacity: 1 << 20}, &narrowSocket{capacity: 1 << 20}
		first.Serve(s, []byte("GET k\r\n"), nil)
		if _, _, copied := second.Serve(s, []byte("GET k\r\n"), nil); len(copied) > 0 {
			return
		}
	}
	t.Error("both workers write to their sockets under the lock of one shard")
}
