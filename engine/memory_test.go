package engine_test

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/engine/upkeep"
	"kvorum/resp"
)

// limitEvictionToOneStep leaves eviction one step for each batch, as if that took all its time.
func (c *cache) limitEvictionToOneStep() {
	set := *c.Settings()
	set.Memory.Usec = 0
	c.Apply(set)
}

// fillScript returns a request that writes so many keys of 1 KB.
func fillScript(prefix string, keys int) string {
	return string(resp.AppendCommandStrings(nil, "EVAL", "for i = 1, ARGV[1] do redis.call('SET', ARGV[2] .. i, ARGV[3]) end return 1",
		"0", strconv.Itoa(keys), prefix, value1k))
}

// serveAll serves requests as an event loop does. It returns the replies, the number of turns, and the most memory in use after one.
func (c *cache) serveAll(in string) (replies string, turns int, peak int64) {
	c.t.Helper()
	for ; in != ""; turns++ {
		used, need, out := c.w.Serve(c.s, []byte(in), nil)
		in, replies, peak = in[used:], replies+string(out), max(peak, c.UsedMemory())
		if in != "" && need != engine.More || c.s.Flags&command.Postponed != 0 || turns > 10_000 {
			c.t.Fatalf("stuck after %d turns and the replies %q", turns, replies)
		}
	}
	return replies, turns, peak
}

func TestWritersWaitForEviction(t *testing.T) {
	const scripts, keys, scriptBytes = 8, 60, 60 * 1300
	for form, reply := range map[string]string{"#": ":1\r\n", "MULTI\r\n#EXEC\r\n": "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n"} {
		c := newCache(t)
		c.limit(upkeep.AllKeysLRU, 128<<10)
		c.limitEvictionToOneStep()
		in := ""
		for i := range scripts {
			in += strings.Replace(form, "#", fillScript(strconv.Itoa(i), keys), 1)
		}
		replies, _, peak := c.serveAll(in)
		if limit := c.Settings().Memory.Max; peak > limit+limit/16+scriptBytes || replies != strings.Repeat(reply, scripts) {
			t.Errorf("%q: up to %d bytes in use with a limit of %d, replies %q", form, peak, limit, replies)
		}
	}
}

func TestOnlyWritesOfClientsWaitForEviction(t *testing.T) {
	c := newCache(t)
	c.limit(upkeep.AllKeysRandom, 64<<10)
	c.limitEvictionToOneStep()
	c.serveAll(fillScript("k", 400))
	for _, request := range []string{
		"GET k1", "DEL k1", "MULTI\r\nGET k1\r\nEXEC", "EVAL_RO return 0", `EVAL "#!lua flags=no-writes\nreturn" 0`,
	} {
		if replies, turns, _ := c.serveAll(request + "\r\n"); turns > 1 || replies[0] == '-' {
			t.Errorf("%q takes %d turns and replies %.40q", request, turns, replies)
		}
	}
	master, set := c.NewSession(nil), resp.AppendCommandStrings(nil, "SET", "k", "v")
	master.Flags |= command.Internal | command.MasterLink | command.Authenticated
	if used, _, _ := c.w.Serve(master, set, nil); used != len(set) {
		t.Error("a master's write waits")
	}
	if used, _, _ := c.w.Serve(c.s, set, nil); used != 0 {
		t.Error("a client's write does not wait")
	}
	c.want("+OK", "SET k v")
}

func TestWaitingWriterIsRefusedWhenNothingIsLeftToEvict(t *testing.T) {
	c := newCache(t)
	c.fill("v", 0, 60, " EX 1000")
	c.limit(upkeep.VolatileLRU, 1000)
	c.limitEvictionToOneStep()
	c.serveAll(fillScript("k", 150))
	if reply, turns, _ := c.serveAll("SET k v\r\n"); turns == 1 || !strings.HasPrefix(reply, "-OOM") {
		t.Errorf("%q after %d turns", reply, turns)
	}
}

func TestLoweredLimitStopsNoWriterAndIsReached(t *testing.T) {
	c := newCache(t)
	c.fillAged(upkeep.AllKeysRandom, "k", 250, "")
	c.limit(upkeep.AllKeysRandom, -150<<10)
	c.limitEvictionToOneStep()
	if _, turns, _ := c.serveAll("SET k v\r\n"); turns > 1 {
		t.Errorf("a write waits for %d turns", turns)
	}
	for i := range 16 { // each script writes more than its batch evicts
		c.serveAll(fillScript(strconv.Itoa(i)+":", 50))
	}
	c.serveAll("SET k v\r\n")
	if used, limit := c.UsedMemory(), c.Settings().Memory.Max; used > limit+limit/8 {
		t.Errorf("%d bytes in use, limit %d", used, limit)
	}
}

// The keys with a TTL are found by their timers here. Those of keys that have lost their TTL must not count.
func TestEvictionAmongPermanentKeys(t *testing.T) {
	const permanent, cached = 1500, 60
	for _, ks := range []*keyspace.Keyspace{keyspace.New(1), keyspace.NewBySlot(1)} {
		c := newCacheOf(t, ks)
		mset := []string{"MSET"}
		for i := range permanent {
			mset = append(mset, strconv.Itoa(i), "v")
		}
		c.want("+OK", strings.Join(mset, " "))
		for i := range cached / 2 {
			c.want(":1", "EXPIRE "+strconv.Itoa(i)+" 500")
			c.want(":1", "PERSIST "+strconv.Itoa(i))
		}
		c.fillAged(upkeep.VolatileLRU, "cold", cached, " EX 2000")
		c.hand.Advance(10_000)
		c.fill("hot", 0, cached, " EX 1000")
		c.limit(upkeep.VolatileLRU, -cached/2*1000)
		if hot, cold := c.exists("hot", 0, cached), c.exists("cold", 0, cached); hot < cached*9/10 || cold > cached*3/4 {
			t.Errorf("%d hot and %d cold keys are left of %d each", hot, cold, cached)
		}
		c.limit(upkeep.VolatileRandom, -2*cached*1000)
		c.want(":"+strconv.Itoa(permanent), "DBSIZE")
		if left := ks.DB(0).VolatileLen(); left != 0 {
			t.Errorf("%d keys with a TTL are left", left)
		}
	}
}
