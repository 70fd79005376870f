package proxy

import (
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

// serverUsers is a proxy whose clients authenticate at the servers, a real one and one of kvorum.
type serverUsers struct {
	t      *testing.T
	sock   string
	admins []client
}

func startServerUsers(t *testing.T, lines ...string) *serverUsers {
	u := &serverUsers{t: t}
	all := append(servers(t, 1), peer.StartKvorum(t))
	for _, s := range all {
		u.admins = append(u.admins, clientOn(t, connect(t, s.Sock())))
	}
	u.onAll("ACL SETUSER proxy on >p ~* &* +@all")
	t.Cleanup(func() { u.onAll("ACL SETUSER default nopass") })
	u.sock, _ = startIn(t, []string{"GOMAXPROCS=2"}, // one event loop, so that all clients of a user share their connections
		pool{all, append(lines, "client_auth: servers", "redis_user: proxy", "redis_auth: p", "hash: murmur", longTimeout)})
	return u
}

func (u *serverUsers) onAll(line string) {
	for _, admin := range u.admins {
		admin.Ask(line)
	}
}

// client returns a new client that has sent some requests, none of which has failed.
func (u *serverUsers) client(lines ...string) client {
	u.t.Helper()
	c := clientOn(u.t, connect(u.t, u.sock))
	for _, line := range lines {
		if have := c.Ask(line); strings.HasPrefix(have, "-") {
			u.t.Fatalf("%s: %s", line, have)
		}
	}
	return c
}

// A client whose password has changed goes on for as long as its connections to the servers do, and is disconnected when it needs another.
func TestPasswordChangesAtTheServers(t *testing.T) {
	t.Parallel()
	for _, directive := range []string{"shared_connections: 0", "shared_connections: 1"} {
		u := startServerUsers(t, directive)
		u.onAll("ACL SETUSER app on >old ~* &* +@all")
		steady := u.client("AUTH app old", "DBSIZE")
		needNewConnections := map[string]client{}
		for _, request := range []string{"HGETALL h", "WATCH k", "BLPOP l 0", "KEYS *"} {
			needNewConnections[request] = u.client("AUTH app old")
		}
		u.onAll("ACL SETUSER app >new <old")
		for request, c := range needNewConnections {
			c.Say(request)
			c.wantClosed()
		}
		steady.Want("MSET a 1 b 2 c 3", "OK")
		u.client().Want("AUTH app old", "-WRONGPASS")
		u.client("AUTH app new").Want("HGETALL h", "[]")

		anonymous := u.client("DBSIZE")
		u.onAll("ACL SETUSER default resetpass >secret")
		wait.For(t, "that a new client needs the password", func() bool {
			c := u.client()
			defer c.Close()
			return strings.HasPrefix(c.Ask("PING"), "-NOAUTH")
		})
		anonymous.Want("GET a", "1")
		anonymous.Say("HGETALL h")
		anonymous.wantClosed()
	}
}

// Subscribers are disconnected when their user loses one of their channels, and tracking clients, too, when it is deleted. Others stay.
func TestPermissionsAreRevokedAtTheServers(t *testing.T) {
	t.Parallel()
	u := startServerUsers(t)
	for _, user := range []string{"app", "other", "muted"} {
		u.onAll("ACL SETUSER " + user + " on >p ~* &news &n* &kept +@all")
	}
	var revoked []client
	for _, request := range []string{"SUBSCRIBE news", "PSUBSCRIBE n*", "SSUBSCRIBE news"} {
		revoked = append(revoked, u.client("AUTH app p", request))
	}
	kept, other := u.client("AUTH app p", "SUBSCRIBE kept"), u.client("AUTH other p", "SUBSCRIBE news")
	tracker := u.client("HELLO 3 AUTH app p", "CLIENT TRACKING on BCAST")
	muted := u.client("AUTH muted p", "SUBSCRIBE news")
	u.onAll("ACL SETUSER muted -@all +get") // keeps its channels
	u.onAll("ACL SETUSER app resetchannels &kept")
	for _, c := range revoked {
		c.wantClosed()
	}
	u.client("PUBLISH kept a", "PUBLISH news b")
	kept.WantNext("[message kept a]")
	other.WantNext("[message news b]")
	tracker.Want("PING", "PONG")

	u.onAll("ACL DELUSER app")
	kept.wantClosed()
	tracker.wantClosed()
	u.client("PUBLISH news c")
	other.WantNext("[message news c]")
	muted.WantNext("[message news b]")
	muted.WantNext("[message news c]")
}

// The proxy remembers which databases exist, which says nothing about a user's permission.
func TestSelectOfAForbiddenDatabaseIsRefused(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	talk.Dial(t, s).Must("ACL", "SETUSER", "zero", "on", ">p", "~*", "+@all", "db=0")
	sock, _ := start(t, pool{[]*peer.Server{s}, []string{longTimeout, "client_auth: servers"}})
	c := clientOn(t, connect(t, sock))
	c.Want("SELECT 1", "OK")
	c.Want("SELECT 0", "OK")
	c.Want("AUTH zero p", "OK")
	c.Want("SELECT 1", "-NOPERM")
	c.Want("SELECT 0", "OK")
}
