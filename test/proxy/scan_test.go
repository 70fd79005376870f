package proxy

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"

	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

// Older proxies stamp their cursors with the addresses of the masters, and begin anew at any other stamp. A scan that one of them has
// begun goes on, and keeps its stamp.
func TestScanOfAnOlderProxyGoesOn(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "k", "")
	d := behindCluster(t, c, longTimeout).client(t)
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
		v, err := d.DoChecked("SCAN", fmt.Sprint(cursor))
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

// A restarted server has its keys in another order, so that its old cursor skips some.
func TestScanFindsAllKeysAcrossARestart(t *testing.T) {
	t.Parallel()
	fixed := func(count int) func(t *testing.T) *deployment {
		return func(t *testing.T) *deployment {
			d := &deployment{masters: servers(t, count)}
			d.sock, d.log = start(t, pool{d.masters, []string{longTimeout}})
			return d
		}
	}
	for name, row := range map[string]struct {
		start func(t *testing.T) *deployment
		hops  bool // each call has another connection
	}{
		"one server":           {start: fixed(1)},
		"two servers":          {start: fixed(2)},
		"two servers, hopping": {start: fixed(2), hops: true},
		"one server, no INFO":  {start: fixed(1)},
		"two servers, no INFO": {start: fixed(2)},
		"cluster, hopping":     {start: func(t *testing.T) *deployment { return behindCluster(t, cluster.Start(t, "k", ""), longTimeout) }, hops: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, hidden := row.start(t), strings.HasSuffix(name, "no INFO")
			missed := scanAcrossRestart(t, d, row.hops, hidden)
			if missed > 0 && row.hops { // one restart in a thousand leaves the stamp as it was
				missed = scanAcrossRestart(t, d, row.hops, hidden)
			}
			if missed > 0 {
				t.Errorf("SCAN has missed %d keys", missed)
			}
		})
	}
}

// scanAcrossRestart restarts all masters in the middle of the first one's keys, and returns how many keys the scan has missed.
func scanAcrossRestart(t *testing.T, d *deployment, hops, hidesRunID bool) (missed int) {
	const keys = 1000
	c, seen := d.client(t), map[string]bool{}
	forbidInfo := func(s *peer.Server) {
		if hidesRunID {
			talk.Dial(t, s).Must("ACL", "SETUSER", "default", "-info")
		}
	}
	for i := range keys {
		c.Want(fmt.Sprint("SET {k}", i, " 1"), "OK") // one slot, so one table in a cluster
	}
	for _, s := range d.masters {
		forbidInfo(s)
	}
	for cursor, calls := "", 0; cursor != "0"; calls++ {
		if calls == 5 {
			for _, s := range d.masters {
				talk.Dial(t, s).Must("SAVE")
				must(t, s.Kill())
				must(t, s.StartAgain())
				forbidInfo(s)
			}
			c.AwaitIs("DBSIZE", fmt.Sprint(keys))
		}
		if calls > keys {
			t.Fatal("the scan does not end")
		}
		if hops {
			c = d.client(t)
		}
		v, err := c.DoChecked("SCAN", cmp.Or(cursor, "0"), "COUNT", "40")
		must(t, err)
		for _, key := range v.Elems[1].Elems {
			seen[string(key.Str)] = true
		}
		cursor = string(v.Elems[0].Str)
	}
	return keys - len(seen)
}

// The end of a connection is no restart. If the server does not tell the difference, the scan begins anew only once.
func TestScanEndsAlthoughTheServerClosesConnections(t *testing.T) {
	t.Parallel()
	for _, count := range []int{1, 2} {
		for rule, repeats := range map[string]bool{"+info": false, "-info": true} {
			t.Run(fmt.Sprint(count, rule), func(t *testing.T) {
				t.Parallel()
				const keys = 200
				all := servers(t, count)
				var direct []talk.Caller
				for _, s := range all {
					direct = append(direct, talk.Dial(t, s))
					direct[len(direct)-1].Must("ACL", "SETUSER", "default", rule)
				}
				sock, _ := start(t, pool{all, []string{longTimeout}})
				c := clientOn(t, connect(t, sock))
				for i := range keys {
					c.Want(fmt.Sprint("SET k", i, " 1"), "OK")
				}
				seen, total := map[string]bool{}, 0
				for cursor := ""; cursor != "0" && total <= 2*keys; {
					v, err := c.DoChecked("SCAN", cmp.Or(cursor, "0"), "COUNT", "40")
					must(t, err)
					for _, key := range v.Elems[1].Elems {
						seen[string(key.Str)] = true
						total++
					}
					cursor = string(v.Elems[0].Str)
					for _, s := range direct {
						s.Must("CLIENT", "KILL", "TYPE", "normal")
					}
					c.AwaitIs("DBSIZE", fmt.Sprint(keys))
					c.Await("KEYS k199", "k199") // takes the connection of SCAN
				}
				if len(seen) != keys || total > 2*keys || total > keys && !repeats {
					t.Errorf("SCAN has returned %d of %d keys, and %d in all", len(seen), keys, total)
				}
			})
		}
	}
}
