package dashboard

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
	"kvorum/programs/dashboard/keys"
)

// search goes through all slices of a search.
func (p *page) search(q keys.Query) (found []keys.Found, prefixes map[string]int) {
	p.t.Helper()
	prefixes = map[string]int{}
	for {
		var slice keys.Slice
		p.must("search", q, &slice)
		found, q.Cursors = append(found, slice.Keys...), slice.Cursors
		for name, count := range slice.Prefixes {
			prefixes[name] += count
		}
		if slice.Missed != nil {
			p.t.Fatal(slice.Missed)
		}
		if slice.Done {
			return found, prefixes
		}
	}
}

func (p *page) read(key, from string) (value keys.Page) {
	p.t.Helper()
	p.must("read", fields{"key": key, "from": from}, &value)
	return value
}

// withBoth runs a test with a page before kvorum, and with one before Redis.
func withBoth(t *testing.T, test func(t *testing.T, p *page, s *server)) {
	t.Parallel()
	for name, ours := range map[string]bool{"kvorum": true, "redis": false} {
		t.Run(name, func(t *testing.T) {
			s := startServer(t, here, ours)
			p := startPage(t, "--connect", s.address())
			p.awaitWell(group(s.address()))
			test(t, p, s)
		})
	}
}

func TestSearch(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		s.want("OK", "DEBUG", "POPULATE", "1000", "user:a")
		s.want("OK", "DEBUG", "POPULATE", "5", "user:*")
		s.want("OK", "SET", "\x00\xff\\\u202e", "odd")
		s.want("100001", "SETRANGE", "user:big", "100000", "x")
		s.want("1", "SADD", "set", "a")
		names := func(q keys.Query) (list []string) {
			found, _ := p.search(q)
			for _, f := range found {
				list = append(list, f.Name)
			}
			return slices.Compact(slices.Sorted(slices.Values(list))) // SCAN may name a key twice
		}
		const odd = `\x00\xff\\\xe2\x80\xae`
		for q, want := range map[[2]string]string{{"user:a:999", ""}: "user:a:999", {"*:[b]ig", ""}: "user:big", {"", "set"}: "set", {odd, ""}: odd} {
			if have := names(keys.Query{Mode: "list", Pattern: q[0], Type: q[1]}); !slices.Equal(have, []string{want}) {
				t.Errorf("%q finds %q", q, have)
			}
		}
		if count := len(names(keys.Query{Mode: "list"})); count != 1008 {
			t.Errorf("the list has %d keys", count)
		}
		if have := p.read(odd, "").Elements[0].Value.Text; have != "odd" {
			t.Errorf("the key with odd bytes has the value %q", have)
		}
		if found, prefixes := p.search(keys.Query{Mode: "tree", Prefix: "user:"}); len(found) != 1 || !slices.Equal(slices.Sorted(maps.Keys(prefixes)), []string{"user:*:", "user:a:"}) {
			t.Errorf("the tree has %v and %v", found, prefixes)
		}
		found, _ := p.search(keys.Query{Mode: "largest"})
		if largest := slices.MaxFunc(found, func(a, b keys.Found) int { return int(a.Size - b.Size) }); largest.Name != "user:big" {
			t.Errorf("the largest key is %v", largest)
		}
		p.refuses("Enter a prefix", "plan", act.Request{Action: "purge"})
		p.act(act.Request{Action: "purge", Prefix: "user:*"}) // the star is a character, not a pattern
		s.want("1003", "DBSIZE")
	})
}

func TestHotKeys(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true)
	p := startPage(t, "--connect", s.address())
	p.awaitWell(group(s.address()))
	repeat(t, func() { s.ask("MGET", "hot", "hot", "warm") })
	var found []keys.Found
	wait.For(t, "a sample with requests", func() bool {
		p.must("hot", fields{}, &found)
		return len(found) == 2
	})
	if found[0].Name != "hot" || found[1].Name != "warm" {
		t.Errorf("the hot keys are %v", found)
	}
}

// repeat calls work again and again, with short pauses, until the test ends.
func repeat(t *testing.T, work func()) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ticks := time.Tick(10 * time.Millisecond); t.Context().Err() == nil; <-ticks {
			work()
		}
	}()
	t.Cleanup(func() { <-ended })
}

func TestEveryTypeCanBeChanged(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		datum := func(text string) keys.Datum { return keys.Datum{Text: text} }
		for kind, c := range map[string]struct {
			show                  []string
			added, changed, after string
		}{
			"list": {[]string{"LRANGE", "list", "0", "-1"}, "one two", "new two", "two"},
			"hash": {[]string{"HMGET", "hash", "f", "g"}, "one two", "new two", " two"},
			"set":  {[]string{"SORT", "set", "ALPHA"}, "one two", "new two", "two"},
			"zset": {[]string{"ZRANGE", "zset", "0", "-1", "WITHSCORES"}, "one 1 two 2", "new 0.5 two 2", "two 2"},
		} {
			place := keys.Place{Key: kind}
			p.must("change", keys.Change{Place: place, Do: "create", Type: kind, Name: datum("f"), Value: datum("one"), Score: "1"}, nil)
			p.refuses("already exists", "change", keys.Change{Place: place, Do: "create", Type: "string"})
			p.must("change", keys.Change{Place: place, Do: "expire", TTL: "5000"}, nil)
			first := p.read(kind, "").Elements[0]
			p.must("change", keys.Change{Place: place, Do: "add", Type: kind, Name: datum("g"), Value: datum("two"), Score: "2"}, nil)
			s.want(c.added, c.show...)
			set := keys.Change{Place: place, Do: "set", Type: kind, Old: first.Value, Value: datum("new"), Score: "0.5"}
			if first.Name != nil {
				set.Name = *first.Name
			}
			p.must("change", set, nil)
			p.refuses("Another client has changed", "change", set)
			s.want(c.changed, c.show...)
			now := p.read(kind, "")
			at := slices.IndexFunc(now.Elements, func(e keys.Element) bool { return e.Value.Text == "new" })
			p.must("change", keys.Change{Place: place, Do: "remove", Type: kind, Name: set.Name, Old: now.Elements[at].Value, Value: datum("new")}, nil)
			s.want(c.after, c.show...)
			if now.TTLMs <= 0 {
				t.Errorf("the %s has lost its TTL", kind)
			}
		}

		stream := keys.Place{Key: "stream"}
		p.must("change", keys.Change{Place: stream, Do: "create", Type: "stream", Name: datum("f"), Value: datum("one")}, nil)
		entry := p.read("stream", "").Elements[0]
		p.must("change", keys.Change{Place: stream, Do: "remove", Type: "stream", Name: *entry.Name}, nil)
		s.want("0", "XLEN", "stream")
		if entry.Value.Text != "f: one\n" {
			t.Errorf("the entry is %q", entry.Value.Text)
		}

		s.want("OK", "SET", "s", "\x00old", "EX", "5000")
		place, old := keys.Place{Key: "s"}, p.read("s", "").Elements[0]
		p.must("change", keys.Change{Place: place, Do: "set", Type: "string", Whole: true, Name: *old.Name, Old: old.Value, Value: keys.Datum{Text: `\xffnew`, Escaped: true}}, nil)
		s.want("\xffnew", "GET", "s")
		p.refuses("whole number of seconds", "change", keys.Change{Place: place, Do: "expire", TTL: "0"})
		s.want("1", "PERSIST", "s")
		p.refuses("already exists", "change", keys.Change{Place: place, Do: "rename", Name: datum("list")})
		p.must("change", keys.Change{Place: place, Do: "rename", Name: datum("t")}, nil)
		p.must("change", keys.Change{Place: keys.Place{Key: "t"}, Do: "delete"}, nil)
		s.want("0", "EXISTS", "s", "t")
		p.refuses("does not exist", "read", fields{"key": "t"})
	})
}

func TestJSONDocumentCanBeChanged(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true)
	p := startPage(t, "--connect", s.address())
	p.awaitWell(group(s.address()))
	place := keys.Place{Key: "doc"}
	p.must("change", keys.Change{Place: place, Do: "create", Type: "ReJSON-RL", Value: keys.Datum{Text: `{ "a": 1 }`}}, nil)
	old := p.read("doc", "").Elements[0].Value
	if old.Text != `{"a":1}` || old.Format != "JSON" {
		t.Errorf("the document is shown as %+v", old)
	}
	set := keys.Change{Place: place, Do: "set", Type: "ReJSON-RL", Old: old, Value: keys.Datum{Text: "[2]"}}
	p.must("change", set, nil)
	p.refuses("Another client has changed", "change", set)
	s.want("[2]", "JSON.GET", "doc")
}

// An edit adds the new member and removes the old one, and a transaction goes on after a command that has failed.
func TestWrongScoreLosesNoMember(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		for _, score := range []string{"", "one", "nan", "NaN", "1e999", "1e-999", "0x1_0p0"} {
			s.ask("ZADD", "z", "1", "old")
			p.refuses("is not a valid number", "change", keys.Change{
				Place: keys.Place{Key: "z"}, Do: "set", Type: "zset", Old: keys.Datum{Text: "old"}, Value: keys.Datum{Text: "new"}, Score: score,
			})
			s.want("old", "ZRANGE", "z", "0", "-1")
		}
	})
}

// The pages of a large value have each element once, and a piece of a long string can be overwritten.
func TestLargeValues(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		const count = 700
		s.want("", "EVAL", `for i = 1, ARGV[1] do local v = 'e' .. i
			redis.call('RPUSH', 'list', v) redis.call('HSET', 'hash', v, v) redis.call('SADD', 'set', v)
			redis.call('ZADD', 'zset', i, v) redis.call('XADD', 'stream', '*', 'f', v) end`, "0", strconv.Itoa(count))
		long := strings.Repeat("长字符串", 20_000)
		s.want("OK", "SET", "string", long)
		all := func(key string) (texts []string) {
			for page := p.read(key, ""); ; page = p.read(key, page.Next) {
				for _, e := range page.Elements {
					texts = append(texts, e.Value.Text)
				}
				if page.Next == "" {
					return texts
				}
			}
		}
		for _, key := range []string{"list", "hash", "set", "zset", "stream"} {
			if have := len(slices.Compact(slices.Sorted(slices.Values(all(key))))); have != count || len(p.read(key, "").Elements) > count/2 {
				t.Errorf("the pages of the %s have %d elements", key, have)
			}
		}
		if pieces := all("string"); strings.Join(pieces, "") != long || len(pieces) < 3 {
			t.Errorf("the %d pieces are not the string", len(pieces))
		}
		piece := p.read("string", p.read("string", "").Next).Elements[0]
		change := keys.Change{Place: keys.Place{Key: "string"}, Do: "set", Type: "string", Name: *piece.Name, Old: piece.Value, Value: keys.Datum{Text: "short"}}
		p.refuses(fmt.Sprintf("The page has %d bytes", piece.Value.Size), "change", change)
		change.Value.Text = strings.Repeat("x", piece.Value.Size)
		p.must("change", change, nil)
		first, _ := strconv.Atoi(piece.Name.Text)
		s.want(long[:first]+change.Value.Text+long[first+piece.Value.Size:], "GET", "string")
	})
}
