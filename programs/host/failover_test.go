package host

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestOnlyNewDeploymentsFailOverFast(t *testing.T) {
	const oldCluster, oldSentinel = "cluster-node-timeout 5000", "sentinel down-after-milliseconds shop 5000"
	relevant := regexp.MustCompile(`(?m)^[^#\n]*(fast-failover|restart-wait|min-replicas|node-timeout|validity|down-after).*`)
	for _, test := range []struct{ options, fresh, existing string }{
		{"cluster --async", "repl-fast-failover yes, " + oldCluster, oldCluster},
		{"cluster", "repl-fast-failover yes, min-sync-restart-wait 30, cluster-replica-validity-factor 25, cluster-node-timeout 2000", oldCluster},
		{"sentinel --async", "repl-fast-failover yes, min-replicas-to-write 1, " + oldSentinel + ", sentinel fast-failover shop yes", oldSentinel},
		{"sentinel", "repl-fast-failover yes, min-sync-restart-wait 30, sentinel down-after-milliseconds shop 2000, sentinel fast-failover shop yes", oldSentinel},
	} {
		expect := func(dir, want string) {
			runInit(t, dir, test.options+" --no-tls --hosts a,b,c", "")
			files := contents(t, dir)
			if have := strings.Join(relevant.FindAllString(files["a/shop-6379.conf"]+files["a/shop-sentinel.conf"], -1), ", "); have != want {
				t.Errorf("%s:\nhave %s\nwant %s", test.options, have, want)
			}
		}
		fresh, existing := filepath.Join(t.TempDir(), "shop"), filepath.Join(t.TempDir(), "shop")
		expect(fresh, test.fresh)

		var description map[string]any
		must(t, directory{path: fresh}.readJSON(projectFile, &description))
		delete(description, "defaults")
		_, err := writeDirectory(existing, []file{jsonFile(projectFile, description)}, nil, t.Output())
		must(t, err)
		expect(existing, test.existing)
	}
}
