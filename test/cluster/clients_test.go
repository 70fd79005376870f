package cluster

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/resp"
	"kvorum/test/peer"
)

const tag = "{06S}" // keys with this tag are in slot 0

// beforeTheMove are requests whose replies both servers must word alike. ID is that of the node.
var beforeTheMove = []string{
	"CLUSTER KEYSLOT {06S}", "SET {06S}a 1", "MGET {06S}a {06S}b", "MGET {06S}a x", "GET foo", "SELECT 0", "SELECT 1", "SWAPDB 0 1", "MOVE a 1",
	"COPY {06S}a {06S}c DB 1", "REPLICAOF NO ONE", "FAILOVER", "READONLY", "READWRITE", "ASKING", "CLUSTER ADDSLOTS 0", "CLUSTER ADDSLOTS 99999", "CLUSTER ADDSLOTS 1 1",
	"CLUSTER DELSLOTSRANGE 5 3", "CLUSTER SETSLOT 0 NODE abc", "CLUSTER SETSLOT 0 MIGRATING abc", "CLUSTER SETSLOT 0 FOO", "CLUSTER SETSLOT 99999 STABLE", "CLUSTER COUNTKEYSINSLOT 0",
	"CLUSTER COUNTKEYSINSLOT -1", "CLUSTER GETKEYSINSLOT 0 10", "CLUSTER GETKEYSINSLOT 0 -1", "CLUSTER FORGET ID", "CLUSTER FORGET abc", "CLUSTER REPLICATE ID", "CLUSTER REPLICATE abc", "CLUSTER FAILOVER",
	"CLUSTER FAILOVER NOW", "CLUSTER RESET", "CLUSTER RESET NOW", "CLUSTER FLUSHSLOTS", "CLUSTER MEET nohost 1", "CLUSTER MEET 127.0.0.1 x", "CLUSTER MEET 127.0.0.1 1 x", "CLUSTER SET-CONFIG-EPOCH 3",
	"CLUSTER SET-CONFIG-EPOCH -3", "CLUSTER COUNT-FAILURE-REPORTS ID", "CLUSTER REPLICAS ID", "CLUSTER SLAVES abc", "CLUSTER BUMPEPOCH x", "CLUSTER SAVECONFIG",
	"MULTI", "SET {06S}a 2", "GET foo", "EXEC", "MULTI", "SET {06S}a 2", "GET {06S}a", "EXEC", "SORT {06S}a BY x*", "SORT {06S}a GET x*",
	"EVAL return(redis.call('get',KEYS[1])) 1 {06S}a", "EVAL return(redis.call('get','foo')) 0", "EVAL return(1) 2 {06S}a x", "DEL {06S}a",
}

// beforeTheMoveWith returns beforeTheMove without the requests that fail with other texts if oracle is Redis 8 or Valkey 9.
func beforeTheMoveWith(oracle *Node) []string {
	var reworded []string
	if oracle.IsNewer() {
		reworded = append(reworded, "COPY {06S}a {06S}c DB 1", "SORT {06S}a BY x*", "SORT {06S}a GET x*")
	}
	if oracle.IsValkey9() {
		reworded = append(reworded, "SELECT 1", "EVAL return(redis.call('get','foo')) 0")
	}
	return slices.DeleteFunc(slices.Clone(beforeTheMove), func(line string) bool { return slices.Contains(reworded, line) })
}

// Clients learn of a slot that moves in the same words from kvorum and from a real node: those that send
// a request, those that wait for a key, and those that listen to a sharded channel.
//
//kvorum:also peers-long
func TestClientsFollowASlot(t *testing.T) {
	t.Parallel()
	transcripts := map[string]string{}
	for _, kind := range "rk" {
		c := Start(t, string(kind)+"r"+"r", "")
		from, to := c.Masters[0], c.Masters[1]
		replace := strings.NewReplacer(strconv.Itoa(from.Port), "FROM", strconv.Itoa(to.Port), "TO", strconv.Itoa(c.Masters[2].Port), "THIRD", from.ID, "ID",
			"Invalid TCP ", "Invalid ") // Redis 7.2 leaves the word out
		var text strings.Builder
		say := func(v resp.Value) { text.WriteString(replace.Replace(v.Text()) + "\n") }
		do := func(conn *peer.Conn, words ...string) {
			t.Helper()
			v, err := conn.Do(words...)
			if err != nil {
				t.Fatal(words, err)
			}
			say(v)
		}
		dial := func() *peer.Conn {
			conn, err := from.Dial()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(conn.Close)
			return conn
		}
		reads := func(conn *peer.Conn) {
			t.Helper()
			raw, err := conn.Reply()
			if err != nil {
				t.Fatal(err)
			}
			v, err := peer.Parse(raw)
			if err != nil {
				t.Fatal(err)
			}
			say(v)
		}
		asks, waits, listens := dial(), dial(), dial()
		for _, line := range beforeTheMoveWith(to) {
			words := strings.Fields(strings.ReplaceAll(line, "ID", from.ID))
			text.WriteString("> " + line + "\n")
			do(asks, words...)
		}
		do(listens, "SSUBSCRIBE", tag+"channel")
		if err := waits.Send(resp.AppendCommandStrings(nil, "BLPOP", tag+"list", "0")); err != nil {
			t.Fatal(err)
		}
		c.Until("that a client waits", func() bool { return strings.Contains(from.Ask("INFO", "clients"), "blocked_clients:1") })
		s := "0"
		to.Must("CLUSTER", "SETSLOT", s, "IMPORTING", from.ID)
		from.Must("SET", tag+"here", "1")
		from.Must("CLUSTER", "SETSLOT", s, "MIGRATING", to.ID)
		for _, line := range []string{"GET " + tag + "here", "GET " + tag + "gone", "MGET " + tag + "here " + tag + "gone", "MGET " + tag + "x " + tag + "y", "DEL " + tag + "here"} {
			text.WriteString("> " + line + "\n")
			do(asks, strings.Fields(line)...)
		}
		to.Must("CLUSTER", "SETSLOT", s, "NODE", to.ID)
		from.Must("CLUSTER", "SETSLOT", s, "NODE", to.ID)
		reads(waits)
		reads(listens)
		do(asks, "GET", tag+"here")
		do(asks, "SSUBSCRIBE", tag+"channel")
		transcripts[string(kind)] = text.String()
	}
	if transcripts["k"] != transcripts["r"] {
		have, want := strings.Split(transcripts["k"], "\n"), strings.Split(transcripts["r"], "\n")
		last := ""
		for i := range min(len(have), len(want)) {
			if strings.HasPrefix(want[i], "> ") {
				last = want[i]
			}
			if have[i] != want[i] {
				t.Errorf("%s\nhave %s\nwant %s", last, have[i], want[i])
			}
		}
	}
}
