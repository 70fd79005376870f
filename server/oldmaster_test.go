package server_test

import (
	"testing"

	"kvorum/server/servertest"
)

// A master restarts, another server has taken over, and a Sentinel publishes a message before it says so. The
// message is no change: the old master asks for the rest of its stream, not for all data.
func TestMessageKeepsTheReplIDOfAnOldMaster(t *testing.T) {
	lines := []string{"dir " + t.TempDir(), "appendonly yes", "repl-diskless-sync-delay 0"}
	in := servertest.Start(t, lines...)
	c := in.Dial()
	askFull(t, in, true)
	c.Want("+OK", "SET", "a", "1")
	id := c.Info("master_replid")
	c.Send("SHUTDOWN", "NOSAVE", "NOW")
	in.AwaitEnd()

	c = servertest.Start(t, lines...).Dial()
	c.Want(":0", "PUBLISH", "__sentinel__:hello", "127.0.0.1,26379")
	m := newScripted(t)
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.shakeHands()
	m.answer("PSYNC "+id+" ", "+CONTINUE "+masterReplID+"\r\n")
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	c.Want(`"1"`, "GET", "a")
}
