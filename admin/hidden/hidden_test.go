package hidden

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/base/checksum"
	"kvorum/data/rdb"
	"kvorum/resp"
)

// The tag {b} is in slot 3300, and {a} in slot 15495.

// rdbFile returns an RDB file with aux fields, as names and texts, and encoded keys.
func rdbFile(aux []string, keys ...string) []byte {
	var fin rdb.Finisher
	b := rdb.AppendHead(nil, rdb.VersionDefault)
	for pair := range slices.Chunk(aux, 2) {
		b = fin.AppendAux(b, pair[0], pair[1])
	}
	b = rdb.AppendEnd(append(rdb.AppendDB(b, 0, 6, 2), strings.Join(keys, "")...))
	return rdb.AppendSum(b, checksum.CRC64(0, b))
}

func write(t *testing.T, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestStrip(t *testing.T) {
	const ttl, elements = "\xfc\x01\x02\x03\x04\x05\x06\x00\x00", 100_000
	// A list of 6 MB, which the scanner does not hold in memory.
	list := string(binary.BigEndian.AppendUint32([]byte{0x80}, elements)) + strings.Repeat("\x3c"+strings.Repeat("x", 0x3c), elements)
	keys := []string{ttl + "\x00\x04{b}1\x01v", "\x00\x04{a}1\x01v", "\x01\x04{b}2" + list, ttl + "\x01\x04{a}2" + list, "\x00\x04{b}3\x01v"}
	usual := []string{"redis-ver", "7.2.4", "repl-id", strings.Repeat("a", 40), "repl-offset", "7"}
	for name, row := range map[string]struct{ file, want []byte }{
		"hidden slots":    {rdbFile(append(usual, "kvorum-hidden-slots", "0-9 3300-3300"), keys...), rdbFile(usual[:2], keys[1], keys[3])},
		"none":            {rdbFile(usual, keys...), rdbFile(usual, keys...)},
		"a later version": {[]byte("REDIS0999 and more"), []byte("REDIS0999 and more")},
	} {
		f, err := os.OpenFile(write(t, row.file), os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if err := Strip(f); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if have, err := os.ReadFile(f.Name()); err != nil || !bytes.Equal(have, row.want) {
			t.Errorf("%s: the file has %d bytes, and differs from the right one with %d (%v)", name, len(have), len(row.want), err)
		}
	}
}

func TestAfterAOF(t *testing.T) {
	request := func(text string) []byte { return resp.AppendCommandStrings(nil, strings.Fields(text)...) }
	base := rdbFile([]string{"kvorum-hidden-slots", "3300-3301"}, "\x00\x04{b}1\x01v")
	hide, show := request("KVORUM.SLOTS HIDE 0 0 15495 15495"), request("KVORUM.SLOTS SHOW 3300 3300")
	for name, row := range map[string]struct {
		files [][]byte
		a, b  bool
	}{
		"in the base":              {[][]byte{base, nil}, false, true},
		"changed by a later file":  {[][]byte{base, slices.Concat(hide, request("SET k v"), show)}, true, false},
		"commands behind RDB data": {[][]byte{slices.Concat(base, hide)}, true, true},
		"half a command":           {[][]byte{slices.Concat(hide, show[:9])}, true, false},
	} {
		var paths []string
		for _, data := range row.files {
			paths = append(paths, write(t, data))
		}
		slots, err := AfterAOF(t.Context(), paths)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if a, b := slots.Hides([]byte("{a}")), slots.Hides([]byte("{b}")); a != row.a || b != row.b {
			t.Errorf("%s: {a} is hidden: %t, {b}: %t", name, a, b)
		}
	}
}
