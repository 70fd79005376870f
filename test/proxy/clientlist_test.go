package proxy

import (
	"fmt"
	"strings"
	"testing"
)

// Servers see only the connections that all clients share, so the proxy must tell which client causes the load.
func TestClientListCountsBytesAndCommands(t *testing.T) {
	t.Parallel()
	sock, _ := start(t, pool{servers: servers(t, 2)})
	c, received, sent := connect(t, sock), 0, 0
	lines := []string{"PING", "SET a " + strings.Repeat("v", 100_000), "MSET k1 1 k2 2 k3 3", "MGET k1 a k2 k3", "GET a", "BLPOP none 0.01"}
	for _, line := range lines {
		received, sent = received+len(request(strings.Fields(line)...)), sent+len(do(t, c, line))
	}
	expect(t, connect(t, sock), "CLIENT LIST", fmt.Sprintf(" tot-net-in=%d tot-net-out=%d tot-cmds=%d\n", received, sent, len(lines)))
}
