package proxy

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kvorum/resp"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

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

// followCursor runs a scan whose calls ask makes, and returns what it has seen. between is called before each call but the first.
func followCursor(t *testing.T, ask func(cursor string) resp.Value, between func(call int)) (seen map[string]bool) {
	t.Helper()
	seen = map[string]bool{}
	for cursor, call := "0", 0; call == 0 || cursor != "0"; call++ {
		if call > 0 {
			between(call)
		}
		v := ask(cursor)
		if len(v.Elems) != 2 || call > 1000 {
			t.Fatalf("call %d: %s", call, v.Text())
		}
		cursor = string(v.Elems[0].Str)
		if n, err := strconv.ParseUint(cursor, 10, 64); err != nil || n >= 1<<53 {
			t.Fatalf("a double cannot hold the cursor %s", cursor)
		}
		for _, element := range v.Elems[1].Elems {
			seen[string(element.Str)] = true
		}
	}
	return seen
}

// do returns the reply to a request.
func (c client) do(words ...string) resp.Value {
	c.T.Helper()
	v, err := c.Do(words...)
	if err != nil {
		c.T.Fatal(err)
	}
	return v
}

// The key moves in the middle of the scan. Its slot stays open, so the later calls are redirected.
func TestScanOfACollectionFollowsItsKey(t *testing.T) {
	t.Parallel()
	const elements = 1000
	old, added, c := withNewMaster(t)
	for i, row := range []struct {
		add, scan string
		inTxn     bool
	}{{"HSET", "HSCAN", false}, {"SADD", "SSCAN", false}, {"ZADD", "ZSCAN", false}, {"HSET", "HSCAN", true}} {
		key := fmt.Sprint("k", i)
		add := []string{row.add, key}
		for n := range elements {
			add = append(add, fmt.Sprint(n, ".5"), fmt.Sprint(n, ".5"))
		}
		c.do(add...)
		seen := followCursor(t, func(cursor string) resp.Value {
			if !row.inTxn {
				return c.do(row.scan, key, cursor, "COUNT", "100")
			}
			c.do("MULTI")
			c.do(row.scan, key, cursor, "COUNT", "100")
			return c.do("EXEC").Elems[0]
		}, func(call int) {
			if call == 4 {
				openSlot(old, added, key)
			}
		})
		if len(seen) != elements {
			t.Errorf("%+v has returned %d of %d elements", row, len(seen), elements)
		}
	}
}

// Other slots move all the time, and every third call goes straight to the server.
func TestScanOfACollectionGoesOnWhileItsServerStays(t *testing.T) {
	t.Parallel()
	const elements = 1000
	old, added, c := withNewMaster(t)
	add := []string{"SADD", "set"}
	for n := range elements {
		add = append(add, fmt.Sprint("e", n))
	}
	c.do(add...)
	calls, total := 0, 0
	seen := followCursor(t, func(cursor string) (v resp.Value) {
		calls++
		if calls%3 == 0 {
			v = old.Must("SSCAN", "set", cursor, "COUNT", "100")
		} else {
			v = c.do("SSCAN", "set", cursor, "COUNT", "100")
		}
		total += len(v.Elems[1].Elems)
		return v
	}, func(call int) {
		key := fmt.Sprint("k", call)
		openSlot(old, added, key)
		closeSlot(old, added, key)
		c.Want("GET "+key, "nil")
	})
	if len(seen) != elements || total != elements {
		t.Errorf("SSCAN has returned %d of %d elements, and %d in all", len(seen), elements, total)
	}
}

// Keys move to a master that the scan has passed, or that has no slot yet, and the migration does not end.
func TestScanAndKeysFindMigratingKeys(t *testing.T) {
	t.Parallel()
	const keys = 300
	nodes, added := cluster.Start(t, "kk", ""), cluster.StartNode(t, true)
	added.Join(nodes.Masters[0].Node)
	deploy.AwaitSettled(t, nodes.Masters[0], nodes.Masters[1], added)
	d := behindCluster(t, nodes, longTimeout)
	c := d.client(t)
	for _, row := range [][2]*cluster.Node{{nodes.Masters[1], added}, {nodes.Masters[1], nodes.Masters[0]}} {
		from, to := row[0], row[1]
		tag := "{" + c.keyAt(to.ID, from.Port) + "}"
		for i := range keys {
			c.Want(fmt.Sprint("SET ", tag, i, " 1"), "OK")
		}
		moved := 0
		migrate := func(count int) {
			for ; count > 0 && moved < keys; count, moved = count-1, moved+1 {
				openSlot(from, to, fmt.Sprint(tag, moved))
			}
		}
		seen := followCursor(t, func(cursor string) resp.Value {
			return d.client(t).do("SCAN", cursor, "MATCH", tag+"*", "COUNT", "50")
		}, func(int) { migrate(10) })
		if len(seen) != keys {
			t.Errorf("SCAN has returned %d of %d keys", len(seen), keys)
		}
		for moved < keys {
			c.Say("KEYS " + tag + "*")
			migrate(2)
			if reply := c.Next(); strings.Count(reply, tag) != keys {
				t.Fatalf("KEYS has returned %d of %d keys: %.100s", strings.Count(reply, tag), keys, reply)
			}
		}
	}
}
