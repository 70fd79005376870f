package backup

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/client"
)

// replying returns a connection to a server that sends some bulk strings, whatever it is asked.
func replying(t *testing.T, replies ...string) *client.Conn {
	near, far := net.Pipe()
	t.Cleanup(func() { near.Close() })
	go io.Copy(io.Discard, far)
	go func() {
		for _, text := range replies {
			fmt.Fprintf(far, "$%d\r\n%s\r\n", len(text), text)
		}
	}()
	return client.New(near, time.Minute)
}

// The newest point is what a restore takes, so it must not come from a node whose data are outdated or incomplete.
func TestNodeWithoutThePresentDataGivesNoPoint(t *testing.T) {
	id := " master_replid:" + at('a', 0).ID
	for name, test := range map[string]struct {
		replication, cluster string
		want                 bool
	}{
		"a master":                    {"role:master" + id, "", true},
		"a master with standbys":      {"role:master" + id, "site_role:active site_standbys:1 site_has_data:1", true},
		"a replica":                   {"role:slave" + id, "", false},
		"it recovers from a replica":  {"role:master master_recovering:1" + id, "", false},
		"no replication ID":           {"role:master", "", false},
		"its site is fenced":          {"role:master" + id, "site_role:fenced site_has_data:1", false},
		"its site is being promoted":  {"role:master" + id, "site_role:promoting site_has_data:1", false},
		"only a standby has the data": {"role:master" + id, "site_role:active site_standbys:1 site_has_data:0", false},
	} {
		nodes, lines := nodeLine("a 1 0-16383", "myself,master"), strings.NewReplacer(" ", "\r\n").Replace
		c := replying(t, nodes, lines(test.replication), nodes, lines(test.cluster), "")
		if err := new(reading).read(c, nodeinfo.Cluster); (err == nil) != test.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
