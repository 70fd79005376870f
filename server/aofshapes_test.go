package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/resp"
	"kvorum/server"
	"kvorum/server/servertest"
)

// writeAOF makes an AOF in a directory: a manifest, and files with one command per line.
// A line that begins with '#' is an annotation; a line that ends with '~' lacks its last byte.
func writeAOF(t *testing.T, dir, manifest string, files map[string]string) {
	t.Helper()
	dir = filepath.Join(dir, "appendonlydir")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	bytes := map[string][]byte{"appendonly.aof.manifest": []byte(manifest)}
	for name, text := range files {
		b := []byte{}
		for line := range strings.SplitSeq(text, "\n") {
			whole, cut := strings.CutSuffix(strings.TrimSpace(line), "~")
			switch {
			case whole == "":
				continue
			case whole[0] == '#':
				b = append(b, whole+"\r\n"...)
			default:
				b = resp.AppendCommandStrings(b, strings.Fields(whole)...)
			}
			if cut {
				b = b[:len(b)-1]
			}
		}
		bytes[name] = b
	}
	for name, b := range bytes {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// Logs with transactions that do not end, as redis-server leaves them after a crash, are loaded
// as redis-server 7.0.15 loads them, by any number of loaders. The expected keys are those of
// redis-server after loading the same files.
func TestOpenTransactionsInTheAOF(t *testing.T) {
	t.Parallel()
	const oneFile, twoFiles = "file i1 seq 1 type i\n", "file i1 seq 1 type i\nfile i2 seq 2 type i\n"
	const open = "SET a 1\nMULTI\nSET b 1\n"
	writes := ""
	for _, key := range strings.Fields("c d e f g h i j k l m n o p") {
		writes += "SET " + key + " 1\n"
	}
	for _, c := range []struct {
		name, manifest string
		first, second  string
		want           string // keys in order; "" if the server does not start
		log            string
	}{
		{"a transaction behind it", oneFile, open + "SET c 1\nMULTI\nSET d 1\nEXEC\nSET e 1\nMULTI\nSET f 1\nEXEC\nSET g 1", "", "a b c d e f g", "The AOF file i1 has a MULTI without EXEC at offset 27,"},
		{"many commands behind it", oneFile, open + "MULTI\nEXEC\n" + writes, "", "a b c d e f g h i j k l m n o p", "1 more MULTI in it have no effect"},
		{"several", oneFile, open + "MULTI\nSET c 1\nMULTI\nSET d 1\nEXEC\nSET e 1", "", "a b c d e", "2 more MULTI in it have no effect"},
		{"annotations between", oneFile, "#TS:1700000000\nSET a 1\nMULTI\n#TS:1700000001\nSET b 1\nMULTI\n#TS:1700000002\nSET c 1\nEXEC\nSET d 1", "", "a b c d", "without EXEC at offset 43,"},
		{"at the end", oneFile, open, "", "a", "Revert incomplete MULTI/EXEC transaction in AOF file i1"},
		{"at the end, with writes behind it", oneFile, open + writes, "", "a", "The AOF file i1 has no EXEC for the MULTI at offset 27: the 420 bytes of commands from there on are not loaded"},
		{"cut off", oneFile, open + "SET c 1~", "", "a", "Truncating the AOF i1 at offset 27"},
		{"at the border of two files", twoFiles, open, "SET c 1\nMULTI\nSET d 1\nEXEC", "", "the truncated file is not the last file"},
		{"in the first of two files", twoFiles, open + "MULTI\nSET c 1\nEXEC", "SET d 1", "a b c d", "1 more MULTI"},
		{"in a base", "file i1 seq 1 type b\nfile i2 seq 1 type i\n", open + "MULTI\nSET c 1\nEXEC", "SET d 1", "a b c d", "1 more MULTI"},
		{"a missing database", oneFile, "SET a 1\nSELECT 16\nSET a 2", "", "", "has commands of database 16, and 'databases' is 16"},
		{"a script", oneFile, "SET a 1\nEVAL redis.call('SET','b',1) 0\nSET c 1", "", "a b c", ""},
		{"libraries of functions", oneFile, "SET a 1\nFUNCTION FLUSH\nSCRIPT FLUSH\nMULTI\nSET b 1\nFUNCTION FLUSH ASYNC\nSET c 1\nEXEC", "", "a b c", ""},
		{"EXEC without MULTI", oneFile, "SET a 1\nEXEC\nSET b 1", "", "a b", "'-ERR EXEC without MULTI'"},
		{"commands of a connection", oneFile, "SELECT 1\nSET x 1\nRESET\nSUBSCRIBE s\nCLIENT REPLY OFF\nSET a 1\nSET b 1\nMULTI\nWATCH a\nSET c 1\nEXEC", "", "a b c", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := shortDir(t)
			writeAOF(t, dir, c.manifest, map[string]string{"i1": c.first, "i2": c.second})
			if c.want == "" {
				p := startProcess(t, dir, "--port", "0", "--unixsocket", dir+"/s", "--appendonly", "yes")
				if code := p.exit(t); code != 1 || !strings.Contains(p.stdout.Text(), c.log) {
					t.Errorf("status %d, and the log says\n%s", code, p.stdout.Text())
				}
				return
			}
			for range 2 { // the second start loads what the first one has left of the file
				p := launch(t, dir, "--appendonly", "yes", "--save", "")
				conn := dial(t, dir)
				want := strings.Fields(c.want)
				for _, key := range want {
					conn.Want(`"1"`, "GET", key)
				}
				conn.Want(":"+strconv.Itoa(len(want)), "DBSIZE")
				if !strings.Contains(p.stdout.Text(), c.log) {
					t.Errorf("%q is not in\n%s", c.log, p.stdout.Text())
				}
				if strings.HasPrefix(c.log, "Revert") || strings.Contains(c.log, "no EXEC for") || strings.HasPrefix(c.log, "Trunc") {
					c.log = ""
				}
				p.signal(t, syscall.SIGTERM)
				p.exit(t)
			}
		})
	}
}

// A node of a cluster does not load files with more databases than it has, and the log says what to do.
func TestNodeRefusesFilesWithOtherDatabases(t *testing.T) {
	file, err := os.ReadFile("../test/rdb/testdata/valkey-9.1.rdb")
	if err != nil {
		t.Fatal(err)
	}
	for _, log := range []string{"no", "yes"} {
		dir := shortDir(t)
		writeAOF(t, dir, "file i1 seq 1 type i\n", map[string]string{"i1": "SET a 1\nSELECT 3\nSET a 2"})
		if err := os.WriteFile(dir+"/dump.rdb", file, 0o644); err != nil {
			t.Fatal(err)
		}
		p := startProcess(t, dir, "--port", "0", "--unixsocket", dir+"/s", "--cluster-enabled", "yes", "--bind", "127.0.0.1",
			"--cluster-port", fmt.Sprint(freePort(t)), "--appendonly", log)
		if code := p.exit(t); code != 1 || !strings.Contains(p.stdout.Text(), "of database 3, and 'cluster-databases' is 1") {
			t.Errorf("appendonly %s: status %d, and the log says\n%s", log, code, p.stdout.Text())
		}
	}
}

// proto-max-bulk-len is a limit for clients. Longer values in the AOF are loaded, also values
// that have grown by a command.
func TestValuesInTheAOFAreNotLimited(t *testing.T) {
	s := servertest.Start(t, "appendonly yes")
	c := s.Dial()
	c.Want("+OK", "SET", "long", strings.Repeat("x", 3<<20))
	c.Want(":2097152", "SETRANGE", "grown", "2097151", "x")
	c.Want(":0", "SETBIT", "bits", "16777216", "1")
	c.Want("+OK", "CONFIG", "SET", "proto-max-bulk-len", "1mb")
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(":3145728", "STRLEN", "long")
	c.Want(":2097152", "STRLEN", "grown")
	c.Want(":2097153", "STRLEN", "bits")
	c.Want("-ERR string exceeds maximum allowed size (proto-max-bulk-len)", "SETRANGE", "grown", "2097152", "x")
}

// Messages name a tool by its link if the link exists, else as a part of the binary.
func TestMessagesNameToolsThatExist(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "redis-check-aof"), []byte("#!/bin/sh\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ program, tool, want string }{
		{filepath.Join(dir, "redis-server"), "check-aof", "redis-check-aof"},
		{filepath.Join(dir, "redis-server"), "check-rdb", "kvorum check-rdb"},
		{filepath.Join(dir, "kvorum"), "check-aof", "kvorum check-aof"},
	} {
		if have := server.ToolBeside(c.program, c.tool); have != c.want {
			t.Errorf("%s beside %s: %q, want %q", c.tool, c.program, have, c.want)
		}
	}
}

// CONFIG SET aof-disable-auto-gc no removes the files that were kept, whether the AOF is on or
// off.
func TestKeptFilesAreRemovedWhenWanted(t *testing.T) {
	s := servertest.Start(t, "appendonly yes", "aof-disable-auto-gc yes", "auto-aof-rewrite-percentage 0", "aof-use-rdb-preamble yes")
	c := s.Dial()
	for _, on := range []string{"yes", "no"} {
		c.Want("+OK", "CONFIG", "SET", "aof-disable-auto-gc", "yes")
		c.Want("+Background append only file rewriting started", "BGREWRITEAOF")
		awaitRewrite(t, c)
		if !strings.Contains(manifest(t, s), "type h\n") {
			t.Fatalf("nothing was kept:\n%s", manifest(t, s))
		}
		c.Want("+OK", "CONFIG", "SET", "appendonly", on)
		await(t, func() bool { return (c.Info("aof_enabled") == "1") == (on == "yes") })
		c.Want("+OK", "CONFIG", "SET", "aof-disable-auto-gc", "no")
		await(t, func() bool { return !strings.Contains(manifest(t, s), "type h\n") })
		files, err := filepath.Glob(filepath.Join(filepath.Dir(s.File), "appendonlydir", "*.[0-9]*"))
		if err != nil || len(files) != 2 {
			t.Errorf("left are %v, %v", files, err)
		}
	}
}

// When an AOF is turned off and on again its files get new numbers, even if a rewrite has left no
// file of changes: so a backup cannot mix old and new files.
func TestNumbersOfFilesGoOn(t *testing.T) {
	s := servertest.Start(t, "appendonly yes", "auto-aof-rewrite-percentage 0", "aof-use-rdb-preamble yes")
	c := s.Dial()
	c.Want("+OK", "CONFIG", "SET", "appendonly", "no")
	await(t, func() bool { return c.Info("aof_enabled") == "0" })
	c.Want("+Background append only file rewriting started", "BGREWRITEAOF")
	awaitRewrite(t, c)
	c.Want("+OK", "CONFIG", "SET", "appendonly", "yes")
	awaitRewrite(t, c)
	if have, want := manifest(t, s), "file appendonly.aof.3.base.rdb seq 3 type b\nfile appendonly.aof.2.incr.aof seq 2 type i\n"; have != want {
		t.Errorf("manifest:\n%s", have)
	}
}
