package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// What import says of a key, of a server and of its databases is true.
func TestImportSaysWhatHasHappened(t *testing.T) {
	t.Parallel()
	c := Start(t, "kr", "")
	ctx := context.Background()
	client(t, c).Set(ctx, "taken", "here", 0)
	for _, ours := range []bool{true, false} {
		from, r := standalone(t, ours)
		args := []string{"import", c.Masters[0].address(), "--from", from.address()}
		r.Set(ctx, "taken", "there", 0)
		out, status := manage(t, true, args...)
		if status != 1 || !strings.Contains(out, "Migrating taken to 127.0.0.1:") || strings.Contains(out, ": OK") || !strings.Contains(out, ": BUSYKEY") {
			t.Errorf("a refused key: status %d\n%s", status, out)
		}
		r.Del(ctx, "taken")
		r.Set(ctx, fmt.Sprint("moves", ours), 1, 0)
		other := redis.NewClient(&redis.Options{Addr: from.address(), DB: 3})
		defer other.Close()
		other.Set(ctx, "stays", 1, 0)
		if out := mustManage(t, true, append(args, "--replace")...); strings.Contains(out, "is empty") || !strings.Contains(out, "keys of other databases: 3\n") {
			t.Errorf("another database has a key:\n%s", out)
		}
	}
}

// A server that refuses PSYNC, as managed services do, is copied by SCAN and DUMP. The import says what may be missing, and
// --resume brings it.
func TestImportWithoutPSYNC(t *testing.T) {
	t.Parallel()
	for _, ours := range []bool{true, false} {
		c := Start(t, "kr", "")
		from, r := standalone(t, ours, "--rename-command", "PSYNC", "", "--rename-command", "SYNC", "")
		names := writeValues(t, from)
		ctx := context.Background()
		for i := range 5000 {
			r.Set(ctx, fmt.Sprint("key", i), i, time.Hour)
		}
		copied := client(t, c)
		copied.Set(ctx, "own", "stays", 0)
		args := []string{"import", c.Masters[0].address(), "--from", from.address()}
		if out, status := manage(t, true, args...); status != 1 || !strings.Contains(out, "add --copy") || keys(c) != 1 {
			t.Errorf("keys cannot move: status %d, %d keys\n%s", status, keys(c), out)
		}
		args = append(args, "--copy")
		_, end := increase(t, func(ctx context.Context, key string) error { return r.Incr(ctx, key).Err() }, 10)
		out := mustManage(t, true, args...)
		end()
		if !strings.Contains(out, "may be missing") || !strings.Contains(out, "Migrating key7 to 127.0.0.1:") {
			t.Errorf("%s", out[max(0, len(out)-2000):])
		}
		sameKeys(t, from, 0, names[0], c)
		r.Del(ctx, "key1")
		r.Set(ctx, "key2", "new", 0)
		r.Set(ctx, "added", "new", 0)
		mustManage(t, true, append(args, "--resume")...)
		sameKeys(t, from, 0, []string{"key2", "key4999", "added", "counter0", "counter9"}, c)
		if have, want := keys(c), from.Must("DBSIZE").Int+1; have != want || copied.Get(ctx, "own").Val() != "stays" {
			t.Errorf("the cluster has %d keys, not %d", have, want)
		}
	}
}

// What a server refuses is named before the first key is copied.
func TestImportNamesMissingPermissions(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	ctx := context.Background()
	for _, ours := range []bool{true, false} {
		imports := func(from *Node, more ...string) (string, int) {
			return manage(t, true, append([]string{"import", c.Masters[0].address(), "--from", from.address()}, more...)...)
		}
		from, r := standalone(t, ours, "--rename-command", "FLUSHDB", "", "--rename-command", "FLUSHALL", "")
		r.Set(ctx, "k", 1, 0)
		if out, status := imports(from); status != 1 || !strings.Contains(out, "no command FLUSHDB") || keys(c) != 0 {
			t.Errorf("status %d, %d keys\n%s", status, keys(c), out)
		}
		from, r = standalone(t, ours)
		r.Set(ctx, fmt.Sprint("paused", ours), 1, 0)
		from.Must("ACL", "SETUSER", "joe", "on", ">pw", "~paused*", "+@all", "-client|pause")
		if out, status := imports(from, "--copy", "--pattern", "paused*", "--from-user", "joe", "--from-pass", "pw"); status != 0 || !strings.Contains(out, "refuses CLIENT PAUSE (NOPERM") {
			t.Errorf("status %d\n%s", status, out)
		}
		from.Must("ACL", "SETUSER", "joe", "-dump")
		if out, status := imports(from, "--copy", "--from-user", "joe", "--from-pass", "pw"); status != 1 || !strings.Contains(out, "needs the command DUMP") {
			t.Errorf("status %d\n%s", status, out)
		}
		client(t, c).Del(ctx, fmt.Sprint("paused", ours))
	}
}
