package cluster

import (
	"os/exec"
	"strings"
	"testing"

	"kvorum/test/peer"
)

func TestProtectedBusNeedsTLS(t *testing.T) {
	t.Parallel()
	const directive, refusal = "cluster-bus-port-protected-mode", "needs tls-cluster yes"
	n := StartNode(t, true, "--"+directive, "no")
	if reply := n.Ask("CONFIG", "SET", directive, "yes"); !strings.Contains(reply, refusal) {
		t.Errorf("CONFIG SET: %s", reply)
	}

	start := exec.Command(peer.Binary(t), "server", "--port", "0", "--dir", t.TempDir(), "--cluster-enabled", "yes", "--"+directive, "yes")
	if out, err := start.CombinedOutput(); err == nil || !strings.Contains(string(out), refusal) {
		t.Errorf("the start: %v\n%s", err, out)
	}
}
