package shared

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvorum/config"
)

func put(t testing.TB, s Set, node string, nowMs int64, entries ...Entry) Set {
	t.Helper()
	merged, err := s.Merge(s.Stamp(entries, "first", node, nowMs))
	if won, _ := merged.Since(s); err != nil || len(won) != len(entries) {
		t.Fatalf("%d of %d entries have won: %v", len(won), len(entries), err)
	}
	return merged
}

var shop = Key{User, "shop"}

func TestChangeWinsOverAVersionFromTheFuture(t *testing.T) {
	s := put(t, Set{}, "b", 9_000_000, Entry{Key: shop, Value: "old"})
	if e, _ := put(t, s, "a", 5, Entry{Key: shop, Value: "new"}).Find(shop); e.Value != "new" {
		t.Errorf("%+v", e)
	}
}

func TestDeletionWinsOverAConcurrentChangeWithALaterClock(t *testing.T) {
	s := put(t, Set{}, "a", 10, Entry{Key: shop, Value: "old"})
	deleted, changed := put(t, s, "a", 20, Entry{Key: shop, Deleted: true}), put(t, s, "b", 9_000_000, Entry{Key: shop, Value: "new"})
	merged, _ := changed.Merge(deleted)
	if e, _ := merged.Find(shop); !e.Deleted {
		t.Errorf("%+v", e)
	}
	if e, _ := put(t, merged, "b", 1, Entry{Key: shop, Value: "again"}).Find(shop); e.Value != "again" {
		t.Errorf("the user cannot be created again: %+v", e)
	}
}

func TestEqualVersionsWithOtherValuesConverge(t *testing.T) {
	a, b := put(t, Set{}, "a", 10, Entry{Key: shop, Value: "x"}), put(t, Set{}, "a", 10, Entry{Key: shop, Value: "y"})
	ab, _ := a.Merge(b)
	ba, _ := b.Merge(a)
	if ab.Digest() != ba.Digest() {
		t.Errorf("%+v\n%+v", ab, ba)
	}
}

func TestSetsOfTwoDeploymentsDoNotMix(t *testing.T) {
	s := put(t, Set{}, "a", 10, Entry{Key: shop})
	if _, err := s.Merge(Set{}.Stamp([]Entry{{Key: Key{User, "x"}}}, "second", "b", 10)); !errors.Is(err, ErrOtherDeployment) {
		t.Error(err)
	}
}

func branched(s Set, id string) Set {
	s.Branches = append(slices.Clip(s.Branches), id)
	return s
}

func TestOnlyChangesFromBeforeABranchPassIt(t *testing.T) {
	early, late, limit := Key{User, "early"}, Key{User, "late"}, Key{Setting, "maxmemory"}
	mainline := put(t, Set{}, "a", 1, Entry{Key: shop, Value: "production"})
	replica := branched(put(t, mainline, "b", 2, Entry{Key: early, Deleted: true}), "staging")
	replica = put(t, replica, "b", 9, Entry{Key: shop, Deleted: true}, Entry{Key: limit, Value: "3mb"})
	master := put(t, branched(mainline, "production"), "a", 3, Entry{Key: late})

	want := put(t, mainline, "b", 2, Entry{Key: early, Deleted: true})
	want = put(t, branched(want, "production"), "a", 3, Entry{Key: late})
	for way := Keep; way < Follow; way++ {
		if have, _ := master.Take(replica, way); have.Digest() != want.Digest() {
			t.Errorf("the master, way %d:\n%s", way, have.Text())
		}
	}
	have, _ := replica.Take(master, Follow)
	if lost := replica.LostIn(have); have.Digest() != want.Digest() || len(lost) != 2 {
		t.Errorf("the replica has lost %v:\n%s", lost, have.Text())
	}
}

func sample(t testing.TB) State {
	return State{Node: "a", Peers: []Member{{"[::1]:7000", "b"}, {"h:1", ""}}, Set: put(t, branched(put(t, Set{}, "a", 9, Entry{Key: shop}), "b1"), "a", 10,
		Entry{Key: Key{User, "\"q\" \xff"}, Deleted: true},
		Entry{Key: Key{Library, "cart"}, Value: "#!lua name=cart\nsha256 x\n\x00\xfe é"},
		Entry{Key: Key{Setting, MasterUser}, Value: "", Former: []string{"", "r 1"}},
		Entry{Key: Key{"later-kind", "x"}, Value: "y"},
	)}
}

func TestTextKeepsEveryByte(t *testing.T) {
	want := sample(t)
	if have, err := ParseState(want.Text()); err != nil || !reflect.DeepEqual(have, want) {
		t.Errorf("%+v, %v", have, err)
	}
	if have, err := Parse(Set{}.Text()); err != nil || !have.Empty() {
		t.Errorf("%+v, %v", have, err)
	}
}

func TestEveryDamageIsFound(t *testing.T) {
	text := sample(t).Text()
	for i := range len(text) {
		flipped := []byte(text)
		flipped[i] ^= 1
		for _, damaged := range []string{text[:i], string(flipped)} {
			if _, err := ParseState(damaged); err == nil {
				t.Fatalf("accepted %q", damaged)
			}
		}
	}
	if _, err := Parse("kvorum-shared 2\n"); err == nil || !strings.Contains(err.Error(), "format version 2") {
		t.Error(err)
	}
}

func FuzzAcceptedTextIsWrittenReadably(f *testing.F) {
	f.Add(string(sample(f).Set.lines()))
	f.Fuzz(func(t *testing.T, lines string) {
		s, err := Parse(seal([]byte(lines)))
		if err != nil {
			return
		}
		if again, err := Parse(s.Text()); err != nil || !reflect.DeepEqual(again, s) {
			t.Errorf("%+v became %+v, %v", s, again, err)
		}
	})
}

func TestSharedSettingsAreEffectiveAndMutable(t *testing.T) {
	if !slices.IsSorted(settings) {
		t.Error("the settings are not sorted")
	}
	for _, name := range settings {
		d, ok := config.Lookup(name)
		if !ok || d.Name != name || !d.Effective() || d.Flags&(config.Immutable|config.Protected|config.DenyLoading) != 0 {
			t.Errorf("%s: %+v", name, d)
		}
	}
}
