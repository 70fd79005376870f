package proxy

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/ring"
)

// patient is the directive that keeps requests from failing because the machine is busy.
const patient = "timeout: 60000"

// deployment is a proxy with the servers behind it.
type deployment struct {
	sock     string
	log      *child.Log
	masters  []*peer.Server
	replicas bool // every master has a replica
}

func fixedServers(t *testing.T) *deployment {
	d := &deployment{masters: append(servers(t, 2), peer.StartKvorum(t))}
	d.sock, d.log = start(t, pool{d.masters, []string{patient, `hash_tag: "{}"`, "hash: murmur", "keys_apart: refuse"}})
	return d
}

// behindSentinels starts a proxy for the masters of a ring, with further directives.
func behindSentinels(t *testing.T, r *ring.Ring, lines ...string) *deployment {
	d := &deployment{replicas: true}
	var sentinels []string
	for _, s := range r.Sentinels {
		sentinels = append(sentinels, fmt.Sprintf("%s:%d", s.Host, s.Port))
	}
	lines = append(lines, `hash_tag: "{}"`, "hash: murmur", "keys_apart: refuse", "sentinels: "+strings.Join(sentinels, " "), "servers:")
	for i, nodes := range r.Nodes {
		lines = append(lines, fmt.Sprintf(" - %s:%d:1 %s", nodes[0].Host, nodes[0].Port, ring.Name(i)))
		d.masters = append(d.masters, nodes[0].Server)
	}
	d.sock, d.log = start(t, pool{lines: lines})
	return d
}

// behindCluster starts a proxy for a cluster, with further directives.
func behindCluster(t *testing.T, c *cluster.Cluster, lines ...string) *deployment {
	d := &deployment{replicas: len(c.Replicas) > 0}
	for _, n := range c.Masters {
		d.masters = append(d.masters, n.Server)
	}
	d.sock, d.log = start(t, pool{lines: append(lines, "cluster: true", "servers:", fmt.Sprintf(" - %s:%d", c.Masters[0].Host, c.Masters[0].Port))})
	return d
}

// client is a connection to a proxy whose replies are read as text.
type client struct {
	*peer.Conn
	t testing.TB
}

func (d *deployment) client(t testing.TB) client { return client{connect(t, d.sock), t} }

// flat returns a reply in one line: the texts of all its elements, with nil for null.
func flat(v resp.Value) string {
	switch {
	case v.Null:
		return "nil"
	case v.Type == ':':
		return fmt.Sprint(v.Int)
	case v.Type == '-':
		return "-" + string(v.Str)
	case !strings.ContainsRune("*~%>", rune(v.Type)):
		return string(v.Str)
	}
	var all []string
	for _, e := range v.Elems {
		all = append(all, flat(e))
	}
	return "[" + strings.Join(all, " ") + "]"
}

// send sends a request whose words are separated by spaces.
func (c client) send(line string) {
	c.t.Helper()
	if err := c.Send(request(strings.Fields(line)...)); err != nil {
		c.t.Fatalf("%s: %v", line, err)
	}
}

// next returns the next reply or message.
func (c client) next() string {
	c.t.Helper()
	raw, err := c.Reply()
	if err != nil {
		c.t.Fatal(err)
	}
	v, err := peer.Parse(raw)
	if err != nil {
		c.t.Fatal(err)
	}
	return flat(v)
}

func (c client) ask(line string) string {
	c.t.Helper()
	c.send(line)
	return c.next()
}

// want fails the test unless the reply to a request is a text; an error has only to begin with it.
func (c client) want(line, want string) {
	c.t.Helper()
	c.send(line)
	c.wantNext(want)
}

func (c client) wantNext(want string) {
	c.t.Helper()
	if got := c.next(); got != want && (want == "" || want[0] != '-' || !strings.HasPrefix(got, want)) {
		c.t.Fatalf("have %.300q, want %q", got, want)
	}
}

// await waits until the reply to a request contains a text.
func (c client) await(line, text string) {
	c.t.Helper()
	got := ""
	wait.For(c.t, line+" says "+text, func() bool { got = c.ask(line); return strings.Contains(got, text) }, func() { c.t.Log(got) })
}

// awaitIs waits until the reply to a request is a text.
func (c client) awaitIs(line, want string) {
	c.t.Helper()
	got := ""
	wait.For(c.t, line+" is "+want, func() bool { got = c.ask(line); return got == want }, func() { c.t.Log(got) })
}

// apart returns two keys with a prefix that lie on different masters.
func (c client) apart(prefix string) (one, other string) {
	c.t.Helper()
	one = prefix + "0"
	for i := 1; i < 1000; i++ {
		if other = fmt.Sprint(prefix, i); c.ask("PROXY WHERE "+other) != c.ask("PROXY WHERE "+one) {
			return one, other
		}
	}
	c.t.Fatal("all keys lie on one master")
	return "", ""
}

// keyAt returns a key with a prefix that lies on the master that listens on a port.
func (c client) keyAt(prefix string, port int) string {
	c.t.Helper()
	for i := range 1000 {
		if key := fmt.Sprint(prefix, i); strings.HasSuffix(c.ask("PROXY WHERE "+key), fmt.Sprint(":", port)) {
			return key
		}
	}
	c.t.Fatal("no key lies on the master")
	return ""
}
