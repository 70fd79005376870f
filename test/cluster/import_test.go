package cluster

import (
	"context"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"kvorum/test/deploy"
)

// standalone starts a server that is no node of a cluster.
func standalone(t *testing.T, ours bool, args ...string) (*Node, *redis.Client) {
	n := &Node{Node: deploy.Spec{Ours: ours}.Server(t, args...)}
	r := redis.NewClient(&redis.Options{Addr: n.address()})
	t.Cleanup(func() { _ = r.Close() })
	return n, r
}

// Values of all types arrive with their expiry times, and a key that the cluster has already is not overwritten.
//
//kvorum:also peers-long
func TestImportKeepsValues(t *testing.T) {
	t.Parallel()
	for _, ours := range []bool{true, false} {
		c := Start(t, "kr", "")
		source, from := standalone(t, ours)
		ctx := context.Background()
		for _, request := range []string{
			"SET s text", "SET timed x PXAT 4102444800123", "RPUSH l a b c", "SADD set a b 3", "HSET h f v g w", "ZADD z 1.5 a 2 b",
			"XADD x 1-1 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >", "SETBIT bits 100000 1", "SELECT 0",
		} {
			words := strings.Fields(request)
			args := make([]any, len(words))
			for i, w := range words {
				args[i] = w
			}
			if err := from.Do(ctx, args...).Err(); err != nil {
				t.Fatalf("%s: %v", request, err)
			}
		}
		from.Set(ctx, "any\x00\r\n\xff", "bytes", 0)
		args := []string{"import", c.Masters[0].address(), "--cluster-from", source.address(), "--cluster-copy"}
		if out, status := manage(t, true, args...); status != 0 || !strings.Contains(out, "Migrating timed to 127.0.0.1:") {
			t.Fatalf("status %d\n%s", status, out)
		}
		r := client(t, c)
		for _, request := range [][]any{
			{"GET", "s"}, {"PEXPIRETIME", "timed"}, {"LRANGE", "l", 0, -1}, {"HGET", "h", "g"}, {"ZRANGE", "z", 0, -1, "WITHSCORES"},
			{"XPENDING", "x", "g"}, {"BITCOUNT", "bits"}, {"GET", "any\x00\r\n\xff"}, {"SISMEMBER", "set", "3"},
		} {
			have, err := r.Do(ctx, request...).Text()
			want, errWant := from.Do(ctx, request...).Text()
			if have != want || (err == nil) != (errWant == nil) {
				t.Errorf("%q: %q (%v), the source has %q (%v)", request, have, err, want, errWant)
			}
		}
		if out, status := manage(t, true, args...); status != 1 || !strings.Contains(out, "BUSYKEY") {
			t.Errorf("a second import: status %d\n%s", status, out)
		}
		if out, status := manage(t, true, append(args, "--cluster-replace")...); status != 0 {
			t.Errorf("a second import that replaces keys: status %d\n%s", status, out)
		}
	}
}
