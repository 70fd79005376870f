package quorum

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/client"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

func TestMain(m *testing.M) { peer.Main(m) }

// longTimeout are the settings of a server whose clients get no error because the machine is busy.
var longTimeout = []string{"--min-sync-replicas", "1", "--min-sync-timeout", "600000"}

// member is a server of a test.
type member struct {
	*peer.Server
	t    testing.TB
	host string
	port int
	dir  string
}

// startMember starts a server at a host. under are the words that run it there.
func startMember(t testing.TB, under []string, host string, ours bool, args ...string) *member {
	return asMember(deploy.Spec{Ours: ours, Under: under, Host: host}.Server(t, args...))
}

func asMember(n deploy.Node) *member {
	return &member{n.Server, n.T, n.Host, n.Port, filepath.Dir(n.Sock())}
}

func (m *member) node() deploy.Node {
	return deploy.Node{Server: m.Server, T: m.t, Host: m.host, Port: m.port}
}

func (m *member) address() string { return m.host + ":" + strconv.Itoa(m.port) }

// asMaster returns the arguments of a server that follows m.
func (m *member) asMaster() []string { return []string{"--replicaof", m.host, strconv.Itoa(m.port)} }

// text returns a reply as one line. An error begins with "-".
func text(v resp.Value) string {
	switch {
	case v.IsError():
		return "-" + string(v.Str)
	case v.Elems != nil:
		var parts []string
		for _, e := range v.Elems {
			parts = append(parts, text(e))
		}
		return strings.Join(parts, " ")
	case v.Type == ':':
		return strconv.FormatInt(v.Int, 10)
	}
	return string(v.Str)
}

// ask sends a request on a new connection, and returns the reply as text.
func ask(s *peer.Server, words ...string) string {
	v, err := deploy.Node{Server: s}.Do(words...)
	if err != nil {
		return "-" + err.Error()
	}
	return text(v)
}

func (m *member) ask(request string) string { return ask(m.Server, strings.Fields(request)...) }

// want checks that the reply to a request begins as wanted.
func (m *member) want(request, reply string) {
	m.t.Helper()
	if have := m.ask(request); !strings.HasPrefix(have, reply) || reply == "" && have != "" {
		m.t.Fatalf("%s at %s: have %q, want %q\n%s", request, m.address(), have, reply, m.Log())
	}
}

// await repeats a request until its reply begins as wanted.
func (m *member) await(request, reply string) {
	m.t.Helper()
	wait.For(m.t, request+" gives "+reply, func() bool { return strings.HasPrefix(m.ask(request), reply) }, m.explain)
}

func (m *member) explain() { m.t.Logf("%s\n%s\n%s", m.address(), m.ask("INFO replication"), m.Log()) }

func (m *member) info() client.Info { return client.ParseInfo(m.ask("INFO replication")) }

func (m *member) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// loseDisk removes the files of a server that has ended.
func (m *member) loseDisk() {
	names, err := filepath.Glob(filepath.Join(m.dir, "*"))
	m.must(err)
	for _, name := range names {
		if filepath.Base(name) != "nodes.conf" { // a node without it has to be added anew, which tests of clusters do not
			m.must(os.RemoveAll(name))
		}
	}
}

// conn is a connection whose replies a test reads when it wants.
type conn struct {
	*peer.Conn
	t testing.TB
}

// send sends requests on a new connection.
func (m *member) send(requests ...string) conn {
	c, err := m.Dial()
	m.must(err)
	m.t.Cleanup(c.Close)
	return conn{c, m.t}.send(requests...)
}

// queue begins a transaction on a new connection, and reads the replies before EXEC. In one pipeline with EXEC they would be held with
// its reply or sent before it, depending on whether the server's time slice ends in between.
func (m *member) queue(requests ...string) conn {
	m.t.Helper()
	c := m.send("MULTI").want("OK")
	for _, r := range requests {
		c.send(r).want("QUEUED")
	}
	return c
}

func (c conn) send(requests ...string) conn {
	var b []byte
	for _, r := range requests {
		b = resp.AppendCommandStrings(b, strings.Fields(r)...)
	}
	if err := c.Send(b); err != nil {
		c.t.Fatal(err)
	}
	return c
}

// want checks how the next replies begin. "EOF" stands for the end of the connection.
func (c conn) want(replies ...string) conn {
	c.t.Helper()
	for _, want := range replies {
		have := "EOF"
		if raw, err := c.Reply(); err == nil {
			v, _ := peer.Parse(raw) // Reply returns whole values
			have = text(v)
		}
		if !strings.HasPrefix(have, want) {
			c.t.Fatalf("have %q, want %q", have, want)
		}
	}
	return c
}

// group is a master with its replicas.
type group []*member

// startGroup starts a master and replicas, and waits until all of them count.
func startGroup(t testing.TB, size int, args ...string) (g group) {
	for _, n := range deploy.Group(t, strings.Repeat("k", size), slices.Concat(longTimeout, args)...) {
		g = append(g, asMember(n))
	}
	g.awaitWhole()
	return g
}

func (g group) explain() {
	for _, m := range g {
		m.explain()
	}
}

// whole returns the master if the servers are all members of its group, and all of them count; else nil.
func (g group) whole() (master *member) {
	epoch := ""
	for _, m := range g {
		info := m.info()
		if epoch == "" {
			epoch = info["sync_epoch"]
		}
		if info["sync_promise"] != "holds" || info["sync_members"] != fmt.Sprint(len(g)) || info["sync_members_changing"] != "0" || info["sync_epoch"] != epoch {
			return nil
		}
		if info["role"] == "master" {
			master = m
		}
	}
	return master
}

// awaitWhole waits until whole returns a master.
func (g group) awaitWhole() (master *member) {
	g[0].t.Helper()
	wait.For(g[0].t, "all servers count", func() bool { master = g.whole(); return master != nil }, g.explain)
	return master
}

// without returns the other servers.
func (g group) without(m *member) group {
	return slices.DeleteFunc(slices.Clone(g), func(other *member) bool { return other == m })
}

// lead makes a server the master. On a busy machine the others may answer too late for one attempt.
func (m *member) lead() {
	m.t.Helper()
	m.await("REPLICAOF NO ONE", "OK")
}
