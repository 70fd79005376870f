package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/resp"
	"kvorum/server/servertest"
)

// The aux fields by which servers name themselves in a snapshot.
const (
	byValkey = "\xfa\x09redis-ver\x057.2.4\xfa\x0avalkey-ver\x059.1.0"
	byStack  = "\xfa\x09redis-ver\x057.4.2"
	byRedis8 = "\xfa\x09redis-ver\x058.8.0"
	byKvorum = "\xfa\x09redis-ver\x057.2.4"
)

// streamOf returns commands, whose words have no spaces, and then a write of the key "end".
func streamOf(lines ...string) (stream []byte) {
	for _, line := range append(lines, "SET end 1") {
		stream = resp.AppendCommandStrings(stream, strings.Fields(line)...)
	}
	return stream
}

// replicaOf returns a replica that has executed the commands of a master.
func replicaOf(t *testing.T, master string, lines ...string) (*servertest.Instance, *servertest.Conn) {
	m := newScripted(t)
	s := servertest.Start(t, "replicaof 127.0.0.1 "+m.port())
	m.shakeHands()
	payload := payloadWith(master)
	m.answer("PSYNC ? -1", fmt.Sprintf("+FULLRESYNC %s 0\r\n$%d\r\n%s%s", masterReplID, len(payload), payload, streamOf(lines...)))
	c := s.Dial()
	await(t, func() bool { return c.Do("EXISTS", "end") == ":1" })
	return s, c
}

// valkeyWrites has documents, commands, and what Valkey 9.1 with valkey-json makes of them.
var valkeyWrites = [][3]string{
	{`{"a":1}`, `JSON.DEL KEY $.a`, `{}`},
	{`[1]`, `JSON.FORGET KEY $[0]`, `[]`},
	{`[{"s":"x"},{"s":"y"},{"t":1}]`, `JSON.DEL KEY $[?(@.s!="x")]`, `[{"s":"x"},{"t":1}]`},
	{`{"s":"secret","b":true}`, `JSON.CLEAR KEY $.*`, `{"s":"","b":false}`},
	{`[1,2,3,4]`, `JSON.ARRTRIM KEY $ -2 10`, `[1,2,3,4]`},
	{`[1,2,3,4]`, `JSON.ARRTRIM KEY $ 0 -1`, `[]`},
	{`[1,2,3]`, `JSON.DEL KEY $[-5,2]`, `[1,2]`},
	{`[]`, `JSON.ARRINSERT KEY $ -1 7`, `[7]`},
	{`[2.5]`, `JSON.NUMMULTBY KEY $[0] 2`, `[5]`},
	{`[1]`, `JSON.SET KEY $[?(@>5)] 0`, `[1]`},
	{`[{"o":null},{"o":1}]`, `JSON.DEL KEY $[?(@.o==null)]`, `[{"o":1}]`},
	{`{"@type":1}`, `JSON.SET KEY $.@type 2`, `{"@type":2}`},
	{`{}`, `JSON.SET KEY .größe 2`, `{"größe":2}`},
}

func TestJSONWritesOfValkeyKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	lines := []string{"JSON.SET ttl $ 1", "PEXPIREAT ttl 33177117420123", "JSON.SET ttl $ 2"}
	for i, w := range valkeyWrites {
		lines = append(lines, fmt.Sprint("JSON.SET ", i, " $ ", w[0]), strings.Replace(w[1], "KEY", fmt.Sprint(i), 1))
	}
	_, c := replicaOf(t, byValkey, lines...)
	for i, w := range valkeyWrites {
		if have := c.Str("JSON.GET", fmt.Sprint(i)); have != w[2] {
			t.Errorf("%s makes %s of %s, want %s", w[1], have, w[0], w[2])
		}
	}
	c.Want(":-1", "TTL", "ttl")
	wantInfo(t, c, map[string]string{"uncertain_writes": "0"})
}

func TestEmptiedDocumentIsDeletedOnlyIfTheMasterDoesSo(t *testing.T) {
	t.Parallel()
	for master, want := range map[string][2]string{byRedis8: {":0", "0"}, byStack: {":1", "0"}, byKvorum: {":1", "1"}} {
		_, c := replicaOf(t, master, `JSON.SET k $ {"a":1}`, "JSON.DEL k $.a")
		c.Want(want[0], "EXISTS", "k")
		wantInfo(t, c, map[string]string{"uncertain_writes": want[1]})
	}
}

func TestUncertainJSONWritesAreReported(t *testing.T) {
	t.Parallel()
	lines := []string{"JSON.SET k $[*].new 1", "JSON.NUMINCRBY k $[0,0].n 1", "JSON.DEL k $[0][?(@.n==9)]", "JSON.MSET k $[0].n 1 k $[0].n 2",
		`JSON.SET k $[0]["text/html"] 1`, `JSON.SET k $[0]["n~w"] 1`, "JSON.SET k $[0]['a\x00b'] 1"}
	s, c := replicaOf(t, byValkey, append([]string{`JSON.SET k $ [{"n":1}]`}, lines...)...)
	wantInfo(t, c, map[string]string{"uncertain_writes": fmt.Sprint(len(lines))})
	awaitLog(t, s.Log.String, `The JSON document "k" may differ`)
}

// The AOF of a promoted replica begins in the dialect of its old master, and goes on with commands of its own clients.
func TestOwnJSONWritesAfterThoseOfValkeyKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	_, c := replicaOf(t, byValkey)
	c.Want("+OK", "REPLICAOF", "NO", "ONE")
	c.Want("+OK", "CONFIG", "SET", "appendonly", "yes")
	await(t, func() bool { return c.Info("aof_rewrite_in_progress") == "0" && c.Info("aof_rewrite_scheduled") == "0" })
	for i, w := range valkeyWrites {
		key := fmt.Sprint(i)
		c.Do("JSON.SET", key, "$", "0")
		c.Do("PEXPIREAT", key, "33177117420123")
		c.Do("JSON.SET", key, "$", w[0])
		c.Do(strings.Fields(strings.Replace(w[1], "KEY", key, 1))...)
	}
	digest := c.Do("DEBUG", "DIGEST")
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(digest, "DEBUG", "DIGEST")
	wantInfo(t, c, map[string]string{"uncertain_writes": "0"})
}

func TestValkeyThatContinuesAStreamBringsItsDialect(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	c := servertest.Start(t, "replicaof 127.0.0.1 "+m.port()).Dial()
	m.resync(payloadWith(byKvorum))
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	c.Want(":1", "CLIENT", "KILL", "TYPE", "master")
	m.accept()
	for _, request := range []string{"PING", "REPLCONF listening-port", "REPLCONF capa", "REPLCONF version"} {
		m.answer(request, "+OK\r\n")
	}
	m.answer("PSYNC", "+CONTINUE\r\n"+string(streamOf("JSON.SET k $ true", "JSON.CLEAR k")))
	await(t, func() bool { return c.Do("EXISTS", "end") == ":1" })
	c.Want(`"false"`, "JSON.GET", "k")
}

func TestHelloListsModulesFromTheAnnouncedVersionOn(t *testing.T) {
	c := servertest.Start(t).Dial()
	for version, want := range map[string]bool{"7.2.4": false, "8.0.0": true} {
		c.Want("+OK", "CONFIG", "SET", "announce-version", version)
		if hello := c.Do("HELLO"); strings.Contains(hello, `"ReJSON"`) != want || strings.Contains(hello, `"bf"`) != want {
			t.Errorf("%s: %s", version, hello)
		}
	}
}

func TestCompatibleWithWarnsOfKeysThatExist(t *testing.T) {
	s := servertest.Start(t)
	c := s.Dial()
	c.Want("+OK", "JSON.SET", "k", "$", "1")
	c.Want("+OK", "CONFIG", "SET", "compatible-with", "7.0")
	awaitLog(t, s.Log.String, "compatible-with does not convert")
}

func TestJSONWriteWithTooManyMatchesForMaxmemory(t *testing.T) {
	t.Parallel()
	c := servertest.Start(t, "maxmemory 100mb").Dial()
	c.Want("+OK", "JSON.SET", "k", "$", "["+strings.Repeat("1,", 200_000)+"1]")
	if reply := c.Do("JSON.NUMINCRBY", "k", "$[*]", "1"); !strings.HasPrefix(reply, "-OOM the path") {
		t.Errorf("%.80s", reply)
	}
}

// Redis propagates the header of CF.LOADCHUNK, and not the data after it.
func TestCuckooFilterThatRedisHasLoadedIsUncertain(t *testing.T) {
	t.Parallel()
	source := servertest.Start(t).Dial()
	source.Want(":1", "CF.ADD", "f", "item")
	header := source.Str("EVAL", "return redis.call('CF.SCANDUMP', 'f', 0)[2]", "0")
	for master, want := range map[string]string{byRedis8: "1", byKvorum: "0"} {
		_, c := replicaOf(t, master, "CF.LOADCHUNK f 1 "+header)
		c.Want(":1", "EXISTS", "f")
		wantInfo(t, c, map[string]string{"uncertain_writes": want})
	}
}

func TestWritesThatValkeyLacksAreFedAsDocumentsOnceItFollows(t *testing.T) {
	dir := t.TempDir()
	s := servertest.Start(t, "dir "+dir, "appendonly yes", "appendfsync always", "repl-diskless-sync-delay 0")
	c := s.Dial()
	logged := func() string {
		files, _ := filepath.Glob(filepath.Join(dir, "appendonlydir", "*.incr.aof"))
		text, _ := os.ReadFile(files[0])
		return string(text)
	}
	c.Want("+OK", "JSON.SET", "k", "$", `{"n":2}`)
	c.Want("+OK", "JSON.MERGE", "k", "$", `{"a":1}`)
	before := logged()
	if !strings.Contains(before, "JSON.MERGE") {
		t.Errorf("without Valkey: %q", before)
	}
	tool := s.Dial()
	tool.Do("REPLCONF", "version", "9.1.0")
	c.Want("+OK", "JSON.MERGE", "k", "$", `{"a":2}`)
	before = logged()
	if strings.Count(before, "JSON.MERGE") != 2 {
		t.Errorf("a client that only names a version counts as Valkey: %q", before)
	}
	askAsValkey(s, "?", "-1")
	lines := []string{`JSON.MERGE k $ {"b":1}`, "JSON.NUMPOWBY k $.n 3", "JSON.SET k $.c [0.5] FPHA FP16", "JSON.MSET k $.a 5 k $.x.y 1", "JSON.SET k $.* 0"}
	for _, line := range lines {
		c.Do(strings.Fields(line)...)
	}
	if fed := logged()[len(before):]; strings.Count(fed, "JSON.SET\r\n$1\r\nk\r\n$1\r\n$\r\n") != len(lines) || strings.Count(fed, "JSON.") != len(lines) || !strings.Contains(fed, `"n":8`) {
		t.Errorf("with Valkey: %q", fed)
	}
}

// askAsValkey connects a replica, and returns the first word of the answer to its PSYNC.
func askAsValkey(s *servertest.Instance, id, offset string) string {
	c := s.Dial()
	c.Want("+OK", "REPLCONF", "capa", "eof", "capa", "psync2")
	c.Do("REPLCONF", "version", "9.1.0")
	return strings.Fields(c.Do("PSYNC", id, offset))[0]
}

func TestValkeyGetsNoJSONWritesFromItsAbsence(t *testing.T) {
	s := servertest.Start(t, "repl-diskless-sync-delay 0")
	c := s.Dial()
	askAsValkey(s, "?", "-1")
	leave := func() (id, offset string) {
		c.Do("CLIENT", "KILL", "TYPE", "replica")
		awaitInfo(t, c, "connected_slaves", "0")
		return c.Info("master_replid"), fmt.Sprint(atoi(t, c.Info("master_repl_offset")) + 1)
	}
	c.Want("+OK", "JSON.SET", "k", "$", "{}")
	id, offset := leave()
	c.Want("+OK", "SET", "other", "1")
	if answer := askAsValkey(s, id, offset); answer != "+CONTINUE" {
		t.Errorf("after a SET: %s", answer)
	}
	id, offset = leave()
	c.Want("+OK", "JSON.MERGE", "k", "$", `{"a":1}`)
	for replica := range 2 {
		if answer := askAsValkey(s, id, offset); answer != "+FULLRESYNC" {
			t.Errorf("replica %d after a JSON.MERGE: %s", replica, answer)
		}
	}
}

func TestValkeyJoinsNoSnapshotFromBeforeAJSONWrite(t *testing.T) {
	s := servertest.Start(t, "repl-diskless-sync-delay 0", "rdb-key-save-delay 100000000")
	c, other, valkey := s.Dial(), s.Dial(), s.Dial()
	c.Want("+OK", "JSON.SET", "k", "$", "{}")
	other.Want("+OK", "REPLCONF", "capa", "eof", "capa", "psync2")
	other.Do("PSYNC", "?", "-1")
	c.Want("+OK", "JSON.MERGE", "k", "$", `{"a":1}`)
	valkey.Want("+OK", "REPLCONF", "capa", "eof", "capa", "psync2")
	valkey.Do("REPLCONF", "version", "9.1.0")
	valkey.Send("PSYNC", "?", "-1")
	awaitLog(t, s.Log.String, "Waiting for next BGSAVE")
}

// A script feeds its writes when it ends. So a JSON write that the first Valkey has found may lie just behind the end of the stream.
func TestValkeyContinuesNoStreamAtTheOffsetOfAnUnsuitedWrite(t *testing.T) {
	s := servertest.Start(t, "repl-diskless-sync-delay 0", "repl-ping-replica-period 3600")
	c := s.Dial()
	askAsValkey(s, "?", "-1")
	c.Do("CLIENT", "KILL", "TYPE", "replica")
	awaitInfo(t, c, "connected_slaves", "0")
	c.Want("+OK", "JSON.SET", "k", "$", "{}")
	askAsValkey(s, "?", "-1")
	if answer := askAsValkey(s, c.Info("master_replid"), fmt.Sprint(atoi(t, c.Info("master_repl_offset"))+1)); answer != "+FULLRESYNC" {
		t.Error(answer)
	}
}

func TestReplicaWarnsOfJSONWritesThatItRelaysToValkey(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	s := servertest.Start(t, "replicaof 127.0.0.1 "+m.port(), "repl-diskless-sync-delay 0")
	m.resync(payloadWith(byKvorum))
	awaitInfo(t, s.Dial(), "master_link_status", "up")
	askAsValkey(s, "?", "-1")
	m.conn.Write(streamOf(`JSON.MERGE k $ {"a":1}`))
	awaitLog(t, s.Log.String, "is Valkey and gets the JSON writes")
}

// RedisJSON and former versions of kvorum replicate the option FORMAT, which only a RESP3 client may use.
func TestJSONPopWithFormatIsReplayed(t *testing.T) {
	t.Parallel()
	_, c := replicaOf(t, byKvorum, "JSON.SET k $ [1,2,3]", "JSON.ARRPOP k FORMAT EXPAND $ 0")
	c.Want(`"[2,3]"`, "JSON.GET", "k")
}

func TestPathsThatTheMastersVersionReadsDifferentlyAreUncertain(t *testing.T) {
	t.Parallel()
	const byRedis82, byRedis810 = "\xfa\x09redis-ver\x058.2.1", "\xfa\x09redis-ver\x068.10.0"
	const onScalar, onSeveral = "JSON.NUMINCRBY k $.stock[?(@>0)] -1", "JSON.CLEAR k $[?(@[*]==6)]"
	for _, tc := range []struct{ master, line, want string }{
		{byStack, onScalar, "1"}, {byRedis82, onScalar, "1"}, {byRedis8, onScalar, "0"}, {byKvorum, onScalar, "0"},
		{byRedis82, onSeveral, "1"}, {byRedis8, onSeveral, "0"}, {byRedis82, "JSON.DEL k $.ids[?(@>5)]", "0"},
		{byRedis810, "JSON.DEL k $.ids[?(@in[6,8])]", "1"}, {byRedis8, "JSON.SET k $.old~ 1", "0"},
	} {
		_, c := replicaOf(t, tc.master, `JSON.SET k $ {"stock":3,"ids":[5,6,7,8]}`, tc.line)
		if have := c.Info("uncertain_writes"); have != tc.want {
			t.Errorf("%s of %q: %s uncertain writes", tc.line, tc.master, have)
		}
	}
}

func TestMastersPathThatDoesNotParseIsUncertain(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	c := servertest.Start(t, "replicaof 127.0.0.1 "+m.port()).Dial()
	m.resync(payloadWith(byRedis8))
	awaitInfo(t, c, "master_link_status", "up")
	m.conn.Write(streamOf(`JSON.SET k $ {"ids":[5,6]}`, "JSON.DEL k $[?(length(@)>1)]"))
	awaitInfo(t, c, "uncertain_writes", "1")
}
