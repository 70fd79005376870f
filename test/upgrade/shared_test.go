package upgrade

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// sharedFormat1 is a file of shared entries, as the first release that has them wrote it. The password of shop is secret.
const sharedFormat1 = `kvorum-shared 1
set 95d53aebd6e8fe2c
entry config "masterauth" 0 1798618711451 e605c75abc667013 "secret"
entry config "masteruser" 0 1798618711451 e605c75abc667013 "shop" ""
entry library "cart" 0 1798618711479 e605c75abc667013 "#!lua name=cart\nredis.register_function(\"total\", function() return 7 end)\n"
deleted user "old" 1 1798618711425 e605c75abc667013 ""
entry user "shop" 0 1798618711379 e605c75abc667013 "on sanitize-payload #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b ~shop:* resetchannels -@all +get (~other:* resetchannels -@all +set)"
node e605c75abc667013
sha256 fe00ff3433dfb8f2f108db981b0c0fa9f536a492ea287ea92ed7dbec71b1d1d5
`

func TestServerStartsFromReleasedSharedEntries(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(peer.ReservePort(t))
	dir := dirWith(t, map[string]string{"shared-" + port + ".state": sharedFormat1})
	c := dial(t, peer.StartKvorum(t, "--dir", dir, "--bind", "127.0.0.1", "--port", port, "--user", "old", "on"))
	users, settings, functions := c.Must("ACL", "LIST"), c.Must("CONFIG", "GET", "master*"), c.Must("FUNCTION", "LIST")
	if len(users.Elems) != 2 {
		t.Errorf("the deleted user exists: %s", users.Text())
	}
	wantParts(t, users.Text()+settings.Text()+functions.Text(), "user shop on", "(~other:*", `"shop"`, `"secret"`, `"total"`)
	c.Must("AUTH", "shop", "secret")
}

func TestReleasedSharedEntriesLoadWhole(t *testing.T) {
	t.Parallel()
	eachSample(t, "shared.state", func(t *testing.T, path string) {
		port, text := strconv.Itoa(peer.ReservePort(t)), readText(t, path)
		dir := dirWith(t, map[string]string{"shared-" + port + ".state": text})
		dial(t, peer.StartKvorum(t, "--dir", dir, "--bind", "127.0.0.1", "--port", port, "--user", "old", "on")).wantSharedEntries(text)
	})
}

// wantSharedEntries checks that the server has each entry of a released text with its version, and has applied them. All samples in
// testdata have the user shop, the deleted user old, two settings and the library cart. The connection is authenticated as shop afterwards.
func (c *client) wantSharedEntries(released string) {
	c.T.Helper()
	dump := string(c.Must("SHARED", "DUMP").Str)
	for line := range strings.Lines(released) {
		if kind, _, _ := strings.Cut(line, " "); kind == "set" || kind == "entry" || kind == "deleted" {
			wantParts(c.T, dump, line)
		}
	}
	server := c.talk()
	server.Want("ACL USERS", "[default shop]")
	server.Want("CONFIG GET maxmemory-samples", "[maxmemory-samples 7]")
	server.Want("CONFIG GET value-compression", "[value-compression yes]")
	server.Await("FUNCTION LIST", "total")
	c.Must("AUTH", "shop", "secret")
}
