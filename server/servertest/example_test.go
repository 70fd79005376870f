//kvorum:also race portable

package servertest_test

import (
	"fmt"
	"testing"

	"kvorum/internal/example"
	"kvorum/server/servertest"
)

// A test starts a server and checks its replies. Copy the body of the inner function into your own test.
func Example() {
	example.Test(func(t testing.TB) {
		c := servertest.Start(t, "requirepass secret").Dial()
		c.Want("+OK", "AUTH", "secret")
		c.Want(":2", "RPUSH", "queue", "first", "second")
		fmt.Println(c.Str("LPOP", "queue"))
	})
	// Output: first
}
