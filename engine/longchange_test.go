package engine_test

import (
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"kvorum/base/capability"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/engine"
	"kvorum/internal/need"
	"kvorum/resp"
)

// What could break: a command that changes a large value in slices shows a half of that to
// others, forgets what has come between its slices, or tells replicas, AOFs and
// subscribers something else than it would in one piece.

// diary is what a command has told.
type diary struct{ lines []string }

// Append implements command.Effects.
func (d *diary) Append(db int, args ...[]byte) {
	d.lines = append(d.lines, fmt.Sprintf("%d %q", db, args))
}

// AppendControl implements command.Effects.
func (d *diary) AppendControl(db int, args ...[]byte) { d.Append(db, args...) }

func (d *diary) event(_ uint32, event string, key []byte, db int) {
	d.lines = append(d.lines, fmt.Sprintf("%d %s %s", db, event, key))
}

// changeBed is a bed whose commands leave the loop for few elements.
func changeBed(t *testing.T) (*longBed, *diary) {
	d := new(diary)
	b := newLongBedWith(t, engine.Hooks{Feed: d, OnEvent: d.event})
	settings := *b.e.Settings()
	settings.NotifyMask = 1<<32 - 1
	settings.LongFrom = changeFrom
	b.e.Apply(settings)
	return b, d
}

// piece executes a request in one piece and returns its reply.
func (b *longBed) piece(args ...string) string {
	b.e.SetLongFrom(1 << 40)
	defer b.e.SetLongFrom(changeFrom)
	_, _, out := b.w.Serve(b.e.NewSession(nil), resp.AppendCommandStrings(nil, args...), nil)
	if len(out) == 0 {
		b.t.Fatalf("%.100q waits", args)
	}
	return string(out)
}

// changeFrom is the number of elements for which a command leaves its loop.
const changeFrom = 10

const changeSize = 6000

// fillKind makes a value of a kind with changeSize elements.
func (b *longBed) fillKind(kind, key string) {
	if kind == "json" {
		b.piece("JSON.SET", key, "$", "["+strings.Repeat(`{"n":1,"a":[true,"text"]},`, changeSize)+"null]")
		return
	}
	for from := 0; from < changeSize; from += 1000 {
		var in []byte
		row := []string{map[string]string{"hash": "HSET", "set": "SADD", "zset": "ZADD", "list": "RPUSH"}[kind], key}
		for i := from; i < from+1000; i++ {
			name := fmt.Sprint("element ", i)
			switch kind {
			case "hash":
				row = append(row, name, fmt.Sprint("value ", i))
			case "set":
				row = append(row, name)
			case "zset":
				row = append(row, fmt.Sprint(i/3), name)
			case "list":
				row = append(row, []string{name, "often", "seldom"}[min(i%2+i%1000/999, 2)])
			case "stream":
				in = resp.AppendCommandStrings(in, "XADD", key, fmt.Sprint(i+1, "-1"), "f", name)
			}
		}
		if kind != "stream" {
			in = resp.AppendCommandStrings(in, row...)
		}
		b.w.Serve(b.e.NewSession(nil), in, nil)
	}
}

// readAllRequests are the requests that show all of a value.
var readAllRequests = map[string][]string{
	"hash": {"HGETALL"}, "set": {"SMEMBERS"}, "zset": {"ZRANGE", "0", "-1", "WITHSCORES"}, "list": {"LRANGE", "0", "-1"}, "stream": {"XRANGE", "-", "+"},
	"json": {"JSON.GET"},
}

// readAll returns all of a value, in one order.
func (b *longBed) readAll(kind, key string) string {
	words := readAllRequests[kind]
	text := b.piece(append([]string{words[0], key}, words[1:]...)...)
	if kind != "hash" && kind != "set" {
		return text
	}
	lines := strings.Split(text, "\r\n")
	slices.Sort(lines)
	return strings.Join(lines, "\r\n")
}

// longChanges are commands that change a value of a kind under KEY, or make OTHER of it.
var longChanges = []struct{ kind, line string }{
	{"hash", "COPY KEY OTHER"}, {"set", "COPY KEY OTHER"}, {"zset", "COPY KEY OTHER"}, {"list", "COPY KEY OTHER"}, {"stream", "COPY KEY OTHER"},
	{"zset", "ZREMRANGEBYRANK KEY 1000 4000"}, {"zset", "ZREMRANGEBYRANK KEY 0 1999"}, {"zset", "ZREMRANGEBYSCORE KEY 1000 +inf"},
	{"zset", "ZREMRANGEBYRANK KEY 1600 -1"},
	{"zset", "GEOSEARCHSTORE OTHER KEY FROMLONLAT -179 -84 BYRADIUS 20000 km"},
	{"zset", "GEORADIUS KEY -179 -84 20000 km COUNT 3000 DESC STOREDIST OTHER"},
	{"list", "LREM KEY 0 often"}, {"list", "LREM KEY 1200 often"}, {"list", "LREM KEY -1200 often"}, {"list", "LREM KEY 0 seldom"},
	{"list", "LREM KEY -2 seldom"}, {"list", "LREM KEY 3 seldom"}, {"list", "LREM KEY 0 never"},
	{"list", "LMPOP 1 KEY LEFT COUNT 5000"}, {"list", "LPOP KEY 5900"},
	{"list", "LINSERT KEY BEFORE seldom new"}, {"list", "LINSERT KEY AFTER seldom new"}, {"list", "LINSERT KEY AFTER never new"},
	{"list", "SORT KEY ALPHA DESC STORE OTHER"}, {"set", "SORT KEY ALPHA STORE OTHER"},
	{"json", "COPY KEY OTHER"}, {"json", "JSON.NUMINCRBY KEY $..n 2"}, {"json", "JSON.DEL KEY $[::2]"}, {"json", "JSON.ARRPOP KEY $..a 0"},
	{"json", `JSON.MERGE KEY $[*] {"n":null,"m":1}`}, {"json", "JSON.CLEAR KEY $[*].a"}, {"json", "JSON.SET KEY $[?(@.n==1)].n 7"},
	{"json", "JSON.MSET KEY $[*].n 7 OTHER $ [1] KEY $[*].a[0] 8"}, {"json", `JSON.MSET KEY $[*].n 7 KEY $ [{"a":1},2] KEY $[*].a 8 KEY $[9] 0`},
	{"json", "JSON.MSET KEY $[0].n 7 KEY $ [1,2] KEY $[*] 8"},
}

// A command that changes a large value does and tells in slices what it does and tells in
// one piece. Until it is over others see the value as it was.
func TestLongChangesAreThoseOfOnePiece(t *testing.T) {
	need.Long(t)
	amid := 0
	for _, c := range longChanges {
		t.Run(c.line, func(t *testing.T) {
			b, effects := changeBed(t)
			words := func(key string) []string {
				return strings.Fields(strings.NewReplacer("KEY", key, "OTHER", "other-"+key).Replace(c.line))
			}
			other := c.kind
			if strings.HasPrefix(c.line, "SORT") {
				other = "list"
			}
			b.fillKind(c.kind, "one")
			effects.lines = nil
			dirty := b.e.Totals().Dirty
			want := strings.ReplaceAll(b.piece(words("one")...), "one", "two")
			wantDirty := b.e.Totals().Dirty - dirty
			wantEffects := strings.ReplaceAll(strings.Join(effects.lines, "\n"), "one", "two")
			for range holdTries {
				b.piece("DEL", "two", "other-two")
				b.fillKind(c.kind, "two")
				was := b.readAll(c.kind, "two")
				effects.lines = nil
				dirty = b.e.Totals().Dirty
				finish, held := b.try(strings.Join(words("two"), " "))
				if held {
					so := len(effects.lines)
					if b.readAll(c.kind, "two") != was || b.piece("EXISTS", "other-two") != ":0\r\n" {
						t.Error("the change shows too early")
					}
					effects.lines = effects.lines[:so]
				}
				if reply := finish(); reply != want {
					t.Errorf("replies %.100q, in one piece %.100q", reply, want)
				}
				if n := b.e.Totals().Dirty - dirty; n != wantDirty {
					t.Errorf("%d changes, in one piece %d", n, wantDirty)
				}
				if have := strings.Join(effects.lines, "\n"); have != wantEffects {
					t.Errorf("tells\n%.2000s\nin one piece\n%.2000s", have, wantEffects)
				}
				if b.readAll(c.kind, "one") != b.readAll(c.kind, "two") || b.readAll(other, "other-one") != b.readAll(other, "other-two") {
					t.Error("the data are not those of one piece")
				}
				if held {
					amid++
					return
				}
			}
		})
	}
	t.Logf("%d of %d commands were held in their middle", amid, len(longChanges))
	if amid == 0 {
		t.Error("none was")
	}
}

func TestLongJSONWriteIsFedAsItsDocumentIfValkeyConnectsMeanwhile(t *testing.T) {
	b, effects := changeBed(t)
	finish := b.beginAfter(func() { b.fillKind("json", "k") }, `JSON.MERGE k $[*] {"m":1}`)
	effects.lines = nil
	if b.e.Feed.Restrict(capability.RedisJSON) == 0 {
		t.Error("Valkey may continue its stream")
	}
	finish()
	if fed := strings.Join(effects.lines, "\n"); strings.Contains(fed, "JSON.MERGE") || !strings.Contains(fed, `"JSON.SET" "k" "$"`) {
		t.Errorf("%.200s", fed)
	}
}

// The patterns of SORT name keys for which it does not wait.
func TestSortFeedsNoExpiryOfAKeyThatALongWriteUses(t *testing.T) {
	b, effects := changeBed(t)
	b.piece("RPUSH", "l", "")
	finish := b.beginAfter(func() {
		b.piece("DEL", "k")
		b.fillKind("set", "k")
		b.piece("EXPIRE", "k", "100000")
	}, "SUNIONSTORE d k")
	db, k := b.e.KS.DB(0), b.e.KS.Key([]byte("k"))
	b.e.KS.Lock(keyspace.ShardOf(k.Hash))
	db.SetExpire(k, db.Find(k), 1) // as if the time had passed
	b.e.KS.Unlock(keyspace.ShardOf(k.Hash))
	effects.lines = nil
	b.piece("SORT", "l", "GET", "k*")
	b.piece("SORT", "l", "GET", "k*", "STORE", "sorted")
	b.piece("SORT", "l", "BY", "k*", "LIMIT", "5", "5", "STORE", "sorted")
	fed := strings.Join(effects.lines, "\n")
	finish()
	if strings.Contains(fed, `"k"]`) || strings.Contains(fed, `"SORT"`) || !strings.Contains(fed, `["RPUSH" "sorted" ""]`) || strings.Count(fed, `["DEL" "sorted"]`) != 2 {
		t.Error(fed)
	}
}

// SPOP in slices takes what it replies, and feeds that: until it is over others see the set
// as it was.
func TestALongPopTakesWhatItReplies(t *testing.T) {
	b, effects := changeBed(t)
	for _, count := range []int{50, changeSize / 2, changeSize - 100, changeSize} {
		held := false
		for try := 0; try < holdTries && !held; try++ {
			b.piece("DEL", "s")
			b.fillKind("set", "s")
			was := b.readAll("set", "s")
			effects.lines = nil
			dirty := b.e.Totals().Dirty
			var finish func() string
			if finish, held = b.try(fmt.Sprint("SPOP s ", count)); held {
				so := len(effects.lines)
				if so > 0 || b.readAll("set", "s") != was {
					t.Error("the change shows too early")
				}
				effects.lines = effects.lines[:so]
			}
			popped := elements(finish())
			if n := b.e.Totals().Dirty - dirty; int(n) != count || len(popped) != count {
				t.Errorf("%d changes and %d members, want %d", n, len(popped), count)
			}
			lines := slices.Clone(effects.lines)
			if both := slices.Concat(popped, elements(b.readAll("set", "s"))); !sameElements(both, elements(was)) {
				t.Errorf("%d members went and stay, want %d", len(both), changeSize)
			}
			want := []string{"0 spop s"}
			if count == changeSize {
				want = append(want, "0 del s", `0 ["DEL" "s"]`)
			}
			for some := range slices.Chunk(popped, 1024) {
				if count < changeSize {
					want = append(want, fmt.Sprintf("0 %q", append([]string{"SREM", "s"}, some...)))
				}
			}
			if !slices.Equal(lines, want) {
				t.Errorf("SPOP of %d tells\n%.500s\nwant\n%.500s", count, strings.Join(lines, "\n"), strings.Join(want, "\n"))
			}
		}
		t.Logf("SPOP of %d was held in its middle: %v", count, held)
	}
}

// elements returns the elements of fillKind in a reply.
func elements(reply string) (list []string) {
	for line := range strings.SplitSeq(reply, "\r\n") {
		if strings.HasPrefix(line, "element") {
			list = append(list, line)
		}
	}
	return list
}

// sameElements reports whether two lists have the same elements.
func sameElements(a, b []string) bool {
	a, b = slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b))
	return slices.Equal(a, b)
}

// holdTries is how often it is tried to hold a command in its middle: some are too quick.
const holdTries = 10

// longReads are commands that reply much of a value of a kind under KEY.
var longReads = []struct{ kind, line string }{
	{"string", "GET KEY"}, {"string", "GETRANGE KEY 5 -3"},
	{"hash", "HSCAN KEY 0 COUNT 5000"}, {"hash", "HSCAN KEY 0 COUNT 5000 MATCH *9"}, {"set", "SSCAN KEY 0 COUNT 100000"}, {"zset", "ZSCAN KEY 0 COUNT 3000"},
	{"zset", "GEOSEARCH KEY FROMLONLAT -179 -84 BYRADIUS 20000 km DESC WITHDIST"}, {"zset", "GEORADIUS_RO KEY -179 -84 20000 km COUNT 20"},
	{"stream", "XREAD STREAMS KEY KEY 100 5900"}, {"stream", "XREAD COUNT 3000 STREAMS none KEY 0 5"},
	{"stream", "XPENDING KEY group - + 4000"}, {"stream", "XPENDING KEY group - + 4000 consumer"},
	{"stream", "XINFO STREAM KEY FULL COUNT 0"}, {"stream", "XINFO STREAM KEY FULL COUNT 3000"},
}

// A command that reads in slices replies what it replies in one piece.
func TestLongReadsAreThoseOfOnePiece(t *testing.T) {
	b, _ := changeBed(t)
	for kind := range readAllRequests {
		b.fillKind(kind, kind)
	}
	b.piece("SETRANGE", "string", "9000000", "end")
	b.piece("XGROUP", "CREATE", "stream", "group", "0")
	b.piece("XREADGROUP", "GROUP", "group", "consumer", "COUNT", "5000", "STREAMS", "stream", ">")
	idle := regexp.MustCompile(`(consumer\r\n):\d+`) // XPENDING tells how long ago
	for _, c := range longReads {
		line := strings.ReplaceAll(c.line, "KEY", c.kind)
		want := idle.ReplaceAllString(b.piece(strings.Fields(line)...), "$1")
		if reply := idle.ReplaceAllString(b.begin(line)(), "$1"); reply != want {
			t.Errorf("%s: %d bytes in slices, %d in one piece", line, len(reply), len(want))
		}
	}
}

// A payload that is made in parts is the one that is made at once, and so is the value
// that is made of it.
func TestLongPayloads(t *testing.T) {
	b, _ := changeBed(t)
	for kind := range readAllRequests {
		b.fillKind(kind, kind)
		for range 15 * strings.Count(kind, "list") { // a list of few nodes is written too quickly to be held
			b.fillKind(kind, kind)
		}
		payload := b.piece("DUMP", kind)
		if reply := b.begin("DUMP " + kind)(); reply != payload {
			t.Errorf("%s: %d bytes in parts, %d at once", kind, len(reply), len(payload))
		}
		_, payload, _ = strings.Cut(payload, "\r\n")
		payload = payload[:len(payload)-2]
		restore := func(want string, words ...string) {
			s := b.e.NewSession(nil)
			b.w.Serve(s, resp.AppendCommandStrings(nil, words...), nil)
			if s.Task == nil {
				t.Fatalf("%s: RESTORE of %d bytes stays on the loop", kind, len(payload))
			}
			if reply := b.end(s, b.start(s)); reply != want {
				t.Errorf("%s: RESTORE replies %.100q, want %q", kind, reply, want)
			}
		}
		restore("+OK\r\n", "RESTORE", "back", "0", payload)
		if b.readAll(kind, "back") != b.readAll(kind, kind) {
			t.Errorf("%s is another one after RESTORE", kind)
		}
		restore("-ERR DUMP payload version or checksum are wrong\r\n", "RESTORE", "bad", "0", "x"+payload[1:])
		restore("+OK\r\n", "RESTORE", "back", "0", payload, "REPLACE", "FREQ", "7")
		b.piece("DEL", "back")
	}
}

// A snapshot that begins amid a long change has the value as it was, and the change
// happens all the same.
func TestALongChangeAmidASnapshot(t *testing.T) {
	amid := 0
	for _, c := range longChanges {
		t.Run(c.line, func(t *testing.T) {
			b, _ := changeBed(t)
			for range holdTries {
				b.piece("DEL", "two", "other-two")
				b.fillKind(c.kind, "two")
				finish, held := b.try(strings.NewReplacer("KEY", "two", "OTHER", "other-two").Replace(c.line))
				if !held {
					finish()
					continue
				}
				shot := begin(t, b.e, newCollector())
				finish()
				after := b.readAll(c.kind, "two")
				if err := shot.finish(b.w); err != nil {
					t.Error(err)
				}
				if b.readAll(c.kind, "two") != after {
					t.Error("the end of the snapshot has changed the data")
				}
				amid++
				return
			}
		})
	}
	t.Logf("%d of %d commands were held in their middle", amid, len(longChanges))
	if amid == 0 {
		t.Error("none was")
	}
}

// A command that has left its loop before writes are paused, but not begun, changes
// nothing until the end of the pause.
func TestALongChangeWaitsForTheEndOfAPause(t *testing.T) {
	b, _ := changeBed(t)
	b.fillKind("hash", "h")
	for name, pause := range map[string]struct{ begin, end func() }{
		"frozen": {b.e.Freeze, b.e.Thaw},
		"paused": {func() { b.e.Pause(false, 1<<50, 0) }, b.e.Unpause},
	} {
		s, reader := b.e.NewSession(nil), b.e.NewSession(nil)
		b.want(s, "", "COPY h "+name)
		b.e.Exclusive(pause.begin)
		pieces := b.start(s)
		for range 3 { // others, who are served in turn, come to their end
			b.want(reader, "", "HGETALL h")
			b.end(reader, b.start(reader))
			runtime.Gosched()
		}
		if b.piece("EXISTS", name) != ":0\r\n" {
			t.Errorf("%s: the command has not waited", name)
		}
		b.e.Exclusive(pause.end)
		if reply := b.end(s, pieces); reply != ":1\r\n" {
			t.Errorf("%s: %q", name, reply)
		}
	}
}

// A command that has left its loop while the server was a master, but not begun, changes
// nothing when it has become a replica whose clients cannot.
func TestALongChangeIsRefusedOnceTheServerIsAReplica(t *testing.T) {
	b, effects := changeBed(t)
	b.fillKind("hash", "h")
	s := b.e.NewSession(nil)
	b.want(s, "", "COPY h other")
	b.e.Exclusive(func() { b.e.SetRole(engine.Role{Replica: true, ReadOnly: true}) })
	effects.lines = nil
	if reply := b.end(s, b.start(s)); !strings.HasPrefix(reply, "-READONLY ") {
		t.Errorf("%q", reply)
	}
	if b.e.KS.Pins.Any() {
		t.Error("a key is still pinned")
	}
	if len(effects.lines) > 0 || b.piece("EXISTS", "other") != ":0\r\n" {
		t.Errorf("the data have changed: %q", effects.lines)
	}
}

// The encoder of a snapshot hangs, because it writes to a server that does. A command that has to wait until a large
// value has been read for the snapshot goes on all the same, and the snapshot has the value as it was.
func TestALongChangeBesideAnEncoderThatHangs(t *testing.T) {
	b := newLongBed(t)
	s := b.e.NewSession(nil)
	// The walk reads the smaller value first, which is more than the encoder may have before it.
	const textSize, members, atOnce = 8_900_000, 150_000, 1000
	b.want(s, "+OK\r\n", "SET text "+strings.Repeat("x", textSize))
	for i := 0; i < members; i += atOnce {
		var line strings.Builder
		line.WriteString("ZADD zset")
		for j := range atOnce {
			fmt.Fprintf(&line, " %d m%d", i+j, i+j)
		}
		b.want(s, ":1000\r\n", line.String())
	}
	shot := shot{got: newCollector(), done: make(chan error, 1)}
	b.e.Exclusive(func() {
		shot.want = dump(b.e.KS)
		var err error
		if shot.s, err = b.e.BeginSnapshot(&form); err != nil {
			t.Fatal(err)
		}
		for n := 1; n > 0; {
			n, _ = shot.s.Step(1 << 20)
		}
	})
	b.want(s, "", fmt.Sprintf("ZREMRANGEBYRANK zset 0 %d", members/2-1))
	if reply := b.end(s, b.start(s)); reply != fmt.Sprintf(":%d\r\n", members/2) {
		t.Errorf("%q", reply)
	}
	go func() { shot.done <- shot.s.Run(shot.got) }()
	if err := shot.finish(b.w); err != nil {
		t.Error(err)
	}
}

// A deletion does not move the rest of its array, so only many of them are long work.
func TestManyDeletionsInALargeJSONArrayAreALongCommand(t *testing.T) {
	b, _ := changeBed(t)
	b.piece("JSON.SET", "k", "$", "["+strings.Repeat(`"some text",`, 200_000)+"null]")
	b.e.SetLongFrom(4000)
	finish, _ := b.try("JSON.DEL k $[0:1000]")
	if reply := finish(); reply != ":1000\r\n" {
		t.Errorf("%q", reply)
	}
}

// Others wait for edits in place, after which a document has the same root. Its copy fits neither below the limit nor in the bound of
// working memory.
func TestManyJSONEditsInAFullCacheGetADraft(t *testing.T) {
	b, _ := changeBed(t)
	b.piece("JSON.SET", "k", "$", "["+strings.Repeat(`[0,"`+strings.Repeat("x", 530)+`"],`, 50_000)+"null]")
	settings := *b.e.Settings()
	settings.Memory.Max = b.e.UsedMemory() + 4<<20
	b.e.Apply(settings)
	document := func() jsondoc.Doc { return object.JSONOf(b.e.KS.DB(0).Find(b.e.KS.Key([]byte("k"))).Rec) }
	for _, line := range []string{"JSON.MSET k $[*][0] 1", "JSON.DEL k $[*][0]"} {
		before := document()
		finish, _ := b.try(line)
		if reply := finish(); reply[0] == '-' || document() == before {
			t.Errorf("%s has made no draft: %q", line, reply)
		}
	}
}
