package ingest

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"kvorum/admin/compare"
	"kvorum/base/checksum"
	"kvorum/data/rdb"
	"kvorum/server/servertest"
)

func TestKeyThatChangesDuringAComparisonDiffers(t *testing.T) {
	for kind, reply := range map[string]string{
		"MBbloom--": "-ERR not found", "CMSk-TYPE": "-CMS: key does not exist", "TopK-TYPE": "-TopK: key does not exist",
		"TDIS-TYPE": "-ERR T-Digest: key does not exist", "stream": "-ERR no such key", "hash": "-WRONGTYPE Operation against a key",
	} {
		var states [2][]compare.State
		for i := range states {
			r := dial(t, fake(t, func(words []string) string {
				if words[0] == "TYPE" {
					return "+" + kind + "\r\n"
				}
				return reply + "\r\n"
			}))
			var err error
			if states[i], err = r.contents([]string{"k"}); err != nil {
				t.Fatalf("%s: %v", kind, err)
			}
		}
		if compare.States(&states[0][0], &states[1][0], 0) == compare.Equal {
			t.Errorf("%s: two errors count as equal values", kind)
		}
	}
}

func TestValueAboveTheBulkLimitIsCompressedOrNamed(t *testing.T) {
	const limit = 1 << 20
	c := servertest.Start(t).Dial()
	c.Str("BF.RESERVE", "sparse", "0.001", "1000000")
	c.Do("BF.ADD", "sparse", "a")
	sparse := c.Str("DUMP", "sparse")
	dense := []byte{0, 0x80} // a string, and its length in 32 bits
	dense = binary.BigEndian.AppendUint32(dense, 2*limit)
	for sum := uint64(1); len(dense) < 6+2*limit; sum = checksum.CRC64(sum, []byte("next")) {
		dense = binary.LittleEndian.AppendUint64(dense, sum)
	}
	dense = binary.LittleEndian.AppendUint16(dense, rdb.VersionMin)
	dense = rdb.AppendSum(dense, checksum.CRC64(0, dense))

	sent := make(chan string, 2)
	k, err := newSink(fake(t, func(words []string) string {
		switch words[0] {
		case "CONFIG":
			return fmt.Sprintf("*2\r\n$18\r\nproto-max-bulk-len\r\n$7\r\n%d\r\n", limit)
		case "RESTORE":
			sent <- words[3]
		}
		return "+OK\r\n"
	}), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer k.close()
	if err := k.restore(name{0, "sparse"}, []byte(sparse), -1, false); err != nil {
		t.Fatal(err)
	}
	if err := k.finish(); err != nil {
		t.Fatal(err)
	}
	payload := <-sent
	c.Str("RESTORE", "again", "0", payload)
	if len(payload) > limit || c.Str("DUMP", "again") != sparse {
		t.Errorf("the filter arrives in %d bytes, or has changed", len(payload))
	}
	if err := k.restore(name{0, "dense"}, dense, -1, false); err == nil || !strings.Contains(err.Error(), `"dense"`) {
		t.Errorf("a value that stays too large: %v", err)
	}
}
