package cluster

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"kvorum/admin/ingest"
	"kvorum/programs/manager"
	"kvorum/test/peer"
)

// The hidden keys that a node has during an atomic slot migration are in no backup, and are not imported from the node's own files.
// The source hides its keys in the same way after the migration, but only the target can be held in that state.
func TestHiddenKeysAreNotRestored(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "", "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0")
	from, to := c.Masters[0], c.Masters[1]
	const copied, own = "{06S}k", "{a}k" // in slot 0, and in a slot of the target
	from.Must("SET", copied, "v")
	to.Must("SET", own, "v")
	from.Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
	moveSlots(t, from, to)
	awaitMove(t, c, from, "waiting-to-pause")
	has := func(pattern, key string) bool {
		paths, _ := filepath.Glob(pattern)
		for _, path := range paths {
			if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(key)) {
				return true
			}
		}
		return false
	}
	dir := filepath.Dir(to.Sock())
	dump, log := filepath.Join(dir, "dump.rdb"), filepath.Join(dir, "appendonlydir")
	c.Until("that the target's files have the hidden key", func() bool {
		to.Must("SAVE")
		return has(dump, copied) && has(log+"/*.aof", copied)
	})

	backup := t.TempDir()
	mustManage(t, true, "backup", from.address(), backup)
	if file := backup + "/*" + to.ID + ".rdb"; has(file, copied) || !has(file, own) {
		t.Errorf("the target's backup has the hidden key: %t, its own key: %t", has(file, copied), has(file, own))
	}
	out, err := exec.Command(peer.Binary(t), "check-rdb", dump).CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("[info] 1 keys are copies from a slot migration")) {
		t.Errorf("check-rdb: %v\n%s", err, out)
	}

	into := Start(t, "k", "")
	for path, want := range map[string]int64{backup: 2, dump: 1, log: 1} {
		into.flush()
		out, status := manage(t, true, "import", into.Masters[0].address(), "--from-file", path)
		warns := strings.Contains(out, "was written during a slot migration")
		if status != 0 || keys(into) != want || into.Masters[0].Must("EXISTS", own).Int != 1 || warns != (path != backup) {
			t.Errorf("%s: status %d, %d keys instead of %d\n%s", path, status, keys(into), want, out)
		}
	}
}

// In an open slot the target's copy of a key counts only if the owner has none, whichever file is read first.
func TestBackupOfAnOpenSlotRestoresWhatClientsSaw(t *testing.T) {
	t.Parallel()
	c, into := Start(t, "kk", ""), Start(t, "k", "")
	from, to := c.Masters[0], c.Masters[1]
	const both, moved = "{06S}both", "{06S}moved" // in slot 0
	from.Must("SET", both, "newer")
	to.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", from.ID)
	from.Must("CLUSTER", "SETSLOT", "0", "MIGRATING", to.ID)
	dump := string(from.Must("DUMP", both).Str)
	to.Must("RESTORE-ASKING", both, "0", dump)
	to.Must("RESTORE-ASKING", moved, "0", dump)
	from.Must("SET", both, "newest")
	for _, first := range c.Masters {
		backup := t.TempDir()
		mustManage(t, true, "backup", first.address(), backup)
		into.flush()
		mustManage(t, true, "import", into.Masters[0].address(), "--from-file", backup, "--replace")
		for key, want := range map[string]string{both: "newest", moved: "newer"} {
			if have := string(into.Masters[0].Must("GET", key).Str); have != want {
				t.Errorf("%s is %q instead of %q", key, have, want)
			}
		}
	}
}

// A master has a key in a slot of another one, as after a restart from an old snapshot. Clients may have deleted it at the owner.
func TestInvisibleKeyStaysInvisible(t *testing.T) {
	t.Parallel()
	c, into, backup := Start(t, "kk", ""), Start(t, "k", ""), t.TempDir()
	owner, other := c.Masters[0], c.Masters[1]
	const deleted, live = "{06S}deleted", "{06S}live" // in slot 0
	owner.Must("SET", live, "v")
	other.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", owner.ID)
	other.Must("RESTORE-ASKING", deleted, "0", string(owner.Must("DUMP", live).Str))
	other.Must("CLUSTER", "SETSLOT", "0", "STABLE")

	mustManage(t, true, "backup", owner.address(), backup)
	file := filepath.Join(backup, ingest.BackupFile(other.Host, other.Port, other.ID))
	wantImport := func(path string) {
		t.Helper()
		out := mustManage(t, true, "import", into.Masters[0].address(), "--from-file", path, "--replace")
		if have := into.Masters[0].Must("EXISTS", deleted, live, live).Int; have != 2 {
			t.Errorf("EXISTS is %d after the import of %s:\n%s", have, path, out)
		}
	}
	wantImport(backup)
	wantImport(file)
	other.Must("SAVE") // as in a backup by redis-cli, the file has the key
	if err := os.Rename(filepath.Join(string(other.Must("CONFIG", "GET", "dir").Elems[1].Str), "dump.rdb"), file); err != nil {
		t.Fatal(err)
	}
	wantImport(backup)
	wantImport(file)
	for _, path := range []string{backup, file} {
		mustManage(t, true, "import", into.Masters[0].address(), "--from-file", path, "--replace", "--strays", "take")
		if into.Masters[0].Must("DEL", deleted).Int != 1 {
			t.Errorf("--strays take skips the key in %s", path)
		}
	}
	must(t, os.Remove(filepath.Join(backup, ingest.BackupIndex)))
	wantManager(t, 1, "no nodes.json", "import", into.Masters[0].address(), "--from-file", file, "--strays", "leave")

	for _, emptying := range [][]string{{"drain", owner.address(), other.ID}, {"rebalance", owner.address(), "--weight", other.ID + "=0"}} {
		if cmd, out := talk(t, "no\n", emptying...); cmd.Wait() == nil || !strings.Contains(out.String(), "has 1 keys in slots of other nodes") {
			t.Fatalf("%s does not ask:\n%s", emptying[0], out)
		}
	}

	owner.Must("SET", deleted, "again") // and may be deleted again while the slot moves
	if out, status := manage(t, true, "drain", owner.address(), owner.ID, "--yes"); status == 0 || !strings.Contains(out, "that it is to get") {
		t.Fatalf("drain gives the slot to the node with the outdated key:\n%s", out)
	}
	reshard := []string{"reshard", owner.address(), "--from", owner.ID, "--to", other.ID, "--slots", "1", "--yes"}
	if out, status := manage(t, true, reshard...); status == 0 || !strings.Contains(out, "--misplaced delete") {
		t.Fatalf("status %d:\n%s", status, out)
	}
	mustManage(t, true, "fix", owner.address(), "--misplaced", "delete")
	owner.Must("DEL", deleted)
	mustManage(t, true, reshard...)
	if have := other.Must("EXISTS", deleted, live, live).Int; have != 2 {
		t.Errorf("EXISTS is %d after the resharding", have)
	}
}

// onWrite is a writer that discards its input, and calls a function.
type onWrite func()

func (f onWrite) Write(b []byte) (int, error) {
	f()
	return len(b), nil
}

// A slot goes from the master that is saved last to the one whose snapshot is under way. Its keys would be in neither file.
func TestBackupFailsIfASlotMovesMeanwhile(t *testing.T) {
	t.Parallel()
	c := Start(t, "kk", "")
	from, to, dir := c.Masters[0], c.Masters[1], t.TempDir()
	move := sync.OnceFunc(func() {
		to.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", from.ID)
		to.Must("CLUSTER", "SETSLOT", "0", "NODE", to.ID)
		from.Must("CLUSTER", "SETSLOT", "0", "NODE", to.ID)
	})
	var out bytes.Buffer
	status := manager.Main([]string{"backup", to.address(), dir}, nil, &out, onWrite(move)) // standard error tells of each snapshot
	if files, _ := os.ReadDir(dir); status == 0 || len(files) > 0 || !strings.Contains(out.String(), "have changed during the backup") {
		t.Errorf("status %d, %d files\n%s", status, len(files), &out)
	}
}
