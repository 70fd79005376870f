package server_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
)

// A replica applies what Redis 8.8 and Valkey 9.1 send, and its AOF has it, too.
func TestStreamOfNewerServers(t *testing.T) {
	t.Parallel()
	m, dir := newScripted(t), shortDir(t)
	p := launch(t, dir, "--appendonly", "yes", "--replicaof", "127.0.0.1", m.port())
	c := dial(t, dir)
	m.giveAll(0)
	await(t, func() bool { return c.Info("master_link_status") == "up" && c.Info("aof_rewrite_in_progress") == "0" })
	for line := range strings.Lines(`SELECT 1
		SET {b}left 1
		SELECT 0
		SET {b}left 1
		SET {06S}left 1
		TRIMSLOTS RANGES 1 3300 3300
		CLUSTER FLUSHSLOT 0 ASYNC
		SET {b}back abc
		BITOP ONE bits {b}back nosuch
		HSETEX h PXAT 253402300799000 FIELDS 2 a 1 b 2
		HPEXPIREAT h 4000000000000 FIELDS 1 b LT
		SET done 1`) {
		fmt.Fprint(m.conn, command(strings.Fields(line)...))
	}
	check := func() {
		await(t, func() bool { return c.Do("GET", "done") == `"1"` })
		c.Want(":0", "EXISTS", "{b}left", "{06S}left")
		c.Want(`"abc"`, "GET", "bits")
		c.Want("*2\n  :70368744177663\n  :4000000000000", "HPEXPIRETIME", "h", "FIELDS", "2", "a", "b")
		c.Want("+OK", "SELECT", "1")
		c.Want(":0", "DBSIZE")
	}
	check()
	p.signal(t, syscall.SIGTERM)
	p.exit(t)
	launch(t, dir, "--appendonly", "yes")
	c = dial(t, dir)
	check()
}
