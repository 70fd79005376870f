package up

import (
	"net/netip"
	"os"
	"os/exec"
	"testing"

	"kvorum/kvorumtest"
)

// A node's process may be starting, or about to fail, while another server answers on its port.
func TestAnotherServerOnTheNodesPortIsNotTheNode(t *testing.T) {
	t.Parallel()
	stranger := netip.MustParseAddrPort(kvorumtest.Server(t).Addr())
	n := node{spec: spec{port: int(stranger.Port())}, dir: t.TempDir(), cmd: &exec.Cmd{Process: &os.Process{Pid: os.Getpid() + 1}}}
	defer n.health.close()
	if seen := n.probe(); seen.trouble != notRunning {
		t.Errorf("the node %q", seen.trouble)
	}
}
