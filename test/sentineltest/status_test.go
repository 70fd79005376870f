package sentineltest

import (
	"os/exec"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/client"
	"kvorum/test/peer"
)

// awaitProblem runs kvorum status at the first Sentinel until it fails, and prints a text.
func (r *Ring) awaitProblem(text string, options ...string) {
	r.T.Helper()
	s := r.Sentinels[0]
	r.Until("that status reports: "+text, func() bool {
		out, err := exec.Command(peer.Binary(r.T), append([]string{"status", client.Address(s.Host, s.Port)}, options...)...).CombinedOutput()
		r.T.Logf("%s", out)
		return err != nil && strings.Contains(string(out), text)
	})
}

func TestStatusReportsADisabledSlaveof(t *testing.T) {
	t.Parallel()
	r := Start(t, Plan{Sentinels: "k", Masters: []string{"kk"}, NodeLines: []string{`rename-command SLAVEOF ""`, `rename-command CONFIG ""`}})
	r.awaitProblem("CONFIG or ACL is disabled")
	r.awaitProblem("A failover needs SLAVEOF")
}

func TestStatusReportsARevokedSlaveof(t *testing.T) {
	t.Parallel()
	r := Start(t, Plan{Sentinels: "k", Masters: []string{"kk"}})
	r.Nodes[0][1].Must("ACL", "SETUSER", "default", "-slaveof")
	r.awaitProblem("A failover needs SLAVEOF")
}

func TestStatusReportsACopiedID(t *testing.T) {
	t.Parallel()
	r := Start(t, Plan{Sentinels: "k", Masters: []string{"kk"}, SentinelLines: []string{"sentinel myid " + strings.Repeat("a", 40)}})
	r.startSentinel(0)
	r.awaitProblem("copied sentinel myid")
}

func TestFailoverAfterARenewalWithoutClientAuth(t *testing.T) {
	t.Parallel()
	a := certstest.New(t)
	link, tool := a.Both("link"), a.Client("tool")
	lines := []string{"tls-client-cert-file " + link.Cert, "tls-client-key-file " + link.Key}
	r := Start(t, Plan{Sentinels: "k", Masters: []string{"kk"}, Authority: a, NodeLines: lines, SentinelLines: lines})

	a.Replace("link", a.Server("renewed"))
	for _, s := range append(r.Nodes[0], r.Sentinels...) {
		r.Until("that the log and INFO warn", func() bool {
			return strings.Contains(s.Log(), "clientAuth") && s.Info("tls_client_auth_missing") != ""
		})
	}
	r.awaitProblem("Outgoing links keep the former ones", "--tls", "--cacert", a.File, "--cert", tool.Cert, "--key", tool.Key)

	r.Sentinels[0].Must("SENTINEL", "FAILOVER", "m0")
	r.AwaitSwitch(0, r.Nodes[0][0])
	r.AwaitHealthy()
}
