package server_test

import (
	"fmt"
	"testing"
	"time"

	"kvorum/server/servertest"
)

// What a script changes behind redis.set_repl(REPL_AOF) is in the AOF and not on replicas, behind
// REPL_REPLICA the other way round, and behind REPL_NONE neither. A key that the script finds expired is
// removed everywhere. The AOF loads, also after a rewrite, and a replica that comes back goes on at its
// offset.
func TestScriptsChooseWhoGetsTheirChanges(t *testing.T) {
	t.Parallel()
	const script = `redis.call('SET', 'all-'..ARGV[1], '1')
		redis.set_repl(redis.REPL_AOF) redis.call('SET', 'log-'..ARGV[1], '1') redis.call('SELECT', '2') redis.call('RPUSH', 'log', ARGV[1])
		redis.set_repl(redis.REPL_REPLICA) redis.call('SELECT', '0') redis.call('SET', 'replica-'..ARGV[1], '1') redis.call('RPUSH', 'replica', ARGV[1])
		redis.set_repl(redis.REPL_NONE) redis.call('SET', 'none-'..ARGV[1], '1') redis.call('GET', 'due')
		redis.set_repl(redis.REPL_ALL) redis.call('RPUSH', 'all', ARGV[1])`
	const only = `redis.set_repl(redis[ARGV[1]]) return redis.call('RPUSH', KEYS[1], 'x')`
	for _, policy := range []string{"always", "everysec"} {
		t.Run(policy, func(t *testing.T) {
			port := fmt.Sprint(freePort(t))
			lines := []string{"dir " + t.TempDir(), "appendonly yes", "appendfsync " + policy, "bind 127.0.0.1", "port " + port, "repl-diskless-sync-delay 0", "save \"\""}
			m := servertest.Start(t, lines...)
			s := servertest.Start(t, "replicaof 127.0.0.1 "+port)
			c, r := m.Dial(), s.Dial()
			await(t, func() bool { return r.Info("master_link_status") == "up" })
			run := func(id string) {
				t.Helper()
				c.Do("DEBUG", "SET-ACTIVE-EXPIRE", "0")
				c.Want("+OK", "SET", "due", "1", "PX", "1")
				expiry := time.Now().Add(2 * time.Millisecond)
				await(t, func() bool { return time.Now().After(expiry) })
				c.Want("$-1", "EVAL", script, "0", id)
				for _, to := range []string{"REPL_AOF", "REPL_REPLICA", "REPL_NONE", "REPL_ALL"} {
					c.Do("EVAL", only, "1", "only-"+to, to)
				}
			}
			synced := func() {
				t.Helper()
				await(t, func() bool { return r.Info("slave_repl_offset") == c.Info("master_repl_offset") })
			}
			run("a")
			c.Want("+OK", "SET", "plain", "1")
			synced()
			r.Want(":5", "EXISTS", "all-a", "replica-a", "only-REPL_REPLICA", "only-REPL_ALL", "plain")
			r.Want(":0", "EXISTS", "log-a", "none-a", "only-REPL_AOF", "only-REPL_NONE", "due")
			r.Want(":7", "DBSIZE")
			c.Want(":11", "DBSIZE")
			c.Want("+OK", "DEBUG", "LOADAOF")
			c.Want(":5", "EXISTS", "all-a", "log-a", "only-REPL_AOF", "only-REPL_ALL", "plain")
			c.Want(":0", "EXISTS", "replica-a", "none-a", "only-REPL_REPLICA", "only-REPL_NONE", "due")
			c.Want("+Background append only file rewriting started", "BGREWRITEAOF")
			run("b")
			awaitRewrite(t, c)
			run("c")
			synced()
			c.Want("+OK", "DEBUG", "LOADAOF")
			c.Want(":3", "LLEN", "only-REPL_AOF")
			c.Want("+OK", "SELECT", "2")
			c.Want(":3", "LLEN", "log")
			c.Want("+OK", "SELECT", "0")
			c.Want(":3", "LLEN", "all")
			r.Want(":3", "LLEN", "replica")
			full := c.Info("sync_full")
			r.Do("CLIENT", "KILL", "TYPE", "master")
			run("d")
			synced()
			if now := c.Info("sync_full"); now != full {
				t.Errorf("%s full synchronizations, %s before the link was cut", now, full)
			}
			r.Want(":4", "LLEN", "replica")
			r.Want(":4", "LLEN", "all")
			c.Send("SHUTDOWN")
			c.WantClosed()
			m.AwaitEnd()
			m = servertest.Start(t, lines...)
			c = m.Dial()
			c.Want(":4", "LLEN", "only-REPL_AOF")
			c.Want(":4", "LLEN", "all")
			await(t, func() bool { return r.Info("master_link_status") == "up" })
			run("e")
			synced()
			r.Want(":5", "LLEN", "all")
			c.Want(":5", "LLEN", "all")
		})
	}
}
