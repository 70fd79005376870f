package server_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// A cluster of one node serves its slots. No other node has to agree. It reports cluster_state:ok no earlier, also if commands
// learn of the new state late, as on a busy machine.
func TestClusterOfOneNodeServesItsSlots(t *testing.T) {
	t.Parallel() // the test takes seconds and hardly any work
	c := servertest.Start(t, "cluster-enabled yes", "bind 127.0.0.1", fmt.Sprint("port ", freePort(t)), fmt.Sprint("cluster-port ", freePort(t)),
		"cluster-config-file "+filepath.Join(t.TempDir(), "nodes.conf")).Dial()
	c.Want("+OK", "DEBUG", "SLOTMIGRATION", "DELAY-VIEW", "1")
	c.Want("+OK", "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	await(t, func() bool { return strings.Contains(c.Str("CLUSTER", "INFO"), "cluster_state:ok") })
	c.Want("+OK", "SET", "k", "v")
}
