package server_test

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// A script that the master names and whose text the replica does not have stops the replica before the
// script, or before the transaction that contains it. The replica keeps its data, and does not continue
// with the stream.
func TestUnknownScriptInTheStreamStopsTheReplica(t *testing.T) {
	unknown := command("evalsha", strings.Repeat("a", 40), "0")
	for name, script := range map[string]string{
		"alone":            unknown,
		"in a transaction": command("MULTI") + command("SET", "c", "1") + unknown + command("EXEC"),
	} {
		t.Run(name, func(t *testing.T) {
			s := servertest.Start(t)
			c, m := s.Dial(), newScripted(t)
			c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
			m.giveAll(0)
			fmt.Fprint(m.conn, command("SELECT", "0")+command("SET", "a", "1")+script+command("SET", "d", "1"))
			await(t, func() bool { return c.Info("master_link_status") == "down" && c.Info("slave_repl_offset") != "0" })
			c.Want(`"1"`, "GET", "a")
			c.Want(":0", "EXISTS", "c", "d")
			for _, text := range []string{"lua-replicate-commands yes", "for a full resync again in 10 seconds"} {
				await(t, func() bool { return strings.Contains(s.Log.String(), text) }) // the line may come after INFO has changed
				if log := s.Log.String(); strings.Count(log, text) != 1 {
					t.Errorf("the log does not say %q once:\n%s", text, log)
				}
			}
		})
	}
}

// Old masters send the texts of their scripts with all data, as aux fields "lua". The replica then knows
// them, and so do its own replicas, whose data come from it.
func TestScriptsComeWithTheDataOfOldMasters(t *testing.T) {
	t.Parallel()
	const text = "return redis.call('incr', 'n')"
	name := fmt.Sprintf("%x", sha1.Sum([]byte(text)))
	payload := "REDIS0009\xfa\x03lua" + string(rune(len(text))) + text + "\xff" + strings.Repeat("\x00", 8)
	port := fmt.Sprint(freePort(t))
	s, m := servertest.Start(t, "bind 127.0.0.1", "port "+port, "repl-diskless-sync-delay 0"), newScripted(t)
	c := s.Dial()
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.shakeHands()
	m.answer("PSYNC ? -1", fmt.Sprintf("+FULLRESYNC %s 0\r\n$%d\r\n%s", masterReplID, len(payload), payload))
	fmt.Fprint(m.conn, command("SELECT", "0")+command("EVALSHA", name, "0"))
	await(t, func() bool { return c.Do("GET", "n") == `"1"` })
	next := servertest.Start(t, "replicaof 127.0.0.1 "+port).Dial()
	await(t, func() bool { return next.Do("GET", "n") == `"1"` })
	fmt.Fprint(m.conn, command("EVALSHA", name, "0"))
	await(t, func() bool { return next.Do("GET", "n") == `"2"` })
}

// Clients of a writable replica wait for keys that scripts of an old master change. The AOF has what the
// scripts have changed, what the clients have, and the commands behind them, each once.
func TestScriptsOfTheMasterServeClients(t *testing.T) {
	s, m := servertest.Start(t, "appendonly yes", "replica-read-only no"), newScripted(t)
	c, waits := s.Dial(), s.Dial()
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.giveAll(0)
	await(t, func() bool { return c.Info("master_link_status") == "up" && aofRewritten(c) })
	fmt.Fprint(m.conn, command("SELECT", "0"))
	for i := range 5 {
		key := fmt.Sprint("l", i)
		waits.Send("BLPOP", key, "0")
		await(t, func() bool { return c.Info("blocked_clients") == "1" })
		push := command("EVAL", "redis.call('RPUSH', KEYS[1], 'a', 'b') return redis.call('INCR', KEYS[2])", "2", key, "n")
		if i%2 == 1 {
			push = command("MULTI") + push + command("INCR", "n") + command("EXEC")
		}
		fmt.Fprint(m.conn, push+command("INCR", "n")+command("RPUSH", key, "c")+command("INCR", "last"))
		waits.Read()
		await(t, func() bool { return c.Do("GET", "last") == fmt.Sprintf("%q", fmt.Sprint(i+1)) })
	}
	digest := c.Do("DEBUG", "DIGEST")
	c.Want(`"12"`, "GET", "n")
	c.Want(":2", "LLEN", "l4")
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(digest, "DEBUG", "DIGEST")
}

// The AOF of a writable replica is written to its end when it has to be, however many changes by the replica
// itself lie between the master's commands and wait with them.
func TestAOFOfReplicaIsWrittenToItsEnd(t *testing.T) {
	t.Parallel()
	const rounds = 8
	s, m := servertest.Start(t, "appendonly yes", "replica-read-only no"), newScripted(t)
	c, waits := s.Dial(), s.Dial()
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.giveAll(0)
	await(t, func() bool { return c.Info("master_link_status") == "up" && aofRewritten(c) })
	c.Want("+OK", "DEBUG", "AOF-FLUSH-SLEEP", "200000") // all that follows waits behind the first command
	fmt.Fprint(m.conn, command("SELECT", "0")+command("SET", "a", "1"))
	for i := range rounds {
		waits.Send("BLPOP", "l", "0")
		await(t, func() bool { return c.Info("blocked_clients") == "1" })
		fmt.Fprint(m.conn, command("EVAL", "return redis.call('RPUSH', KEYS[1], 'a')", "1", "l")+command("INCR", "last"))
		waits.Read()
		await(t, func() bool { return c.Do("GET", "last") == fmt.Sprintf("%q", fmt.Sprint(i+1)) })
	}
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(fmt.Sprintf("%q", fmt.Sprint(rounds)), "GET", "last")
	c.Want(":0", "EXISTS", "l")
}

// A script of the master that runs for long makes clients wait and then get BUSY, and cannot be killed.
func TestSlowScriptOfTheMaster(t *testing.T) {
	t.Parallel()
	s, m := startBusy(t, "appendonly yes", "replica-read-only no"), newScripted(t)
	c, other := s.Dial(), s.Dial()
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.giveAll(0)
	await(t, func() bool { return c.Info("master_link_status") == "up" && aofRewritten(c) })
	fmt.Fprint(m.conn, command("SELECT", "0")+command("EVAL", "for i = 1, 5e7 do end redis.call('SET', 'a', '1')", "0"))
	awaitBusy(t, other)
	c.Want("-UNKILLABLE The busy script was sent by a master instance in the context of replication and cannot be killed.", "SCRIPT", "KILL")
	await(t, func() bool { return c.Do("GET", "a") == `"1"` })
	c.Want("+OK", "SET", "own", "1")
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(":2", "EXISTS", "a", "own")
}

// The master sends a command that a writable replica does not know, such as one of a module. The other
// commands of the same transaction are executed. Outside of transactions the command is not
// written to the AOF, because the AOF could not be loaded then.
func TestUnknownCommandOfTheMasterCostsNothingElse(t *testing.T) {
	s := servertest.Start(t, "appendonly yes", "replica-read-only no")
	c, m := s.Dial(), newScripted(t)
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.giveAll(0)
	fmt.Fprint(m.conn, command("SELECT", "0")+command("MODULE.DO", "x")+command("SET", "a", "1"))
	await(t, func() bool { return c.Do("GET", "a") == `"1"` && aofRewritten(c) })
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(`"1"`, "GET", "a")
	fmt.Fprint(m.conn, command("MULTI")+command("SET", "b", "1")+command("MODULE.DO", "x")+command("SET", "c", "1")+command("EXEC"))
	await(t, func() bool { return c.Do("EXISTS", "b", "c") == ":2" })
}
