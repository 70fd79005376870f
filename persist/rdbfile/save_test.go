package rdbfile

import (
	"bytes"
	"testing"

	"kvorum/data/keyspace"
	"kvorum/data/rdb"
)

// finishing is a Sink that encodes what it gets.
type finishing struct {
	fin           rdb.Finisher
	out           []byte
	keys, longest int
}

func (*finishing) Database(int, int64, int64) error { return nil }

func (f *finishing) Frames(staged []byte, keys int) error {
	f.out, f.keys, f.longest = f.fin.Finish(f.out, staged, rdb.Options{}), f.keys+keys, max(f.longest, len(staged))
	return nil
}

func TestPlainWalkHandsOutALongStringInParts(t *testing.T) {
	ks := keyspace.New(1)
	defer ks.Close()
	db, k := ks.DB(0), ks.Key([]byte("long"))
	db.SetString(k, db.Find(k), bytes.Repeat([]byte("0123456789"), stagedMax), keyspace.NoTTL, 0)
	form := &rdb.Form{Version: rdb.VersionMax}
	var got finishing
	if err := (&Dumps{ks: ks}).walkPlain(form, &got); err != nil {
		t.Fatal(err)
	}
	want := new(rdb.Finisher).Finish(nil, form.StageKey(nil, db.Find(k).Rec), rdb.Options{})
	if got.keys != 1 || got.longest > stagedMax || !bytes.Equal(got.out, want) {
		t.Errorf("%d keys in %d bytes, up to %d at once; want one key in %d", got.keys, len(got.out), got.longest, len(want))
	}
}
