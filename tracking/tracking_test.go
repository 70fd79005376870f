//kvorum:also race

package tracking

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/base/rng"
	"kvorum/data/keyspace"
	"kvorum/internal/seed"
)

// fixture is a registry whose messages are kept by the id of the client that gets them.
type fixture struct {
	*Registry
	ks  *keyspace.Keyspace
	got map[uint64][]string
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{ks: keyspace.New(1), got: make(map[uint64][]string)}
	f.Registry = New(f.ks, Hooks{Push: func(owner any, b []byte) {
		id := owner.(uint64)
		f.got[id] = append(f.got[id], string(b))
	}})
	t.Cleanup(func() {
		f.Close()
		f.ks.Close()
	})
	return f
}

// join adds a client that speaks RESP3.
func (f *fixture) join(id uint64) *Client {
	c := f.Join(id, id)
	c.SetProto(3)
	return c
}

// under runs fn while the lock of a key's shard is held.
func (f *fixture) under(key string, fn func(k keyspace.Key)) {
	k := f.ks.Key([]byte(key))
	shard := keyspace.ShardOf(k.Hash)
	f.ks.Lock(shard)
	fn(k)
	f.ks.Unlock(shard)
}

func invalidate(keys ...string) string { return pushHead + string(appendKeys(nil, keys...)) }

// TestTableEqualsModel: whatever is remembered and changed, exactly the clients that may hold a
// changed key get a message, once, and the counts are right.
func TestTableEqualsModel(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	f := newFixture(t)
	const clients = 40
	var list []*Client
	for id := range uint64(clients) {
		c := f.join(id + 1)
		f.TurnOn(c, Mode{})
		list = append(list, c)
	}
	model := make(map[string]map[uint64]bool)
	for range 30_000 {
		key := fmt.Sprintf("%s%d", strings.Repeat("k", r.IntN(3)*40), r.IntN(400))
		switch r.IntN(10) {
		default:
			c := list[r.IntN(clients)]
			f.under(key, func(k keyspace.Key) { f.Remember(c, k) })
			if model[key] == nil {
				model[key] = make(map[uint64]bool)
			}
			model[key][c.ID] = true
		case 0, 1:
			clear(f.got)
			f.under(key, func(k keyspace.Key) { f.Changed(k, &Actor{}, true) })
			if have, want := slices.Sorted(maps.Keys(f.got)), slices.Sorted(maps.Keys(model[key])); !slices.Equal(have, want) {
				t.Fatalf("%s: %v were told, want %v", key, have, want)
			}
			for id, messages := range f.got {
				if len(messages) != 1 || messages[0] != invalidate(key) {
					t.Fatalf("%d got %q", id, messages)
				}
			}
			delete(model, key)
		}
	}
	items := 0
	for _, ids := range model {
		items += len(ids)
	}
	if c := f.Counts(); c.Keys != int64(len(model)) || c.Items != int64(items) || c.Clients != clients {
		t.Errorf("counts %+v, want %d keys with %d items", c, len(model), items)
	}
	clear(f.got)
	f.Flushed(&Actor{})
	if used, _ := f.Bytes(); used != 0 || f.Counts().Keys != 0 || len(f.got) != clients || f.got[1][0] != pushHead+nullResp3 {
		t.Errorf("after all keys went: %d bytes, %+v, %d told, %q", used, f.Counts(), len(f.got), f.got[1])
	}
}

// A key that never changes is read by clients that come and go. It forgets these, and none that is still connected.
func TestKeyForgetsClientsThatAreGone(t *testing.T) {
	f := newFixture(t)
	id := uint64(0)
	reader := func() *Client {
		id++
		c := f.join(id)
		f.TurnOn(c, Mode{})
		f.under("settings", func(k keyspace.Key) { f.Remember(c, k) })
		return c
	}
	paused := reader()
	f.TurnOff(paused)
	var crowd []*Client
	for range 1000 {
		crowd = append(crowd, reader())
	}
	stays := reader()
	for _, c := range crowd {
		f.Leave(c)
	}
	for range 5000 {
		f.Leave(reader())
	}
	if used, _ := f.Bytes(); used > 512 || f.Counts().Items > 10 {
		t.Errorf("%d bytes and %d ids for two clients", used, f.Counts().Items)
	}
	f.TurnOn(paused, Mode{})
	f.under("settings", func(k keyspace.Key) { f.Changed(k, &Actor{}, true) })
	if notified := slices.Sorted(maps.Keys(f.got)); !slices.Equal(notified, []uint64{paused.ID, stays.ID}) || f.Counts().Items != 0 {
		t.Errorf("%v were told, and %d ids are left", notified, f.Counts().Items)
	}
}

// TestTrimTellsClients: clients learn of keys that are forgotten for want of room as of changed
// keys.
func TestTrimTellsClients(t *testing.T) {
	f := newFixture(t)
	c := f.join(1)
	f.TurnOn(c, Mode{NoLoop: true})
	for i := range 300 {
		f.under(fmt.Sprint(i), func(k keyspace.Key) { f.Remember(c, k) })
	}
	r := rng.New(7)
	if f.Trim(0, 1, r) != true || f.Trim(100, 150, r) != false || f.Counts().Keys != 150 {
		t.Errorf("%d keys are left of 300 after an effort of 150", f.Counts().Keys)
	}
	if !f.Trim(100, 150, r) || f.Counts().Keys != 100 || len(f.got[1]) != 200 {
		t.Errorf("%d keys are left, %d were told", f.Counts().Keys, len(f.got[1]))
	}
}

// TestBroadcastIsOneMessageForEachPrefix: a message has its keys in order. A client with NOLOOP
// does not get the keys that it changed itself.
func TestBroadcastIsOneMessageForEachPrefix(t *testing.T) {
	f := newFixture(t)
	all, own, other := f.join(1), f.join(2), f.join(3)
	f.TurnOn(all, Mode{Bcast: true})
	f.TurnOn(own, Mode{Bcast: true, NoLoop: true, Prefixes: []string{"b", "aa"}})
	f.TurnOn(own, Mode{Bcast: true, NoLoop: true, Prefixes: []string{"c"}})
	if got := own.Mode().AllPrefixes(); !slices.Equal(got, []string{"aa", "b", "c"}) {
		t.Errorf("prefixes %q", got)
	}
	var b Batch
	by := func(c *Client, asked bool, keys ...string) {
		for _, key := range keys {
			f.under(key, func(k keyspace.Key) { f.Changed(k, &Actor{Client: c, Batch: &b}, asked) })
		}
	}
	by(other, true, "b2", "b1", "b2", "aa", "a")
	by(own, true, "aa", "b3", "b2")
	by(own, false, "aa1")
	if len(f.got) > 0 {
		t.Error("a message before its time")
	}
	f.Broadcast(&b)
	if want := []string{invalidate("a", "aa", "aa1", "b1", "b2", "b3")}; !slices.Equal(f.got[1], want) {
		t.Errorf("all: %q, want %q", f.got[1], want)
	}
	if want := []string{invalidate("aa1"), invalidate("b1")}; !slices.Equal(f.got[2], want) {
		t.Errorf("own: %q, want %q", f.got[2], want)
	}
	by(other, true, "b1")
	f.TurnOff(all)
	f.Leave(own)
	clear(f.got)
	f.Broadcast(&b)
	if len(f.got) > 0 || f.Counts() != (Counts{}) {
		t.Errorf("after all have gone: %v, %+v", f.got, f.Counts())
	}
}

// TestRedirectedMessages: who gets them, in which form, and what happens if the receiver is gone.
func TestRedirectedMessages(t *testing.T) {
	f := newFixture(t)
	c, to := f.join(1), f.Join(2, uint64(2))
	f.TurnOn(c, Mode{Redirect: 2})
	change := func() {
		f.under("k", func(k keyspace.Key) {
			f.Remember(c, k)
			f.Changed(k, &Actor{}, true)
		})
	}
	change()
	to.SetSubscribed(true)
	change()
	to.SetProto(3)
	change()
	if want := []string{messageHead + "*1\r\n$1\r\nk\r\n", invalidate("k")}; !slices.Equal(f.got[2], want) || f.got[1] != nil {
		t.Errorf("%v, want %q", f.got, want)
	}
	f.Leave(to)
	change()
	if want := []string{brokenHead + "2\r\n"}; !slices.Equal(f.got[1], want) || !c.Broken() {
		t.Errorf("%q, broken %v", f.got[1], c.Broken())
	}
}

// A client may leave on its own loop while Flushed sends messages to all clients.
func TestAClientLeavesDuringAFlush(t *testing.T) {
	f := newFixture(t)
	first, second := f.join(1), f.join(2)
	f.TurnOn(first, Mode{})
	f.TurnOn(second, Mode{})
	push := f.hooks.Push
	f.hooks.Push = func(owner any, b []byte) {
		push(owner, b)
		if owner == first.Owner {
			f.Leave(second)
		}
	}
	f.Flushed(&Actor{})
	if len(f.got[1]) != 1 || len(f.got[2]) != 0 {
		t.Errorf("messages: %q", [][]string{f.got[1], f.got[2]})
	}
}

// Prefixes whose clients have left stay in the set for a while. They count for nothing, and can be used again.
func TestPrefixesComeAndGo(t *testing.T) {
	const count = 20
	f := newFixture(t)
	random := rand.New(rand.NewPCG(seed.Of(t), 0))
	name := func(id uint64) string { return strings.Repeat("p", int(id/2)) + ":" } // two clients have each prefix
	clients, on := map[uint64]*Client{}, map[uint64]bool{}
	for id := range uint64(count) {
		clients[id+2] = f.join(id + 2)
	}
	for range 1000 {
		if id := 2 + random.Uint64N(count); random.IntN(4) == 0 {
			f.TurnOn(clients[id], Mode{Bcast: true, Prefixes: []string{name(id)}})
			on[id] = true
		} else {
			f.TurnOff(clients[id])
			delete(on, id)
		}
		clear(f.got)
		used := map[string]bool{}
		for id := range clients {
			if on[id] {
				used[name(id)] = true
			}
			if id%2 == 0 {
				f.under(name(id)+"key", func(k keyspace.Key) { f.Changed(k, &Actor{}, false) })
			}
		}
		for id := range clients {
			if (len(f.got[id]) == 1) != on[id] {
				t.Fatalf("client %d listens: %v, and gets %q", id, on[id], f.got[id])
			}
		}
		if have := f.Counts().Prefixes; have != int64(len(used)) {
			t.Fatalf("%d prefixes, want %d", have, len(used))
		}
	}
}

// Prefixes that a client adds in steps, some of them again, lie in few lists, each once, and all leave with the client.
func TestPrefixesAddedInSteps(t *testing.T) {
	f := newFixture(t)
	random, c := rand.New(rand.NewPCG(seed.Of(t), 0)), f.join(1)
	var want []string
	for range 500 {
		var names []string
		for range 1 + random.IntN(3) {
			names = append(names, string([]byte{byte(random.IntN(25)), byte(random.IntN(25))}))
		}
		f.TurnOn(c, Mode{Bcast: true, Prefixes: names})
		want = slices.Compact(slices.Sorted(slices.Values(append(want, names...))))
		mode := c.Mode()
		lists := mode.PrefixLists()
		unsorted := slices.ContainsFunc(lists, func(list []string) bool { return !slices.IsSorted(list) })
		if !slices.Equal(mode.AllPrefixes(), want) || unsorted || len(lists) > 11 || mode.Bytes() != len(want)*(2+prefixBytes) {
			t.Fatalf("%d bytes in the lists %q, want %q", mode.Bytes(), lists, want)
		}
	}
	f.TurnOff(c)
	if have := f.Counts().Prefixes; have != 0 {
		t.Errorf("%d prefixes are left", have)
	}
}
