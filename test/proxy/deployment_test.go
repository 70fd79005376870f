package proxy

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/internal/child"
	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
	"kvorum/test/talk"
)

// longTimeout is the directive that keeps requests from failing because the machine is busy.
const longTimeout = "timeout: 60000"

// deployment is a proxy with the servers behind it.
type deployment struct {
	sock     string
	log      *child.Log
	masters  []*peer.Server
	replicas bool // every master has a replica
	cluster  bool
}

func fixedServers(t *testing.T) *deployment {
	d := &deployment{masters: append(servers(t, 2), peer.StartKvorum(t))}
	d.sock, d.log = start(t, pool{d.masters, []string{longTimeout, `hash_tag: "{}"`, "hash: murmur", "keys_apart: refuse"}})
	return d
}

// behindSentinels starts a proxy for the masters of a ring, with further directives.
func behindSentinels(t *testing.T, r *sentineltest.Ring, lines ...string) *deployment {
	d := &deployment{replicas: true}
	var sentinels []string
	for _, s := range r.Sentinels {
		sentinels = append(sentinels, fmt.Sprintf("%s:%d", s.Host, s.Port))
	}
	lines = append(lines, `hash_tag: "{}"`, "hash: murmur", "keys_apart: refuse", "sentinels: "+strings.Join(sentinels, " "), "servers:")
	for i, nodes := range r.Nodes {
		lines = append(lines, fmt.Sprintf(" - %s:%d:1 %s", nodes[0].Host, nodes[0].Port, sentineltest.Name(i)))
		d.masters = append(d.masters, nodes[0].Server)
	}
	d.sock, d.log = start(t, pool{lines: lines})
	return d
}

// behindCluster starts a proxy for a cluster, with further directives.
func behindCluster(t *testing.T, c *cluster.Cluster, lines ...string) *deployment {
	d := &deployment{replicas: len(c.Replicas) > 0, cluster: true}
	for _, n := range c.Masters {
		d.masters = append(d.masters, n.Server)
	}
	d.sock, d.log = start(t, pool{lines: append(lines, "cluster: true", "servers:", fmt.Sprintf(" - %s:%d", c.Masters[0].Host, c.Masters[0].Port))})
	return d
}

// client is a connection to a proxy whose replies are read as text.
type client struct{ talk.Client }

func clientOn(t testing.TB, c *peer.Conn) client { return client{talk.Client{Conn: c, T: t}} }

func (d *deployment) client(t testing.TB) client { return clientOn(t, connect(t, d.sock)) }

// crossPlaceKeys returns two keys with a prefix that lie on different masters.
func (c client) crossPlaceKeys(prefix string) (one, other string) {
	c.T.Helper()
	one = prefix + "0"
	for i := 1; i < 1000; i++ {
		if other = fmt.Sprint(prefix, i); c.Ask("PROXY WHERE "+other) != c.Ask("PROXY WHERE "+one) {
			return one, other
		}
	}
	c.T.Fatal("all keys lie on one master")
	return "", ""
}

// keyAt returns a key with a prefix that lies on the master that listens on a port.
func (c client) keyAt(prefix string, port int) string {
	c.T.Helper()
	for i := range 1000 {
		if key := fmt.Sprint(prefix, i); strings.HasSuffix(c.Ask("PROXY WHERE "+key), fmt.Sprint(":", port)) {
			return key
		}
	}
	c.T.Fatal("no key lies on the master")
	return ""
}
