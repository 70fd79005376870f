//go:build linux

package tools

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// Programs that ask for a password show the question, and not what is typed.
func TestPasswordsAreNotShown(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(peer.ReservePort(t))
	s := peer.StartKvorum(t, "--bind", "127.0.0.1", "--port", port)
	c, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if _, err := c.DoChecked("CONFIG", "SET", "requirepass", "secret"); err != nil {
		t.Fatal(err)
	}
	first, _ := startCluster(t)
	cluster, source := "127.0.0.1:"+first, "127.0.0.1:"+port
	for _, step := range []struct{ args, asks, ends string }{
		{"-p " + port + " --askpass ECHO hello", "Please input password: ", "hello"},
		{"--askpass --cluster info " + source, "Please input password: ", "is not configured as a cluster node"},
		{"--cluster import " + cluster + " --cluster-from " + source + " --cluster-from-askpass --cluster-copy",
			"Please input import source node password: ", "Importing 0 keys"},
	} {
		call := call{name: "redis-cli", ours: true, args: strings.Fields(step.args)}
		term := call.open(t)
		term.await(strings.TrimSpace(step.asks))
		term.press("secret\r")
		term.await(step.ends)
		_ = term.awaitEnd() // the exit status does not matter here
		if text := term.text(); strings.Contains(text, "secret") {
			t.Errorf("%s: the password is on the screen:\n%s", step.args, text)
		}
	}
}
