//kvorum:also race portable

package sock

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/seed"
)

func TestReadsAreRawOnlyWhileATimerIsDue(t *testing.T) {
	var p period
	now := time.Now()
	for _, step := range []struct {
		name       string
		after      time.Duration
		reads, raw int
	}{
		{"the first period", 0, rawReadsMin + 1, 0},
		{"after a busy period", rawPeriod, rawReadsMin + 1, rawReadsMin},
		{"after another one", rawPeriod, 2, 1},
		{"after a quiet period", rawPeriod, rawReadsMin + 1, 0},
		{"after a pause", 2 * rawPeriod, rawReadsMin + 1, 0},
	} {
		now = now.Add(step.after)
		raw := 0
		for i := range step.reads {
			if !p.countRead(now) {
				continue
			}
			raw++
			if i == 0 || p.timer == nil {
				t.Errorf("%s: read %d is raw, although the monitor may sleep for long", step.name, i)
			}
		}
		if raw != step.raw {
			t.Errorf("%s: %d raw reads, want %d", step.name, raw, step.raw)
		}
	}
}

// connect returns the two ends of a TCP connection.
func connect(t *testing.T) (ours, theirs net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if ours, err = net.Dial("tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ours.Close() })
	if theirs, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { theirs.Close() })
	return ours, theirs
}

func TestConnBehavesLikeItsSocket(t *testing.T) {
	for name, wrap := range map[string]func(net.Conn) net.Conn{"Raw": Raw, "RawWhileBusy": RawWhileBusy} {
		t.Run(name, func(t *testing.T) {
			ours, theirs := connect(t)
			conn := wrap(ours)
			want := make([]byte, 16<<20) // more than the socket takes at once
			_, _ = rand.NewChaCha8([32]byte{byte(seed.Of(t))}).Read(want)
			go func() {
				_, _ = io.CopyN(theirs, theirs, int64(len(want))) // the reader finds what is missing
				theirs.Close()
			}()
			written := make(chan int)
			go func() {
				n, _ := conn.Write(want)
				written <- n
			}()
			have, err := io.ReadAll(conn)
			if n := <-written; err != nil || n != len(want) || !bytes.Equal(have, want) {
				t.Errorf("%d of %d bytes are written, and the echo has %d or differs: %v", n, len(want), len(have), err)
			}
		})

		t.Run(name+" fails", func(t *testing.T) {
			ours, theirs := connect(t)
			conn, have := wrap(ours), make([]byte, 1)
			fails := func(err, want error) {
				t.Helper()
				if !errors.Is(err, want) {
					t.Errorf("got %v, want %v", err, want)
				}
			}
			fails(conn.SetDeadline(time.Now()), nil)
			_, err := conn.Read(have)
			fails(err, os.ErrDeadlineExceeded)
			_, err = conn.Write(have)
			fails(err, os.ErrDeadlineExceeded)
			fails(conn.SetDeadline(time.Time{}), nil)
			fails(theirs.(*net.TCPConn).SetLinger(0), nil)
			theirs.Close()
			_, err = conn.Read(have)
			fails(err, syscall.ECONNRESET)
			conn.Close()
			_, err = conn.Read(have)
			fails(err, net.ErrClosed)
		})
	}
}

func TestRawCallsAllocateNothing(t *testing.T) {
	ours, theirs := connect(t)
	from, to, b := Raw(ours), Raw(theirs), []byte("x")
	allocations := testing.AllocsPerRun(100, func() {
		_, errWrite := from.Write(b)
		_, errRead := to.Read(b)
		if errWrite != nil || errRead != nil {
			t.Fatal(errWrite, errRead)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}
