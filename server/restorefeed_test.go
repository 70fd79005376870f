package server_test

import (
	"encoding/binary"
	"os"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/checksum"
	"kvorum/server/servertest"
)

// stamped returns a payload with another version.
func stamped(payload string, version uint16) string {
	b := binary.LittleEndian.AppendUint16([]byte(payload[:len(payload)-10]), version)
	return string(binary.LittleEndian.AppendUint64(b, checksum.CRC64(0, b)))
}

// nextPayload returns the payload of the next RESTORE or FUNCTION RESTORE in a stream.
func nextPayload(stream *servertest.Conn) string {
	for {
		switch words := stream.Read().Elems; strings.ToUpper(string(words[0].Str)) {
		case "RESTORE":
			return string(words[3].Str)
		case "FUNCTION":
			return string(words[2].Str)
		}
	}
}

// Redis 7.0 loads payloads up to version 10 and types up to 19. Redis and Valkey reject each other's newer versions.
func TestPropagatedPayloadsHaveAVersionThatAllServersLoad(t *testing.T) {
	t.Parallel()
	master, replica := startPair(t, "repl-timeout 3600")
	c, r := master.Dial(), loaded(t, master)
	stream, source := servertest.NewConn(t, &buffered{r.conn, r.in}), servertest.Start(t, "rdb-version 11").Dial()
	doAll(t, source, "SET text hello|SADD set a b|HSET hash a 1 b 2 c 3 d 4|HEXPIRE hash 9000 FIELDS 2 a b|HEXPIRE hash 8000 FIELDS 1 c|"+pendingEntry)
	source.Want(":5000000", "SETRANGE", "long", "4999999", "x")
	source.Want("$-1", "EVAL", `for i = 1, 20000 do
		redis.call('HSETEX', KEYS[1], 'PXAT', 4000000000000 + (i < 19000 and 0 or i), 'FIELDS', 1, 'field' .. i, i)
	end`, "1", "large")
	for _, test := range []struct {
		key     string
		version uint16
	}{{"text", 10}, {"text", 11}, {"text", 14}, {"text", 80}, {"long", 14}, {"set", 11}, {"s", 11}, {"hash", 12}, {"large", 14}} {
		payload := stamped(source.Str("DUMP", test.key), test.version)
		c.Want("+OK", "RESTORE", test.key+strconv.Itoa(int(test.version)), "9000000", payload)
		if fed := nextPayload(stream); fed != stamped(fed, 10) || fed[0] > 19 || test.version == 10 && fed != payload {
			t.Errorf("%v is propagated with type %d and the end %q", test, fed[0], fed[len(fed)-10:])
		}
	}
	source.Want(`"lib"`, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 1 end)")
	functions := source.Str("FUNCTION", "DUMP")
	c.Want("+OK", "FUNCTION", "RESTORE", stamped(functions, 14), "REPLACE")
	if fed := nextPayload(stream); fed != stamped(functions, 10) {
		t.Errorf("the functions are propagated as %q", fed)
	}
	follower := replica.Dial()
	awaitSame(t, c, follower)
	for _, request := range []string{"HPEXPIRETIME hash12 FIELDS 4 a b c d", "HPEXPIRETIME large14 FIELDS 3 field1 field19001 field20000", "PEXPIRETIME hash12"} {
		follower.Want(c.Do(strings.Fields(request)...), strings.Fields(request)...)
	}
}

func TestCompatibleWithRejectsPayloadsOfNewerStreams(t *testing.T) {
	c := servertest.Start(t).Dial()
	doAll(t, c, pendingEntry+"|XNACK s g FAIL IDS 1 1")
	payload := c.Str("DUMP", "s")
	c.Want("+OK", "CONFIG", "SET", "compatible-with", "7.2")
	c.Want("-ERR the stream has state of XNACK, XADD IDMP or XCFGSET, which the version of compatible-with does not know", "RESTORE", "t", "0", payload)
}

// Redis 8.8 rejects a stream node without a live entry, which XTRIM MINID leaves if the node's last entry was deleted before.
func TestEmptiedStreamNodesAreNotWritten(t *testing.T) {
	for _, more := range []int{0, 3, 5000} { // a snapshot takes the largest stream in parts
		dir := t.TempDir()
		c := servertest.Start(t, "dir "+dir, "stream-node-max-entries 2", "rdbcompression no").Dial()
		doAll(t, c, "XADD s 3 f deleted|XADD s 6 f deleted")
		c.Want("$-1", "EVAL", "for i = 1, ARGV[1] do redis.call('XADD', KEYS[1], 10 + i, 'f', i) end", "1", "s", strconv.Itoa(more))
		doAll(t, c, "XDEL s 6|XTRIM s MINID 6|BGSAVE")
		awaitField(t, c, "rdb_bgsave_in_progress", "0")
		saved, err := os.ReadFile(dir + "/dump.rdb")
		if err != nil {
			t.Fatal(err)
		}
		payload := c.Str("DUMP", "s")
		if strings.Contains(string(saved), "deleted") || strings.Contains(payload, "deleted") {
			t.Errorf("with %d more entries the node is written", more)
		}
		doAll(t, c, "DEBUG RELOAD NOSAVE")
		c.Want("+OK", "RESTORE", "t", "0", payload)
		c.Want(":"+strconv.Itoa(more), "XLEN", "s")
		c.Want(":"+strconv.Itoa(more), "XLEN", "t")
	}
}
