//go:build !linux || portable

package netloop

import (
	"net"
	"testing"
)

// takesTurns: in this build input arrives when the goroutine that reads it gets a processor, so
// connections are not always served in turn.
const takesTurns = false

func useRingAlone(*Server) {}

// A write to a pipe lasts until its last byte is read, so the test can look at the time between the peer's read and the end of the write.
func TestNextOutOmitsWhatIsBeingWritten(t *testing.T) {
	s := start(t, Config{}, &script{})
	near, far := net.Pipe()
	defer far.Close()
	if err := s.Adopt(near, nil); err != nil {
		t.Fatal(err)
	}
	l := s.Loops()[0]
	c := theConn(t, l)
	on(t, l, func() { c.Send([]byte("first")) })
	expect(t, far, []byte("firs"))
	on(t, l, func() {
		c.Send([]byte("second"))
		if next, pending := c.NextOut(), c.PendingOut(); next != len("second") || pending != len("firstsecond") {
			t.Errorf("NextOut %d, PendingOut %d", next, pending)
		}
	})
	expect(t, far, []byte("tsecond"))
}
