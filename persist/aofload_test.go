package persist

import (
	"maps"
	"strings"
	"testing"
)

const (
	manifestPath = "appendonlydir/appendonly.aof.manifest"
	basePath     = "appendonlydir/appendonly.aof.1.base.rdb"
	incrPath     = "appendonlydir/appendonly.aof.1.incr.aof"
	nextIncrPath = "appendonlydir/appendonly.aof.2.incr.aof"

	baseLine     = "file appendonly.aof.1.base.rdb seq 1 type b\n"
	incrLine     = "file appendonly.aof.1.incr.aof seq 1 type i\n"
	nextIncrLine = "file appendonly.aof.2.incr.aof seq 2 type i\n"

	skipUnreadable = "rdb-skip-unreadable-keys yes"
	cutCorrupt     = "aof-load-corrupt-tail-max-size 1000"
)

// rdbString encodes a key with a string value for an RDB file.
func rdbString(name, value string) string { return "\x00" + rdbText(name) + rdbText(value) }

// rdbUnreadable is a hash named bad whose listpack is corrupt.
var rdbUnreadable = "\x10" + rdbText("bad") + rdbText("junk")

// aofFiles returns the files of an AOF with one incr file.
func aofFiles(base, incr string) map[string]string {
	return map[string]string{manifestPath: baseLine + incrLine, basePath: base, incrPath: incr}
}

// A server must not start on a part of its AOF: it would append to it, and its next rewrite would delete the rest.
func TestAOFThatCannotBeLoadedIsRefusedAndKept(t *testing.T) {
	base, sound := string(rdbFileOf(rdbString("a", "1"))), commands("SET b 1")
	damaged := string(rdbFileOf(rdbString("a", "1"), rdbUnreadable))
	twoIncr := func(first string) map[string]string {
		return map[string]string{manifestPath: incrLine + nextIncrLine, incrPath: first, nextIncrPath: sound}
	}
	for name, c := range map[string]struct {
		files     map[string]string
		directive string
		op, path  string // the file operations that fail
		log       string
	}{
		"corrupt manifest":  {files: map[string]string{manifestPath: incrLine + "file\n", incrPath: sound}, log: "Invalid AOF manifest file format"},
		"missing base file": {files: map[string]string{manifestPath: baseLine + incrLine, incrPath: sound}, log: "appendonly.aof.1.base.rdb"},
		"missing incr file": {files: map[string]string{manifestPath: baseLine + incrLine, basePath: base}, log: "appendonly.aof.1.incr.aof"},

		"incr file cannot be opened": {files: aofFiles(base, sound), op: "open", path: incrPath, log: "can't open the append log file"},
		"corrupt base file":          {files: aofFiles(damaged, sound), log: "Error reading the RDB base file"},
		"truncated base file":        {files: aofFiles(base[:len(base)-10], ""), log: "Error reading the RDB base file"},
		"corrupt base file cannot be preserved": {
			files: aofFiles(damaged, sound), directive: skipUnreadable, op: "syncdir", path: "appendonlydir", log: "cannot be preserved",
		},
		"preamble without an end": { // nothing shows where the commands after it begin
			files:     map[string]string{manifestPath: "file appendonly.aof seq 1 type b\n", "appendonlydir/appendonly.aof": string(rdbFileOf("\x63")) + sound},
			directive: skipUnreadable, log: "Error reading the RDB preamble",
		},

		"truncation fails":               {files: aofFiles(base, sound+"*3\r\n"), op: "truncate", path: incrPath, log: "Error truncating"},
		"incr file is read-only":         {files: aofFiles(base, sound+"*3\r\n"), op: "edit", path: incrPath, log: "Error truncating"},
		"corrupt tail cannot be removed": {files: aofFiles(base, sound+"junk\r\n"), directive: cutCorrupt, op: "truncate", path: incrPath, log: "Error truncating"},
		"corrupt end of an earlier file": {files: twoIncr(sound + "junk\r\n"), directive: cutCorrupt, log: "Bad file format"},
		"open MULTI in an earlier file":  {files: twoIncr(commands("MULTI", "SET a 1")), log: "not the last file"},
	} {
		t.Run(name, func(t *testing.T) {
			disk, fsys := diskWith(t, c.files)
			failOps(fsys, c.op, c.path)
			r, err := start(t, fsys, "appendonly yes", c.directive)
			r.exit()
			if err == nil || !strings.Contains(r.log.String(), c.log) {
				t.Errorf("have %v, want a refusal with %q\n%s", err, c.log, r.log.String())
			}
			wantFiles(t, disk, c.files)
		})
	}
}

// What a start leaves out of the AOF must not hide later writes from the next start, which here tolerates no damage.
func TestWritesAfterADiscardedTailSurvive(t *testing.T) {
	for name, tail := range map[string]string{
		"corrupt tail":                  "junk\r\n" + commands("INCR n"),
		"corrupt tail in a transaction": commands("MULTI", "INCR n") + "junk\r\n",
		"discarded transaction":         commands("MULTI", "INCR n", "DISCARD"), // COMPAT.md: aof-discard
	} {
		t.Run(name, func(t *testing.T) {
			disk, _ := diskWith(t, aofFiles(string(rdbFileOf()), commands("INCR n")+tail))
			r := mustStart(t, disk, "appendonly yes", "appendfsync always", cutCorrupt)
			r.want("1", "GET n")
			r.write("INCRBY n 10")
			mustStart(t, disk.Crash(nil), "appendonly yes", "aof-load-truncated no").want("11", "GET n")
		})
	}
}

// With rdb-skip-unreadable-keys, the incr file is replayed on the readable keys of the base file, and a copy of that file is kept.
func TestAOFIsReplayedOnADamagedBase(t *testing.T) {
	for name, damage := range map[string]string{"unreadable key": rdbUnreadable, "unreadable rest": "\x63" + rdbText("bad")} {
		t.Run(name, func(t *testing.T) {
			files := aofFiles(string(rdbFileOf(rdbString("n", "1"), damage)), commands("INCR n"))
			disk, _ := diskWith(t, files)
			r := mustStart(t, disk, "appendonly yes", skipUnreadable)
			r.want("2", "GET n")
			r.want(":1", "DBSIZE")

			after, want := disk.Crash(nil), maps.Clone(files)
			names, err := after.List(saverDir + "/appendonlydir")
			must(t, err)
			for _, name := range names {
				if strings.Contains(name, ".damaged") {
					want["appendonlydir/"+name] = files[basePath]
				}
			}
			if len(want) != len(files)+1 {
				t.Errorf("want one copy of the base file among %q", names)
			}
			wantFiles(t, after, want)
		})
	}
}
