package rdbfile

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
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

// failingOnce is a Sink in which one call fails.
type failingOnce struct {
	calls, failAt int
	keys          int
}

func (f *failingOnce) Database(int, int64, int64) error { return f.Frames(nil, 0) }

func (f *failingOnce) Frames(_ []byte, keys int) error {
	f.calls++
	if f.calls == f.failAt {
		return io.ErrShortWrite
	}
	f.keys += keys
	return nil
}

// The walk hands out every key, or returns an error, even if later writes would work again (R1).
func TestPlainWalkReportsEveryError(t *testing.T) {
	ks := keyspace.New(3)
	defer ks.Close()
	sizes := []int{1, 1, stagedMax, 2 * stagedMax}
	for _, db := range []*keyspace.DB{ks.DB(0), ks.DB(2)} {
		for i, size := range sizes {
			k := ks.Key(fmt.Appendf(nil, "key:%d", i))
			db.SetString(k, db.Find(k), bytes.Repeat([]byte("x"), size), keyspace.NoTTL, 0)
		}
	}
	for at := 1; ; at++ {
		sink := &failingOnce{failAt: at}
		err := (&Dumps{ks: ks}).walkPlain(&rdb.Form{Version: rdb.VersionMax}, sink)
		if sink.calls < at {
			if err != nil || sink.keys != 2*len(sizes) {
				t.Errorf("without a fault: %d keys, %v", sink.keys, err)
			}
			return
		}
		if err == nil {
			t.Errorf("the error of call %d is lost", at)
		}
	}
}

// unsteadyFile is a Target in which one write fails.
type unsteadyFile struct {
	Target
	writes, failAt, longest int
}

func (f *unsteadyFile) Write(b []byte) (int, error) {
	f.writes++
	f.longest = max(f.longest, len(b))
	if f.writes == f.failAt {
		return 0, io.ErrShortWrite
	}
	return len(b), nil
}

func TestLongStringIsWrittenInPiecesAndReportsEveryError(t *testing.T) {
	ks := keyspace.New(1)
	defer ks.Close()
	db, k := ks.DB(0), ks.Key([]byte("long"))
	noise := make([]byte, 8*fileBuffer)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // it never fails
	db.SetString(k, db.Find(k), noise, keyspace.NoTTL, 0)
	d := &Dumps{ks: ks}
	for at := 1; ; at++ {
		f := &unsteadyFile{failAt: at}
		err := d.walkPlain(&rdb.Form{Version: rdb.VersionMax}, d.newWriter(f, WriteOptions{Settings: &Settings{Compress: true}}))
		if f.writes < at {
			if err != nil || f.writes == 0 || f.longest > 2*fileBuffer {
				t.Errorf("without a fault: %d writes of up to %d bytes, %v", f.writes, f.longest, err)
			}
			return
		}
		if err == nil {
			t.Errorf("the error of write %d is lost", at)
		}
	}
}
