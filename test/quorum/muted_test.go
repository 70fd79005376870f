package quorum

import (
	"strings"
	"testing"

	"kvorum/internal/wait"
)

// The first reply after muted writes acknowledges them, although its own command shows no data.
func TestReplyAfterMutedWritesWaitsForTheirCommit(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ mode, write, next, reply string }{
		"OFF":    {"OFF", "SET k 1", "CLIENT REPLY ON", "OK"},
		"SKIP":   {"SKIP", "SET k 1", "PING", "PONG"},
		"RESET":  {"OFF", "SET k 1", "RESET", "RESET"},
		"script": {"SKIP", "EVAL redis.call('set','k',1) 0", "ECHO done", "done"},
		"BLMOVE": {"SKIP", "BLMOVE list k LEFT LEFT 0", "PING", "PONG"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGroup(t, 2)
			writeMuted := func() conn {
				before := g[0].ask("INFO keyspace")
				c := g[0].send("CLIENT REPLY "+test.mode, test.write)
				if name == "BLMOVE" {
					wait.For(t, "the client blocks", func() bool { return strings.Contains(g[0].ask("INFO clients"), "blocked_clients:1") }, g.explain)
					g[0].send("LPUSH list 1")
				}
				wait.For(t, "the write is executed", func() bool { return g[0].ask("INFO keyspace") != before }, g.explain)
				return c.send(test.next)
			}
			writeMuted().want(test.reply)
			g[0].want("DEL k", "1")

			g[0].must(g[1].Pause())
			c := writeMuted()
			g[0].want("CONFIG SET min-sync-timeout 100", "OK")
			c.want("-UNCONFIRMED")
			g[0].must(g[1].Resume())
		})
	}
}
