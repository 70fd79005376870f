package metrics

import (
	"strings"
	"testing"

	"kvorum/test/deploy"
)

// startSites returns the only master of a cluster, and its standby when that has caught up.
func startSites(t *testing.T) (master, standby *program) {
	start := func(site, place string) (deploy.Node, *program) {
		port := freePort(t)
		n := deploy.Spec{Ours: true}.Server(t, append(deploy.InCluster(t, 15000), "--cluster-site", site, "--metrics-port", port,
			"--cluster-physical-host", place, "--availability-zone", place)...)
		return n, &program{n.Server, n.Sock(), "127.0.0.1:" + port}
	}
	a, master := start("east", "a")
	local, _ := start("east", "b") // with it the master exports its placement verdicts
	b, standby := start("west", "c")
	b.Must("CLUSTER", "SITE", "STANDBY")
	deploy.Form([][]deploy.Node{{a, local, b}})
	master.awaitMetric(t, "kvorum_site_standbys_online 1")
	standby.awaitMetric(t, "kvorum_site_lag_seconds 0.")
	return master, standby
}

func (p *program) awaitMetric(t *testing.T, line string) {
	t.Helper()
	until(t, func() string {
		if !strings.Contains(p.page(t).text, "\n"+line) {
			return "no line begins with " + line
		}
		return ""
	})
}

func TestMetricsFollowAPromotion(t *testing.T) {
	t.Parallel()
	master, standby := startSites(t)
	standby.awaitMetric(t, "kvorum_site_promotable 1")
	standby.ask(t, "CLUSTER SITE PROMOTE 1")
	standby.awaitMetric(t, "kvorum_site_generation 1")
	standby.awaitMetric(t, "kvorum_site_fenced_peers 2")
	master.awaitMetric(t, `kvorum_site_info{site_name="east",site_role="fenced"} 1`)
}
