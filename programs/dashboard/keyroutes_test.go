package dashboard

import (
	"bytes"
	"compress/gzip"
	"context"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/kvorumtest"
	"kvorum/programs/dashboard/keys"
)

// search goes through all slices of a search, and returns their keys in the last one.
func (s *site) search(q keys.Query) (slice keys.Slice) {
	s.t.Helper()
	var found []keys.Found
	for !slice.Done {
		slice = keys.Slice{}
		s.must("search", q, &slice)
		found, q.Cursors = append(found, slice.Keys...), slice.Cursors
	}
	slice.Keys = found
	return slice
}

func (s *site) read(key string) (page keys.Page) {
	s.t.Helper()
	s.must("read", fields{"key": key}, &page)
	return page
}

func datum(text string) keys.Datum { return keys.Datum{Text: text} }

func TestSearchFindsWhatWasTypedAndOffersNoMoreForDeletion(t *testing.T) {
	s := watchServer(t)
	s.do("MSET", `App\Models`, "", "arr[0]", "", "arr0", "", "a*b", "", "user:1", "", "user:777", "", "user:7778", "", "\xff", "")
	for _, c := range []struct{ pattern, parent, kind, found, selection string }{
		{pattern: `App\Models`, found: `App\\Models`, selection: `App\\Models`},
		{pattern: `App\\Mo*`, found: `App\\Models`, selection: `App\\Mo`},
		{pattern: `App\M*s`, found: `App\\Models`},
		{pattern: `App\`, found: `App\\Models`, selection: `App\\`},
		{pattern: "arr[0]", found: "arr[0]", selection: "arr[0]"},
		{pattern: "arr[0]*", found: "arr0"},
		{pattern: `a\*`, found: "a*b", selection: "a*"},
		{pattern: `\xff`, found: `\xff`, selection: `\xff`},
		{pattern: "user:?", found: "user:1"},
		{pattern: "user:777*", parent: "user:", found: "user:777 user:7778", selection: "user:777"},
		{pattern: "us", parent: "user:", found: "user:1 user:777 user:7778", selection: "user:"},
		{pattern: "*8", parent: "user:", found: "user:7778"},
		{pattern: "user:", kind: "hash"},
	} {
		q := keys.Query{Mode: "list", Pattern: c.pattern, Prefix: c.parent, Type: c.kind}
		if c.parent != "" {
			q.Mode = "tree"
		}
		slice := s.search(q)
		var names []string
		for _, f := range slice.Keys {
			names = append(names, f.Name)
		}
		slices.Sort(names)
		if strings.Join(names, " ") != c.found || slice.Selection != c.selection {
			t.Errorf("%+v: finds %q, and offers to delete %q", c, names, slice.Selection)
		}
	}
	s.refuses("error.unknown", "search", keys.Query{Mode: "smallest"})
}

func TestSizesAreExactOrMarked(t *testing.T) {
	s := watchServer(t)
	s.repeat(2000, `redis.call('HSET', 'skewed', i, i)`)
	s.repeat(5, `redis.call('HSET', 'skewed', 'large' .. i, string.rep('x', 2000000))`)
	s.repeat(50_001, `redis.call('SADD', 'many', 'm' .. i)`)
	s.do("SETRANGE", "string", "5000000", "x")
	s.do("SADD", "small", "a")
	s.do("CONFIG", "RESETSTAT")
	largest := s.search(keys.Query{Mode: "largest"}).Keys
	if len(largest) != 4 || largest[0].Name != "skewed" {
		t.Fatalf("the largest keys are %+v", largest)
	}
	if stats := s.do("INFO", "commandstats"); !strings.Contains(stats, "cmdstat_scard:calls=1,") {
		t.Errorf("the search has used a small key, which changes what is evicted:\n%s", stats)
	}
	for _, f := range largest {
		exact := s.do("MEMORY", "USAGE", f.Name, "SAMPLES", "0")
		if f.Estimated != (f.Name == "many") || !f.Estimated && strconv.FormatInt(f.Size, 10) != exact {
			t.Errorf("%+v has %s bytes", f, exact)
		}
		if page := s.read(f.Name); page.Usage != f.Usage {
			t.Errorf("%s has %+v in the list, and %+v on its page", f.Name, f.Usage, page.Usage)
		}
	}
}

func TestElementsAreAddedEditedAndRemoved(t *testing.T) {
	s := watchServer(t)
	for kind, c := range map[string]struct {
		show         []string
		edited, left string
	}{
		"list": {[]string{"LRANGE", "list", "0", "-1"}, "new two", "two"},
		"hash": {[]string{"HMGET", "hash", "f", "g"}, "new two", "two"},
		"set":  {[]string{"SORT", "set", "ALPHA"}, "new two", "two"},
		"zset": {[]string{"ZRANGE", "zset", "0", "-1", "WITHSCORES"}, "new 1 two 2", "two 2"},
	} {
		change := keys.Change{Place: keys.Place{Key: kind}, Do: "create", Type: kind, Name: datum("f"), Value: datum("one"), Score: "1"}
		s.must("change", change, nil)
		s.refuses("error.exists", "change", change)
		s.must("change", keys.Change{Place: change.Place, Do: "expire", TTL: "5000"}, nil)
		first := s.read(kind).Elements[0]
		s.must("change", keys.Change{Place: change.Place, Do: "add", Type: kind, Name: datum("g"), Value: datum("two"), Score: "2"}, nil)

		change.Do, change.Old, change.Value = "set", first.Value, datum("new")
		if first.Name != nil {
			change.Name = *first.Name
		}
		s.must("change", change, nil)
		s.refuses("error.changed", "change", change)
		s.want(c.edited, c.show...)

		page := s.read(kind)
		at := slices.IndexFunc(page.Elements, func(e keys.Element) bool { return e.Value.Text == "new" })
		change.Do, change.Old = "remove", page.Elements[at].Value
		s.must("change", change, nil)
		s.want(c.left, c.show...)
		if page.TTLMs <= 0 {
			t.Errorf("the %s has lost its TTL", kind)
		}
	}
	s.wantLogged("key not changed")
}

func TestSavingAStringUnchangedKeepsItsBytes(t *testing.T) {
	s := watchServer(t)
	for _, value := range []string{`\\server\share`, `a\x00`, "a\x00\\", "line\r\n", "👩\u200d👧", "\xff", ""} {
		s.do("SET", "s", value)
		before, e := s.do("DUMP", "s"), s.read("s").Elements[0]
		s.must("change", keys.Change{Place: keys.Place{Key: "s"}, Do: "set", Type: "string", Whole: true, Name: *e.Name, Old: e.Value, Value: e.Value}, nil)
		s.want(before, "DUMP", "s")
	}
}

func TestMembersOfASetMergeOnlyIfConfirmed(t *testing.T) {
	s := watchServer(t)
	s.do("SADD", "s", "a", "b")
	change := keys.Change{Place: keys.Place{Key: "s"}, Do: "set", Type: "set", Old: datum("a"), Value: datum("b")}
	s.refuses("ask.merge", "change", change)
	s.want("a b", "SORT", "s", "ALPHA")
	change.Confirmed = "ask.merge"
	s.must("change", change, nil)
	s.want("b", "SMEMBERS", "s")
}

func TestRenameNeedsAFreeNameAndWorksAcrossSlots(t *testing.T) {
	t.Parallel()
	s := watch(t, kvorumtest.Cluster(t, 2, 0), 2)
	from, to := s.MasterOf("{b}"), s.MasterOf("{a}")
	// A sample of these fields has either none of the large ones, or suggests far more than the limit for a copy.
	s.at(from, "EVAL", `for i = 1, 20 do redis.call('HSET', KEYS[1], i, i % 2 == 0 and string.rep('x', 1500000) or 'x') end`, "1", "{b}old")
	s.at(to, "SET", "{a}taken", "kept")
	rename := func(name string) keys.Change {
		return keys.Change{Place: keys.Place{Key: "{b}old"}, Do: "rename", Name: datum(name)}
	}
	s.refuses("error.nameless", "change", rename(""))
	s.refuses("error.exists", "change", rename("{a}taken"))
	var place keys.Place
	s.must("change", rename(`{a}\new`), &place)
	if s.at(from, "DBSIZE") != "0" || s.at(to, "HLEN", `{a}\new`) != "20" || place.Key != `{a}\\new` {
		t.Errorf("the key is now %+v", place)
	}
}

func TestStreamEntryHasARawAndAReadableForm(t *testing.T) {
	s := watchServer(t)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if _, err := w.Write([]byte("inside")); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	s.do("XADD", "jobs", "1-1", "body", packed.String(), "to", "anna")
	s.do("XGROUP", "CREATE", "jobs", "mail", "0")
	s.do("XREADGROUP", "GROUP", "mail", "worker", "STREAMS", "jobs", ">")
	page := s.read("jobs")
	if d := page.Elements[0].Value; d.Format != "gzip" || d.Readable != "body: inside\nto: anna\n" || !strings.HasPrefix(d.Text, `body: \x1f\x8b`) {
		t.Errorf("the entry is %+v", d)
	}
	var group keys.GroupPage
	s.must("consumers", fields{"key": "jobs", "name": page.Groups[0].Name}, &group)
	if len(group.Pending) != 1 || group.Pending[0].ID != "1-1" || group.Consumers[0].Name != "worker" {
		t.Errorf("the group is %+v", group)
	}
}

// start sends a request, and returns where its answer will arrive.
func (s *site) start(ctx context.Context, route string, body any) <-chan *httptest.ResponseRecorder {
	answer := make(chan *httptest.ResponseRecorder, 1)
	go func() { answer <- s.post(ctx, route, body) }()
	return answer
}

func TestChangeWithoutAReplyHasAnUnknownResult(t *testing.T) {
	s := watchServer(t)
	s.do("RPUSH", "list", "a")
	s.do("CLIENT", "PAUSE", "600000", "WRITE")
	answer := s.start(t.Context(), "change", keys.Change{Place: keys.Place{Key: "list"}, Do: "add", Type: "list", Value: datum("b")})
	s.do("CLIENT", "KILL", "ID", s.awaitBlocked())
	if body := (<-answer).Body.String(); !strings.Contains(body, keys.ResultUnknown) {
		t.Errorf("the answer is %s", body)
	}
	s.wantLogged("key change unanswered")
	s.do("CLIENT", "UNPAUSE")
}

func TestConsoleStopsWaitingWithItsRequest(t *testing.T) {
	s := watchServer(t)
	ctx, stop := context.WithCancel(t.Context())
	answer := s.start(ctx, "console", keys.Line{Text: "BLPOP jobs 0"})
	s.awaitBlocked()
	stop()
	<-answer
	wait.For(t, "the server has ended the command", func() bool { return s.blocked() == "" })

	answer = s.start(t.Context(), "console", keys.Line{Text: "BLPOP jobs 0"})
	s.awaitBlocked()
	s.do("RPUSH", "jobs", "first")
	if body := (<-answer).Body.String(); !strings.Contains(body, "first") {
		t.Errorf("the answer is %s", body)
	}
}

func TestConsoleSendsADangerousCommandOnlyIfConfirmed(t *testing.T) {
	s := watchServer(t)
	s.must("console", keys.Line{Text: "SET a 1"}, nil)
	for line, key := range map[string]string{"FLUSHALL": "ask.grave", "SHARED DETACH": "ask.grave", "KEYS *": "ask.slow", "MULTI": "error.connection", `GET "a`: "error.quotes"} {
		s.refuses(key, "console", keys.Line{Text: line})
	}
	s.want("1", "DBSIZE")
	s.must("console", keys.Line{Text: "FLUSHALL", Confirmed: true}, nil)
	s.want("0", "DBSIZE")
}
