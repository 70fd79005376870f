package proxy

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// sharing are the directives of proxies that eject servers together.
var sharing = []string{"auto_eject_hosts: true", "share_ejections: true", "server_failure_limit: 1", "server_retry_timeout: 20"}

const gossipChannel = "__kvorum_ejections__:main"

// startWithout starts a proxy that shares its ejections and cannot reach the last server until mend is called.
func startWithout(t *testing.T, all []*peer.Server) (r *running, mend func()) {
	lines, way, last := append(slices.Clone(sharing), "servers:"), filepath.Join(shortDir(t), "way"), len(all)-1
	for i, s := range all[:last] {
		lines = append(lines, fmt.Sprintf(" - %s:1 server%d", s.Sock(), i))
	}
	lines = append(lines, fmt.Sprintf(" - %s:1 server%d", way, last))
	return startChangeable(t, nil, lines...), func() {
		if err := os.Symlink(all[last].Sock(), way); err != nil {
			t.Fatal(err)
		}
	}
}

// A server that only one proxy has lost is ejected by the others, too, also by one that starts later. So all find the same value.
func TestProxiesEjectTogether(t *testing.T) {
	t.Parallel()
	all := servers(t, 4)
	healthy := startChangeable(t, all, sharing...)
	cutOff, mend := startWithout(t, all)
	c, other := healthy.client(t), cutOff.client(t)
	key := keyOf(t, c.Conn, all[3])
	other.AwaitIs("SET "+key+" elsewhere", "OK")
	c.AwaitIs("GET "+key, "elsewhere")
	awaitLog(t, healthy.log, "is ejected, because proxy")
	late := startChangeable(t, all, sharing...).client(t)
	late.AwaitIs("GET "+key, "elsewhere")

	healthy.reload(poolText("main", healthy.sock, all, sharing...), reloaded)
	c.Want("GET "+key, "elsewhere")
	healthy.reload(poolText("main", healthy.sock, all, "auto_eject_hosts: true"), reloaded)
	c.AwaitIs("GET "+key, "x")
	healthy.reload(poolText("main", healthy.sock, all, sharing...), reloaded)
	c.AwaitIs("GET "+key, "elsewhere")

	mend()
	for _, c := range []client{c, other, late} {
		c.AwaitIs("GET "+key, "x")
	}
}

// The word of another proxy holds while that proxy repeats it, unless it is outdated or names more than half of the servers.
func TestMessagesAboutEjections(t *testing.T) {
	t.Parallel()
	all := servers(t, 4)
	r := startChangeable(t, all, sharing...)
	c, carrier := r.client(t), clientOn(t, connect(t, all[0].Sock()))
	publish := func(text string) { carrier.AwaitIs("PUBLISH "+gossipChannel+" "+text, "1") }
	for _, text := range []string{
		`nonsense`, `{"ejected":["server0"]}`, `{"proxy":"a","version":2}`, `{"proxy":"a","version":1,"ejected":["server0"]}`,
		`{"proxy":"b","version":1,"ejected":["server0","server1","server2"]}`, `{"proxy":"b","version":2,"ejected":["unknown","server3"]}`,
	} {
		publish(text)
	}
	awaitLog(t, r.log, "server server3 ("+all[3].Sock()+`) is ejected, because proxy "b"`)
	awaitLog(t, r.log, "server server3 ("+all[3].Sock()+") is no longer ejected")
	if n := strings.Count(r.log.Text(), "is ejected"); n != 1 {
		t.Errorf("%d servers were ejected, want 1", n)
	}
	keyOf(t, c.Conn, all[3])
}

// A proxy whose user may not use the channel says so, and serves its clients.
func TestEjectionsWithoutTheRightToTheChannel(t *testing.T) {
	t.Parallel()
	all := servers(t, 1)
	clientOn(t, connect(t, all[0].Sock())).Want("ACL SETUSER default resetchannels", "OK")
	r := startChangeable(t, all, sharing...)
	awaitLog(t, r.log, "carries no messages for share_ejections: it refuses: NOPERM")
	r.client(t).Want("SET k v", "OK")
}
