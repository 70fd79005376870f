package crash

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/need"
	"kvorum/server/servertest"
)

// fill makes keys of every type and encoding. Some of the commands are written to the AOF in
// another form. name is part of the keys, so that two servers can both call fill.
func fill(c *servertest.Conn, name string) {
	for i := range 200 {
		n := strconv.Itoa(i)
		c.Do("SET", name+"s"+n, strings.Repeat("v", i), "PX", "10000000")
		c.Do("RPUSH", name+"list", n, "text"+n, strings.Repeat("x", i))
		c.Do("SADD", name+"set", "m"+n)
		c.Do("SADD", name+"ints", n)
		c.Do("HSET", name+"hash", "f"+n, n)
		c.Do("ZADD", name+"zset", fmt.Sprintf("%d.25", i), "m"+n)
		c.Do("XADD", name+"stream", fmt.Sprintf("%d-1", i+1), "f", n)
		c.Do("INCRBYFLOAT", name+"float", "0.1")
	}
	c.Do("RPUSH", name+"short", "1", "a", "")
	c.Do("HSET", name+"pair", "f", "v")
	c.Do("ZADD", name+"few", "-inf", "a", "1e100", "b")
	c.Do("XGROUP", "CREATE", name+"stream", "g", "0")
	c.Do("XREADGROUP", "GROUP", "g", "c", "COUNT", "5", "STREAMS", name+"stream", ">")
	c.Do("XDEL", name+"stream", "3-1")
	c.Do("SPOP", name+"set", "20")
	c.Do("LMPOP", "1", name+"list", "LEFT", "COUNT", "3")
	c.Do("SELECT", "3")
	c.Do("MULTI")
	c.Do("SET", name+"other", "database")
	c.Do("EXPIRE", name+"other", "1000")
	c.Do("EXEC")
	c.Do("SELECT", "0")
	c.Do("GETEX", name+"s7", "PERSIST")
	c.Do("EXPIRE", name+"s8", "-1")
	c.Do("COPY", name+"hash", name+"hash2")

	// Redis 7 refuses these commands, but not what kvorum writes of them to its AOF.
	c.Do("MSETEX", "2", name+"s9", "a", name+"s10", "b", "EX", "10000")
	c.Do("SET", name+"s11", "w", "IFNE", "x")
	c.Do("INCREX", name+"count", "BYFLOAT", "0.1", "EX", "10000")
	c.Do("DELEX", name+"s12")
	c.Do("HSETEX", name+"hash", "FIELDS", "1", "f1", "new")
	c.Do("HGETDEL", name+"hash", "FIELDS", "1", "f2")
	c.Do("XACKDEL", name+"stream", "g", "IDS", "1", "4-1")
	c.Do("XDELEX", name+"stream", "DELREF", "IDS", "1", "5-1")
}

// kvorum and redis-server can load the AOF of the other one and continue it, with equal data,
// whatever the format of the base file.
func TestLogsGoFromServerToServer(t *testing.T) {
	real := need.Program(t, cmp.Or(os.Getenv("REDIS_SERVER"), "redis-server"))
	bin := binary(t, t.TempDir())
	for _, preamble := range []string{"yes", "no"} {
		t.Run("preamble "+preamble, func(t *testing.T) {
			dir, err := os.MkdirTemp("", "kv") // short: the path of a socket has 107 bytes
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.RemoveAll(dir) })
			digest := ""
			for round := range 6 {
				args := []string{bin, "server"}
				if round%2 == 1 {
					args = []string{real}
				}
				p := launch(t, dir, append(args, "--aof-use-rdb-preamble", preamble, "--enable-debug-command", "yes")...)
				c := servertest.NewConn(t, mustDial(t, filepath.Join(dir, "s")))
				if have := c.Do("DEBUG", "DIGEST"); round > 0 && have != digest {
					t.Fatalf("round %d: %s does not find what was left: %s, want %s\n%s", round, args[0], have, digest, p.out.String())
				}
				fill(c, fmt.Sprintf("round%d:", round))
				if round >= 2 {
					c.Do("BGREWRITEAOF")
					for c.Info("aof_rewrite_in_progress") != "0" {
						time.Sleep(time.Millisecond)
					}
					c.Do("SET", "after", "rewrite")
				}
				digest = c.Do("DEBUG", "DIGEST")
				c.Send("SHUTDOWN")
				if err := p.cmd.Wait(); err != nil {
					t.Fatalf("%v\n%s", err, p.out.String())
				}
			}
		})
	}
}
