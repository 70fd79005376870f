package server_test

import (
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// A script that keeps to its declared keys holds their locks. If it turns out to run for long, it begins
// again, exclusively, so that clients get BUSY and SCRIPT KILL can end it.
func TestLongScriptLetsItsKeysGo(t *testing.T) {
	s := startBusy(t, "io-threads 2")
	c, other, third := s.Dial(), s.Dial(), s.Dial()
	c.Send("EVAL", strings.Repeat("for i = 1, 9e4 do end ", 1e4)+"return redis.call('GET', KEYS[1])", "1", "k")
	awaitBusy(t, other)
	third.Want(busyReply, "GET", "k")
	other.Want("+OK", "SCRIPT", "KILL")
	if reply := c.Read(); !reply.IsError() {
		t.Errorf("%s", reply.Text())
	}
	third.Want("$-1", "GET", "k")
}

// Scripts with declared keys run at the same time on two loops, and no change is lost.
func TestScriptsWithKeysRunTogether(t *testing.T) {
	s := servertest.Start(t, "io-threads 2")
	const clients, rounds = 4, 300
	done := make(chan bool)
	for range clients {
		c := s.Dial()
		go func() {
			for range rounds {
				c.Send("EVAL", "redis.call('INCR', KEYS[1]) return redis.call('RPUSH', KEYS[2], ARGV[1])", "2", "n", "l", "x")
				if _, err := c.TryRead(); err != nil {
					break
				}
			}
			done <- true
		}()
	}
	for range clients {
		<-done
	}
	c := s.Dial()
	c.Want(`"1200"`, "GET", "n")
	c.Want(":1200", "LLEN", "l")
}
