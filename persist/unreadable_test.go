//kvorum:also race

package persist

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/base/checksum"
	"kvorum/base/vfs"
	"kvorum/internal/seed"
	"kvorum/persist/rdbfile"
)

// rdbText encodes a string for an RDB file.
func rdbText(s string) string {
	return string(binary.BigEndian.AppendUint32([]byte{0x80}, uint32(len(s)))) + s
}

// rdbFileOf returns an RDB file with the given keys in database 0.
func rdbFileOf(keys ...string) []byte {
	b := []byte("REDIS0011\xfa" + rdbText("redis-ver") + rdbText("7.9.9") + "\xfe\x00" + strings.Join(keys, "") + "\xff")
	return binary.LittleEndian.AppendUint64(b, checksum.CRC64(0, b))
}

// loadDamaged loads a file and returns the names of the keys in database 0.
func loadDamaged(t *testing.T, file []byte, skip bool) (v *saver, fsys *vfs.Mem, names string, err error) {
	t.Helper()
	fsys = vfs.NewMem()
	if err := fsys.Mkdir(saverDir); err != nil {
		t.Fatal(err)
	}
	if err := vfs.WriteFile(fsys, saverDir+"/dump.rdb", file); err != nil {
		t.Fatal(err)
	}
	v = newSaver(t)
	v.dumps.FS = fsys
	set := *v.dumps.Settings.Load()
	set.SkipUnreadable = skip
	v.dumps.Settings.Store(&set)
	_, err = v.dumps.Load(rdbfile.LoadOptions{})
	for _, name := range []string{"a", "b", "bad", "c", "d"} {
		if v.ks.DB(0).Find(v.ks.Key([]byte(name))).OK() {
			names += name
		}
	}
	return v, fsys, names, err
}

// TestUnreadableKeys loads damaged files. They are refused unless rdb-skip-unreadable-keys allows
// to leave out what cannot be read; then the server's log names it, and the file gets a second
// name.
func TestUnreadableKeys(t *testing.T) {
	str := func(name string) string { return "\x00" + rdbText(name) + rdbText("v") }
	var members strings.Builder // a value so large that the scanner does not hand it over at once
	for i := range 70_000 {
		members.WriteString(rdbText(fmt.Sprintf("%0100d", i)))
	}
	twice := string(binary.BigEndian.AppendUint32([]byte{0x80}, 70_002)) + rdbText("x") + rdbText("x") + members.String()
	wrongSum := rdbFileOf(str("a"))
	wrongSum[len(wrongSum)-1] ^= 1
	whole := rdbFileOf(str("a"), str("b"))
	for name, c := range map[string]struct {
		file []byte
		keys string // names of the keys that are loaded
		log  []string
	}{
		"listpack":     {rdbFileOf(str("a"), "\x10"+rdbText("bad")+rdbText("junk"), str("b")), "ab", []string{"key bad of database 0 (hash-listpack) at byte ", "1 keys of dump.rdb"}},
		"module":       {rdbFileOf(str("a"), "\x07"+rdbText("bad")+"\x81\x00\x00\x00\x00\x00\x00\x04\x03\x02\x05\x00", str("b")), "ab", []string{"no matching module type", "version 3"}},
		"large":        {rdbFileOf(str("a"), "\x02"+rdbText("bad")+twice, str("b")), "ab", []string{"key bad of database 0 (set-hashtable)", "Duplicate set members"}},
		"key twice":    {rdbFileOf(str("a"), str("a"), str("b")), "ab", []string{"key a of database 0", "duplicated"}},
		"database":     {rdbFileOf(str("a"), "\xfe\x40\x63", str("bad"), "\xfe\x00", str("b")), "ab", []string{"key bad of database 99"}},
		"unknown type": {rdbFileOf(str("a"), "\x63"+rdbText("bad")+rdbText("v"), str("b")), "a", []string{`type 99, of the key "bad"; the file has version 11 and was written by version "7.9.9"`, "everything after the unreadable part"}},
		"cut":          {whole[:len(whole)-12], "a", []string{"is unreadable from byte", "everything after the unreadable part"}},
		"check sum":    {wrongSum, "a", []string{"Wrong RDB checksum in dump.rdb"}},
	} {
		t.Run(name, func(t *testing.T) {
			v, fsys, _, err := loadDamaged(t, c.file, false)
			if names, _ := fsys.List(saverDir); err == nil || len(names) != 1 {
				t.Errorf("not refused, or another file was made: %v, %q", err, names)
			}
			if !strings.Contains(v.log.String(), "rdb-skip-unreadable-keys") {
				t.Errorf("the log does not say what to do\n%s", v.log.String())
			}
			v, fsys, keys, err := loadDamaged(t, c.file, true)
			if err != nil || keys != c.keys {
				t.Fatalf("%v, keys %q, want %q\n%s", err, keys, c.keys, v.log.String())
			}
			for _, words := range c.log {
				if !strings.Contains(v.log.String(), words) {
					t.Errorf("no %q in the log\n%s", words, v.log.String())
				}
			}
			if err := v.Save(); err != nil {
				t.Fatal(err)
			}
			names, _ := fsys.List(saverDir)
			at := slices.IndexFunc(names, func(n string) bool { return strings.HasPrefix(n, "dump.rdb.damaged-") })
			if at < 0 {
				t.Fatalf("no copy: %q", names)
			}
			if kept, err := vfs.ReadFile(fsys, saverDir+"/"+names[at]); err != nil || string(kept) != string(c.file) {
				t.Errorf("the copy differs: %v", err)
			}
			again, err := vfs.ReadFile(fsys, saverDir+"/dump.rdb")
			if err != nil {
				t.Fatal(err)
			}
			if _, fsys, keys, err = loadDamaged(t, again, true); err != nil || keys != c.keys {
				t.Errorf("what was saved: %v, keys %q", err, keys)
			}
			if names, _ := fsys.List(saverDir); len(names) != 1 {
				t.Errorf("a file without damage was kept: %q", names)
			}
		})
	}
}

// TestNoRDBFile: files that are not RDB files are refused, whatever rdb-skip-unreadable-keys says.
func TestNoRDBFile(t *testing.T) {
	for _, file := range []string{"", "RED", "*3\r\n$3\r\nSET\r\n", "REDIS0099\xff"} {
		if _, _, _, err := loadDamaged(t, []byte(file), true); err == nil {
			t.Errorf("%q is loaded", file)
		}
	}
}

// TestSearchIndexesAreDroppedOnlyOnRequest: the permission to skip unreadable keys is not enough.
func TestSearchIndexesAreDroppedOnlyOnRequest(t *testing.T) {
	const oneIndex = "\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0\x01" + "\x02\x01" + "\x02\x01\x05\x03idx\x00" // of the module type ft_index0
	v, _, _, err := loadDamaged(t, rdbFileOf(oneIndex, "\x00"+rdbText("a")+rdbText("1")), true)
	if err == nil || !strings.Contains(v.log.String(), "rdb-drop-search-indexes yes") {
		t.Fatalf("%v\n%s", err, v.log.String())
	}
	set := *v.dumps.Settings.Load()
	set.DropSearchIndexes = true
	v.dumps.Settings.Store(&set)
	if _, err := v.dumps.Load(rdbfile.LoadOptions{}); err != nil || !v.ks.DB(0).Find(v.ks.Key([]byte("a"))).OK() {
		t.Errorf("the key is not loaded: %v", err)
	}
}

// TestMastersDataWhole: damaged data from a master are refused, even if rdb-skip-unreadable-keys
// allows to leave out parts of a file.
func TestMastersDataWhole(t *testing.T) {
	file := rdbFileOf("\x10" + rdbText("bad") + rdbText("junk"))
	v, _, _, err := loadDamaged(t, file, true)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := v.dumps.LoadPayload(strings.NewReader(string(file)), nil, func() {}, nil); err == nil {
		t.Error("loaded")
	}
}

// TestChangedBytes loads files with one changed byte. With rdb-skip-unreadable-keys all of them
// load; without it none does, except when nothing can reveal the change.
func TestChangedBytes(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	v := newSaver(t)
	v.put("value")
	fsys := vfs.NewMem()
	if err := fsys.Mkdir(saverDir); err != nil {
		t.Fatal(err)
	}
	v.dumps.FS = fsys
	if err := v.Save(); err != nil {
		t.Fatal(err)
	}
	whole, err := vfs.ReadFile(fsys, saverDir+"/dump.rdb")
	if err != nil {
		t.Fatal(err)
	}
	for range 40 {
		file := slices.Clone(whole)
		at := len("REDIS0010") + r.IntN(len(file)-len("REDIS0010"))
		file[at] ^= byte(1 + r.IntN(255))
		if v, _, _, err := loadDamaged(t, file, true); err != nil {
			t.Fatalf("byte %d is %#x: %v\n%s", at, file[at], err, v.log.String())
		} else if !strings.Contains(v.log.String(), ".damaged-") {
			t.Fatalf("byte %d is %#x: nothing is said of it\n%s", at, file[at], v.log.String())
		}
		if _, _, _, err := loadDamaged(t, file, false); err == nil {
			t.Fatalf("byte %d is %#x: loaded", at, file[at])
		}
	}
}
