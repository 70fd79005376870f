package rdb

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// dumpFile returns the path of a server's RDB file.
func dumpFile(s *peer.Server) string { return filepath.Join(filepath.Dir(s.Sock()), "dump.rdb") }

// Each server loads an RDB file of the other one.
func TestFileToReal(t *testing.T) {
	for _, flags := range [][]string{nil, {"--rdbcompression", "no", "--rdbchecksum", "no"}} {
		ours, theirs := peer.StartKvorum(t, flags...), peer.StartOracle(t, flags...)
		moveFile(t, ours, theirs)
		moveFile(t, theirs, ours)
	}
}

// Long strings are compressed in blocks, or written as they come. Redis reads them as they were when the snapshot began.
func TestLongStringsToReal(t *testing.T) {
	noise := make([]byte, 9<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // it never fails
	text := strings.Repeat("a compressible text ", 100_000)
	for _, test := range []struct{ name, command, flags string }{
		{"RDB", "BGSAVE", "--appendonly no"},
		{"uncompressed RDB", "BGSAVE", "--appendonly no --rdbcompression no"},
		{"commands", "BGREWRITEAOF", "--appendonly no --aof-use-rdb-preamble no"},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			c := dial(t, peer.StartKvorum(t, append(strings.Fields(test.flags), "--dir", dir, "--rdb-key-save-delay", "1000")...))
			for name, long := range map[string]string{"text": text, "both": text + string(noise[:1<<20]), "noise": text + string(noise)} {
				c.Must("SET", name, long)
				c.Must("HSET", "hash", name, long, "short "+name, "1")
				c.Must("RPUSH", "list", name, long)
			}
			want := c.text("DEBUG", "DIGEST")

			c.Must(test.command)
			c.Must("SETRANGE", "noise", "10000000", "changed")
			c.Must("APPEND", "both", text)
			c.Must("DEL", "text")
			wait.For(t, "the end of the snapshot", func() bool {
				info := c.text("INFO", "persistence")
				return strings.Contains(info, "rdb_bgsave_in_progress:0") && strings.Contains(info, "aof_rewrite_in_progress:0")
			})

			appendOnly := map[string]string{"BGSAVE": "no", "BGREWRITEAOF": "yes"}[test.command]
			theirs := dial(t, peer.StartOracle(t, "--dir", dir, "--appendonly", appendOnly))
			wait.For(t, "the end of the load", func() bool { return string(theirs.Try("PING").Str) == "PONG" })
			if have := theirs.text("DEBUG", "DIGEST"); have != want {
				t.Errorf("the digest is %s, want %s", have, want)
			}
		})
	}
}

// moveFile lets one server save and starts the other one with the file.
func moveFile(t *testing.T, from, to *peer.Server) {
	t.Helper()
	c := dial(t, from)
	c.Must("FLUSHALL")
	c.values(11)
	want, digest := map[string]string{}, c.text("DEBUG", "DIGEST")
	for _, k := range c.keys() {
		want[k] = c.describe(k)
	}
	c.Must("SAVE")
	b, err := os.ReadFile(dumpFile(from))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dumpFile(to), b, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := to.Restart(); err != nil {
		t.Fatal(err)
	}
	d := dial(t, to)
	for len(d.Try("PING").Str) > 4 { // until the server does not reply -LOADING any more
	}
	whole := peer.Older("7.1.0", from.Version) && peer.Older("7.1.0", to.Version) // see describe
	if got := d.text("DEBUG", "DIGEST"); whole && got != digest {
		t.Errorf("digest of %s: %s, at %s: %s", from, digest, to, got)
	}
	for k, w := range want {
		if got := d.describe(k); got != w {
			t.Errorf("%q\n%s: %s\n%s: %s", k, from, w, to, got)
		}
	}
	digest = d.text("DEBUG", "DIGEST")
	d.Must("DEBUG", "RELOAD")
	if got := d.text("DEBUG", "DIGEST"); got != digest {
		t.Errorf("digest after DEBUG RELOAD: %s, want %s", got, digest)
	}
	for k, w := range want {
		if got := d.describe(k); got != w {
			t.Errorf("reloaded %q\nwas %s\nis %s", k, w, got)
		}
	}
}
