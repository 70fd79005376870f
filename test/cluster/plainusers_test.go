package cluster

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// onAll sends a command to every node.
func (c *Cluster) onAll(line string) {
	for _, n := range c.Nodes() {
		n.Must(strings.Fields(line)...)
	}
}

// After a change of its password a client of the proxy port goes on, or is disconnected. It never gets WRONGPASS or NOAUTH for a command.
func TestPlainPortAfterAPasswordChange(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "", "--io-threads", "1")
	first := c.Masters[0]
	c.onAll("ACL SETUSER app on >old ~* &* +@all")
	connect := func(auth string) plainClient {
		p := dialPlain(t, first)
		p.want(auth + " => +OK\nMSET {a}k 1 {b}k 1 => +OK")
		return p
	}
	steady := connect("AUTH app old")
	needNewConnections := map[string]plainClient{
		"HGETALL {a}h": connect("AUTH app old"), "WATCH {a}k": connect("AUTH app old"), "BLPOP {b}l 0": connect("AUTH app old"),
		"KEYS *": connect("AUTH app old"),
	}
	c.onAll("ACL SETUSER app >new <old")
	for request, p := range needNewConnections {
		p.want(request + " => no reply: EOF")
	}
	steady.want("GET {a}k => $1 1\nGET {b}k => $1 1")
	dialPlain(t, first).want("AUTH app old => -WRONGPASS\nAUTH app new => +OK\nHGETALL {a}h => *0")
	c.Until("that the log says why", func() bool { return strings.Contains(first.Log(), `disconnecting clients of user "app"`) })

	// The user default gets a password, and loses it again.
	anonymous := connect("SELECT 0")
	var admins []*peer.Conn // they stay authenticated
	for _, n := range c.Nodes() {
		admin, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		defer admin.Close()
		admins = append(admins, admin)
	}
	setDefault := func(rule string) {
		for _, admin := range admins {
			if _, err := admin.DoChecked("ACL", "SETUSER", "default", rule); err != nil {
				t.Fatal(err)
			}
		}
	}
	setDefault(">secret")
	anonymous.want("GET {a}k => $1 1\nHGETALL {a}h => no reply: EOF")
	authenticated := connect("AUTH secret")
	setDefault("nopass")
	authenticated.want("HGETALL {a}h => *0")
}

// A subscriber of the proxy port whose user loses a channel gets no further message of it, and is disconnected also if none comes.
func TestPlainPortAfterAChannelIsRevoked(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "kk", "k")
	c.onAll("ACL SETUSER app on >p &news &quiet &n* &kept +@all")
	subscribe := func(n *Node, request string) plainClient {
		p := dialPlain(t, n)
		p.want("AUTH app p => +OK\n" + request + " => *3")
		return p
	}
	var revoked []plainClient
	for _, n := range []*Node{c.Masters[0], c.Replicas[0]} {
		for _, request := range []string{"SUBSCRIBE news", "PSUBSCRIBE n*", "SSUBSCRIBE quiet"} {
			revoked = append(revoked, subscribe(n, request))
		}
	}
	kept := subscribe(c.Masters[0], "SUBSCRIBE kept")
	c.onAll("ACL SETUSER app resetchannels &kept")
	c.Masters[0].Must("PUBLISH", "news", "secret")
	for i, p := range revoked {
		if have := p.next(); have != "no reply: EOF" {
			t.Errorf("subscriber %d gets %s", i, have)
		}
	}
	c.Masters[0].Must("PUBLISH", "kept", "hello")
	if have := kept.next(); !strings.Contains(have, "hello") {
		t.Errorf("the subscriber of a channel that is still allowed gets %s", have)
	}
}

// The proxy port checks each SELECT, also of a database that it knows to exist.
func TestPlainPortChecksEachSelect(t *testing.T) {
	t.Parallel()
	c := startPlain(t, "k", "", "--cluster-databases", "4", "--io-threads", "1")
	c.onAll("ACL SETUSER one on >p ~* +@all db=1")
	c.onAll("ACL SETUSER zero on >p ~* +@all db=0")
	dialPlain(t, c.Masters[0]).want(`
		AUTH one p => +OK
		SELECT 1 => +OK
		SELECT 0 => -NOPERM
		SET k 1 => +OK`)
	dialPlain(t, c.Masters[0]).want(`
		AUTH zero p => +OK
		SELECT 1 => -NOPERM
		GET k => $-1`)
}

// A user who may not write the proxy's own key can wait for kvorum nodes. WAIT on Redis would not cover its writes.
func TestPlainPortWaitsForAUserWithAKeyPrefix(t *testing.T) {
	t.Parallel()
	for kinds, want := range map[string]string{"kk": ":0", "kr": "-ERR the proxy cannot wait for replicas"} {
		t.Run(kinds, func(t *testing.T) {
			t.Parallel()
			c := start(t, kinds, "", func(ours bool, _ int, _ bool) *Node {
				if !ours {
					return StartNode(t, false)
				}
				return StartNode(t, true, "--cluster-plain-port", strconv.Itoa(peer.ReservePort(t)))
			})
			c.onAll("ACL SETUSER app on >secret ~app:* +@all -@dangerous")
			p := dialPlain(t, c.Masters[0])
			p.want("AUTH app secret => +OK")
			for range 2 {
				p.want("SET app:{a} 1 => +OK\nSET app:{b} 1 => +OK\nWAIT 1 1 => " + want)
			}
		})
	}
}
