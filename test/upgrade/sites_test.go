package upgrade

import (
	"fmt"
	"path/filepath"
	"testing"
)

// The sample sites has the killed nodes of one shard, after the loss of the site east and the promotion of b at west. a is the old master,
// and fenced; c has rejoined as a standby. They start before b, so only their files can tell them that.
func TestSitesStartFromReleasedFiles(t *testing.T) {
	t.Parallel()
	eachSample(t, "sites", func(t *testing.T, path string) {
		_, ports := reservePorts(t, memberPorts...)
		start := func(i int, site, role string) *client {
			c := startCopy(t, filepath.Join(path, memberNames[i]), ports, fmt.Sprintf(
				"--port %s --cluster-port %s --cluster-enabled yes --appendonly yes --cluster-site %s", memberPorts[i], memberPorts[len(memberNames)+i], site))
			wantParts(t, string(c.Must("INFO", "cluster").Str), "site_role:"+role+"\r")
			return c
		}
		fenced, standby, master := start(0, "east", "fenced"), start(2, "east", "standby"), start(1, "west", "active")
		master.talk().AwaitIs("SET third upgraded", "OK")
		standby.Must("READONLY")
		for key, value := range map[string]string{"first": "east", "second": "west", "third": "upgraded"} {
			standby.talk().AwaitIs("GET "+key, value)
		}
		wantParts(t, string(master.Must("INFO", "cluster").Str), "site_generation:1\r")
		wantParts(t, string(fenced.Must("INFO", "cluster").Str), "site_role:fenced\r", "site_fenced_by:1\r")
	})
}
