package interop

import (
	"bytes"
	"strings"
	"testing"

	"kvorum/internal/wait"
)

// typedKeys write a key of each type, KEY, and end with a request that reads it.
var typedKeys = []string{
	"SET KEY 10.5 EXAT 33333333333|INCRBYFLOAT KEY 0.25|APPEND KEY x|GET KEY",
	"SET KEY v|EXPIREAT KEY 33333333333|EXPIRETIME KEY",
	"SET KEY v|EXPIRE KEY -1|EXISTS KEY",
	"RPUSH KEY a b c 1 2|LMOVE KEY KEY LEFT RIGHT|LREM KEY 1 c|LRANGE KEY 0 -1",
	"HSET KEY a 1 b 2|HINCRBYFLOAT KEY a 0.5|HDEL KEY b|HGETALL KEY",
	"SADD KEY a b 1|SPOP KEY 3|SADD KEY c d 2|SMISMEMBER KEY a b c d 1 2",
	"ZADD KEY 1 a 2.5 b inf c|ZINCRBY KEY 1 a|ZPOPMAX KEY|ZRANGE KEY 0 -1 WITHSCORES",
	"GEOADD KEY 13.361389 38.115556 a 15.087269 37.502669 b|GEODIST KEY a b",
	"PFADD KEY a b c|PFCOUNT KEY",
	"XADD KEY 1-0 f v|XADD KEY 2-0 f w|XDEL KEY 1-0|XRANGE KEY - +",
	"XADD KEY 1-0 f v|XADD KEY 2-0 f w|XGROUP CREATE KEY g 0|XREADGROUP GROUP g c STREAMS KEY >|XACK KEY g 1-0|XPENDING KEY g",
}

// fieldTTLs is a row of typedKeys for servers that have TTLs on fields.
const fieldTTLs = "HSET KEY a 1 b 2 c 3|HEXPIREAT KEY 33333333333 FIELDS 2 a b|HPERSIST KEY FIELDS 1 b|HEXPIRETIME KEY FIELDS 3 a b c"

// Keys of each type reach a replica in a snapshot and in the stream. Nothing here is random or depends on the time, so `make newer`
// runs it with each newer server.
//
//kvorum:also peers
func TestEachTypeIsReplicated(t *testing.T) {
	t.Parallel()
	for _, p := range pairs {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			m, r := startNode(t, p.master), startNode(t, p.replica)
			rows := typedKeys
			if (m.Name == "kvorum" || m.IsNewer()) && (r.Name == "kvorum" || r.IsNewer()) {
				rows = append([]string{fieldTTLs}, rows...)
			}
			var reads [][]string
			write := func(prefix string) {
				for i, row := range rows {
					requests := strings.Split(strings.ReplaceAll(row, "KEY", prefix+string(rune('a'+i))), "|")
					for _, request := range requests {
						m.must(t, strings.Fields(request)...)
					}
					reads = append(reads, strings.Fields(requests[len(requests)-1]))
				}
			}
			write("snapshot:")
			r.follow(t, m.port)
			write("stream:")
			m.must(t, "SET", "last", "1")
			wait.For(t, "that the replica has the last write", func() bool { return r.do(t, "GET", "last") == "1" })
			for _, read := range reads {
				have, want := ask(t, r, read...), ask(t, m, read...)
				if !bytes.Equal(have.AppendWire(nil), want.AppendWire(nil)) {
					t.Errorf("%q: the replica has %q, the master %q", read, have.AppendWire(nil), want.AppendWire(nil))
				}
			}
		})
	}
}
