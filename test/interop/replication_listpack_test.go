package interop

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"kvorum/internal/wait"
)

// borderKeys are like typedKeys. LONG is a string whose listpack entry Redis 7 ends differently from Redis 8.8 and Valkey 9.1.
var borderKeys = []string{
	"RPUSH KEY a LONG 5|LRANGE KEY 0 -1",
	"RPUSH KEY LONG a LONG LONG 5 LONG LONG|LRANGE KEY 0 -1",
	"HSET KEY a LONG LONG 5|HMGET KEY a LONG",
	"SADD KEY a LONG 5|SMISMEMBER KEY a LONG 5",
	"ZADD KEY 1 a 2 LONG 3 b|ZREVRANGE KEY 0 -1 WITHSCORES",
}

// Such values reach a replica in a snapshot and as payloads of either server. `make newer` runs this with each newer server.
//
//kvorum:also peers
func TestAmbiguousListpacksAreReplicated(t *testing.T) {
	t.Parallel()
	for _, p := range pairs {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			m, r := startNode(t, p.master), startNode(t, p.replica)
			for _, setting := range []string{"list-max-listpack-size -5", "hash-max-listpack-value 3000000", "zset-max-listpack-value 3000000"} {
				m.must(t, strings.Fields("CONFIG SET "+setting)...)
			}
			m.do(t, "CONFIG", "SET", "set-max-listpack-value", "3000000") // unknown to Redis 7.0
			rows := borderKeys
			if !r.IsNewer() { // COMPAT.md: ambiguous-entries
				rows = append([]string{"XADD KEY 1-0 f LONG|XADD KEY 2-0 LONG v|XADD KEY 3-0 f v|XREVRANGE KEY + -"}, rows...)
			}
			if (m.Name == "kvorum" || m.IsNewer()) && (r.Name == "kvorum" || r.IsNewer()) {
				rows = append([]string{"HSET KEY a LONG b 2|HEXPIREAT KEY 33333333333 FIELDS 1 b|HMGET KEY a b"}, rows...)
			}
			var reads [][]string
			for _, n := range []int{16378, 2097146} {
				for i, row := range rows {
					requests := strings.Split(strings.NewReplacer("KEY", fmt.Sprint(n, ":", i), "LONG", strings.Repeat("x", n)).Replace(row), "|")
					for _, request := range requests[:len(requests)-1] {
						m.must(t, strings.Fields(request)...)
					}
					reads = append(reads, strings.Fields(requests[len(requests)-1]))
				}
			}
			compare := func(way string) {
				m.must(t, "SET", "last", way)
				wait.For(t, "that the replica has the last write", func() bool { return r.do(t, "GET", "last") == way })
				for _, read := range reads {
					have, want := ask(t, r, read...), ask(t, m, read...)
					if !bytes.Equal(have.AppendWire(nil), want.AppendWire(nil)) {
						t.Errorf("%s %s differs after the %s", read[0], read[1], way)
					}
				}
			}
			r.follow(t, m.port)
			compare("snapshot")
			for _, read := range reads {
				m.must(t, "RESTORE", read[1], "0", m.do(t, "DUMP", read[1]), "REPLACE")
			}
			compare("payloads")
		})
	}
}
