package pod

import (
	"errors"
	"strings"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/programs/kube/health"
	"kvorum/server/servertest"
)

// The writes of a stand-in wait for longer than one pause lasts, and go on afterwards.
func TestPauseOfWritesIsRenewed(t *testing.T) {
	const lasts = 2 * time.Second
	s := servertest.Start(t)
	writer, reader, began := s.Dial(), s.Dial(), time.Now()
	err := whileWritesPause(health.Access{}, s.Socket, lasts, func() error {
		writer.Send("SET", "k", "v")
		wait.For(t, "the first pause is over", func() bool { return time.Since(began) > lasts*5/4 })
		if reply := reader.Do("EXISTS", "k"); !strings.Contains(reply, "0") {
			t.Errorf("EXISTS says %s during the pause", reply)
		}
		return nil
	})
	if reply := writer.Read(); err != nil || string(reply.Str) != "OK" {
		t.Errorf("error %v, reply to the write %q", err, reply.Str)
	}
}

// A pod that cannot renew the pause, as one that was killed, holds no write up for long, and does not trust the data that it has fetched.
func TestPauseOfWritesEndsByItself(t *testing.T) {
	s := servertest.Start(t)
	c := s.Dial()
	err := whileWritesPause(health.Access{}, s.Socket, 200*time.Millisecond, func() error {
		c.Do("ACL", "SETUSER", "default", "-client|pause")
		c.Do("SET", "k", "v")
		return nil
	})
	if !errors.Is(err, errPauseEnded) {
		t.Errorf("have error %v, want %v", err, errPauseEnded)
	}
}
