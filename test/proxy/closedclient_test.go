//go:build linux && !portable

package proxy

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/wait"
)

// All requests of a client are executed that sends them in one piece and closes without reading, however many steps they take.
func TestRequestsOfAClientThatIsGone(t *testing.T) {
	t.Parallel()
	all, address := servers(t, 2), reserveAddress(t)
	for _, s := range all {
		expect(t, connect(t, s.Sock()), "CONFIG SET requirepass secret", "OK")
	}
	socket := shortDir(t) + "/proxy"
	r := startReplaceable(t, poolAt("tcp", address, all, "redis_auth: secret")+poolAt("unix", socket, all, "redis_auth: secret"))
	defer r.stop(r.first)
	pipeline := slices.Concat(request("AUTH", "secret"), request("SELECT", "1"), request("INCR", "n"), request("DBSIZE"),
		request("MULTI"), request("INCR", "n"), request("EXEC"), request("PUBLISH", "news", "x"), request("INCR", "n"))
	const clients = 10
	for i := range 3 * clients {
		network, to := "tcp", address
		if i%3 == 0 {
			network, to = "unix", socket
		}
		c, err := net.Dial(network, to)
		must(t, err)
		if i%3 == 1 {
			must(t, c.(*net.TCPConn).SetLinger(0)) // a reset, as after a close with unread replies
		}
		_, err = c.Write(pipeline)
		must(t, err)
		must(t, c.Close())
	}
	c := clientOn(t, connect(t, socket))
	c.Want("AUTH secret", "OK")
	c.Want("SELECT 1", "OK")
	c.AwaitIs("GET n", fmt.Sprint(3*3*clients))
	wait.For(t, "the proxy has closed the connections", func() bool { return strings.Count(c.Ask("CLIENT LIST"), " addr=") == 1 })
}
