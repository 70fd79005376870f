package quorum

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/certs/certstest"
	"kvorum/client"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/rules/quorum"
	"kvorum/test/peer"
)

// Members must reach each other whatever keeps clients out.

// With replica-serve-stale-data no, the members that have left their master refuse clients and serve the candidate.
func TestCandidateCopiesFromStaleReplicas(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--replica-serve-stale-data", "no")
	master := g[0]
	master.want("SET k 1", "OK")
	master.must(master.Kill())
	for _, replica := range g[1:] {
		replica.await("PING", "-MASTERDOWN") // first: a GET before the link is down would wait for the dead master to commit it
		replica.want("GET k", "-MASTERDOWN")
		replica.want("PSYNC ? -1", "-MASTERDOWN")
	}

	// The master starts without data, and cannot be elected while one replica is paused.
	master.must(g[2].Pause())
	master.must(master.StartAgain())
	reader := master.send("GET k")
	master.want("PING", "PONG")
	master.want("CONFIG SET min-sync-timeout 100", "OK")
	reader.want("-NOREPLICAS")
	master.want("CONFIG SET min-sync-timeout 600000", "OK")

	master.must(g[2].Resume())
	master.await("GET k", "1")
	g.awaitWhole().want("SET k 2", "OK")
}

// awaitInfo waits until a field of INFO contains a text.
func (m *member) awaitInfo(field, part string) {
	m.t.Helper()
	wait.For(m.t, field+" contains "+part, func() bool { return strings.Contains(client.ParseInfo(m.ask("INFO everything"))[field], part) }, m.explain)
}

// The first master has no masterauth. It holds an election after a restart, and follows its successor.
func TestMemberWithoutMasterauthUsesItsOwnPassword(t *testing.T) {
	t.Parallel()
	args := slices.Concat(longTimeout, []string{"--requirepass", "secret"})
	first := startMember(t, nil, "127.0.0.1", true, args...)
	args = slices.Concat(args, first.asMaster(), []string{"--masterauth", "secret"})
	g := group{first, startMember(t, nil, "127.0.0.1", true, args...), startMember(t, nil, "127.0.0.1", true, args...)}
	g.awaitWhole().want("SET k 1", "OK")

	first.must(first.Kill())
	first.must(first.StartAgain())
	g.awaitWhole().want("GET k", "1")

	g[1].lead()
	g.awaitWhole().want("SET k 2", "OK")
	first.await("GET k", "2")
}

func TestOwnPasswordIsSentOnlyOnDemand(t *testing.T) {
	t.Parallel()
	master := startMember(t, nil, "127.0.0.1", true, longTimeout...)
	replica := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, master.asMaster(), []string{"--requirepass", "secret"})...)
	group{master, replica}.awaitWhole().want("SET k 1", "OK")
	if stats := master.ask("INFO commandstats"); strings.Contains(stats, "cmdstat_auth") {
		t.Errorf("a master without a password has got AUTH:\n%s", stats)
	}
}

func TestRefusedPasswordNamesMasterauth(t *testing.T) {
	t.Parallel()
	master := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, []string{"--requirepass", "other"})...)
	master.want("ACL SETUSER repl on >word +ping +replconf +psync", "OK")
	replica := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, master.asMaster(), []string{"--requirepass", "secret"})...)
	replica.awaitInfo("sync_promise_reason", "masterauth and masteruser")
	replica.awaitInfo("master_sync_last_error", "set masterauth")
	replica.want("CONFIG SET masteruser repl masterauth word", "OK")
	replica.awaitInfo("master_link_status", "up")
}

const errMaxClients = "-ERR max number of clients reached"

// do sends a request, and returns the reply as text.
func (c conn) do(request string) string {
	v, err := c.Do(strings.Fields(request)...)
	if err != nil {
		c.t.Fatal(err)
	}
	return text(v)
}

// await repeats a request until its reply contains a text.
func (c conn) await(request, part string, explain func()) {
	c.t.Helper()
	wait.For(c.t, request+" gives "+part, func() bool { return strings.Contains(c.do(request), part) }, explain)
}

// fill leaves a server no capacity for clients, and closes all its connections but the one that it returns.
func (m *member) fill() conn {
	admin := m.send("CONFIG SET maxclients 1").want("OK")
	admin.do("CLIENT KILL TYPE normal")
	return admin
}

// connect returns a TCP connection that has sent nothing.
func (m *member) connect() net.Conn {
	c, err := net.Dial("tcp", m.address())
	m.must(err)
	m.t.Cleanup(func() { c.Close() })
	m.must(c.SetDeadline(time.Now().Add(time.Minute)))
	return c
}

// The replicas are at maxclients, and silent clients keep coming. The master restarts without data: it needs votes and a copy.
// Then a replica takes over, which all others must be able to follow.
func TestElectionsWorkAtMaxclients(t *testing.T) {
	t.Parallel()
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprint("tls=", secure), func(t *testing.T) {
			t.Parallel()
			var g group
			ca := certstest.New(t)
			for range 3 {
				port := peer.ReservePort(t)
				args := slices.Concat(longTimeout, []string{"--requirepass", "secret", "--masterauth", "secret", "--port", strconv.Itoa(port)})
				if secure {
					args = append(args, peer.SecureArgs(ca, port)...)
				}
				if len(g) > 0 {
					args = append(args, g[0].asMaster()...)
				}
				m := startMember(t, nil, "127.0.0.1", true, args...)
				m.port = port
				g = append(g, m)
			}
			master := g.awaitWhole()
			master.want("SET k 1", "OK")
			master.must(master.Kill())
			successor, other := g[1].fill(), g[2].fill()
			for range 50 {
				g[1].connect()
				g[2].connect()
			}

			master.must(master.StartAgain())
			master.await("GET k", "1")
			successor.await("INFO replication", "sync_promise:holds", g.explain)
			other.await("INFO replication", "sync_promise:holds", g.explain)

			former := master.fill()
			successor.await("REPLICAOF NO ONE", "OK", g.explain)
			successor.await("SET k 2", "OK", g.explain)
			other.await("GET k", "2", g.explain)
			former.await("INFO replication", "master_link_status:up", g.explain)
		})
	}
}

func TestMembersPassMaxclients(t *testing.T) {
	t.Parallel()
	m := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, []string{"--requirepass", "secret"})...)
	m.awaitInfo("sync_members", "1")
	file, err := os.ReadFile(filepath.Join(m.dir, fmt.Sprintf("syncgroup-%d.json", m.port)))
	m.must(err)
	state, err := quorum.ParseState(file)
	m.must(err)
	greeting := func(name string) []byte { return resp.AppendCommandStrings(nil, "REPLCONF", "MEMBER", name) }
	admin := m.fill()

	others := [][]byte{nil, []byte("AUTH secret\r\nPING\r\n"), greeting(strings.Repeat("x", len(state.Group.Name))), greeting(state.Group.Name)[:20]}
	for _, input := range others {
		c := m.connect()
		_, _ = c.Write(input)        // on a slow machine the server may have closed the connection already
		output, err := io.ReadAll(c) // ends with EOF or with a reset
		if string(output) != errMaxClients+"\r\n" || os.IsTimeout(err) {
			t.Errorf("after %q a client has got %q, and then %v", input, output, err)
		}
	}
	admin.await("INFO stats", fmt.Sprintf("rejected_connections:%d\r", len(others)), m.explain)

	// enter returns the connection of a member, nil if it was refused.
	enter := func() *client.Conn {
		c := client.New(m.connect(), time.Minute)
		_ = c.Send(greeting(state.Group.Name)) // as above
		if line, _ := c.Line(); string(line) != "+OK" {
			return nil
		}
		return c
	}
	var last *client.Conn
	entered := func() bool { last = enter(); return last != nil }
	for range 32 {
		wait.For(t, "a member enters", entered, m.explain)
	}
	if reply, err := last.Do("PING"); !strings.HasPrefix(text(reply), "-NOAUTH") {
		t.Errorf("without AUTH a member has got %q, %v", text(reply), err)
	}
	if enter() != nil {
		t.Error("the reserve has no bound")
	}
	wait.For(t, "a Sentinel has a place apart from the members'", func() bool {
		c := client.New(m.connect(), time.Minute)
		_ = c.Send([]byte("AUTH secret\r\nCLIENT SETNAME sentinel-1-cmd\r\n")) // as above
		line, _ := c.Line()
		return string(line) == "+OK"
	}, m.explain)
	last.Close()
	wait.For(t, "a closed connection makes room", entered, m.explain)
}

// tryToManage runs kvorum cluster, which must fail and say a text.
func tryToManage(t *testing.T, said string, args ...string) {
	t.Helper()
	out, err := exec.Command(peer.Binary(t), append([]string{"cluster"}, args...)...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), said) {
		t.Fatalf("kvorum cluster %s must fail with %q, and ends with %v:\n%s", args[0], said, err, out)
	}
}

const loadLibrary = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"

// A new master gets the cluster's functions without replicas, and slots only with them.
func TestAddedMasterGetsSlotsOnlyWithReplicas(t *testing.T) {
	t.Parallel()
	old, added := startNodes(t, 2), startNodes(t, 2)
	formCluster(old)
	from, to := old.awaitWhole(), added[0]
	if reply := ask(from.Server, "FUNCTION", "LOAD", loadLibrary); reply != "lib" {
		t.Fatal(reply)
	}
	from.want("SET {b}x 1", "OK")

	manage(t, "add-node", to.address(), from.address())
	to.want("FUNCTION LIST", "library_name lib")
	to.want("DBSIZE", "0")
	to.want("GET {b}x", "-MOVED")
	to.want("FCALL one 0", "-NOREPLICAS")

	const step = "kvorum cluster add-node --replica"
	if reply := to.ask("CLUSTER SETSLOT " + movedSlot + " IMPORTING " + from.id()); !strings.HasPrefix(reply, "-NOREPLICAS") || !strings.Contains(reply, step) {
		t.Fatal(reply)
	}
	reshard := []string{"reshard", from.address(), "--cluster-from", from.id(), "--cluster-to", to.id(), "--cluster-slots", "4000", "--cluster-yes"}
	tryToManage(t, step, reshard...)
	if moves := to.ask("CLUSTER GETSLOTMIGRATIONS"); moves != "" {
		t.Errorf("the target has begun to import: %s", moves)
	}

	manage(t, "add-node", added[1].address(), from.address(), "--cluster-slave", "--cluster-master-id", to.id())
	added.awaitWhole()
	manage(t, reshard...)
	to.await("FCALL one 1 {b}x", "1")
	to.want("GET {b}x", "1")
}

func TestKeylessCommandsNeedReplicasOnceThereAreSlotsOrMembers(t *testing.T) {
	t.Parallel()
	alone := startNodes(t, 1)[0]
	alone.want("CONFIG SET min-sync-timeout 100", "OK")
	alone.await("FUNCTION FLUSH", "OK")
	alone.send("FLUSHALL", "CLUSTER ADDSLOTS 0", "FLUSHALL").want("OK", "OK", "-NOREPLICAS")

	g := startNodes(t, 2)
	g[1].meet(g[0])
	g[1].await("CLUSTER REPLICATE "+g[0].id(), "OK")
	master := g.awaitWhole()
	master.must(g[1].Kill())
	master.want("CONFIG SET min-sync-timeout 100", "OK")
	if reply := master.ask("FUNCTION FLUSH"); !strings.HasPrefix(reply, "-UNCONFIRMED") && !strings.HasPrefix(reply, "-NOREPLICAS") {
		t.Errorf("a master without its replica replies %q", reply)
	}
}

// The only replica of a shard is replaced: first the new one comes, then the old one may go.
func TestReplicaIsDeletedOnlyIfItsShardCanSpareIt(t *testing.T) {
	t.Parallel()
	g, spare := startNodes(t, 2), startNodes(t, 2)
	formCluster(g)
	master, old := g.awaitWhole(), g[1]
	master.want("SET k 1", "OK")
	tryToManage(t, "First add a replica", "del-node", master.address(), old.id())
	master.want("SET k 2", "OK")

	for _, m := range spare {
		manage(t, "add-node", m.address(), master.address(), "--replica", "--master-id", master.id())
	}
	slices.Concat(g, spare).awaitWhole()
	manage(t, "del-node", master.address(), old.id())
	if members := master.info()["sync_members"]; members != "3" {
		t.Fatalf("after del-node the group has %s members", members)
	}

	// A member that is away is no substitute for one that works, and can be deleted itself.
	downID := spare[1].id()
	master.must(spare[1].Kill())
	wait.For(t, "the member is away", func() bool { return strings.Contains(master.ask("INFO replication"), "state=away") }, master.explain)
	tryToManage(t, "First add a replica", "del-node", master.address(), spare[0].id())
	manage(t, "del-node", master.address(), downID)
	if members := master.info()["sync_members"]; members != "2" {
		t.Fatalf("after del-node of a node that is down the group has %s members", members)
	}
	master.want("SET k 3", "OK")
}

// The replicas of a drained master leave its group, and count for the master that they get.
func TestReplicasOfADeletedMasterJoinAnotherGroup(t *testing.T) {
	t.Parallel()
	for _, migration := range []string{"no", "yes"} { // with yes a master that loses its last slot becomes a replica by itself
		t.Run("replica-migration="+migration, func(t *testing.T) {
			t.Parallel()
			drained, kept := startNodes(t, 3), startNodes(t, 2)
			all := slices.Concat(drained, kept)
			for _, m := range all {
				m.want("CONFIG SET cluster-allow-replica-migration "+migration, "OK")
			}
			formCluster(drained, kept)
			gone, master := drained.awaitWhole(), kept.awaitWhole()
			gone.want("SET {b}x 1", "OK")
			manage(t, "drain", master.address(), gone.id())
			all.awaitAgreement()
			manage(t, "del-node", master.address(), gone.id())

			rest := all.without(gone)
			if rest.awaitWhole() != master {
				t.Fatal("the master has changed")
			}
			master.want("SET {b}y 2", "OK")
			master.must(master.Kill())
			drained[1].takeOver()
			drained[1].await("MGET {b}x {b}y", "1 2")
		})
	}
}
