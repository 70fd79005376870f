package persist

import (
	"fmt"
	"syscall"
	"testing"

	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/persist/rdbfile"
)

// put sets a hundred keys to one value.
func (v *saver) put(value string) {
	db := v.ks.DB(0)
	for i := range 100 {
		k := v.ks.Key(fmt.Appendf(nil, "key:%d", i))
		db.SetString(k, db.Find(k), []byte(value), keyspace.NoTTL, 0)
	}
}

// loaded loads the RDB file and returns the value that all keys have.
func (v *saver) loaded(fsys vfs.FS) (value string, err error) {
	v.dumps.FS = fsys
	v.ks.DB(0).Flush()
	if _, err := v.dumps.Load(rdbfile.LoadOptions{}); err != nil {
		return "", err
	}
	db := v.ks.DB(0)
	for i := range 100 {
		e := db.Find(v.ks.Key(fmt.Appendf(nil, "key:%d", i)))
		if !e.OK() {
			return "", fmt.Errorf("key %d is missing", i)
		}
		var digits [24]byte
		if have := string(object.StringView(e.Rec, digits[:])); i == 0 {
			value = have
		} else if have != value {
			return "", fmt.Errorf("key %d has %q, others %q", i, have, value)
		}
	}
	return value, nil
}

func newDisk(t *testing.T) (*vfs.Mem, *errfs.FS) {
	t.Helper()
	disk := vfs.NewMem()
	if err := disk.Mkdir(saverDir); err != nil {
		t.Fatal(err)
	}
	if err := disk.SyncDir("."); err != nil {
		t.Fatal(err)
	}
	return disk, errfs.New(disk)
}

// TestSaveAndCrash crashes at every operation of a save. Afterwards the old file or the new one is
// there, and it is the new one if the save had reported success.
func TestSaveAndCrash(t *testing.T) {
	v, after := newSaver(t), newSaver(t)
	survivals := map[string]func(int) int{
		"nothing": nil, "half": func(n int) int { return n / 2 }, "all": func(n int) int { return n },
	}
	for name, survive := range survivals {
		for op := 1; ; op++ {
			disk, fsys := newDisk(t)
			v.dumps.FS = fsys
			v.put("old")
			if err := v.Save(); err != nil {
				t.Fatal(err, v.log.String())
			}
			v.put("new")
			fsys.CrashAt(fsys.Count() + op)
			saved := v.Save() == nil
			got, err := after.loaded(disk.Crash(survive))
			if err != nil {
				t.Fatalf("crash at operation %d, %s survives: %v\n%s", op, name, err, after.log.String())
			}
			if saved && got != "new" || got != "new" && got != "old" {
				t.Errorf("crash at operation %d, %s survives: saved %v, the file has %q", op, name, saved, got)
			}
			if !fsys.Crashed() {
				if op < 5 {
					t.Errorf("a save has %d operations", op-1)
				}
				break
			}
		}
	}
}

// TestSaveAndErrors makes each operation of a save fail: the old file stays, no temporary file is
// left, and the next save works.
func TestSaveAndErrors(t *testing.T) {
	v, after := newSaver(t), newSaver(t)
	for op := 1; ; op++ {
		disk, fsys := newDisk(t)
		v.dumps.FS = fsys
		v.put("old")
		if err := v.Save(); err != nil {
			t.Fatal(err)
		}
		v.put("new")
		failed := false
		at := fsys.Count() + op
		fsys.Fail(func(o errfs.Op) error {
			failed = failed || o.Number == at
			if o.Number == at {
				return syscall.ENOSPC
			}
			return nil
		})
		err := v.Save()
		fsys.Fail(nil)
		if failed != (err != nil) {
			t.Errorf("operation %d fails: %v", op, err)
		}
		got, loadErr := after.loaded(disk)
		if loadErr != nil || err == nil && got != "new" {
			t.Fatalf("operation %d fails: the file has %q, %v", op, got, loadErr)
		}
		names, listErr := disk.List(saverDir)
		if listErr != nil || len(names) != 1 {
			t.Errorf("operation %d fails: left are %v, %v", op, names, listErr)
		}
		if err := v.Save(); err != nil {
			t.Errorf("the save after operation %d has failed: %v", op, err)
		}
		if got, err := after.loaded(disk); got != "new" {
			t.Errorf("after the second save: %q, %v", got, err)
		}
		if !failed {
			return
		}
	}
}
