package server_test

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/resp"
	"kvorum/server/servertest"
)

const (
	observerCapa = "capa eof capa psync2 capa observer"
	noSyncDelay  = "repl-diskless-sync-delay 0"
)

// observe attaches an observer that has loaded its snapshot. It names a version, as the tools do for the sake of Valkey.
func observe(t *testing.T, in *servertest.Instance) *rawReplica {
	t.Helper()
	r := dialReplica(t, in, "listening-port 7 "+observerCapa)
	fmt.Fprint(r.conn, "REPLCONF version 9.1.0\r\n")
	r.expect("-ERR")
	fmt.Fprint(r.conn, "PSYNC ? -1\r\n")
	if _, err := fmt.Sscanf(r.expect("+FULLRESYNC"), "+FULLRESYNC %s %d", &r.id, &r.at); err != nil {
		t.Fatal(err)
	}
	r.begin()
	r.payload()
	r.ack(int(r.at))
	return r
}

// readTo returns the stream from the follower's offset up to end.
func (r *rawReplica) readTo(end int64) string {
	r.t.Helper()
	b := make([]byte, end-r.at)
	if _, err := io.ReadFull(r.in, b); err != nil {
		r.t.Fatal(err)
	}
	r.at = end
	return string(b)
}

func TestObserverIsNoReplica(t *testing.T) {
	in := servertest.Start(t, noSyncDelay, "shutdown-timeout 1000", "repl-timeout 1000")
	c := in.Dial()
	wantInfo(t, c, map[string]string{"connected_observers": "0"})
	r := observe(t, in)
	fmt.Fprint(r.conn, "REPLCONF ACK 1000000 FACK 1000000\r\n")
	c.Want("+OK", "SET", "k0", "v0")
	r.wantValues(1, "v")
	wantInfo(t, c, map[string]string{"connected_observers": "1", "connected_slaves": "0", "slave0": ""})
	c.Send("ROLE")
	if len(c.Read().Elems[2].Elems) > 0 {
		t.Error("ROLE lists the observer")
	}
	c.Want(":0", "WAIT", "1", "1")
	c.Want("-ERR FAILOVER requires connected replicas.", "FAILOVER")
	c.Want("+OK", "CONFIG", "SET", "min-replicas-to-write", "1")
	c.Want("-NOREPLICAS Not enough good replicas to write.", "SET", "a", "1")
	c.Send("SHUTDOWN", "NOSAVE")
	in.AwaitEnd()
}

// The offsets that INFO shows, on a master and on its replica, are recovery points for a backup.
func TestOffsetOfInfoIsBetweenTransactions(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(freePort(t))
	master := servertest.Start(t, noSyncDelay, "io-threads 2", "bind 127.0.0.1", "port "+port)
	c := master.Dial()
	c.Want("+OK", "SET", "unrecorded", "1")
	r := observe(t, master)
	for range 20 {
		before := endOfStream(t, c)
		c.Do("INCR", "n")
		if stream := r.readTo(endOfStream(t, c)); r.at <= before || !strings.Contains(stream, "INCR") || c.Info("master_replid") != r.id {
			t.Fatalf("from %d to %d of %s: %q", before, r.at, c.Info("master_replid"), stream)
		}
	}
	checkOffsets(t, master, master, r)

	replica := servertest.Start(t, noSyncDelay, "replicaof 127.0.0.1 "+port)
	rc := replica.Dial()
	await(t, func() bool { return rc.Info("master_link_status") == "up" })
	checkOffsets(t, master, replica, observe(t, replica))
	wantInfo(t, rc, map[string]string{"connected_observers": "1", "connected_slaves": "0"})
}

// checkOffsets writes transactions and scripts to a master, and checks each offset that a server shows meanwhile against the
// stream of its observer.
func checkOffsets(t *testing.T, master, from *servertest.Instance, r *rawReplica) {
	t.Helper()
	const rounds, writers = 30, 2
	large := strings.Repeat("v", 100<<10) // more than a page of the backlog
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range writers {
		w, key := master.Dial(), strconv.Itoa(i)
		batch := command("MULTI") + command("SET", key, large) + command("INCR", "n") + command("EXEC") +
			command("EVAL", "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('DEL', KEYS[1])", "1", key, large)
		wg.Go(func() {
			if _, err := io.WriteString(w.Conn, strings.Repeat(batch, rounds)); err != nil {
				t.Error(err)
			}
		})
	}
	c := from.Dial()
	var parser resp.Parser
	var req resp.Request
	limits := resp.DefaultLimits()
	for begun, ended := 0, 0; ended < 2*rounds*writers; {
		for piece := []byte(r.readTo(endOfStream(t, c))); len(piece) > 0; {
			n, ok, _, err := parser.Next(piece, &req, &limits)
			if !ok || err != nil {
				t.Fatalf("offset %d is inside a command: %v", r.at, err)
			}
			switch string(req.Args[0]) {
			case "MULTI":
				begun++
			case "EXEC":
				ended++
			}
			piece = piece[n:]
		}
		if begun != ended {
			t.Fatalf("offset %d is inside a transaction", r.at)
		}
	}
}

func TestObserverContinuesAfterSeveralPromotions(t *testing.T) {
	in := servertest.Start(t, noSyncDelay)
	c := in.Dial()
	r := observe(t, in)
	for i := range 3 {
		c.Want("+OK", "SET", "k"+strconv.Itoa(i), "v"+strconv.Itoa(i))
		c.Want("+OK", "REPLICAOF", "127.0.0.1", newScripted(t).port())
		c.Want("+OK", "REPLICAOF", "NO", "ONE")
	}
	if _, err := io.Copy(io.Discard, r.in); err != nil && c.Info("connected_observers") != "0" {
		t.Fatalf("the observer stays connected under another ID: %v", err)
	}
	next := dialReplica(t, in, observerCapa)
	fmt.Fprintf(next.conn, "PSYNC %s %d\r\n", r.id, r.at+1)
	next.expect("+CONTINUE " + c.Info("master_replid"))
	next.wantValues(3, "v")
}

// A restarted master keeps messages out of its stream until a replica comes.
func TestObserverBringsNoMessagesIntoTheStream(t *testing.T) {
	dir := "dir " + t.TempDir()
	first := servertest.Start(t, noSyncDelay, dir)
	observe(t, first)
	first.Dial().Want("+OK", "SET", "a", "1")
	first.Dial().Send("SHUTDOWN", "SAVE")
	first.AwaitEnd()

	in := servertest.Start(t, noSyncDelay, dir)
	c, r := in.Dial(), observe(t, in)
	relays := func() bool {
		c.Want(":0", "PUBLISH", "news", "1")
		return strings.Contains(r.readTo(endOfStream(t, c)), "news")
	}
	if relays() {
		t.Error("the stream has a message although there is no replica")
	}
	askFull(t, in, true)
	if !relays() {
		t.Error("the stream lacks a message although there is a replica")
	}
}

// CLUSTER SETSLOT is in the stream if there are replicas and all of them understand it, whatever observers understand.
func TestObserverHasNoSayAboutMigratingSlots(t *testing.T) {
	t.Parallel()
	m, silent := newScripted(t), newScripted(t).port()
	in := startNodeIn(t, t.TempDir(), "myself,slave "+otherID+" 0 0 1 connected", m.port()+"@"+silent+" master - 0 0 1 connected 0-16383", noSyncDelay)
	c := in.Dial()
	m.giveAll(0)
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	c.Want("+OK", "CLUSTER", "FAILOVER", "TAKEOVER")
	await(t, func() bool { return c.Do("SET", "k", "v") == "+OK" })
	r := observe(t, in)
	reported := func(slot string) bool {
		c.Want("+OK", "CLUSTER", "SETSLOT", slot, "MIGRATING", otherID)
		return strings.Contains(r.readTo(endOfStream(t, c)), command("CLUSTER", "SETSLOT", slot, "MIGRATING", otherID))
	}
	if reported("1") {
		t.Error("an observer has caused CLUSTER SETSLOT")
	}
	replica := dialReplica(t, in, "capa psync2 capa kvorum")
	fmt.Fprint(replica.conn, "REPLCONF version 9.1.0\r\n")
	replica.expect("-ERR")
	fmt.Fprintf(replica.conn, "PSYNC %s %d\r\n", r.id, r.at+1)
	replica.expect("+CONTINUE")
	if !reported("2") {
		t.Error("an observer has suppressed CLUSTER SETSLOT")
	}
}

// Valkey 9 gets hashes with TTLs on fields in its own RDB format. An observer that names this version gets kvorum's.
func TestObserverGetsTheOwnFormat(t *testing.T) {
	in := servertest.Start(t, noSyncDelay)
	c := in.Dial()
	c.Want(":1", "HSET", "h", "f", "v")
	c.Do("HEXPIRE", "h", "1000", "FIELDS", "1", "f")
	r := dialReplica(t, in, observerCapa)
	fmt.Fprint(r.conn, "REPLCONF version 9.1.0\r\n")
	r.expect("-ERR")
	fmt.Fprint(r.conn, "PSYNC ? -1\r\n")
	r.expect("+FULLRESYNC")
	r.begin()
	if head := string(r.payload()[:9]); !strings.HasPrefix(head, "REDIS") {
		t.Error(head)
	}
}
