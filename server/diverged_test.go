package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/resp"
	"kvorum/server/servertest"
)

func command(words ...string) string { return string(resp.AppendCommandStrings(nil, words...)) }

// replace makes the server a replica of this master and sends the payload data with the replication ID
// next. The master says that it has the server's own history, whose ID is known, up to the offset common;
// known is "" if it has nothing of it.
func (m *scripted) replace(c *servertest.Conn, data, known string, common int64, next string) {
	m.t.Helper()
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.shakeHands()
	m.answer("PSYNC ", fmt.Sprintf("+FULLRESYNC %s 1000\r\n$%d\r\n%s", next, len(data), data))
	link, in := m.conn, m.in
	m.accept()
	info := fmt.Sprintf("# Replication\r\nrole:master\r\nmaster_replid:%s\r\nmaster_replid2:%s\r\nsecond_repl_offset:%d\r\n", next, known, common+1)
	m.answer("INFO replication", fmt.Sprintf("$%d\r\n%s\r\n", len(info), info))
	m.conn, m.in = link, in
	await(m.t, func() bool { return c.Info("master_link_status") == "up" })
}

func divergedFiles(t *testing.T, in *servertest.Instance) (names []string) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(filepath.Dir(in.File), "*diverged-*"))
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// A master is replaced and becomes a replica. Changes that the new master does not have are saved
// to a file first: those behind the last common offset, with their databases. Only the newest
// files are kept.
func TestDivergedChangesAreKept(t *testing.T) {
	in := servertest.Start(t, "repl-diskless-sync-delay 0", "replica-diverged-files 2")
	c := in.Dial()
	r := askFull(t, in, true)
	r.begin()
	r.payload()
	r.online()
	for i := range 3 {
		c.Want("+OK", "SELECT", "0")
		c.Want("+OK", "SET", "both", "have it")
		c.Want("+OK", "SELECT", "3")
		c.Want("+OK", "SET", "both", "have this")
		common, id := endOfStream(t, c), c.Info("master_replid")
		number := strconv.Itoa(i)
		c.Want("+OK", "SET", "a", number)
		c.Want("+OK", "MULTI")
		c.Want("+QUEUED", "RPUSH", "l"+number, "x", command("SET", "no", "command"))
		c.Want("+QUEUED", "INCR", "n"+number)
		c.Do("EXEC")
		c.Want("+OK", "SELECT", "5")
		c.Want("+OK", "SET", "b", number)
		newScripted(t).replace(c, nothing, id, common, strings.Repeat(number, 40))
		files := divergedFiles(t, in)
		if want := min(i+1, 2); len(files) != want {
			t.Fatalf("%d files instead of %d: %v\n%s", len(files), want, files, in.Log)
		}
		last := files[len(files)-1]
		have, err := os.ReadFile(last)
		if err != nil {
			t.Fatal(err)
		}
		want := command("SELECT", "3") + command("SET", "a", number) + command("RPUSH", "l"+number, "x", command("SET", "no", "command")) +
			command("INCR", "n"+number) + command("SELECT", "5") + command("SET", "b", number)
		if string(have) != want {
			t.Errorf("%s has\n%q instead of\n%q", last, have, want)
		}
		if log := in.Log.String(); !strings.Contains(log, "4 changes that master 127.0.0.1:") || !strings.Contains(log, "saved in "+filepath.Base(last)) {
			t.Error(log)
		}
		c.Want("+OK", "REPLICAOF", "NO", "ONE")
	}
}

// No file is written if the new master has all changes, or if the configuration wants no file.
func TestNoFileWithoutDivergence(t *testing.T) {
	t.Parallel()
	in := servertest.Start(t, "repl-diskless-sync-delay 0")
	c := in.Dial()
	askFull(t, in, true)
	c.Want("+OK", "SET", "a", "1")
	common := endOfStream(t, c)
	c.Want(":0", "PUBLISH", "news", "no change")
	newScripted(t).replace(c, nothing, c.Info("master_replid"), common, masterReplID)
	c.Want("+OK", "REPLICAOF", "NO", "ONE")
	c.Want("+OK", "SET", "a", "2")
	c.Want("+OK", "CONFIG", "SET", "replica-diverged-files", "0")
	m := newScripted(t)
	c.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
	m.shakeHands()
	m.answer("PSYNC ", fmt.Sprintf("+FULLRESYNC %s 1\r\n$%d\r\n%s", strings.Repeat("d", 40), len(nothing), nothing))
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	if files := divergedFiles(t, in); len(files) > 0 {
		t.Errorf("%v\n%s", files, in.Log)
	}
}

// Only changes whose result the new master does not have are kept. Messages are no changes. If the new
// master knows nothing of this server's history, the keys that are gone here may have been moved there, so
// deletions do not count.
func TestOnlyLostChangesAreKept(t *testing.T) {
	t.Parallel()
	donor := servertest.Start(t, "repl-diskless-sync-delay 0")
	d := donor.Dial()
	d.Want("+OK", "MSET", "same", "1", "other", "2", "deleted", "3")
	taker := askFull(t, donor, false)
	taker.begin()
	data := string(taker.payload())

	in := servertest.Start(t, "repl-diskless-sync-delay 0")
	c := in.Dial()
	askFull(t, in, true)
	for i, test := range []struct {
		name string
		// The new master has the history of this server before its changes (related), or the whole one that
		// it had before it was a replica for a moment (renamed).
		related, renamed bool
		want             string
	}{
		{name: "unknown history", want: command("SELECT", "0") + command("SET", "other", "mine")},
		{name: "common history", related: true,
			want: command("SELECT", "0") + command("SET", "other", "mine") + command("SET", "deleted", "mine") + command("DEL", "deleted", "gone")},
		{name: "a message after a promotion", renamed: true},
	} {
		known, common := "", endOfStream(t, c)
		if test.related {
			known = c.Info("master_replid")
		}
		for _, key := range []string{"other", "deleted", "gone"} {
			c.Want("+OK", "SET", key, "mine")
		}
		c.Want("+OK", "SET", "same", "1")
		c.Want(":2", "DEL", "deleted", "gone")
		if test.renamed {
			known, common = c.Info("master_replid"), endOfStream(t, c)
			c.Want("+OK", "REPLICAOF", "127.0.0.1", "1")
			c.Want("+OK", "REPLICAOF", "NO", "ONE")
			c.Want(":0", "PUBLISH", "__sentinel__:hello", "127.0.0.1,26379")
		}
		before := len(divergedFiles(t, in))
		newScripted(t).replace(c, data, known, common, strings.Repeat(strconv.Itoa(i), 40))
		have := ""
		if files := divergedFiles(t, in); len(files) > before {
			text, err := os.ReadFile(files[len(files)-1])
			if err != nil {
				t.Fatal(err)
			}
			have = string(text)
		}
		if have != test.want {
			t.Errorf("%s: the file has\n%q instead of\n%q", test.name, have, test.want)
		}
		c.Want("+OK", "REPLICAOF", "NO", "ONE")
	}
	if log := in.Log.String(); !strings.Contains(log, "compare them before you send any of these changes to it") {
		t.Error(log)
	}
}
