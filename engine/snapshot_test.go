//kvorum:also race memdebug

package engine_test

import (
	"crypto/sha1"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/base/clock"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/rdb"
	"kvorum/data/snapshot"
	"kvorum/engine"
	"kvorum/internal/need"
	"kvorum/internal/seed"
)

// What could break: a snapshot that is not the data of its cut. Workers execute random
// commands of all families; at the cut, while the world stands still, a copy of all
// keys is made; what the snapshot then gives is compared with it, key by key and
// element by element.

// form is what keys are staged in.
var form = rdb.Form{Version: rdb.VersionMax}

// frames splits staged bytes.
func frames(b []byte) (out []string) {
	const long = 1<<31 - 1
	for len(b) > 0 {
		word := binary.LittleEndian.Uint32(b)
		b = b[4:]
		n := int(word &^ (1 << 31))
		switch {
		case word == long:
			out = append(out, group)
			continue
		case n == long:
			n = int(binary.LittleEndian.Uint64(b))
			b = b[8:]
		}
		out = append(out, string(b[:n]))
		b = b[n:]
	}
	return out
}

// brief is a string, or its length and its sum.
func brief(s string) string {
	if len(s) < 4<<10 {
		return s
	}
	return fmt.Sprintf("%d bytes, %x", len(s), sha1.Sum([]byte(s)))
}

// group stands for the frame that a group of a stream begins with.
const group = "a group"

// streamContent is content for a stream: what is pending in a group may come in any
// order.
func streamContent(f []string) string {
	var out strings.Builder
	for i := 0; i < len(f); i++ {
		if f[i] != group {
			fmt.Fprintf(&out, "%q ", brief(f[i]))
			continue
		}
		head := f[i+2]
		word := func(i int) int { return int(binary.LittleEndian.Uint64([]byte(head[17+8*i:]))) }
		pending, consumers := word(1), f[i+3:i+3+2*word(2)]
		fmt.Fprintf(&out, "group %q %x with %q ", f[i+1], head, consumers)
		i += 2 + len(consumers)
		var claims []string
		for len(claims) < pending {
			i++
			for b := f[i]; b != ""; b = b[40:] {
				claims = append(claims, fmt.Sprintf("%x", b[:40]))
			}
		}
		slices.Sort(claims)
		fmt.Fprintf(&out, "%s ", claims)
	}
	return out.String()
}

// content is a key as text that does not depend on the order of elements.
func content(b []byte) (name, value string) {
	f := frames(b)
	start := f[0]
	name = f[1]
	if t := start[len(start)-1]; t == 21 || t == 27 {
		return name, streamContent(f)
	}
	for i := range f {
		f[i] = brief(f[i])
	}
	width := 0
	switch start[len(start)-1] {
	case 4, 5: // hash, sorted set
		width = 2
	case 2: // set
		width = 1
	case 24: // hash with TTLs on fields
		return name, timedContent(f)
	}
	if width == 0 {
		return name, fmt.Sprintf("%x %q", start, f[2:])
	}
	var elements []string
	for i := 3; i < len(f); i += width {
		elements = append(elements, strings.Join(f[i:i+width], "="))
	}
	slices.Sort(elements)
	return name, fmt.Sprintf("%x %x %q", start, f[2], elements)
}

// timedContent is content for a table of fields with expiry times, which are told relative
// to what stands in front.
func timedContent(f []string) string {
	base := int64(binary.LittleEndian.Uint64([]byte(f[2])))
	var elements []string
	for i := 4; i < len(f); i += 3 {
		expiry := length(f[i])
		if expiry != 0 {
			expiry += base - 1
		}
		elements = append(elements, fmt.Sprintf("%s=%s until %d", f[i+1], f[i+2], expiry))
	}
	slices.Sort(elements)
	return fmt.Sprintf("%x %x %q", f[0], f[3], elements)
}

// length reads a length as files have it.
func length(b string) int64 {
	switch b[0] >> 6 {
	case 0:
		return int64(b[0])
	case 1:
		return int64(b[0]&63)<<8 | int64(b[1])
	}
	if len(b) == 5 {
		return int64(binary.BigEndian.Uint32([]byte(b[1:])))
	}
	return int64(binary.BigEndian.Uint64([]byte(b[1:])))
}

// dump returns all keys as they are. The world stands still.
func dump(ks *keyspace.Keyspace) map[string]string {
	out := make(map[string]string)
	for i := range ks.DBCount() {
		for shard := range keyspace.ShardCount {
			ks.DB(i).ScanShard(shard, func(e keyspace.Entry) {
				ks.WithPlain(e.Rec, func(rec mem.Handle) {
					name, value := content(form.StageKey(nil, rec))
					out[strconv.Itoa(i)+"/"+name] = value
				})
			})
		}
	}
	return out
}

// collector is a sink that remembers.
type collector struct {
	keys   map[string]string
	err    error
	slow   time.Duration // what each call takes: a slow disk
	failAt int           // fail after so many calls, 0 never
	calls  int
	open   []byte       // what has come of a key that comes in parts
	parts  map[byte]int // by type
}

var errSink = errors.New("disk full")

func newCollector() *collector {
	return &collector{keys: make(map[string]string), parts: make(map[byte]int)}
}

// Keys implements snapshot.Sink.
func (c *collector) Keys(db int, b []byte, more bool) error {
	c.calls++
	if c.failAt > 0 && c.calls > c.failAt {
		return errSink
	}
	if c.slow > 0 {
		time.Sleep(c.slow)
	}
	if more || len(c.open) > 0 {
		c.open = append(c.open, b...)
		if more {
			return nil
		}
		b, c.open = c.open, nil
		start := frames(b)[0]
		c.parts[start[len(start)-1]]++
	}
	name, value := content(b)
	name = strconv.Itoa(db) + "/" + name
	if old, ok := c.keys[name]; ok && c.err == nil {
		c.err = fmt.Errorf("%s twice: %s and %s", name, old, value)
	}
	c.keys[name] = value
	return nil
}

// differs compares what came with what there was at the cut.
func (c *collector) differs(want map[string]string) error {
	if c.err != nil {
		return c.err
	}
	for name, value := range want {
		if got, ok := c.keys[name]; !ok {
			return fmt.Errorf("%s = %.300s is missing", name, value)
		} else if got != value {
			return fmt.Errorf("%s is\n%.3000s, was\n%.3000s", name, got, value)
		}
	}
	if len(c.keys) != len(want) {
		return fmt.Errorf("%d keys, there were %d", len(c.keys), len(want))
	}
	return nil
}

// chatter makes random commands.
type chatter struct {
	r    *rand.Rand
	keys int
	big  int // elements that a collection may get
}

func (g *chatter) key(kind string) string { return kind + strconv.Itoa(g.r.IntN(g.keys)) }
func (g *chatter) num(n int) string       { return strconv.Itoa(g.r.IntN(n)) }

func (g *chatter) word() string {
	switch g.r.IntN(8) {
	case 0:
		return strings.Repeat("x", 1+g.r.IntN(300))
	case 1:
		return strings.Repeat("blob", 300+g.r.IntN(300))
	case 2:
		return strconv.Itoa(g.r.IntN(100000))
	}
	return "v" + strconv.Itoa(g.r.IntN(1000))
}

// names are the kinds of keys, with the commands that change them.
var templates = []string{
	"SET s V", "SET s V KEEPTTL", "SET s V PX D", "SETEX s 100 V", "GETSET s V", "GETDEL s", "GETEX s PX D", "GETEX s PERSIST",
	"APPEND s V", "SETRANGE s N V", "SETRANGE b L V", "SETRANGE b L V", "APPEND b V", "SETBIT b L 1", "SETBIT b L 0", "BITFIELD b SET u8 L 7 INCRBY i63 L 5", "SET b V",
	"HSET h E W", "HSET H E W", "RPUSH l W", "LSET l 0 W", "XADD x * a W", "BITOP NOT b b", "BITOP XOR b b b", "DEL b", "RENAME b b", "COPY b b REPLACE", "MOVE b 1", "INCR i", "INCRBYFLOAT i 1.5", "MSET s V s V i N", "SETBIT b N 1", "BITFIELD b SET u8 N 7",
	"BITOP OR b b b", "PFADD p V V", "PFCOUNT p", "PFMERGE p p p", "EXPIRE s 100", "PEXPIRE h D", "PERSIST h", "PERSIST s",
	"DEL s s", "DEL h", "UNLINK l", "DEL S", "DEL z", "DEL x", "RENAME s s", "RENAME h h", "RENAME z z", "RENAME l l", "RENAME x x", "COPY s s REPLACE",
	"COPY h h REPLACE", "COPY z z REPLACE", "COPY S S REPLACE", "COPY l l", "COPY x x REPLACE", "MOVE s 1", "MOVE h 1", "MOVE z 1", "MOVE l 1", "MOVE x 1", "RENAMENX S S",
	"HSET h E V", "HSET h E V E V E V", "HSET h E N E N", "HSET h E V E V E V E V", "HDEL h E E E", "HINCRBY h n 3", "HINCRBYFLOAT h f 1.5", "HSETNX h E V", "HPEXPIRE H D FIELDS 3 E E E", "HPERSIST H FIELDS 2 E E", "HPEXPIRE H 100000 FIELDS 2 E E", "HPEXPIRE H 0 FIELDS 1 E",
	"HSET H E V E V E V E V", "DEL H", "RENAME H H",
	"SADD S E E E E", "SADD S N N N N", "SADD S V V", "SREM S E E E", "SPOP S", "SPOP S N", "SPOP S M", "SMOVE S S E", "SUNIONSTORE S S S", "SINTERSTORE S S S", "SDIFFSTORE S S S",
	"ZADD z N E N E N E", "ZADD z N E N E", "ZADD z N V", "ZINCRBY z N E", "ZREM z E E", "ZPOPMIN z", "ZPOPMAX z N", "ZREMRANGEBYRANK z 0 3", "ZREMRANGEBYSCORE z 7 9",
	"ZUNIONSTORE z 2 z z", "ZRANGESTORE z z 0 N", "GEOADD g 13.3 38.1 E",
	"RPUSH l V V V", "LPUSH l V V V", "RPUSH l V V V V V V", "LPOP l", "RPOP l N", "LSET l 0 V", "LSET l -1 V", "LINSERT l BEFORE v1 V", "LREM l 1 v1", "LTRIM l 1 -2", "LTRIM l 0 5",
	"LMOVE l l LEFT RIGHT", "RPOPLPUSH l l", "LMPOP 2 l l LEFT COUNT N", "LPUSHX l V",
	"XADD x * a V b V", "XADD x * E V", "XADD x MAXLEN N * a V", "XDEL x 1-1", "XTRIM x MAXLEN N", "XGROUP CREATE x g 0 MKSTREAM", "XGROUP CREATECONSUMER x g C", "XREADGROUP GROUP g C COUNT 3 STREAMS x >",
	"XREADGROUP GROUP g C COUNT 3 NOACK STREAMS x >", "XAUTOCLAIM x g C 0 0 COUNT 3", "XACK x g 1-1", "XSETID x 99999999999999-1", "XGROUP SETID x g 0", "XGROUP DESTROY x g", "XGROUP DELCONSUMER x g C",
	"XCLAIM x g C 0 1-1 FORCE", "XREADGROUP GROUP g C COUNT N STREAMS x >", "XREADGROUP GROUP g C COUNT N STREAMS x 0", "XREADGROUP GROUP g C COUNT N STREAMS x >", "XAUTOCLAIM x g C 0 0 COUNT N",
	"XREADGROUP GROUP g C COUNT N CLAIM 0 STREAMS x >", "XNACK x g FAIL IDS 1 1-1 FORCE", "XADD x IDMP C E * a V", "XCFGSET x IDMP-DURATION 1", "XTRIM x MAXLEN N ACKED", "XTRIM x MAXLEN N DELREF",
	"JSON.SET j $ J", "JSON.SET j $ J", "JSON.SET j $[1] J", "JSON.NUMINCRBY j $[100:400:50].n N", "JSON.NUMINCRBY j $..n 1", "JSON.ARRINSERT j $ N N", "JSON.ARRPOP j $ N",
	"JSON.DEL j $[1].*", "JSON.ARRTRIM j $ N -2", "JSON.CLEAR j", "JSON.DEL j", "PEXPIRE j 100000", "RENAME j j", "COPY j j REPLACE", "MOVE j 1",
	"SELECT 0", "SELECT 1", "SELECT 2",
}

// growing are commands that make collections large: the last words of each come again
// and again.
var growing = []struct {
	line  string
	words string
}{
	{"HSET h", "E V"}, {"HSET h", "E N"}, {"SADD S", "E"}, {"SADD S", "V"}, {"ZADD z", "N E"}, {"ZADD z", "N E"}, {"ZADD z", "N E"}, {"ZADD z", "N V"},
	{"RPUSH l", "V"}, {"LPUSH l", "V"}, {"XADD x *", "E V"}, {"XADD x *", "E V"}, {"XADD x *", "a V"},
}

// global are commands that concern all data.
var global = []string{"SWAPDB 0 1", "SWAPDB 1 2", "FLUSHDB", "SWAPDB 2 0"}

// line returns a random command.
func (g *chatter) line(now int64) [][]byte {
	t := templates[g.r.IntN(len(templates))]
	switch n := g.r.IntN(400); {
	case n == 0:
		t = global[g.r.IntN(len(global))]
	case n < 120:
		more := growing[n%len(growing)]
		t = more.line + strings.Repeat(" "+more.words, 1+g.r.IntN(30))
	}
	return g.fill(t, now)
}

// fill makes a command of a template.
func (g *chatter) fill(t string, now int64) [][]byte {
	var args [][]byte
	for i, w := range strings.Fields(t) {
		switch {
		case i == 0:
		case w == "V":
			w = g.word()
		case w == "N":
			w = g.num(400)
		case w == "-N":
			w = "-" + g.num(400)
		case w == "W":
			w = "w"
			if g.r.IntN(4) == 0 {
				w = strings.Repeat("long", 16_000+g.r.IntN(40_000))
			}
		case w == "J":
			w = "[" + strings.Repeat(`{"n":1,"s":"`+strings.Repeat("json", 50)+`"},`, g.r.IntN(600)) + "0]"
		case w == "L":
			w = g.num(1 << (10 + g.r.IntN(9)))
		case w == "M":
			w = g.num(2 * g.big)
		case w == "E":
			w = "e" + g.num(g.big)
		case w == "C":
			w = "c" + g.num(4)
		case w == "D":
			w = strconv.Itoa(1 + g.r.IntN(300))
		case w == "1-1":
			w = strconv.FormatInt(now, 10) + "-" + g.num(30)
		case w == "g" && t[0] == 'X':
			w = "g" + g.num(3)
		case len(w) == 1 && strings.Contains("sibphlSzgxHj", w):
			w = g.key(w)
		}
		args = append(args, []byte(w))
	}
	return args
}

// shot is a snapshot under way and what it should give.
type shot struct {
	s    *snapshot.Snapshot
	got  *collector
	want map[string]string
	done chan error
}

func begin(tb testing.TB, e *engine.Engine, got *collector) shot {
	tb.Helper()
	out := shot{got: got}
	var err error
	e.Exclusive(func() {
		out.want = dump(e.KS)
		out.s, err = e.BeginSnapshot(&form)
	})
	if err != nil {
		tb.Fatal(err)
	}
	out.done = make(chan error, 1)
	go func() { out.done <- out.s.Run(got) }()
	return out
}

// finish lets a worker carry a snapshot to its end and compares.
func (s shot) finish(w *engine.Worker) error {
	for i := int64(0); ; i++ {
		select {
		case err := <-s.done:
			if err != nil {
				return err
			}
			return s.got.differs(s.want)
		default:
			w.Tick(i * 1_000_000_000)
			runtime.Gosched()
		}
	}
}

// press has the engine press the nodes of lists that are further than depth from both
// ends.
func press(e *engine.Engine, depth int) {
	settings := *e.Settings()
	settings.Packing.List.Depth = depth
	e.Apply(settings)
}

func TestSnapshotIsTheDataOfItsCut(t *testing.T) {
	seed := seed.Of(t)
	parts := make(map[byte]int)
	for round := range uint64(3) {
		m := clock.NewManual(1_700_000_000_000)
		c := m.Clock()
		now := c.NowMs
		e := newEngine(t, c)
		w := e.NewWorker()
		s := e.NewSession(nil)
		g := &chatter{r: rand.New(rand.NewPCG(seed, round)), keys: 1 + int(round)*3, big: []int{100, 2000}[round%2]}
		step := func(n int) {
			for range n {
				w.Do(s, g.line(now())...)
				if g.r.IntN(20) == 0 {
					m.Advance(1)
				}
				if g.r.IntN(200) == 0 {
					press(e, g.r.IntN(4))
				}
			}
		}
		step(1500)
		var running []shot
		for begun, tick := 0, int64(0); begun < 4 || len(running) > 0; tick++ {
			if begun < 4 && len(running) < keyspace.WalksMax && g.r.IntN(8) == 0 {
				begun++
				got := newCollector()
				if g.r.IntN(3) == 0 {
					got.failAt = 1 + g.r.IntN(50)
				}
				running = append(running, begin(t, e, got))
			}
			step(g.r.IntN(40))
			for _, one := range running {
				one.s.Step(g.r.IntN(4 << 10))
			}
			e.KS.Reclaim(g.r.IntN(40))
			e.KS.CompactStep(g.r.IntN(40))
			if g.r.IntN(20) == 0 {
				e.KS.CompactBegin(1)
			}
			if g.r.IntN(60) == 0 {
				w.Tick(tick * 1_000_000_000)
			}
			if len(running) > 0 && running[0].s.Walked() {
				if err := running[0].finish(w); err != nil && !(errors.Is(err, errSink) && running[0].got.failAt > 0) {
					t.Fatalf("round %d: %v", round, err)
				}
				for typ, n := range running[0].got.parts {
					parts[typ] += n
				}
				running = running[1:]
			}
		}
		for range 5000 {
			w.Tick(int64(1e15))
		}
		if err := e.KS.MemCheck(); err != nil {
			t.Fatal(err)
		}
		w.Close()
	}
	t.Logf("collections in parts, by type: %v", parts)
}

func TestSnapshotUnderSeveralWorkers(t *testing.T) {
	seed := seed.Of(t)
	real := clock.New()
	now := real.NowMs
	e := newEngine(t, real)
	e.SetLongFrom(20) // so that commands also change values in slices
	var stop atomic.Bool
	var done atomic.Int64 // commands
	more := func(count int64) {
		for from := done.Load(); done.Load() < from+count; {
			runtime.Gosched()
		}
	}
	var all sync.WaitGroup
	for i := range 3 {
		all.Add(1)
		go func() {
			defer all.Done()
			w := e.NewWorker()
			defer w.Close()
			s := e.NewSession(nil)
			g := &chatter{r: rand.New(rand.NewPCG(seed, uint64(i))), keys: 40, big: 2000}
			for n := int64(0); !stop.Load(); n++ {
				w.Do(s, g.line(now())...)
				w.Tick(n * 100_000)
				done.Add(1)
			}
		}()
	}
	w := e.NewWorker()
	for range 3 {
		more(1000)
		first := begin(t, e, newCollector())
		more(20)
		second := begin(t, e, newCollector())
		for _, one := range []shot{first, second} {
			if err := one.finish(w); err != nil {
				t.Error(err)
			}
		}
	}
	stop.Store(true)
	all.Wait()
	w.Close()
	if err := e.KS.MemCheck(); err != nil {
		t.Error(err)
	}
}

// A snapshot that is given up amid large collections leaves no trace, and the next one
// is right.
func TestSnapshotCancelled(t *testing.T) {
	value := strings.Repeat("v", 40)
	e := newEngine(t, clock.New())
	press(e, 1)
	w, s := e.NewWorker(), e.NewSession(nil)
	defer w.Close()
	for i := range 5 {
		do(w, s, repeat(fmt.Sprintf("HSET h%d", i), "f%d "+value, 1000))
		do(w, s, repeat(fmt.Sprintf("RPUSH l%d", i), value+"%d", 1000))
	}
	for round := range 6 {
		one := begin(t, e, newCollector())
		other := begin(t, e, newCollector())
		for i := range round {
			one.s.Step(10000)
			do(w, s, fmt.Sprintf("HSET h%d f%d new f%d new", i%5, i*10, i*20))
			do(w, s, fmt.Sprintf("LPOP l%d 3", i%5))
		}
		one.s.Cancel(nil)
		if err := one.finish(w); !errors.Is(err, snapshot.ErrCancelled) {
			t.Fatalf("a cancelled snapshot ended with %v", err)
		}
		if err := other.finish(w); err != nil {
			t.Fatal(err)
		}
		for i := int64(1); !one.s.Walked(); i++ {
			w.Tick(i * 1_000_000_000_000)
		}
		if err := e.KS.MemCheck(); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(e.Snapshots()); n != 0 {
		t.Fatalf("%d snapshots are left", n)
	}
}

// A slow sink makes the walk wait, not the memory grow.
func TestSnapshotWaitsForItsSink(t *testing.T) {
	e := newEngine(t, clock.New())
	w, s := e.NewWorker(), e.NewSession(nil)
	defer w.Close()
	value := strings.Repeat("v", 10_000)
	for i := range 2000 {
		do(w, s, fmt.Sprintf("SET k%d %s", i, value))
	}
	got := newCollector()
	got.slow = 20 * time.Microsecond
	one := begin(t, e, got)
	if err := one.finish(w); err != nil {
		t.Fatal(err)
	}
	if peak := one.s.Stats().Peak; peak > 10<<20 {
		t.Fatalf("%d bytes waited for the sink", peak)
	}
}

// repeat returns a line with words that count up: "RPUSH l" and "e%d" gives RPUSH l e0 e1 ...
func repeat(line, words string, n int) string {
	for i := range n {
		line += " " + strings.ReplaceAll(words, "%d", strconv.Itoa(i))
	}
	return line
}

// A large hash whose fields had TTLs and have none any more is written as any hash, so that
// servers can read it that know of no such TTLs.
func TestSnapshotOfHashThatHadTTLs(t *testing.T) {
	e := newEngine(t, clock.New())
	w, s := e.NewWorker(), e.NewSession(nil)
	defer w.Close()
	do(w, s, repeat("HSET k", "f%d value", 600))
	do(w, s, "HPEXPIRE k 100000 FIELDS 1 f5")
	do(w, s, "HPERSIST k FIELDS 1 f5")
	if err := begin(t, e, newCollector()).finish(w); err != nil {
		t.Fatal(err)
	}
}

// lines repeats a line with a number that counts up.
func lines(line string, n int) (out string) {
	for i := range n {
		out += strings.ReplaceAll(line, "%d", strconv.Itoa(i+1)) + "\n"
	}
	return out
}

// Changes that take a whole value apart while a snapshot is amid it.
func TestSnapshotOfWhatFallsApart(t *testing.T) {
	need.Long(t)
	value := strings.Repeat("v", 40)
	long := strings.Repeat("x", 70_000)
	waiting := lines("XADD k %d-1 f v", 400) + "XGROUP CREATE k g 0\nXGROUP CREATE k h 0\nXGROUP CREATE k idle 0\n" +
		"XREADGROUP GROUP g a COUNT 150 STREAMS k >\nXREADGROUP GROUP g b COUNT 150 STREAMS k >\nXREADGROUP GROUP h a COUNT 300 STREAMS k >"
	released := waiting + "\n" + repeat("XNACK k g FAIL IDS 200", "%d-1", 200) + "\nXADD k IDMP p i * f v"
	for i, c := range []struct{ make, change string }{
		{repeat("SADD k", "m%d", 600), "SPOP k 570"},
		{repeat("SADD k", "m%d", 600), "SPOP k 600"},
		{repeat("SADD k", "m%d", 600), "SINTERSTORE k k k"},
		{repeat("RPUSH k", value+"%d", 600), "LTRIM k 0 2"},
		{repeat("RPUSH k", value+"%d", 600), "RPOP k 597"},
		{repeat("RPUSH k", value+"%d", 600), "LTRIM k 1 0"},
		{repeat("RPUSH k", value+"%d", 600), "LINSERT k AFTER " + value + "500 x"},
		{repeat("RPUSH k", value+"%d", 600), "LREM k 0 " + value + "300"},
		{repeat("ZADD k", "%d m%d", 600), "ZREMRANGEBYRANK k 0 590"},
		{repeat("ZADD k", "%d m%d", 600), "ZUNIONSTORE k 2 k k"},
		{repeat("HSET k", "f%d "+value, 600), repeat("HDEL k", "f%d", 599)},
		{repeat("HSET k", "f%d "+value, 600), "HPEXPIRE k 100000 FIELDS 1 f5"},
		{repeat("HSET k", "f%d "+value, 600), repeat("HPEXPIRE k 100000 FIELDS 500", "f%d", 500)},
		{repeat("HSET k", "f%d "+value, 600), repeat("HPEXPIRE k 0 FIELDS 500", "f%d", 500)},
		{repeat("HSET k", "f%d "+value, 600), "SET k string"},
		{repeat("HSET k", "f%d "+value, 600), "DEL k"},
		{repeat("HSET k", "f%d "+value, 600), "RENAME k j"},
		{repeat("HSET k", "f%d "+value, 600), "COPY k j"},
		{repeat("HSET k", "f%d "+value, 600), "PEXPIRE k 1"},
		{repeat("HSET k", "f%d "+value, 600), "MOVE k 1"},
		{repeat("HSET k", "f%d "+value, 600), "SWAPDB 0 1"},
		{repeat("HSET k", "f%d "+value, 600), "FLUSHDB"},
		{repeat("XADD k *", "f%d "+value, 600), "XTRIM k MAXLEN 0"},
		{"SETRANGE k 200000 end", "SETRANGE k 70000 " + value},
		{"SETRANGE k 200000 end", "SETRANGE k 30000 " + long},
		{"SETRANGE k 200000 end", "APPEND k " + long},
		{"SETRANGE k 200000 end", "APPEND k " + long + "\nSETRANGE k 0 " + long + "\nRENAME k j\nDEL j"},
		{"SETRANGE k 200000 end", "SETBIT k 1599999 1\nSETBIT k 0 1\nBITFIELD k SET i64 262140 -1"},
		{"SETRANGE k 200000 end", "BITOP NOT k k"},
		{"SETRANGE k 200000 end", "SET k " + long},
		{"SET k " + long, "SET k " + strings.ToUpper(long)},
		{"SET k " + long, "SET k string"},
		{"SET k " + long, "DEL k"},
		{"SET k " + long, "RENAME k j\nSETRANGE j 10 x"},
		{"SET k " + long, "COPY k j\nSETRANGE j 10 x\nSETRANGE k 20 x"},
		{"SET k " + long, "PEXPIRE k 1"},
		{"SET k " + long, "MOVE k 1"},
		{"SET k " + long, "FLUSHDB"},
		{repeat("HSET k", "f%d "+long, 4), "HSET k f1 new f2 new"},
		{repeat("HSET k", "f%d "+long, 4), "HSET k f1 " + strings.ToUpper(long) + " f2 " + strings.ToUpper(long)},
		{repeat("HSET k", "f%d "+long, 4), "HPEXPIRE k 100000 FIELDS 2 f0 f1\nHSET k f2 new\nHDEL k f3"},
		{repeat("HSET k", "f%d "+long, 4), "HDEL k f0 f1 f2\nRENAME k j"},
		{repeat("HSET k", "f%d "+long, 4), "DEL k"},
		{repeat("RPUSH k", long+"%d", 4), "LPOP k 2"},
		{repeat("RPUSH k", long+"%d", 4), "LSET k 0 " + strings.ToUpper(long) + "0\nLSET k 1 new"},
		{repeat("RPUSH k", long+"%d", 4), "LTRIM k 1 1\nDEL k"},
		{lines("XADD k %d-1 f "+long, 4), "XDEL k 1-1 3-1\nXTRIM k MAXLEN 1"},
		{waiting, repeat("XACK k g", "%d-1", 300)},
		{waiting, repeat("XNACK k g SILENT FORCE IDS 350", "%d-1", 350) + "\nXADD k IDMP p i * f v"},
		{released, "XREADGROUP GROUP g c CLAIM 0 COUNT 250 STREAMS k >\nXCFGSET k IDMP-MAXSIZE 1"},
		{released, "COPY k j\nXTRIM k MAXLEN 0 DELREF\nXGROUP DESTROY j g"},
		{waiting, repeat("XCLAIM k g c 0", "%d-1", 300)},
		{waiting, "XAUTOCLAIM k g b 0 0 COUNT 200"},
		{waiting, "XREADGROUP GROUP g a COUNT 90 STREAMS k 0"},
		{waiting, "XREADGROUP GROUP g a COUNT 90 STREAMS k >"},
		{waiting, "XGROUP DELCONSUMER k g a\nXREADGROUP GROUP g c COUNT 90 STREAMS k >"},
		{waiting, "XGROUP DESTROY k g\nXGROUP CREATE k g 0\nXREADGROUP GROUP g a COUNT 90 STREAMS k >"},
		{waiting, "XGROUP DESTROY k g\nXGROUP DESTROY k h\nXGROUP DESTROY k idle\nDEL k"},
		{waiting, "XGROUP DESTROY k h\nRENAME k j\nXGROUP DESTROY j g"},
		{waiting, "COPY k j\n" + repeat("XACK k g", "%d-1", 300) + "\n" + repeat("XACK j g", "%d-1", 300)},
		{waiting, "DEL k"},
		{waiting, "XTRIM k MAXLEN 0\nXAUTOCLAIM k g b 0 0 COUNT 200"},
	} {
		steps := []int{0, 2, 3, 9, 20}
		if testing.Short() {
			steps = steps[i%len(steps):][:1]
		}
		for _, steps := range steps {
			collapses(t, c.make, c.change, steps)
		}
	}
}

// collapses makes five keys, changes one of them after so many steps of two snapshots,
// then deletes the others.
func collapses(t *testing.T, before, change string, steps int) {
	name := fmt.Sprintf("%.20q then %.20q after %d steps", before, change, steps)
	e := newEngine(t, clock.New())
	press(e, min(steps, 1))
	w, s := e.NewWorker(), e.NewSession(nil)
	play := func(script string) {
		for line := range strings.SplitSeq(strings.TrimSpace(script), "\n") {
			if got := do(w, s, line); got[0] == '-' {
				t.Fatalf("%.50s: %s", line, got)
			}
		}
	}
	for i := range 5 {
		play(before)
		if i < 4 {
			play("RENAME k k" + strconv.Itoa(i))
		}
	}
	first := begin(t, e, newCollector())
	do(w, s, "SET other value")
	second := begin(t, e, newCollector())
	k := e.KS.Key([]byte("k"))
	e.KS.Lock(keyspace.ShardOf(k.Hash))
	e.KS.DB(0).Preserve(k, e.KS.DB(0).Find(k)) // the set is cut now, and the walk reads it first
	e.KS.Unlock(keyspace.ShardOf(k.Hash))
	for range steps {
		first.s.Step(2000)
		second.s.Step(500)
	}
	play(change)
	for i := range 8 {
		do(w, s, "DEL k"+strconv.Itoa(i/2))
		first.s.Step(100)
		if e.KS.CompactBegin(1) {
			for e.KS.CompactStep(50) {
			}
		}
		e.KS.Reclaim(10)
	}
	for _, one := range []shot{first, second} {
		if err := one.finish(w); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	for e.KS.Reclaim(100) {
	}
	if err := e.KS.MemCheck(); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	w.Close()
	e.KS.Close()
}

// A command that pops many members of a packed set replies them first, and lets others run meanwhile. A snapshot
// that begins then still has the members.
func TestSnapshotBeginsAmidAPop(t *testing.T) {
	e := newEngine(t, clock.New())
	e.SetLongFrom(20)
	var stop atomic.Bool
	var all sync.WaitGroup
	for i := range 2 {
		all.Go(func() {
			w := e.NewWorker()
			defer w.Close()
			s := e.NewSession(nil)
			key := "z" + strconv.Itoa(i)
			add := "ZADD " + key
			for member := range 120 {
				add += " " + strconv.Itoa(member) + " " + strconv.Itoa(member)
			}
			for !stop.Load() {
				do(w, s, add)
				do(w, s, "ZPOPMIN "+key+" 120")
			}
		})
	}
	w := e.NewWorker()
	for range 300 {
		if err := begin(t, e, newCollector()).finish(w); err != nil {
			t.Error(err)
			break
		}
	}
	stop.Store(true)
	all.Wait()
	w.Close()
}
