package rdb

import (
	"bytes"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"kvorum/internal/need"
	"kvorum/internal/seed"
	"kvorum/programs/check"
	"kvorum/test/peer"
)

// own matches lines that the two tools may word differently, and types for which 7.0 has no name.
var own = regexp.MustCompile(`(?m)^(\[offset \d+\] )(Unexpected EOF|Internal error) .*\n|^.* # Terminating server .*\n|(Reading type \d+) .*\n`)

// Our check-rdb prints the same as the real tool, for valid and for damaged files.
func TestCheck(t *testing.T) {
	tool := need.Program(t, "redis-check-rdb")
	theirs := peer.StartOracle(t)
	c := dial(t, theirs)
	c.values(5)
	c.Must("SAVE")
	whole, err := os.ReadFile(dumpFile(theirs))
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{"right": whole, "empty": nil}
	for _, at := range []int{3, 8, 9, 12, 100, 5000, len(whole) / 2, len(whole) - 20, len(whole) - 9, len(whole) - 1} {
		files["cut "+itoa(int64(at))] = whole[:at]
	}
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	for range 100 {
		at := r.IntN(len(whole))
		files["cut "+itoa(int64(at))] = whole[:at]
	}
	for _, at := range []int{0, 6, len(whole) - 1} {
		bad := bytes.Clone(whole)
		bad[at] ^= 0x41
		files["changed "+itoa(int64(at))] = bad
	}
	noSum := bytes.Clone(whole)
	clear(noSum[len(noSum)-8:])
	files["no sum"] = noSum
	name := filepath.Join(t.TempDir(), "file")
	for what, b := range files {
		if err := os.WriteFile(name, b, 0o644); err != nil {
			t.Fatal(err)
		}
		want, err := exec.Command(tool, name).Output()
		status := 0
		if err != nil {
			status = 1
		}
		var got, problems bytes.Buffer
		if s := check.RDB("redis-check-rdb", []string{name}, "", &got, &problems); s != status || problems.Len() > 0 {
			t.Errorf("%s: status %d, theirs %d: %s", what, s, status, problems.String())
		}
		if a, b := shared(got.Bytes()), shared(want); !bytes.Equal(a, b) {
			t.Errorf("%s\nours\n%s\ntheirs\n%s", what, a, b)
		}
	}
}

// shared removes the lines that the tools may word differently.
func shared(out []byte) []byte { return bytes.TrimSpace(own.ReplaceAll(out, []byte("$1$3\n"))) }

// Files of a real server with a changed byte are never accepted, because the check sum shows each
// change.
func TestCheckChangedBytes(t *testing.T) {
	theirs := peer.StartOracle(t)
	c := dial(t, theirs)
	c.values(5)
	c.Must("SAVE")
	whole, err := os.ReadFile(dumpFile(theirs))
	if err != nil {
		t.Fatal(err)
	}
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	name := filepath.Join(t.TempDir(), "file")
	for range 200 {
		bad := bytes.Clone(whole)
		at := r.IntN(len(bad))
		bad[at] ^= byte(1 + r.IntN(255))
		if err := os.WriteFile(name, bad, 0o644); err != nil {
			t.Fatal(err)
		}
		var out, problems bytes.Buffer
		if s := check.RDB("check-rdb", []string{name}, "", &out, &problems); s != 1 || !bytes.Contains(out.Bytes(), []byte("RDB ERROR DETECTED")) {
			t.Errorf("byte %d is %#x: status %d\n%s", at, bad[at], s, problems.String())
		}
	}
}
