package proxy

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"kvorum/internal/need"
)

// A program that uses go-redis with its default options works through the proxy, in both versions of the protocol.
func TestGoRedis(t *testing.T) {
	sock, _ := start(t, pool{servers: servers(t, 3)})
	for _, proto := range []int{3, 2} {
		ctx := context.Background()
		c := redis.NewClient(&redis.Options{Network: "unix", Addr: sock, Protocol: proto})
		defer c.Close()
		check := func(what string, err error) {
			t.Helper()
			if err != nil {
				t.Errorf("RESP%d: %s: %v", proto, what, err)
			}
		}
		check("MSET", c.MSet(ctx, "a", "1", "b", "2", "c", "3").Err())
		values, err := c.MGet(ctx, "a", "none", "b", "c").Result()
		check("MGET", err)
		if len(values) != 4 || values[0] != "1" || values[1] != nil || values[3] != "3" {
			t.Errorf("RESP%d: MGET: %v", proto, values)
		}
		check("HSET", c.HSet(ctx, "h", "f", "v").Err())
		if fields, err := c.HGetAll(ctx, "h").Result(); err != nil || fields["f"] != "v" {
			t.Errorf("RESP%d: HGETALL: %v, error %v", proto, fields, err)
		}
		script := redis.NewScript("return redis.call('GET', KEYS[1])")
		if text, err := script.Run(ctx, c, []string{"a"}).Text(); err != nil || text != "1" {
			t.Errorf("RESP%d: script: %q, error %v", proto, text, err)
		}
		results, err := c.Pipelined(ctx, func(p redis.Pipeliner) error {
			for _, key := range []string{"a", "b", "c", "a"} {
				p.Get(ctx, key)
			}
			return nil
		})
		check("pipeline", err)
		for i, want := range []string{"1", "2", "3", "1"} {
			if got := results[i].(*redis.StringCmd).Val(); got != want {
				t.Errorf("RESP%d: reply %d of the pipeline is %q, want %q", proto, i, got, want)
			}
		}
		if n, err := c.Del(ctx, "a", "b", "c", "h").Result(); err != nil || n != 4 {
			t.Errorf("RESP%d: DEL: %d, error %v", proto, n, err)
		}
		_, err = c.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Set(ctx, "a", "1", 0).Err() })
		check("transaction", err)
	}
}

// redis-cli works through the proxy, also with requests from a pipe.
func TestRedisCLI(t *testing.T) {
	cli := need.Program(t, "redis-cli")
	sock, _ := start(t, pool{servers: servers(t, 2)})
	for _, option := range []string{"-2", "-3"} {
		cmd := exec.Command(cli, "-s", sock, option)
		cmd.Stdin = strings.NewReader("set greeting \"hello world\"\nget greeting\nincr n\nfoo\ndel greeting n x\n")
		out, err := cmd.CombinedOutput()
		if want := "OK\nhello world\n1\nERR unknown command 'foo', with args beginning with: \n\n2\n"; err != nil || string(out) != want {
			t.Errorf("redis-cli %s: error %v\nhave %q\nwant %q", option, err, out, want)
		}
	}
	// The client ends its stream before it has its replies.
	cmd := exec.Command(cli, "-s", sock, "--pipe")
	cmd.Stdin = strings.NewReader(strings.Repeat("*3\r\n$5\r\nRPUSH\r\n$1\r\nl\r\n$1\r\nx\r\n", 100_000))
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "errors: 0, replies: 100000") {
		t.Errorf("redis-cli --pipe: %v\n%s", err, out)
	}
}
