package kvorumtest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/internal/example"
	"kvorum/kvorumtest"
)

// A test lets a key expire without waiting for it. Copy the body of the inner function into your own test.
func Example() {
	example.Test(func(t testing.TB) {
		d := kvorumtest.Server(t, "maxmemory 64mb")
		rdb := redis.NewClient(&redis.Options{Addr: d.Addr(), ReadTimeout: time.Minute})
		defer rdb.Close()

		ctx := context.Background()
		fmt.Println(rdb.Set(ctx, "session", "alice", time.Hour).Result())
		fmt.Println(rdb.Exists(ctx, "session").Result())
		d.FastForward(2 * time.Hour)
		fmt.Println(rdb.Exists(ctx, "session").Result())
	})
	// Output:
	// OK <nil>
	// 1 <nil>
	// 0 <nil>
}
