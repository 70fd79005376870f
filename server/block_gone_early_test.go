package server_test

import (
	"testing"

	"kvorum/server/servertest"
)

// A client sends a request that has to wait and hangs up at once. The server notices it, although
// the end of the stream came together with the request.
func TestClientsThatHangUpAtOnceDoNotWait(t *testing.T) {
	t.Parallel()
	srv := servertest.Start(t, "enable-debug-command yes", "io-threads 1")
	admin := srv.Dial()
	var clients []*servertest.Conn
	for range 20 {
		c := srv.Dial()
		c.Do("PING")
		clients = append(clients, c)
	}
	admin.Send("DEBUG", "SLEEP", "0.2") // the loop finds the requests and the ends of the streams together
	for _, c := range clients {
		c.Send("BLPOP", "list", "0")
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
	}
	admin.Read()
	awaitInfo(t, admin, "blocked_clients", "0")
	awaitInfo(t, admin, "connected_clients", "1")
}
