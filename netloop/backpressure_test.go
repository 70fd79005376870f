package netloop

import (
	"bytes"
	"sync/atomic"
	"testing"

	"kvorum/internal/wait"
)

// serveLarge replies to each request of size bytes with 64 KB of its first byte, one per turn, and leaves requests for
// later while too much output waits.
func serveLarge(size int) func(l *Loop, c *Conn, in []byte) (int, int) {
	return func(l *Loop, c *Conn, in []byte) (int, int) {
		if c.Full() {
			return 0, Later
		}
		if len(in) < size {
			return 0, size
		}
		l.Out = append(l.Out, bytes.Repeat(in[:1], 64<<10)...)
		return size, Again
	}
}

// largeRequests returns count requests of size bytes, and the replies of serveLarge.
func largeRequests(count, size int) (requests, replies []byte) {
	for i := range count {
		requests = append(requests, bytes.Repeat([]byte{byte(i)}, size)...)
		replies = append(replies, bytes.Repeat([]byte{byte(i)}, 64<<10)...)
	}
	return requests, replies
}

// Requests of a client that does not read wait, so that its replies do not fill the memory. It gets all of them when it reads.
func TestRequestsWaitForSlowReader(t *testing.T) {
	for _, network := range []string{"tcp", "unix", "tls"} {
		h := &script{serve: serveLarge(10)}
		s := start(t, Config{}, h)
		c := dial(t, listen(t, s, network))
		requests, replies := largeRequests(500, 10)
		write(t, c, requests)
		awaitOn(t, s.Loops()[0], "requests wait", func() (later bool) {
			s.Loops()[0].Each(func(c *Conn) bool {
				later = c.flags&flagLater != 0
				if c.PendingOut() > laterOut+128<<10 {
					t.Errorf("%s: %d bytes of output wait", network, c.PendingOut())
				}
				return true
			})
			return later
		})
		expect(t, c, replies)
	}
}

// A client that sends more than the server keeps before it reads anything gets all replies, in order.
func TestClientMaySendEverythingFirst(t *testing.T) {
	for _, network := range []string{"tcp", "unix", "tls"} {
		const size = 40_000
		c := dial(t, listen(t, start(t, Config{}, &script{serve: serveLarge(size)}), network))
		requests, replies := largeRequests(400, size)
		write(t, c, requests)
		expect(t, c, replies)
	}
}

// Requests that wait when their client ends its stream are served all the same: they may change data.
func TestWaitingRequestsAreServedAtTheEndOfTheStream(t *testing.T) {
	for _, network := range []string{"tcp", "unix", "tls"} {
		var served atomic.Int64
		large := serveLarge(10)
		c := dial(t, listen(t, start(t, Config{}, &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
			consumed, need := large(l, c, in)
			served.Add(int64(consumed / 10))
			return consumed, need
		}}), network))
		requests, _ := largeRequests(300, 10)
		write(t, c, requests)
		if err := c.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		wait.For(t, network+": all requests are served", func() bool { return served.Load() == 300 })
	}
}
