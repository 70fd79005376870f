package lineage

import "testing"

func TestCompareRespectsTheForkOffset(t *testing.T) {
	promoted := Position{ID: "B", Offset: 150, Former: []Span{{"A", 100}}}
	opposite := map[Relation]Relation{Ahead: Behind, Behind: Ahead, Equal: Equal, Forked: Forked, Unrelated: Unrelated}
	for _, c := range []struct {
		name string
		a, b Position
		want Relation
	}{
		{"a lagging replica", Position{ID: "B", Offset: 120}, promoted, Behind},
		{"a replica in sync", Position{ID: "B", Offset: 150}, promoted, Equal},
		{"an old master that stopped at the promotion", Position{ID: "A", Offset: 100}, promoted, Behind},
		{"an old master that wrote on", Position{ID: "A", Offset: 101}, promoted, Forked},
		{"an old master beside an idle new one", Position{ID: "A", Offset: 101}, Position{"B", 100, promoted.Former}, Ahead},
		{"two promoted replicas", Position{"C", 110, []Span{{"A", 90}}}, promoted, Forked},
		{"two failovers later", Position{"C", 300, []Span{{"A", 100}, {"B", 200}}}, Position{ID: "A", Offset: 50}, Ahead},
		{"another stream", Position{ID: "C", Offset: 150}, promoted, Unrelated},
		{"no permission for INFO", Position{}, promoted, Unknown},
		{"none on either side", Position{}, Position{}, Unknown},
	} {
		if have := Compare(c.a, c.b); have != c.want {
			t.Errorf("%s: %v, want %v", c.name, have, c.want)
		}
		if have := Compare(c.b, c.a); have != opposite[c.want] {
			t.Errorf("%s, reversed: %v, want %v", c.name, have, opposite[c.want])
		}
	}
}

func TestOnlyAnEstablishedIdentityIsForeign(t *testing.T) {
	for _, c := range []struct {
		server Identity
		ours   string
		want   bool
	}{
		{Identity{"x", "", true}, "a", true},
		{Identity{"x", "", false}, "a", false},
		{Identity{"x", "a", true}, "a", false},
		{Identity{"a", "", true}, "a", false},
		{Identity{"x", "", true}, "", false},
		{Identity{}, "a", false},
	} {
		if have := c.server.ForeignTo(c.ours); have != c.want {
			t.Errorf("%+v is foreign to %q: %v", c.server, c.ours, have)
		}
	}
}
