package engine_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/engine/upkeep"
	"kvorum/internal/need"
	"kvorum/internal/samples"
	"kvorum/internal/seed"
)

// What could break: idle values stay plain or hot ones are compressed, a value changes, keys are evicted although they would fit,
// reads or turning compression off exceed the limit, and the sweep never rests.

// squeezed is a cache with value-compression.
type squeezed struct {
	*cache
	seed  uint64
	nowNs int64
}

func newSqueezed(t *testing.T) *squeezed {
	c := &squeezed{cache: newCache(t), seed: seed.Of(t)}
	c.set(func(l *upkeep.Limit) { l.Compression, l.Samples, l.Usec = upkeep.CompressionOn, 5, 500 })
	if c.Settings().Memory.Compression != upkeep.CompressionOn {
		t.Skip("the build tag compressall leaves no value plain")
	}
	return c
}

func (c *squeezed) set(change func(*upkeep.Limit)) {
	set := *c.Settings()
	change(&set.Memory)
	c.Apply(set)
}

func (c *squeezed) run(words ...string) string {
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = []byte(word)
	}
	return string(c.w.Do(c.s, args...))
}

func sessionKey(n int) string { return "session:" + strconv.Itoa(n) }

func (c *squeezed) store(from, to int) {
	c.t.Helper()
	for n := from; n < to; n++ {
		if reply := c.run("SET", sessionKey(n), samples.Session(c.seed, n)); reply != "+OK\r\n" {
			c.t.Fatalf("SET of session %d: %q", n, reply)
		}
	}
}

func (c *squeezed) read(from, to int) {
	c.t.Helper()
	for n := from; n < to; n++ {
		value := samples.Session(c.seed, n)
		if reply := c.run("GET", sessionKey(n)); reply != fmt.Sprintf("$%d\r\n%s\r\n", len(value), value) {
			c.t.Fatalf("GET of session %d: %q", n, reply)
		}
	}
}

// passes lets time pass for so many passes of the sweep. The clock stands still during a slice, so a slice does a whole pass.
func (c *squeezed) passes(count int) {
	const pauseMs = 11_000
	for range count {
		c.hand.Advance(pauseMs)
		c.nowNs += pauseMs * 1_000_000
		c.w.Tick(c.nowNs)
		c.KS.Dictionaries().Train() // as the server's cron does
	}
}

func (c *squeezed) record(key string) mem.Handle { return c.KS.DB(0).Find(c.KS.Key([]byte(key))).Rec }

func (c *squeezed) wantCompressed(want int64, when string) {
	c.t.Helper()
	if keys, _ := c.KS.Compressed(); keys != want {
		c.t.Fatalf("%d values are compressed %s, want %d", keys, when, want)
	}
}

func TestIdleValuesAreCompressedAndHotOnesAreNot(t *testing.T) {
	for _, policy := range []string{"lru", "lfu", "lrm"} {
		t.Run(policy, func(t *testing.T) {
			c := newSqueezed(t)
			if policy == "lfu" {
				c.limit(upkeep.AllKeysLFU, 1<<40)
			}
			set := *c.Settings()
			set.LRM, set.Memory.Compression = policy == "lrm", upkeep.CompressionOn
			c.Apply(set)
			c.store(0, 3000)
			plain := c.KS.UsedBytes()
			for range 3 {
				c.read(0, 300)
				c.passes(1)
			}
			c.wantCompressed(2700, "of 2700 idle ones")
			if _, saved := c.KS.Compressed(); c.KS.UsedBytes()+saved != plain || saved < plain/2 {
				t.Errorf("%d of %d bytes are saved, and %d are used", saved, plain, c.KS.UsedBytes())
			}
			c.read(0, 3000)
			c.wantCompressed(2700, "after one read of each")
			c.read(300, 400)
			c.read(300, 400)
			c.wantCompressed(2600, "after three reads of 100")
		})
	}
}

func TestCommandsOnKeysLeaveValuesCompressed(t *testing.T) {
	c := newSqueezed(t)
	c.store(0, 100)
	usage := c.do("MEMORY USAGE session:1")
	c.passes(2)
	c.want(usage, "MEMORY USAGE session:1")
	for _, line := range []string{"EXPIRE session:1 100000", "PERSIST session:1", "GETEX session:2 EX 100000", "RENAME session:3 other",
		"MOVE session:4 1", "TYPE session:5", "OBJECT ENCODING session:5", "SET session:6 v NX", "COPY session:7 copy", "DUMP session:8"} {
		c.do(line)
		c.wantCompressed(100, "after "+line)
	}
	c.want("+OK", "RENAME other session:3")
	c.read(1, 4)
}

func TestKeyThatIsNamedManyTimesIsCopiedFewTimes(t *testing.T) {
	c := newSqueezed(t)
	c.store(0, 100)
	c.passes(2)
	var views keyspace.Views
	for n := range 10_000 {
		e := views.Plain(c.KS, c.KS.DB(0).Find(c.KS.Key([]byte(sessionKey(n%50)))))
		if have := string(object.StringView(e.Rec, nil)); have != samples.Session(c.seed, n%50) {
			t.Fatalf("view %d has %q", n, have)
		}
	}
	if views.Len() > 100 {
		t.Errorf("%d copies of 50 values", views.Len())
	}
	views.Release(c.KS, 0)
}

func TestAccessorsRefuseCompressedRecords(t *testing.T) {
	c := newSqueezed(t)
	c.store(0, 100)
	c.run("HSET", "hash", "a", strings.Repeat("a", 60), "b", strings.Repeat("b", 60))
	c.passes(2)
	text, hash := c.record("session:1"), c.record("hash")
	for name, use := range map[string]func(){
		"StringView": func() { object.StringView(text, nil) }, "StringLen": func() { object.StringLen(text) },
		"StringInt": func() { object.StringInt(text) }, "WritableString": func() { object.WritableString(text) },
		"MakeRaw": func() { object.MakeRaw(text) }, "ResizeInPlace": func() { object.ResizeInPlace(nil, text, 1) },
		"OverwriteString": func() { object.OverwriteString(text, nil, object.EncRaw, 0) }, "Free": func() { object.Free(text) },
		"Root": func() { object.Root(hash) }, "PackedBytes": func() { object.PackedBytes(hash) },
		"Copy": func() { object.Copy(nil, text, nil, false, nil) }, "StageKey": func() { form.StageKey(nil, hash) },
	} {
		func() {
			defer func() {
				if text := fmt.Sprint(recover()); !strings.Contains(text, "is used as a plain one") && !strings.Contains(text, "is written as") {
					t.Errorf("%s: %s", name, text)
				}
			}()
			use()
		}()
	}
}

func TestSweepEndsWhenNothingChanges(t *testing.T) {
	c := newSqueezed(t)
	c.store(0, 200)
	c.run("SET", "random", samples.Random(c.seed, 0, 500))
	c.passes(6)
	c.wantCompressed(200, "beside a random one")
	rec := c.record("random")
	keyspace.KeepPlain(rec) // a pass would mark it as idle
	c.passes(3)
	if object.Load(rec).Use() != object.Used {
		t.Error("the sweep goes on although nothing has changed")
	}
	c.store(200, 210)
	c.passes(2)
	c.wantCompressed(210, "after more writes")
}

func TestValuesAreCompressedBeforeKeysAreEvicted(t *testing.T) {
	need.Long(t)
	for _, policy := range []upkeep.Policy{upkeep.NoEviction, upkeep.AllKeysLRU} {
		const limit, fit = 2 << 20, 12_000 // the plain values take twice the limit
		c := newSqueezed(t)
		c.set(func(l *upkeep.Limit) { l.Max, l.Policy = limit, policy })
		c.store(0, fit)
		for range 4 { // often enough to be expanded, if there were headroom
			c.read(0, fit)
		}
		c.passes(1)
		if evicted := c.Totals().EvictedKeys; evicted != 0 || c.UsedMemory() > limit {
			t.Fatalf("policy %d: %d keys were evicted, and %d bytes are used", policy, evicted, c.UsedMemory())
		}
		refused := 0
		for n := fit; n < 3*fit; n++ {
			if strings.HasPrefix(c.run("SET", sessionKey(n), samples.Session(c.seed, n)), "-OOM") {
				refused++
			}
		}
		if lost := refused + int(c.Totals().EvictedKeys); lost == 0 || c.KS.Len() < fit || c.UsedMemory() > limit+limit/16 {
			t.Errorf("policy %d: %d keys were refused or evicted, and %d take %d bytes", policy, lost, c.KS.Len(), c.UsedMemory())
		}
	}
}

// fill makes so many keys, whose plain values take well above the limit that it sets.
func (c *squeezed) fill(count int, words func(key string, n int) []string) {
	c.set(func(l *upkeep.Limit) { l.Max, l.Policy = 2<<20, upkeep.AllKeysLRU })
	c.hand.Advance(1) // at time 0, each request would begin a new round of the sweep
	for n := range count {
		c.run(words(sessionKey(n), n)...)
	}
	c.wantNoEviction("while it is filled")
}

func (c *squeezed) wantNoEviction(when string) {
	c.t.Helper()
	c.run("SET", "another", "key")
	if evicted := c.Totals().EvictedKeys; evicted != 0 {
		c.t.Fatalf("%d keys were evicted %s", evicted, when)
	}
}

// pairs returns a command that adds 100 pairs of a number and a text.
func pairs(name, key string) []string {
	words := []string{name, key}
	for i := range 100 {
		words = append(words, strconv.Itoa(i), "member:"+strconv.Itoa(i)+":of:the:leaderboard")
	}
	return words
}

func TestTransactionsAndScriptsCompressWhatTheyExpand(t *testing.T) {
	const count = 1000
	for name, change := range map[string]func(c *squeezed){
		"MULTI": func(c *squeezed) {
			c.run("MULTI")
			for n := range count {
				c.run("HINCRBY", sessionKey(n), "n", "1")
			}
			c.run("EXEC")
		},
		"script": func(c *squeezed) {
			c.run("EVAL", "for n = 0, ARGV[1]-1 do redis.call('HINCRBY', 'session:'..n, 'n', 1) end", "0", strconv.Itoa(count))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSqueezed(t)
			c.fill(count, func(key string, _ int) []string { return pairs("HSET", key) })
			change(c)
			if used, limit := c.UsedMemory(), c.Settings().Memory.Max; used > limit+limit/16 {
				t.Errorf("%d bytes are used", used)
			}
			c.wantNoEviction("afterwards")
			c.want(":101", "HLEN session:999")
		})
	}
}

func TestLargeWriteIsFollowedByCompression(t *testing.T) {
	c := newSqueezed(t)
	c.fill(7000, func(key string, n int) []string { return []string{"SET", key, samples.Session(c.seed, n)} })
	words := []string{"MSET"}
	for n := 7000; n < 9000; n++ {
		words = append(words, sessionKey(n), samples.Session(c.seed, n))
	}
	c.run(words...)
	c.wantNoEviction("after a write of a third of the limit")
	c.read(0, 9000)
}

func TestNoClientPaysForALoweredLimit(t *testing.T) {
	c := newSqueezed(t)
	c.fill(7000, func(key string, n int) []string { return []string{"SET", key, samples.Session(c.seed, n)} })
	c.set(func(l *upkeep.Limit) { l.Max, l.Usec = l.Max*2/3, 0 })
	before := c.UsedMemory()
	c.wantNoEviction("by the first write")
	if freed := before - c.UsedMemory(); freed > before/32 {
		t.Errorf("one SET has waited until %d of %d bytes were freed", freed, before)
	}
}

func TestValuesAreCompressedWhileFlushedDataAreFreed(t *testing.T) {
	need.Long(t)
	c := newSqueezed(t)
	c.fill(10_000, func(key string, n int) []string {
		for _, line := range []string{"SELECT 1", "SET a b", "FLUSHDB ASYNC", "SELECT 0"} {
			c.do(line)
		}
		return []string{"SET", key, samples.Session(c.seed, n)}
	})
}

func TestSortEvictsNothing(t *testing.T) {
	const count = 1000
	c := newSqueezed(t)
	c.fill(count, func(key string, _ int) []string { return pairs("ZADD", key) })
	for n := range count {
		if reply := c.run("SORT_RO", sessionKey(n), "ALPHA", "LIMIT", "0", "1"); !strings.Contains(reply, "member:0:") {
			t.Fatalf("SORT_RO of set %d: %q", n, reply)
		}
	}
	c.wantNoEviction("for reads")
}

func TestIncompressibleValuesAreEvictedAsEver(t *testing.T) {
	const limit = 1 << 20
	c := newSqueezed(t)
	c.set(func(l *upkeep.Limit) { l.Max, l.Policy = limit, upkeep.AllKeysLRU })
	for n := range 8000 {
		c.run("SET", sessionKey(n), samples.Random(c.seed, n, 400))
		if used := c.UsedMemory(); used > limit+limit/16 {
			t.Fatalf("%d bytes are used after %d keys", used, n)
		}
	}
	c.wantCompressed(0, "of random ones")
}

func TestTurningCompressionOffStaysWithinTheLimit(t *testing.T) {
	const limit, count = 2 << 20, 5000
	c := newSqueezed(t)
	c.store(0, count)
	for n := range count {
		text := samples.Order(c.seed, n)
		c.run("HSET", "hash:"+strconv.Itoa(n), "a", text[:60], "b", text[120:180], "c", text[200:260], "d", "1")
	}
	c.passes(3)
	c.wantCompressed(2*count, "at first")
	c.set(func(l *upkeep.Limit) { l.Max, l.Compression = limit, upkeep.CompressionOff })
	c.passes(40)
	for n := range count { // HDEL is allowed without memory, and expands its value
		c.want(":1", "HDEL hash:"+strconv.Itoa(n)+" d")
	}
	if keys, _ := c.KS.Compressed(); keys == 0 || keys == 2*count || c.UsedMemory() > limit {
		t.Fatalf("%d values are compressed, and %d bytes are used", keys, c.UsedMemory())
	}
	c.set(func(l *upkeep.Limit) { l.Max = 0 })
	c.passes(4)
	c.wantCompressed(0, "without a limit")
	c.read(0, count)
	if c.KS.Dictionaries().Used() {
		t.Error("dictionaries are left")
	}
}

func TestFlushDropsDictionaries(t *testing.T) {
	c := newSqueezed(t)
	c.store(0, 500)
	c.passes(2)
	if count, _ := c.KS.Dictionaries().Stats(); count != 1 {
		t.Fatalf("%d dictionaries", count)
	}
	c.Exclusive(func() {
		failed, err := c.BeginSnapshot(&form) // as of a save that cannot create its file, and never calls Run
		if err != nil {
			t.Error(err)
			return
		}
		failed.Cancel(nil)
		c.KS.DB(0).Flush()
	})
	c.passes(3)
	if c.KS.Dictionaries().Used() {
		t.Error("a dictionary or a sample is left")
	}
}

// A snapshot has the data of its cut, also if values are compressed and expanded meanwhile, and if their dictionary has lost its last
// value before the encoder needs it.
func TestSnapshotOfCompressedValues(t *testing.T) {
	c := newSqueezed(t)
	c.store(0, 1000)
	want := dump(c.KS)
	c.passes(1)
	c.read(0, 500)
	c.passes(1)
	c.wantCompressed(500, "at the cut")
	got := newCollector()
	shot := begin(t, c.Engine, got)
	for n := 400; n < 600; n++ {
		c.run("APPEND", sessionKey(n), "x")
		c.run("DEL", sessionKey(n+200))
	}
	c.passes(2)
	c.Exclusive(func() { c.KS.DB(0).Flush() })
	if err := shot.finish(c.w); err != nil {
		t.Fatal(err)
	}
	if err := got.differs(want); err != nil {
		t.Error(err)
	}
}

// The sweep compresses copies without a lock, so it must notice each write in between, also one in place.
func TestSweepLosesNoWrite(t *testing.T) {
	const keys, rounds = 16, 4000
	c := newSqueezed(t)
	c.store(0, keys)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			compressor, pass := keyspace.Compressor{Stress: true}, c.LoaderPass()
			defer pass.Close()
			for {
				select {
				case <-stop:
					return
				default:
				}
				pass.Enter()
				compressor.SweepStep(c.KS, keyspace.SweepIdle)
				pass.Leave()
			}
		})
	}
	defer wg.Wait()
	defer close(stop)
	for n := range rounds {
		for k := range keys {
			if before := c.run("GETRANGE", sessionKey(k), "0", "7"); n > 0 && before != fmt.Sprintf("$8\r\n%08d\r\n", n-1) {
				t.Fatalf("round %d, key %d: %q", n, k, before)
			}
			c.run("SETRANGE", sessionKey(k), "0", fmt.Sprintf("%08d", n))
		}
	}
}

func TestIdleJSONDocumentsAreCompressedAndHotOnesAreNot(t *testing.T) {
	const hot = 10
	for lines, count := range map[int]int{5: 3000, 60: 300, 200: 100} { // 400 B, 4 KB and 14 KB
		c := newSqueezed(t)
		order := func(n int) string {
			var text strings.Builder
			for line := range lines {
				fmt.Fprintf(&text, `,{"article":"A-%d","quantity":%d,"currency":"EUR","warehouse":"north"}`, n*line%977, line)
			}
			return fmt.Sprintf(`{"order":%d,"status":"shipped","lines":[%s]}`, n, text.String()[1:])
		}
		read := func(count int) {
			for n := range count {
				if reply, want := c.run("JSON.GET", sessionKey(n)), order(n); reply != fmt.Sprintf("$%d\r\n%s\r\n", len(want), want) {
					t.Fatalf("order %d: %q", n, reply)
				}
			}
		}
		for n := range count {
			c.run("JSON.SET", sessionKey(n), "$", order(n))
		}
		plain := c.KS.UsedBytes()
		for range 3 {
			read(hot)
			c.passes(1)
		}
		read(count)
		c.wantCompressed(int64(count-hot), "of the idle documents")
		used := c.KS.UsedBytes()
		t.Logf("documents of %d bytes take %.2f of their memory", len(order(count)), float64(used)/float64(plain))
		if _, saved := c.KS.Compressed(); used+saved != plain || used > plain*55/100 {
			t.Errorf("%d bytes have become %d, and %d count as saved", plain, used, saved)
		}

		if reply := c.run("JSON.NUMINCRBY", sessionKey(hot), "$.lines[4].quantity", "1"); reply != "$3\r\n[5]\r\n" {
			t.Errorf("%q", reply)
		}
		c.wantCompressed(int64(count-hot-1), "after a write")
	}
}
