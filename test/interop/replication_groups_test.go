package interop

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/peer"
)

// Random requests about consumer groups, trimming and idempotent producers. Digests do not cover most of what they change.

// groupRequests are their patterns. IDs are far in the future, so that "*" gives the same ones on all servers.
var groupRequests = []string{
	"XADD KEY * f NUM", "XADD KEY * f NUM", "XADD KEY * f NUM", "XADD KEY * f NUM", "XADD KEY REFS MAXLEN ABOUT LENGTH * f NUM",
	"XADD KEY IDMP WHO NUM * f NUM", "XADD KEY IDMPAUTO WHO * f TEXT g NUM", "XIDMPRECORD KEY WHO NUM ID",
	"XTRIM KEY MAXLEN ABOUT LENGTH REFS", "XTRIM KEY REFS MINID ID", "XDELEX KEY REFS IDS 1 ID",
	"XREADGROUP GROUP GRP WHO COUNT NUM STREAMS KEY >", "XREADGROUP GROUP GRP WHO COUNT NUM NOACK STREAMS KEY >",
	"XREADGROUP GROUP GRP WHO COUNT NUM CLAIM IDLE STREAMS KEY >", "XREADGROUP GROUP GRP WHO COUNT NUM CLAIM IDLE STREAMS KEY >",
	"XACK KEY GRP ID ID ID ID ID ID", "XACK KEY GRP ID ID ID ID ID ID", "XACKDEL KEY GRP REFS IDS 2 ID ID",
	"XNACK KEY GRP MODE IDS 3 ID ID ID", "XNACK KEY GRP MODE IDS 2 ID ID FORCE", "XNACK KEY GRP MODE IDS 1 ID RETRYCOUNT NUM",
	"XCLAIM KEY GRP WHO IDLE ID ID", "XAUTOCLAIM KEY GRP WHO IDLE 0 COUNT NUM",
	"XGROUP DELCONSUMER KEY GRP WHO|XGROUP CREATECONSUMER KEY GRP a|XGROUP CREATECONSUMER KEY GRP b",
}

const farMs = "33177117420123"

var (
	groupKeys  = []string{"x", "y"}
	groupNames = []string{"g", "h"}
)

// groupClient sends the same random requests to some servers.
type groupClient struct {
	t     *testing.T
	r     *rand.Rand
	to    []*server
	last  map[string]int // for each key the seq of its last ID
	lines []string
}

func newGroupClient(t *testing.T, to ...*server) *groupClient {
	c := &groupClient{t: t, r: rand.New(rand.NewPCG(seed.Of(t), 0)), to: to, last: map[string]int{}}
	for _, key := range groupKeys {
		c.send("XADD", key, farMs+"-0", "f", "0")
		c.send("XCFGSET", key, "IDMP-MAXSIZE", "4")
		for _, g := range groupNames {
			c.send("XGROUP", "CREATE", key, g, "0")
			c.send("XGROUP", "CREATECONSUMER", key, g, "a")
			c.send("XGROUP", "CREATECONSUMER", key, g, "b")
		}
	}
	return c
}

// send sends a request to all servers, which must give the same reply.
func (c *groupClient) send(words ...string) (reply string) {
	c.t.Helper()
	c.lines = append(c.lines, strings.Join(words, " "))
	for i, n := range c.to {
		have := timelessText(ask(c.t, n, words...))
		if i > 0 && have != reply {
			c.t.Fatalf("%s\n%s: %s\n%s: %s", c.recent(), c.to[0], reply, n, have)
		}
		reply = have
	}
	return reply
}

func (c *groupClient) recent() string { return strings.Join(c.lines[max(len(c.lines)-15, 0):], "\n") }

// random sends some requests.
func (c *groupClient) random(count int) {
	c.t.Helper()
	pick := func(words ...string) string { return words[c.r.IntN(len(words))] }
	for range count {
		key, group := pick(groupKeys...), pick(groupNames...)
		fill := map[string]func() string{
			"KEY":    func() string { return key },
			"GRP":    func() string { return group },
			"WHO":    func() string { return pick("a", "b") },
			"REFS":   func() string { return pick("KEEPREF", "DELREF", "ACKED", "ACKED") },
			"MODE":   func() string { return pick("SILENT", "FAIL", "FATAL") },
			"ABOUT":  func() string { return "=" },
			"IDLE":   func() string { return pick("0", "100000000") },
			"NUM":    func() string { return strconv.Itoa(1 + c.r.IntN(6)) },
			"LENGTH": func() string { return strconv.Itoa(c.r.IntN(30)) },
			"TEXT":   func() string { return strings.Repeat("t", 1<<c.r.IntN(9)) },
			"ID":     func() string { return farMs + "-" + strconv.Itoa(max(c.last[key]-c.r.IntN(16), 0)) },
		}
		if len(c.to) > 1 { // what Redis feeds for "~" with ACKED does not always give its own result
			fill["ABOUT"] = func() string { return pick("=", "~") }
		}
		for request := range strings.SplitSeq(pick(groupRequests...), "|") {
			words := strings.Fields(request)
			for i, word := range words {
				if f := fill[word]; f != nil {
					words[i] = f()
				}
			}
			if words[0] == "XDELEX" && words[2] == "DELREF" && c.send("XRANGE", key, words[5], words[5]) == "[]" && len(c.to) == 1 && !isKvorum(c.t, c.to[0]) {
				continue // Redis 8.8 drops the pending entries of an entry that is gone, and does not tell its replicas
			}
			if seq, ok := strings.CutPrefix(c.send(words...), farMs+"-"); ok {
				n, _ := strconv.Atoi(seq)
				c.last[key] = max(c.last[key], n)
			}
		}
	}
}

func ask(t *testing.T, n *server, words ...string) resp.Value {
	t.Helper()
	v, err := n.admin.Do(words...)
	if err != nil {
		t.Fatalf("%s: %v: %v\n%s", n, words, err, n.Log())
	}
	return v
}

// timelessText shows a reply without the idle times of pending entries, which are the third of four elements.
func timelessText(v resp.Value) string {
	switch {
	case v.Type == ':':
		return strconv.FormatInt(v.Int, 10)
	case v.Elems == nil:
		return string(v.Str)
	}
	var parts []string
	for i, e := range v.Elems {
		if i != 2 || len(v.Elems) != 4 || e.Type != ':' || e.Int < 0 {
			parts = append(parts, timelessText(e))
		}
	}
	return "[" + strings.Join(parts, " ") + "]"
}

// fieldsOf shows some fields of a reply of XINFO.
func fieldsOf(v resp.Value, names ...string) (text string) {
	for i := 0; i+1 < len(v.Elems); i += 2 {
		if name := string(v.Elems[i].Str); slices.Contains(names, name) {
			text += fmt.Sprint(" ", name, "=", timelessText(v.Elems[i+1]))
		}
	}
	return text
}

// groupState describes the streams of a server, with more fields of XINFO GROUPS.
func groupState(t *testing.T, n *server, more ...string) (lines []string) {
	for _, key := range groupKeys {
		lines = append(lines, timelessText(ask(t, n, "XRANGE", key, "-", "+")), fieldsOf(ask(t, n, "XINFO", "STREAM", key),
			"max-deleted-entry-id", "entries-added", "idmp-duration", "idmp-maxsize", "pids-tracked", "iids-tracked"))
		for i, g := range ask(t, n, "XINFO", "GROUPS", key).Elems {
			lines = append(lines, fieldsOf(g, append(more, "name", "consumers", "last-delivered-id")...),
				timelessText(ask(t, n, "XPENDING", key, groupNames[i], "-", "+", "10000")))
		}
	}
	return lines
}

// sameGroups fails the test if a server has other streams than the first one of the client.
func (c *groupClient) sameGroups(when string, n *server) {
	c.t.Helper()
	var more []string
	if isKvorum(c.t, n) == isKvorum(c.t, c.to[0]) { // COMPAT.md, entries-read
		more = []string{"entries-read", "lag"}
	}
	want, have := groupState(c.t, c.to[0], more...), groupState(c.t, n, more...)
	for i := range want {
		if i >= len(have) || have[i] != want[i] {
			c.t.Fatalf("%s\n%s %s has\n%s\ninstead of\n%s\n%s", c.recent(), when, n, have[min(i, len(have)-1)], want[i], n.Log())
		}
	}
}

func isKvorum(t *testing.T, n *server) bool { return n.info(t, "kvorum_version") != "" }

// smallNodes makes trimming meet several nodes.
var smallNodes = []string{"--stream-node-max-entries", "4"}

// startRedis88 starts the only server that has XNACK, CLAIM and IDMP to compare with.
func startRedis88(t *testing.T) *server { return startNode(t, peer.StartRedis8, smallNodes...) }

func TestGroupRequestsGetTheRepliesOfRedis(t *testing.T) {
	t.Parallel()
	theirs := startRedis88(t)
	c := newGroupClient(t, startNode(t, peer.StartKvorum, smallNodes...), theirs)
	for range 100 {
		c.random(30)
		c.sameGroups("after the same requests", theirs)
	}
}

// A replica has the groups and producers of its master, after a full resync and from the replication stream, and
// goes on with them as the master would.
func TestGroupsAreReplicated(t *testing.T) {
	kvorum := func(t *testing.T) *server { return startNode(t, peer.StartKvorum, smallNodes...) }
	for name, start := range map[string][2]func(*testing.T) *server{
		"kvorum": {kvorum, kvorum}, "to Redis": {kvorum, startRedis88}, "from Redis": {startRedis88, kvorum},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			master, replica := start[0](t), start[1](t)
			c := newGroupClient(t, master)
			c.random(300)
			replica.follow(t, master.port)
			for range 20 {
				c.random(40)
				c.send("WAIT", "1", "60000")
				c.sameGroups("as a replica", replica)
			}
			replica.must(t, "REPLICAOF", "NO", "ONE")
			c.to = append(c.to, replica)
			c.sameReleasesAndRequests()
		})
	}
}

// sameReleasesAndRequests compares what only writes show: the order of released entries, and the requests of producers.
func (c *groupClient) sameReleasesAndRequests() {
	c.t.Helper()
	for _, key := range groupKeys {
		for _, g := range groupNames {
			c.send("XREADGROUP", "GROUP", g, "a", "CLAIM", "100000000", "STREAMS", key, ">")
		}
		for i := range 7 {
			c.send("XADD", key, "IDMP", "a", strconv.Itoa(i), "*", "f", "v")
			for size := 1; size <= 256; size *= 2 {
				c.send("XADD", key, "IDMPAUTO", "b", "*", "g", strconv.Itoa(i), "f", strings.Repeat("t", size))
			}
		}
	}
}

// Groups and producers come back from the AOF: from its increments, and from both kinds of base file.
func TestGroupsSurviveRestarts(t *testing.T) {
	for _, base := range []string{"none", "rdb", "commands"} {
		t.Run(base, func(t *testing.T) {
			t.Parallel()
			preamble := map[bool]string{true: "yes", false: "no"}[base == "rdb"]
			n := startNode(t, peer.StartKvorum, append([]string{"--appendonly", "yes", "--aof-use-rdb-preamble", preamble}, smallNodes...)...)
			c := newGroupClient(t, startNode(t, peer.StartKvorum, smallNodes...), n)
			c.random(500)
			if base == "commands" {
				c.ackDeleted()
			}
			if base != "none" {
				n.must(t, "BGREWRITEAOF")
				n.await(t, "aof_rewrite_in_progress", "0")
			}
			if err := n.Restart(); err != nil {
				t.Fatal(err, n.Log())
			}
			n.dial(t)
			n.await(t, "loading", "0")
			c.sameGroups("after a restart", n)
			c.sameReleasesAndRequests()
		})
	}
}

// ackDeleted acknowledges the pending entries that are no longer in their stream: as in Redis no command makes them again.
func (c *groupClient) ackDeleted() {
	for _, key := range groupKeys {
		for _, g := range groupNames {
			for _, p := range ask(c.t, c.to[0], "XPENDING", key, g, "-", "+", "10000").Elems {
				if id := string(p.Elems[0].Str); c.send("XRANGE", key, id, id) == "[]" {
					c.send("XACK", key, g, id)
				}
			}
		}
	}
}

// A replica that knows none of the options of trimming gets the same entries; for XNACK it is too old.
func TestTrimmingReachesOlderReplicas(t *testing.T) {
	t.Parallel()
	r := startNode(t, peer.StartOracle)
	if r.AtLeast("8.0.0") {
		t.Skip("needs a server without ACKED and XNACK: set REDIS_SERVER to a Redis before 8.0")
	}
	k := startNode(t, peer.StartKvorum)
	r.follow(t, k.port)
	for _, request := range []string{
		"XADD x 1 f v", "XADD x 2 f v", "XADD x 3 f v", "XADD x KEEPREF 4 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g a CLAIM 0 STREAMS x >",
		"XACK x g 1 3", "XADD x ACKED MAXLEN 0 5 f v", "XTRIM x MAXLEN 2 DELREF", "WAIT 1 60000",
	} {
		k.must(t, strings.Fields(request)...)
	}
	inStep(t, k, r)
	if have, want := timelessText(ask(t, r, "XINFO", "GROUPS", "x")), timelessText(ask(t, k, "XINFO", "GROUPS", "x")); have != want {
		t.Errorf("the replica has %s instead of %s", have, want)
	}
	k.must(t, "XNACK", "x", "g", "FAIL", "IDS", "1", "4")
	wait.For(t, "that the replica is too old", func() bool { return k.info(t, "slaves_too_old") != "" })
	awaitLog(t, k, "cannot replicate XNACK")
}
