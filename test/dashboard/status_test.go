package dashboard

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"kvorum/admin/survey"
	"kvorum/internal/wait"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/dashboard/act"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// awaitStatus runs kvorum status until it has an exit status and prints some texts.
func awaitStatus(t *testing.T, args string, exit int, texts ...string) (out []byte) {
	t.Helper()
	wait.For(t, fmt.Sprintf("status %s exits with %d and prints %q", args, exit, texts), func() bool {
		cmd := exec.Command(peer.Binary(t), strings.Fields("status "+args)...)
		out, _ = cmd.CombinedOutput() // the exit status tells
		t.Logf("status %s:\n%s", args, out)
		return cmd.ProcessState.ExitCode() == exit && !slices.ContainsFunc(texts, func(s string) bool { return !bytes.Contains(out, []byte(s)) })
	})
	return out
}

func TestStatusAndDashboardShowUnsafePlacement(t *testing.T) {
	t.Parallel()
	s := startSite(t, true, true)
	seed := s.servers[0].address()
	awaitStatus(t, seed, 0, "any node: yes", "any host: yes", "kvorum ", "[OK]")

	master := s.writer()
	successor := s.replicaOf(master)
	successor.want("OK", "CLUSTER", "FAILOVER")
	problem := "would not survive the loss of host " + successor.host
	awaitStatus(t, seed, 1, "any node: yes", "any host: no", problem, "2 of 3 masters", "kvorum cluster spread")
	p := startPage(t, "--connect", seed)
	p.act(act.Request{Action: p.awaitProblem(problem).Fixes[0]["action"]})
	p.await("the masters are spread", func(now *survey.Overview) bool { return len(now.Problems) == 0 })
}

func TestStatusConfirmsAnOpenSlot(t *testing.T) {
	t.Parallel()
	spec := deploy.Spec{Ours: true}
	a, b := spec.Server(t, deploy.InCluster(t, 60000)...), spec.Server(t, deploy.InCluster(t, 60000)...)
	deploy.Form([][]deploy.Node{{a}, {b}})
	a.Must("CLUSTER", "SETSLOT", "0", "MIGRATING", b.Ask("CLUSTER", "MYID"))
	awaitStatus(t, asServer(b).address(), 1, "has no replica", "kvorum cluster fix")
}

func TestStatusFindsSentinelsFromAReplica(t *testing.T) {
	t.Parallel()
	s := startSite(t, false, true)
	awaitStatus(t, s.servers[1].address(), 0, s.sentinels[2].address(), "any node: yes", "any host: yes")
	s.sentinels[2].kill()
	awaitStatus(t, s.sentinels[0].address(), 1, "unreachable", "any node: yes", "any host: no", "a failover needs 2")
}

func TestStatusOfAProxyAsJSON(t *testing.T) {
	t.Parallel()
	a, b := startServer(t, here, true), startServer(t, here, true)
	proxy, _ := startProxy(t, a, b)
	b.kill()
	var report struct {
		Healthy  bool
		Nodes    []struct{ Address string }
		Problems []struct{ Node, Remedy string }
	}
	if err := json.Unmarshal(awaitStatus(t, proxy+" --json", 1, `"master.alone"`), &report); err != nil {
		t.Fatal(err)
	}
	if first := report.Problems[0]; report.Healthy || len(report.Nodes) != 3 || first.Node != b.address() {
		t.Errorf("%+v", report)
	}
}

func TestStatusTakesTheConnectionOptions(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true)
	s.want("OK", "CONFIG", "SET", "requirepass", "sesame")
	file := t.TempDir() + "/connection"
	if err := os.WriteFile(file, []byte(link.Connection{Addresses: []string{s.address()}, Password: "sesame"}.Text()), 0o600); err != nil {
		t.Fatal(err)
	}
	awaitStatus(t, "--connection "+file, 0, "any node: no")
	awaitStatus(t, "redis://:wrong@"+s.address(), 1, "WRONGPASS")
	awaitStatus(t, s.address()+" --nothing", 2, "--nothing")
}
