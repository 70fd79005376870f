package server_test

import (
	"crypto/sha1"
	"fmt"
	"testing"

	"kvorum/kvorumtest"
	"kvorum/server/servertest"
)

// What scripts declare in their first line, and functions when they are registered, is checked when they
// are called, queued, and executed in a transaction. The replies are those of Valkey 7.2.7.
func TestDeclaredFlagsAreCheckedWhenQueued(t *testing.T) {
	t.Parallel()
	const (
		writes  = "#!lua\nreturn redis.call('SET', 'k', 'v')"
		reads   = "#!lua flags=no-writes\nreturn redis.call('EXISTS', 'k')"
		big     = "#!lua flags=allow-oom\nreturn redis.call('SET', 'k', 'v')"
		library = `#!lua name=lib
			redis.register_function('w', function() return redis.call('SET', 'k', 'v') end)
			redis.register_function{function_name='r', callback=function() return redis.call('EXISTS', 'k') end, flags={'no-writes'}}`

		aborted  = "-EXECABORT Transaction discarded because of previous errors."
		because  = "-EXECABORT Transaction discarded because of: "
		readOnly = "-READONLY You can't write against a read only replica."
		few      = "-NOREPLICAS Not enough good replicas to write."
		oom      = "-OOM command not allowed when used memory > 'maxmemory'."
	)
	d := kvorumtest.Sentinel(t, 1, "sentinel down-after-milliseconds mymaster 600000")
	c, other, r := servertest.Dial(t, d.MasterOf("k")), servertest.Dial(t, d.MasterOf("k")), servertest.Dial(t, d.ReplicasOf("k")[0])
	c.Do("FUNCTION", "LOAD", library)
	d.AwaitSettled()

	r.Want(readOnly, "EVAL", writes, "0")
	r.Want(readOnly, "EVAL_RO", writes, "0")
	for _, words := range [][]string{{"EVAL", writes, "0"}, {"FCALL", "w", "0"}, {"FCALL_RO", "w", "0"}} {
		r.Want("+OK", "MULTI")
		r.Want(readOnly, words...)
		r.Want(aborted, "EXEC")
	}
	r.Want("+OK", "MULTI")
	r.Want("+QUEUED", "EVAL", reads, "0")
	r.Want("+QUEUED", "FCALL", "r", "0")
	r.Want("*2\n  :0\n  :0", "EXEC")
	// The flags become known only in the transaction.
	r.Want("+OK", "MULTI")
	r.Want("+QUEUED", "SCRIPT", "LOAD", writes)
	name := fmt.Sprintf("%x", sha1.Sum([]byte(writes)))
	r.Want("+QUEUED", "EVALSHA", name, "0")
	r.Want("*2\n  \""+name+"\"\n  -READONLY Can not run script with write flag on readonly replica", "EXEC")

	for _, limit := range []struct{ name, refusal string }{{"min-replicas-to-write", few}, {"maxmemory", oom}} {
		for _, script := range []string{writes, big, reads} {
			refused := script == writes || script == big && limit.refusal == few
			c.Want("+OK", "MULTI")
			c.Want("+QUEUED", "EVAL", script, "0")
			other.Want("+OK", "CONFIG", "SET", limit.name, "2")
			if reply := c.Do("EXEC"); refused != (reply == because+limit.refusal[1:]) {
				t.Errorf("%s: EXEC of %q replies %s", limit.name, script, reply)
			}
			if reply := c.Do("EVAL", script, "0"); refused != (reply == limit.refusal) {
				t.Errorf("%s: EVAL of %q replies %s", limit.name, script, reply)
			}
			other.Want("+OK", "CONFIG", "SET", limit.name, "0")
		}
	}
}
