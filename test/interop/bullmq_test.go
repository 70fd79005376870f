package interop

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// BullMQ, a queue of jobs that consists of large scripts, does the same work with kvorum as with a
// real server: plain, delayed, failing and repeated jobs, priorities, parents and children. So it does
// through a proxy before a cluster, where a hash tag in the prefix keeps the keys of a queue together.
func TestBullMQ(t *testing.T) {
	t.Parallel()
	work := func(s *site, prefix string) string {
		cmd := exec.Command(node(t), filepath.Join("node", "bullmq.mjs"), strconv.Itoa(s.port), prefix)
		var problems strings.Builder
		cmd.Stderr = &problems
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v\n%s\n%s", err, problems.String(), s.srv.Log())
		}
		return string(out)
	}
	want := work(start(t, peer.StartOracle), "bull")
	if have := work(start(t, peer.StartKvorum), "bull"); have != want {
		t.Errorf("have\n%s\nwant\n%s", have, want)
	}
	if have := work(proxyOfCluster(t, steadyCluster(t, "")), "{bull}"); have != want {
		t.Errorf("through the proxy have\n%s\nwant\n%s", have, want)
	}
}
