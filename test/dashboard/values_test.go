package dashboard

import (
	"math"
	"strconv"
	"strings"
	"testing"

	"kvorum/programs/dashboard/keys"
	"kvorum/test/cluster"
)

func TestListHasTTLAndSize(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		s.want("OK", "SET", "brief", strings.Repeat("x", 5000), "EX", "5000")
		s.want("OK", "SET", "lasting", "x")
		found, _ := p.search(keys.Query{Mode: "list"})
		for _, f := range found {
			if brief := f.Name == "brief"; (f.TTLMs > 1000_000) != brief || (f.Memory >= 5000) != brief || f.Memory == 0 || f.TTLMs < 0 {
				t.Errorf("the list has %+v", f)
			}
		}
		if len(found) != 2 {
			t.Errorf("the list has %v", found)
		}
	})
}

func TestTTLOfAField(t *testing.T) {
	t.Parallel()
	s := guarded(t, true)
	p := startPage(t, "--connect", s.address(), "--user", "watcher", "--pass", "watches")
	p.awaitWell(group(s.address()))
	p.logIn("admin", "rules")
	s.want("1", "HSET", "login", "code", "123")
	field := func() keys.Element { return p.read("login", "").Elements[0] }
	change := func(do, ttl string) keys.Change {
		e := field()
		return keys.Change{Place: keys.Place{Key: "login"}, Do: do, Type: "hash", Name: *e.Name, Old: e.Value, Value: keys.Datum{Text: "456"}, TTL: ttl}
	}
	p.refuses("whole number of seconds", "change", change("expire-field", "0"))
	p.must("change", change("expire-field", "5000"), nil)
	p.must("change", change("set", ""), nil)
	if e := field(); e.Value.Text != "456" || e.TTLMs < 1000_000 || e.TTLMs > 5000_000 {
		t.Errorf("after an edit the field is %+v", e)
	}
	p.must("change", change("expire-field", ""), nil)
	p.must("change", change("set", ""), nil)
	if e := field(); e.TTLMs != 0 {
		t.Errorf("the field has the TTL %d", e.TTLMs)
	}

	s.want("OK", "ACL", "SETUSER", "admin", "-hpttl")
	if have := p.read("login", "").FieldTTLs; have != "denied" {
		t.Errorf("without the permission the TTLs are %q", have)
	}
	p.must("change", change("set", ""), nil)
}

func TestConsumerGroups(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		s.want("", "EVAL", `for i = 1, 130 do redis.call('XADD', 'jobs', i .. '-0', 'f', 'v') end`, "0")
		s.want("OK", "XGROUP", "CREATE", "jobs", "mail\xff", "0")
		s.ask("XREADGROUP", "GROUP", "mail\xff", "anna", "COUNT", "120", "STREAMS", "jobs", ">")
		s.want("1", "XACK", "jobs", "mail\xff", "1-0")
		groups := p.read("jobs", "").Groups
		if len(groups) != 1 {
			t.Fatalf("the groups are %v", groups)
		}
		if g := groups[0]; g.Name != `mail\xff` || g.Consumers != 1 || g.Pending != 119 || g.LastDelivered != "120-0" || g.Lag == nil || *g.Lag != 10 {
			t.Errorf("the group is %+v", g)
		}
		var first, second keys.GroupPage
		p.must("consumers", fields{"key": "jobs", "name": groups[0].Name}, &first)
		p.must("consumers", fields{"key": "jobs", "name": groups[0].Name, "from": first.Next}, &second)
		if len(first.Pending) != 100 || len(second.Pending) != 19 || second.Next != "" {
			t.Fatalf("the pages have %d and %d pending entries", len(first.Pending), len(second.Pending))
		}
		if e, c := first.Pending[0], first.Consumers[0]; e.ID != "2-0" || e.Consumer != "anna" || e.Deliveries != 1 || c.Name != "anna" || c.Pending != 119 {
			t.Errorf("the first entry is %+v, and the consumer %+v", e, c)
		}
	})
}

func TestHyperLogLogAndGeo(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		s.want("1", "PFADD", "visitors", "a", "b", "c")
		s.want("OK", "SET", "text", "HYLL, but no HyperLogLog")
		if count := p.read("visitors", "").Cardinality; count == nil || *count != 3 || p.read("text", "").Cardinality != nil {
			t.Errorf("the cardinality is %v", count)
		}
		s.want("1", "GEOADD", "cities", "13.361389", "38.115556", "Palermo")
		s.want("1", "ZADD", "times", "1700000000000", "a")
		at := p.read("cities", "").Elements[0].Position
		if at == nil || math.Abs(at[0]-13.361389)+math.Abs(at[1]-38.115556) > 1e-4 || p.read("times", "").Elements[0].Position != nil {
			t.Errorf("the position is %v", at)
		}
	})
}

func TestSketchShowsItsFigures(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true)
	p := startPage(t, "--connect", s.address())
	p.awaitWell(group(s.address()))
	s.want("OK", "TOPK.RESERVE", "top", "3")
	counts := ""
	for _, e := range p.read("top", "").Elements {
		counts += e.Name.Text + "=" + e.Value.Text + " "
	}
	if counts != "k=3 width=8 depth=7 decay=0.9 " {
		t.Errorf("the figures are %q", counts)
	}
}

func TestRenameAcrossSlots(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "")
	address := func(n *cluster.Node) string { return n.Host + ":" + strconv.Itoa(n.Port) }
	first, second := c.Masters[0], c.Masters[1] // {b} is in the first half of the slots, and {a} in the second
	p := startPage(t, "--connect", address(first))
	p.awaitWell(group(address(first)), group(address(second)))
	rename := func(from, to string) keys.Change {
		return keys.Change{Place: keys.Place{Key: from}, Do: "rename", Name: keys.Datum{Text: to}}
	}
	first.Must("HSET", "{b}old", "f", "v")
	first.Must("HEXPIRE", "{b}old", "4000", "FIELDS", "1", "f")
	first.Must("EXPIRE", "{b}old", "5000")
	second.Must("SET", "{a}taken", "kept")
	p.refuses("already exists", "change", rename("{b}old", "{a}taken"))
	p.refuses("does not exist", "change", rename("{b}none", "{a}new"))
	p.must("change", rename("{b}old", "{a}new"), nil)
	p.refuses("does not exist", "read", fields{"key": "{b}old"})
	if v := p.read("{a}new", ""); v.Node != address(second) || v.TTLMs <= 0 || v.Elements[0].Value.Text != "v" || v.Elements[0].TTLMs <= 0 {
		t.Errorf("the renamed key is %+v", v)
	}
	p.must("change", rename("{a}taken", "{d}same node"), nil)
	if v := p.read("{d}same node", ""); v.TTLMs != -1 || v.Elements[0].Value.Text != "kept" {
		t.Errorf("the renamed key is %+v", v)
	}

	first.Must("XGROUP", "CREATE", "{b}jobs", "workers", "0", "MKSTREAM")
	jobs := rename("{b}jobs", "{a}jobs")
	p.refuses("Stop its consumers", "change", jobs)
	jobs.Confirmed = "ask.groups"
	p.must("change", jobs, nil)

	first.Must("SETRANGE", "{b}large", "17000000", "x")
	p.refuses("too large to copy", "change", rename("{b}large", "{a}large"))
	p.must("change", rename("{b}large", "{b}huge"), nil)

	for _, n := range c.Masters {
		n.Must("ACL", "SETUSER", "copier", "on", ">copies", "~*", "+@all", "-unlink")
	}
	p.logIn("copier", "copies")
	p.refuses("NOPERM", "change", rename("{a}new", "{b}copy"))
	p.refuses("does not exist", "read", fields{"key": "{b}copy"})
}

func TestOtherMemberIsOverwrittenOnlyIfConfirmed(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		for do, want := range map[string]string{"add": "anna 1 bob 5", "set": "anna 1"} {
			s.ask("ZADD", "z", "100", "anna", "5", "bob")
			change := fields{"key": "z", "type": "zset", "do": do, "old": fields{"text": "bob"}, "value": fields{"text": "anna"}, "score": "1"}
			p.refuses("member already exists", "change", change)
			s.want("bob 5 anna 100", "ZRANGE", "z", "0", "-1", "WITHSCORES")
			change["confirmed"] = "ask.member"
			p.must("change", change, nil)
			s.want(want, "ZRANGE", "z", "0", "-1", "WITHSCORES")
		}
	})
}

func TestMissingKeyIsRecreatedOnlyIfConfirmed(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		for _, kind := range []string{"hash", "list", "set", "zset", "stream"} {
			change := fields{"key": kind, "type": kind, "do": "add", "name": fields{"text": "f"}, "value": fields{"text": "v"}, "score": "1"}
			p.refuses("without a TTL", "change", change)
			s.want("none", "TYPE", kind)
			change["confirmed"] = "ask.gone"
			p.must("change", change, nil)
			s.want(kind, "TYPE", kind)
		}
		s.want("OK", "SET", "empty", "")
		e := p.read("empty", "").Elements[0]
		edit := keys.Change{Place: keys.Place{Key: "empty"}, Do: "set", Type: "string", Whole: true, Name: *e.Name, Old: e.Value}
		p.must("change", edit, nil)
		s.want("1", "DEL", "empty")
		p.refuses("does not exist", "change", edit)
	})
}

// The key changes while the person reads a question, so that the other question applies.
func TestConfirmationAnswersOnlyItsQuestion(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		change := fields{"key": "z", "type": "zset", "do": "add", "value": fields{"text": "anna"}, "score": "1"}
		p.refuses("without a TTL", "change", change)
		s.want("1", "ZADD", "z", "100", "anna")
		change["confirmed"] = "ask.gone"
		p.refuses("member already exists", "change", change)
		s.want("100", "ZSCORE", "z", "anna")

		s.want("1", "DEL", "z")
		change["confirmed"] = "ask.member"
		p.refuses("without a TTL", "change", change)
		s.want("none", "TYPE", "z")
	})
}
