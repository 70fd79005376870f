package proxy

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"testing"

	"kvorum/base/slot"

	"kvorum/test/cluster"
)

// Older proxies stamp their cursors with the addresses of the masters, and begin anew at any other stamp. A scan that one of them has
// begun goes on, and keeps its stamp.
func TestScanOfAnOlderProxyGoesOn(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "k", "")
	d := behindCluster(t, c, patient).client(t)
	const keys = 200
	for i := range keys {
		d.Want(fmt.Sprint("SET k", i, " 1"), "OK")
	}
	layout := []byte(" " + d.Ask("PROXY WHERE k0"))
	for range slot.Count {
		layout = append(layout, 1, 0)
	}
	stamp, seen := 1+uint64(crc32.ChecksumIEEE(layout))%1023, map[string]bool{}
	for cursor := stamp; cursor != 0; {
		if cursor%1024 != stamp {
			t.Fatalf("cursor %d lacks the stamp %d", cursor, stamp)
		}
		v, err := d.Must("SCAN", fmt.Sprint(cursor))
		must(t, err)
		for _, key := range v.Elems[1].Elems {
			seen[string(key.Str)] = true
		}
		cursor, err = strconv.ParseUint(string(v.Elems[0].Str), 10, 64)
		must(t, err)
	}
	if len(seen) != keys {
		t.Errorf("SCAN has returned %d of %d keys", len(seen), keys)
	}
}
