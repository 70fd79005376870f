package host

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/need"
)

// controlBackup stands for systemctl start and stop of the backup's unit.
func (h *fakeHost) controlBackup(verb string) error {
	switch cmd := h.running[backupUnit]; {
	case verb == "stop" && cmd != nil:
		_ = cmd.Process.Signal(syscall.SIGTERM) // fails if it has exited
		_ = cmd.Wait()                          // however it ends
		delete(h.running, backupUnit)
	case verb == "start" && cmd == nil:
		variables := backupVariables(directory{path: h.etc("")})
		cmd = kvorum(append([]string{"backup", "run", variables["REPOSITORY"]}, strings.Fields(variables["OPTIONS"])...)...)
		cmd.Env = append(cmd.Env, "KVORUM_CONNECTION="+variables["KVORUM_CONNECTION"])
		h.running[backupUnit] = cmd
		return cmd.Start()
	}
	return nil
}

func (f *fleet) expectBackupOn(want ...*fakeHost) {
	f.t.Helper()
	for _, h := range f.hosts {
		if runs := h.running[backupUnit] != nil; runs != slices.Contains(want, h) {
			f.t.Fatalf("the backup runs on %s: %v", h.Host, runs)
		}
	}
}

// expectReport checks what a host tells about earlier data.
func (h *fakeHost) expectReport(want Report) {
	h.t.Helper()
	var out bytes.Buffer
	var have Report
	must(h.t, Virtual{Root: string(h.root), Exec: h.exec}.Run([]string{"examine", h.source}, &out))
	must(h.t, json.Unmarshal(out.Bytes(), &have))
	if have.HasBackup != want.HasBackup || have.HasData != want.HasData || have.Unformed != want.Unformed {
		h.t.Fatalf("have %s, want %+v", &out, want)
	}
}

// The new hosts have the old names, so that no address tells the two deployments apart.
func TestLostSiteIsRestoredOnce(t *testing.T) {
	need.Long(t)
	f := newFleet(t)
	hosts := f.init("cluster --backup /srv/backup")
	a, c := hosts[0], hosts[2]
	share := t.TempDir()
	mount := func() {
		must(t, os.Symlink(share, c.path("srv")))
		t.Cleanup(func() { must(t, c.controlBackup("stop")) })
	}
	mount()
	must(t, os.WriteFile(filepath.Join(f.dir, "shop", backupFile), []byte("OPTIONS=--upload-every 1s\n"), 0o600))
	f.init("cluster")
	must(t, installAtOnce(hosts))
	a.awaitStatus(0, "s old")
	must(t, a.controlBackup("start")) // as if by hand
	must(t, a.run("install", a.source, "--keep-backup"))
	f.expectBackupOn(a, c)
	must(t, a.install())
	f.expectBackupOn(c)

	a.expect(proxyOffset, "MSET first 1 second 2", "OK")
	must(t, a.tool("shared set %s user admin >rotated", a.address()))
	must(t, a.tool("shared set --force %s user app resetpass >rotated -flushall", a.address()))
	must(t, eventually(func() error {
		if out, _ := kvorum("backup", "shared", share+"/backup").CombinedOutput(); !strings.Contains(string(out), "-flushall") {
			return fmt.Errorf("the backup has: %s", out)
		}
		return nil
	}))
	f.init("cluster --lost-site")
	a.refuses("still has its installation", "install", a.source)
	for _, h := range slices.Backward(hosts) {
		h.wipe()
	}
	c.expectReport(Report{})
	mount()
	c.expectReport(Report{HasBackup: true})
	must(t, os.Remove(c.path("srv")))
	must(t, a.install())
	a.expectReport(Report{Unformed: true})

	must(t, installAtOnce(hosts))
	a.expectReport(Report{})
	a.awaitStatus(1, "kvorum host restore")
	a.refuses("run this command on "+c.Host, "restore")
	c.refuses("no backup repository", "restore")
	mount()
	a.expect(proxyOffset, "SET first newer", "OK")
	c.refuses("has keys", "restore")
	f.expectBackupOn()

	// An attempt fails at its end, and the next one takes its keys for its own.
	must(t, os.Rename(share+"/backup/repository", share+"/settings"))
	c.refuses("no backup repository", "restore", "--force")
	must(t, os.Rename(share+"/settings", share+"/backup/repository"))
	a.expect(proxyOffset, "GETDEL second", "2")
	must(t, c.run("restore"))
	a.expect(proxyOffset, "GETDEL first", "newer")
	a.expect(proxyOffset, "GETDEL second", "2")
	a.awaitStatus(0, "s old")
	if set, err := a.admin().sharedEntries(); err != nil || set.Live() != 1 || !strings.Contains(set.Text(), "-flushall") {
		t.Errorf("shared entries: %v\n%s", err, set.Text())
	}

	// Later the deployment is empty, and the backup's host is a new machine with a newly repeated init.
	f.init("cluster --lost-site")
	fresh := &session{machine: machine{root: root(t.TempDir())}, out: io.Discard}
	defer fresh.disconnect()
	_, _, err := fresh.readSource(directory{path: c.source})
	must(t, err)
	must(t, fresh.authenticate(directory{path: c.source}))
	if fresh.awaitsRestore() {
		t.Error("a new host would restore again")
	}
	c.refuses("restored before", "restore", "--at", "1s ago")
	must(t, c.run("restore"))
	a.expect(proxyOffset, "TYPE second", "none")
}

func TestBackupFollowsTheHosts(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	step := func(args, backupHost, lost string) *session {
		t.Helper()
		runInit(t, dir, "sentinel "+args, "")
		m, err := readManifest(directory{path: filepath.Join(dir, backupHost)})
		if err != nil || m.Backup.Host != backupHost || strings.Join(m.lostHosts(), ",") != lost {
			t.Fatalf("%s: %v, %+v", args, err, m)
		}
		return &session{manifest: m}
	}
	source := directory{path: filepath.Join(dir, "c")}
	if step("--hosts a,b,c --backup s3://bucket/shop", "c", "").checkBackup(source) == nil {
		t.Error("files without credentials are accepted")
	}
	must(t, os.WriteFile(filepath.Join(dir, backupFile), []byte("AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY='secret'\n"), 0o600))
	must(t, step("--hosts a,b,c,d", "c", "").checkBackup(source))
	step("--remove c", "d", "")
	runInit(t, dir, "sentinel --backup /home/me/backup", "cannot keep files")
	runInit(t, dir, "sentinel --backup backup", "absolute path")
	runInit(t, dir, "sentinel --hosts x,y,z --remove a,b,d", "--lost-site")
	for range 2 {
		step("--hosts x,y,z --remove a,b,d --lost-site", "z", "a,b,d")
	}
	step("--hosts x,y,z --remove x,y,z --lost-site", "z", "a,b,d,x,y,z")
	if have := backupVariables(directory{path: filepath.Join(dir, "z")}); have["AWS_SECRET_ACCESS_KEY"] != "secret" {
		t.Errorf("the new host has %v", have)
	}

	dir = filepath.Join(t.TempDir(), "shop")
	step("--hosts a,b --witness c --backup /srv/backup", "b", "")
	step("--hosts x,y --witness z --remove c,b,a --lost-site", "y", "a,b,c")
}
