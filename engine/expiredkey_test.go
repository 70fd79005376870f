package engine_test

import (
	"slices"
	"strings"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/data/keyspace"
	"kvorum/engine"
)

// effects collects what is fed.
type effects struct{ list []string }

func (e *effects) Append(_ int, args ...[]byte) {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = string(arg)
	}
	e.list = append(e.list, strings.Join(words, " "))
}

// AppendControl implements command.Effects.
func (e *effects) AppendControl(db int, args ...[]byte) { e.Append(db, args...) }

// A key that has expired stays while a long command reads it, and counts as gone for others.
// Whoever carries out what a command made of that must not see it either, so SORT feeds its result.
func TestExpiredKeyThatStaysIsGoneInTheStream(t *testing.T) {
	table, err := command.NewTable(all.Families()...)
	if err != nil {
		t.Fatal(err)
	}
	hand := clock.NewManual(1_700_000_000_000)
	fed := &effects{}
	e := engine.New(keyspace.New(1), table, hand.Clock(), engine.Hooks{Feed: fed})
	w := e.NewWorker()
	defer w.Close()
	s := e.NewSession(nil)
	do(w, s, "SET due x")
	do(w, s, "RPUSH list ue")
	do(w, s, "PEXPIRE due 10")
	hand.Advance(11)
	k := e.KS.Key([]byte("due"))
	shard := keyspace.ShardOf(k.Hash)
	e.KS.Lock(shard)
	if !e.KS.Pins.TryAdd([]keyspace.Key{k}, false) {
		t.Fatal("not pinned")
	}
	e.KS.Unlock(shard)
	fed.list = nil
	if got := do(w, s, "SORT list BY nosort GET d* STORE dst"); got != ":1\r\n" {
		t.Errorf("%q", got)
	}
	if want := []string{"DEL dst", "RPUSH dst "}; !slices.Equal(fed.list, want) {
		t.Errorf("fed %q, want %q", fed.list, want)
	}
	fed.list = nil
	do(w, s, "SORT_RO list BY nosort GET d*")
	if len(fed.list) != 0 {
		t.Errorf("a command that reads has fed %q", fed.list)
	}
	e.KS.Lock(shard)
	e.KS.Pins.Remove([]keyspace.Key{k}, false)
	e.KS.Unlock(shard)
	do(w, s, "EXISTS due")
	if want := []string{"DEL due"}; !slices.Equal(fed.list, want) {
		t.Errorf("fed %q at the end, want %q", fed.list, want)
	}
}

// A master, or an AOF, restores a key that has expired by the time that it is restored here: it is
// there until they say that it is gone, as what they say next may need it.
func TestAnExpiredKeyIsRestoredForTheMaster(t *testing.T) {
	hand := clock.NewManual(1_000_000)
	e := newEngine(t, hand.Clock())
	w, s, master := e.NewWorker(), e.NewSession(nil), e.NewInternal()
	defer w.Close()
	do(w, s, "SET k value")
	_, payload, _ := strings.Cut(do(w, s, "DUMP k"), "\r\n")
	restore := [][]byte{[]byte("RESTORE"), []byte("due"), []byte("999999"), []byte(payload[:len(payload)-2]), []byte("ABSTTL")}
	if reply := string(w.Do(master, restore...)); reply != "+OK\r\n" {
		t.Fatalf("%q", reply)
	}
	if reply := do(w, master, "APPEND due s"); reply != ":6\r\n" {
		t.Errorf("%q: the key is not there", reply)
	}
	if reply := do(w, s, "EXISTS due"); reply != ":0\r\n" {
		t.Errorf("%q: clients see the key", reply)
	}
}
