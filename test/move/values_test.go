package move

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/internal/relay"
)

// load loads or replaces a library, whose functions return a text.
func (c client) load(library, result string, functions ...string) {
	c.T.Helper()
	code := "#!lua name=" + library
	for _, f := range functions {
		code += fmt.Sprintf("\nredis.register_function('%s', function() return '%s' end)", f, result)
	}
	if v, err := c.Do("FUNCTION", "LOAD", "REPLACE", code); err != nil || v.IsError() {
		c.T.Fatalf("library %s: %v %s", library, err, v.Str)
	}
}

func TestLibrariesAreCopiedWithinTheCutover(t *testing.T) {
	w, node, c := newPairWorld(t, 1)
	direct, second := w.connect(node.Sock()), w.connect(w.old[1].Sock())
	direct.load("foreign", "theirs", "theirs")
	second.load("a", "a", "stays")
	second.load("b", "b", "changes", "moves")
	second.load("gone", "gone", "deleted")
	w.trap.when = w.isClosing
	p := w.holdUp("", "CLIENT", "LIST")
	second.load("b", "new", "changes")
	second.load("a", "a", "stays", "moves")
	second.load("late", "late", "late")
	second.Want("FUNCTION DELETE gone", "OK")
	w.finishes(p, 0, "The cluster has all keys")
	for function, want := range map[string]string{"changes": "new", "moves": "a", "late": "late", "theirs": "theirs", "deleted": "-ERR Function not found"} {
		c.Want("FCALL "+function+" 1 key", want)
	}

	c.Want("FUNCTION DELETE late", "OK")
	c.load("a", "a", "stays")
	c.load("b", "back", "changes", "moves")
	w.imports("--back --yes", 0, "The old servers have all keys")
	second = w.connect(w.old[1].Sock())
	second.Want("FCALL moves 0", "back")
	second.Want("FCALL late 0", "-ERR Function not found")

	c.Want("FUNCTION DELETE b", "OK")
	w.imports("--leftovers delete", 0, "The cluster has all keys")
	direct.Want("FCALL moves 0", "-ERR Function not found")
}

func TestConflictingLibrariesAreRefusedBeforeTheCopy(t *testing.T) {
	w, node, c := newPairWorld(t, 1)
	direct, first, second := w.connect(node.Sock()), w.connect(w.old[0].Sock()), w.connect(w.old[1].Sock())
	first.load("l", "1", "f")
	second.load("l", "2", "f")
	w.imports("--dry-run", 1, "conflicts with the library l of another server")
	second.load("l", "1", "f")
	direct.load("theirs", "3", "F")
	w.imports("", 1, "already has the function library theirs")
	direct.Want("DBSIZE", "0")
	w.imports("--replace", 0, "The cluster has all keys")
	c.Want("FCALL f 1 key", "1")
}

func TestRollbackKeepsAllOfAStream(t *testing.T) {
	w, _, c := newSmallWorld(t)
	w.imports("", 0, "The cluster has all keys")
	for _, request := range []string{
		"XADD s 1-1 f v", "XADD s 2-1 f v", "XADD s 3-1 f v", "XGROUP CREATE s g 0", "XGROUP CREATECONSUMER s g idle",
		"XREADGROUP GROUP g busy COUNT 2 STREAMS s >", "XDEL s 1-1 3-1", "EXPIRE s 100000", "XGROUP CREATE empty g $ MKSTREAM",
	} {
		c.Ask(request)
	}
	w.imports("--back --yes", 0, "The old servers have all keys")
	old := w.connect(w.old[0].Sock())
	old.Want("XPENDING s g", "[2 1-1 2-1 [[busy 2]]]")
	old.Want("XGROUP CREATECONSUMER s g idle", "0")
	old.Want("XADD s 3-1 f v", "-ERR The ID specified in XADD is equal or smaller")
	old.Want("PERSIST s", "1")
	old.Want("XADD empty 0-1 f v", "0-1")
}

// retyper makes a server seem to have a module's values instead of sorted sets.
type retyper struct{ io.Writer }

func (r retyper) Write(b []byte) (int, error) {
	_, err := r.Writer.Write(bytes.ReplaceAll(b, []byte("+zset\r\n"), []byte("+TSDB-TYPE\r\n")))
	return len(b), err
}

func TestDryRunFindsTypesThatTheClusterLacks(t *testing.T) {
	w, _, c := newSmallWorld(t)
	c.writeSamples()
	sock := filepath.Join(w.dir, "module")
	relay.Start(t, w.old[0].Sock(), relay.Options{Socket: sock, Copiers: func() (requests, replies relay.Copier) {
		return nil, func(to, from net.Conn) { io.Copy(retyper{to}, from) }
	}})
	w.write("import.yml", strings.Replace(w.read(w.proxies[0].args[1]), w.old[0].Sock(), sock, 1))
	w.imports("--dry-run", 1, "1 keys have types that the cluster cannot load", `"zset": TSDB-TYPE`)
}

// A node that refuses writes after a failed snapshot may refuse the record, too. No waiting helps then.
func TestImportNamesAFailedSnapshotDuringTheCopy(t *testing.T) {
	w, node, c := newSnapshotWorld(t)
	c.Want("SET kept 1", "OK")
	p := w.holdUp("", "DUMP", "kept")
	snapshot := filepath.Join(string(node.Must("CONFIG", "GET", "dir").Elems[1].Str), "dump.rdb")
	w.must(os.Remove(snapshot))
	w.must(os.MkdirAll(filepath.Join(snapshot, "full"), 0o700))
	node.Must("BGSAVE")
	w.connect(node.Sock()).Await("INFO persistence", "rdb_last_bgsave_status:err")
	w.finishes(p, 1, "run BGSAVE there")
	w.must(os.RemoveAll(snapshot))
	node.Must("SAVE")
	w.imports("--resume", 0, "The cluster has all keys")
}
