package persist

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvorum/base/slot"
	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
)

// Items that are valid in an RDB file, but give the server no key.
func TestRDBItemsThatAreLeftOut(t *testing.T) {
	const importOfSlotOfX = "VALKEY080\xf3\x02id\x01\x7f\x9f\x7f\x9f"
	const noChecksum = "\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	for name, file := range map[string]string{
		"empty set":                   string(rdbFileOf("\x02"+rdbText("x")+"\x00", rdbString("a", "1"))), // Redis skips it, too
		"key of an unfinished import": importOfSlotOfX + rdbString("x", "1") + rdbString("a", "1") + noChecksum,
	} {
		t.Run(name, func(t *testing.T) {
			disk, _ := diskWith(t, map[string]string{"dump.rdb": file})
			r := mustStart(t, disk)
			r.want("1", "GET a")
			r.want(":1", "DBSIZE")
		})
	}
}

// A function library is data, too: a file with a broken one is loaded only on request (R2 of package rdbfile).
func TestBrokenLibraryIsSkippedOnlyOnRequest(t *testing.T) {
	file := rdbFileOf("\xf5"+rdbText("no shebang"), rdbString("a", "1"))
	if _, _, _, err := loadDamaged(t, file, false); err == nil {
		t.Error("the file is loaded")
	}
	_, fsys, keys, err := loadDamaged(t, file, true)
	must(t, err)
	names, err := fsys.List(saverDir)
	if keys != "a" || len(names) != 2 {
		t.Errorf("keys %q, files %q, %v; want the key a, the file and its copy", keys, names, err)
	}
}

// Without a copy of a damaged file, the next save would destroy the skipped keys (L2 of package rdbfile).
func TestDamagedFileThatCannotBeCopiedIsRefused(t *testing.T) {
	files := map[string]string{"dump.rdb": string(rdbFileOf(rdbString("a", "1"), rdbUnreadable))}
	for _, failing := range []string{"create", "write", "sync", "rename"} {
		t.Run(failing, func(t *testing.T) {
			disk, fsys := diskWith(t, files)
			fsys.Fail(func(op errfs.Op) error {
				if op.Name == "link" || op.Name == failing {
					return syscall.EIO
				}
				return nil
			})
			if _, err := start(t, fsys, skipUnreadable); err == nil {
				t.Error("the server starts")
			}
			wantFiles(t, disk, files)

			// The next start must not take a partial copy for a complete one.
			mustStart(t, disk, skipUnreadable).exit()
			names, err := disk.List(saverDir)
			must(t, err)
			names = slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, ".damaged") || strings.HasSuffix(name, ".part") })
			if len(names) != 1 {
				t.Fatalf("copies: %q", names)
			}
			wantFiles(t, disk, map[string]string{names[0]: files["dump.rdb"]})
		})
	}
}

// After a partial resync, the skipped keys would be missing for good (L3 of package rdbfile).
func TestIncompleteDataHaveNoReplicationID(t *testing.T) {
	id := strings.Repeat("a", 40)
	aux := func(name, value string) string { return "\xfa" + rdbText(name) + rdbText(value) }
	replAux := aux("repl-stream-db", "0") + aux("repl-id", id) + aux("repl-offset", "100")
	for key, want := range map[string][]string{rdbString("a", "1"): {id}, rdbUnreadable: nil} {
		disk, _ := diskWith(t, map[string]string{"dump.rdb": string(rdbFileOf(replAux, key))})
		if have := mustStart(t, disk, skipUnreadable).restored; !slices.Equal(have, want) {
			t.Errorf("with the key %q, the server continues %q, want %q", key, have, want)
		}
	}
}

// The keys of hidden slots must not become visible by a restart.
func TestHiddenSlotsSurviveARestart(t *testing.T) {
	hidden := new(slot.Set)
	for _, s := range []int{0, 1, 2, 20, slot.Count - 1} {
		hidden.Add(s)
	}
	disk, _ := newDisk(t)
	r := mustStart(t, disk, "cluster-enabled yes")
	r.eng.Exclusive(func() { r.ks.SetHidden(hidden) })
	must(t, r.Save())
	for _, source := range []string{"the RDB file", "the AOF"} {
		r.exit()
		r = mustStart(t, disk, "cluster-enabled yes", "appendonly yes")
		if have := r.ks.Hidden(); have == nil || *have != *hidden {
			t.Errorf("other slots are hidden after loading %s", source)
		}
	}
}

// DEBUG RELOAD must not flush data that it could not save.
func TestReloadKeepsTheDataIfTheSaveFails(t *testing.T) {
	_, fsys := diskWith(t, map[string]string{"dump.rdb": string(rdbFileOf(rdbString("a", "old")))})
	r := mustStart(t, fsys)
	r.want("+OK", "SET a new")
	failOps(fsys, "rename", "dump.rdb")
	var err error
	r.eng.Exclusive(func() { err = r.Reload(true, true, false) })
	if err == nil {
		t.Error("no error")
	}
	r.want("new", "GET a")
}

// A start removes the temporary file of a killed server, but not one that a server in the same directory is still writing.
func TestStartKeepsTempFilesOfRunningServers(t *testing.T) {
	const beyondPidMax = 1 << 30
	for name, c := range map[string]struct {
		pid          int
		locked, kept bool
	}{
		"running process":              {pid: os.Getppid(), kept: true},
		"process in another container": {pid: beyondPidMax, locked: true, kept: true},
		"killed process":               {pid: beyondPidMax},
	} {
		t.Run(name, func(t *testing.T) {
			disk, _ := newDisk(t)
			temp := saverDir + "/temp-" + strconv.Itoa(c.pid) + ".rdb"
			f, err := disk.Create(temp)
			must(t, err)
			if c.locked {
				must(t, f.Lock())
			}
			mustStart(t, disk)
			if kept := vfs.Exists(disk, temp); kept != c.kept {
				t.Errorf("kept: %v", kept)
			}
		})
	}
}
