package cluster

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// values are keys of all types. Those of database 3 have other names.
var values = map[int][]string{
	0: {
		"SET s text", "SET number 12345", "SET timed x PXAT 4102444800123", "SET gone x PXAT 1000", "RPUSH l a b c", "SADD ints 1 2 3", "SADD set a b 3",
		"HSET h f v g w", "ZADD z 1.5 a 2 b", "XADD x 1-1 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >", "SETBIT bits 100000 1",
		"PFADD hll a b c", "SETRANGE zeros 5000000 end",
	},
	3: {"SET other three", "EXPIREAT other 4102444800", "RPUSH {tag}list 1 2"},
}

// large returns a value of 5 MB that cannot be compressed.
func large() string {
	b := make([]byte, 5<<20)
	r := rand.New(rand.NewPCG(1, 1))
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return string(b)
}

// writeValues writes the values, and returns the names of the keys in each database.
func writeValues(t *testing.T, n *Node) map[int][]string {
	t.Helper()
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	names := map[int][]string{}
	for db, requests := range values {
		for _, r := range append([]string{"SELECT " + strconv.Itoa(db)}, requests...) {
			if _, err := c.DoChecked(strings.Fields(r)...); err != nil {
				t.Fatalf("%s: %v", r, err)
			}
		}
		// The second value is too large to be read in one piece.
		for name, value := range map[string]string{"any\x00\r\n\xff": "bytes", "large": large()} {
			if _, err := c.DoChecked("SET", name+strconv.Itoa(db), value); err != nil {
				t.Fatal(err)
			}
		}
		v, err := c.DoChecked("KEYS", "*")
		if err != nil {
			t.Fatal(err)
		}
		for i := range v.Elems {
			names[db] = append(names[db], string(v.Elems[i].Str))
		}
	}
	return names
}

// sameKeys compares keys of a server, in one of its databases, with those of a cluster, by their digests and expiry times.
func sameKeys(t *testing.T, from *Node, db int, names []string, c *Cluster) {
	t.Helper()
	ask := func(n *Node, db int, words ...string) string {
		conn, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if db != 0 {
			if _, err := conn.DoChecked("SELECT", strconv.Itoa(db)); err != nil {
				t.Fatal(err)
			}
		}
		v, err := conn.Do(words...)
		if err != nil {
			t.Fatal(err)
		}
		return v.Text()
	}
	for _, name := range names {
		for _, words := range [][]string{{"DEBUG", "DIGEST-VALUE", name}, {"PEXPIRETIME", name}} {
			want := ask(from, db, words...)
			if !slices.ContainsFunc(c.Masters, func(n *Node) bool { return ask(n, 0, words...) == want }) {
				t.Errorf("%q: no master replies %s", words, want)
			}
		}
	}
}

// keys returns how many keys a cluster has.
func keys(c *Cluster) (count int64) {
	for _, n := range c.Masters {
		count += n.Must("DBSIZE").Int
	}
	return count
}

// flush deletes all keys.
func (c *Cluster) flush() {
	c.T.Helper()
	for _, n := range c.Masters {
		n.Must("FLUSHALL")
	}
}

// savedFiles makes a server save its keys in every form that it has, and returns the paths.
func savedFiles(t *testing.T, ours bool) (n *Node, names map[int][]string, paths map[string]string) {
	t.Helper()
	paths = map[string]string{}
	n, _ = standalone(t, ours, "--appendonly", "yes")
	names = writeValues(t, n)
	n.Must("SAVE")
	dir := filepath.Dir(n.Sock())
	paths["an RDB file"] = filepath.Join(dir, "dump.rdb")
	paths["a folder"] = dir
	paths["a manifest"] = filepath.Join(dir, "appendonlydir", "appendonly.aof.manifest")
	// Versions before 7.0 wrote one file, which may begin with RDB data.
	single := filepath.Join(t.TempDir(), "single.aof")
	var data []byte
	for _, pattern := range []string{"*.base.rdb", "*.incr.aof"} {
		list, err := filepath.Glob(filepath.Join(dir, "appendonlydir", pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range list {
			b, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			data = append(data, b...)
			if pattern == "*.incr.aof" {
				paths["a file of commands"] = f
			}
		}
	}
	if err := os.WriteFile(single, data, 0o600); err != nil {
		t.Fatal(err)
	}
	paths["RDB data and commands"] = single
	return n, names, paths
}

// A cluster gets every key of a file, whatever server has saved it and in which form, and the file stays as it is.
func TestImportReadsFiles(t *testing.T) {
	t.Parallel()
	for name, ours := range map[string]bool{"of kvorum": true, "of redis-server": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := Start(t, "kr", "")
			from, names, paths := savedFiles(t, ours)
			for form, path := range paths {
				c.flush()
				before, _ := os.ReadFile(path) // a directory has no bytes
				out, status := manage(t, true, "import", c.Masters[0].address(), "--from-file", path, "--databases", "all")
				if status != 0 {
					t.Errorf("%s: status %d\n%s", form, status, out)
					continue
				}
				for db := range names {
					sameKeys(t, from, db, names[db], c)
				}
				if want := int64(len(names[0]) + len(names[3])); keys(c) != want {
					t.Errorf("%s: the cluster has %d keys, not %d", form, keys(c), want)
				}
				if after, _ := os.ReadFile(path); !bytes.Equal(before, after) {
					t.Errorf("%s: the import has changed the file", form)
				}
			}
			c.flush()
			out := mustManage(t, true, "import", c.Masters[0].address(), "--from-file", paths["an RDB file"])
			if keys(c) != int64(len(names[0])) || !strings.Contains(out, "DB 3 has keys, too") {
				t.Errorf("only database 0: the cluster has %d keys, not %d\n%s", keys(c), len(names[0]), out)
			}
		})
	}
}

// A cluster of kvorum gets all keys of a newer server's file whose types kvorum has, and the message names the others.
func TestImportLeavesOutUnknownTypes(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	out, status := manage(t, true, "import", c.Masters[0].address(), "--from-file", "../rdb/testdata/redis-8.8.rdb")
	text, err := os.ReadFile("../rdb/testdata/redis-8.8.txt")
	if err != nil {
		t.Fatal(err)
	}
	want := int64(bytes.Count(text, []byte("key 0 ")) - 2) // an array and a vector set
	if status == 0 || !strings.Contains(out, strconv.FormatInt(want, 10)+" keys are imported, 2 are left out") {
		t.Errorf("status %d\n%s", status, out)
	}
	if got := keys(c); got != want {
		t.Errorf("the cluster has %d keys, not %d", got, want)
	}
}

// Nothing is imported from a damaged file, and the message says what is wrong.
func TestImportRefusesDamagedFiles(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	_, _, paths := savedFiles(t, false)
	dir := t.TempDir()
	file := func(name string, data []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	read := func(form string) []byte {
		b, err := os.ReadFile(paths[form])
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	rdb, log := read("an RDB file"), read("a file of commands")
	flipped := bytes.Clone(rdb)
	flipped[len(flipped)-20] ^= 1
	for name, bad := range map[string]struct{ path, says string }{
		"missing":                  {filepath.Join(dir, "nothing"), "No such file or directory"},
		"empty":                    {file("empty", nil), "is empty"},
		"text":                     {file("text", []byte("hello\n")), "neither an RDB file nor an AOF"},
		"UTF-8 mark":               {file("mark", append([]byte("\xef\xbb\xbf"), log...)), "neither an RDB file nor an AOF"},
		"RDB file without its end": {file("short.rdb", rdb[:len(rdb)/2]), "Unexpected EOF reading RDB file"},
		"RDB file with a flip":     {file("flip.rdb", flipped), "is damaged"},
		"log without its end":      {file("short.aof", log[:len(log)-3]), "Unexpected end of file reading the append only file"},
		"log with other line ends": {file("lines.aof", bytes.ReplaceAll(log, []byte("\r\n"), []byte("\n"))), "Bad file format"},
		"log with an unknown word": {file("word.aof", append(bytes.Clone(log), "*1\r\n$7\r\nnothing\r\n"...)), "Unknown command 'nothing'"},
		"folder without a log":     {t.TempDir(), "has no AOF"},
		"manifest of lost files":   {file("lost.manifest", []byte("file lost.aof seq 1 type i\n")), "is missing"},
		"manifest of nonsense":     {file("wrong.manifest", []byte("file\n")), "is damaged"},
	} {
		out, status := manage(t, true, "import", c.Masters[0].address(), "--from-file", bad.path, "--databases", "all")
		if status != 1 || !strings.Contains(out, bad.says) || strings.Contains(out, "goroutine") {
			t.Errorf("%s: status %d, no %q\n%s", name, status, bad.says, out[max(0, len(out)-1000):])
		}
		if keys(c) != 0 {
			t.Errorf("%s: the cluster has %d keys", name, keys(c))
		}
	}
}

// The directory of a backup is restored by one command, whichever tool has written it, and into other masters.
func TestImportRestoresABackup(t *testing.T) {
	t.Parallel()
	from, to := Start(t, "kkk", ""), Start(t, "kk", "")
	const record = "__kvorum_move__:users"
	for i, m := range from.Masters {
		m.Ask("SET", record, "older") // one master has its slot
		m.Must("SET", from.keyOf(i), strconv.Itoa(i))
		m.Must("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 'called' end)")
	}
	for _, ours := range []bool{true, false} {
		dir := t.TempDir()
		mustManage(t, ours, "backup", from.Masters[0].address(), dir)
		files, _ := filepath.Glob(filepath.Join(dir, "*.rdb"))
		if err := os.WriteFile(filepath.Join(dir, "redis-node-earlier.rdb"), []byte("of another backup"), 0o644); err != nil || len(files) != 3 {
			t.Fatal(files, err)
		}
		to.flush()
		to.Masters[1].Must("FUNCTION", "FLUSH")
		mustManage(t, true, "import", to.Masters[0].address(), "--from-file", dir)
		if got := to.Masters[1].Ask("FCALL", "f", "0"); keys(to) < 3 || !strings.Contains(got, "called") {
			t.Errorf("%d keys, and the function says %s", keys(to), got)
		}

		for _, m := range to.Masters {
			m.Ask("SET", record, "newer")
		}
		mustManage(t, true, "import", to.Masters[0].address(), "--from-file", dir, "--replace")
		if !slices.ContainsFunc(to.Masters, func(m *Node) bool { return strings.Contains(m.Ask("GET", record), "newer") }) {
			t.Error("the backup has replaced the record of a migration")
		}
		for _, m := range to.Masters {
			m.Ask("DEL", record)
		}

		to.flush()
		if err := os.Remove(files[2]); err != nil {
			t.Fatal(err)
		}
		if out, status := manage(t, true, "import", to.Masters[0].address(), "--from-file", dir); status != 1 || !strings.Contains(out, files[2]) || keys(to) != 0 {
			t.Errorf("a file is missing: status %d, %d keys\n%s", status, keys(to), out)
		}
	}
}

// Proxies report to a cluster that was rebuilt, under the key of the record. A restore replaces that key, but never a record.
func TestRestoreBringsBackALostMigrationRecord(t *testing.T) {
	t.Parallel()
	const record = "__kvorum_move__:users"
	c, backup := Start(t, "k", "", "--appendonly", "yes", "--appendfsync", "always"), t.TempDir()
	to := Start(t, "k", "").Masters[0]
	from := c.Masters[0]
	from.Must("HSET", record, "entry", "saved")
	from.Must("SET", "key", "value")
	mustManage(t, true, "backup", from.address(), backup)
	for _, dir := range []string{backup, filepath.Join(filepath.Dir(from.Sock()), "appendonlydir")} {
		to.Must("DEL", record)
		to.Must("DEL", "key")
		to.Must("HSET", record, "proxy:one", "report")
		mustManage(t, true, "import", to.address(), "--from-file", dir)
		if got := to.Ask("HGET", record, "entry") + to.Ask("GET", "key"); got != "savedvalue" {
			t.Errorf("%s: the record and the key are %q", dir, got)
		}
		to.Must("HSET", record, "entry", "live")
		out, status := manage(t, true, "import", to.address(), "--from-file", dir, "--replace")
		if got := to.Ask("HGET", record, "entry"); status != 0 || got != "live" || !strings.Contains(out, "is not restored") {
			t.Errorf("%s: status %d, the record is %q\n%s", dir, status, got, out)
		}
	}
}

// The last master refuses the second backup into a directory, which must not become a mix of both.
func TestFailedBackupKeepsTheEarlierOne(t *testing.T) {
	t.Parallel()
	c, dir := Start(t, "kk", ""), t.TempDir()
	c.Masters[0].Must("SET", c.keyOf(0), "earlier")
	mustManage(t, true, "backup", c.Masters[0].address(), dir)
	c.Masters[0].Must("SET", c.keyOf(0), "later")
	c.Masters[1].Must("ACL", "SETUSER", "default", "-sync", "-psync")
	if out, status := manage(t, true, "backup", c.Masters[0].address(), dir); status == 0 {
		t.Fatal(out)
	}
	mustManage(t, true, "import", c.Masters[0].address(), "--from-file", dir, "--replace")
	files, _ := os.ReadDir(dir)
	if got := c.Masters[0].Ask("GET", c.keyOf(0)); !strings.Contains(got, "earlier") || len(files) != 3 {
		t.Errorf("the backup has %s, in %d files", got, len(files))
	}
}

// A nightly backup while a master is down does not report success, keeps the earlier backup, and is not restored as a whole.
func TestBackupWithoutAMasterFails(t *testing.T) {
	t.Parallel()
	c, to, earlier, partial := Start(t, "kk", ""), Start(t, "k", ""), t.TempDir(), t.TempDir()
	c.Masters[0].Must("SET", c.keyOf(0), "v")
	c.Masters[1].Must("SET", c.keyOf(1), "v")
	mustManage(t, true, "backup", c.Masters[0].address(), earlier)
	must(t, c.Masters[1].Kill())
	for _, dir := range []string{earlier, partial} {
		if out, status := manage(t, true, "backup", c.Masters[0].address(), dir); status != 1 || !strings.Contains(out, "does not answer") {
			t.Errorf("status %d\n%s", status, out)
		}
	}
	c.Masters[0].Must("CLUSTER", "FORGET", c.Masters[1].ID)
	if out, status := manage(t, true, "backup", c.Masters[0].address(), earlier); status != 1 || !strings.Contains(out, "is not replaced") {
		t.Errorf("after the master is forgotten: status %d\n%s", status, out)
	}
	if out, status := manage(t, true, "import", to.Masters[0].address(), "--from-file", partial); status != 1 || !strings.Contains(out, "covers only") {
		t.Errorf("the import of the partial backup: status %d\n%s", status, out)
	}
	mustManage(t, true, "import", to.Masters[0].address(), "--from-file", earlier)
	if files, _ := filepath.Glob(filepath.Join(partial, "*.rdb")); len(files) != 1 || keys(to) != 2 {
		t.Errorf("the partial backup has %v, and the earlier one %d keys", files, keys(to))
	}
}

// Keys that several databases have cannot all go to a cluster with one database, and the import says so first.
func TestImportRefusesKeysOfTwoDatabases(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	from, _ := standalone(t, false)
	for _, db := range []string{"0", "5"} {
		conn, err := from.Dial()
		if err != nil {
			t.Fatal(err)
		}
		for _, words := range [][]string{{"SELECT", db}, {"SET", "twice", db}, {"SET", "only" + db, db}} {
			if _, err := conn.DoChecked(words...); err != nil {
				t.Fatal(err)
			}
		}
		conn.Close()
	}
	from.Must("SAVE")
	for _, source := range [][]string{{"--from", from.address(), "--copy"}, {"--from-file", filepath.Join(filepath.Dir(from.Sock()), "dump.rdb")}} {
		args := append([]string{"import", c.Masters[0].address()}, source...)
		out, status := manage(t, true, append(args, "--databases", "all")...)
		if status != 1 || !strings.Contains(out, `such as "twice"`) || keys(c) != 0 {
			t.Errorf("%v: status %d, %d keys in the cluster\n%s", source, status, keys(c), out)
		}
		if out := mustManage(t, true, append(args, "--databases", "5")...); keys(c) != 2 {
			t.Errorf("%v: %d keys of database 5 in the cluster\n%s", source, keys(c), out)
		}
		c.flush()
	}
}

func TestImportOfAnAOFWithAFailingCommandNeedsConsent(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "appendonly.aof")
	if err := os.WriteFile(path, []byte("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n*3\r\n$5\r\nLPUSH\r\n$1\r\nk\r\n$1\r\nv\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	to := Start(t, "k", "").Masters[0]
	wantManager(t, 1, "1 commands of the AOF have failed", "import", to.address(), "--from-file", path)
	if keys := to.Ask("DBSIZE"); keys != "0" {
		t.Errorf("%s keys", keys)
	}
	wantManager(t, 0, "1 commands of the AOF have failed", "import", to.address(), "--from-file", path, "--allow-differences")
}
