package apply

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvorum/programs/host"
)

// sshHost runs its real lines in a real shell here, below a directory that stands for the host's root. Scripts stand for ssh, for the
// programs that would change this machine, and for kvorum.

// remote is the host a of a deployment.
type remote struct {
	*testing.T
	*fleet
	bin  string
	said chan string // what apply prints
}

func (r *remote) Write(line []byte) (int, error) {
	r.said <- string(line)
	return len(line), nil
}

func newRemote(t *testing.T) *remote {
	r := &remote{T: t, bin: t.TempDir(), said: make(chan string, 100)}
	r.fleet = &fleet{Options: Options{Dir: newSite(t).dir}, root: t.TempDir(), out: r}
	for _, dir := range []string{"/run", "/usr/bin", "/usr/local/bin", "/usr/local/share"} {
		must(t, os.MkdirAll(r.root+dir, 0o755))
	}
	t.Setenv("ROOT", r.root)
	t.Setenv("PATH", strings.Join([]string{r.bin, r.root + "/usr/local/bin", r.root + "/usr/bin", os.Getenv("PATH")}, ":"))
	r.script("ssh", `[ "$1" = -G ] || exec sh -c "$4"`)
	r.script("id", "echo 0")
	r.script("uname", "echo x86_64")
	r.script("dpkg-deb", `tar -xzf "$2" -C "$3"`)
	r.script("dpkg", `tar -xzf "$4" -C "$ROOT"`)
	r.script("dpkg-query", `[ "$2" = "$ROOT/usr/bin/kvorum" ]`)
	for _, name := range []string{"systemctl", "runuser", "sync"} {
		r.script(name, "")
	}
	return r
}

func (r *remote) script(name, text string) {
	must(r.T, os.WriteFile(filepath.Join(r.bin, name), []byte("#!/bin/sh\n"+text), 0o700))
}

// offer makes a version the --package. Both kinds are tar archives here.
func (r *remote) offer(version string, isDebian bool) {
	dir := r.TempDir()
	must(r.T, os.MkdirAll(dir+"/usr/bin", 0o755))
	must(r.T, os.MkdirAll(dir+"/usr/share/man", 0o755))
	must(r.T, os.WriteFile(dir+"/usr/bin/kvorum", []byte(`#!/bin/sh
		case "$1 $2" in
		"--version ") echo kvorum `+version+` ;;
		"host examine") [ -s "$3/host.json" ] && echo '{"installed":true,"masters":2}' ;;
		*) echo "`+version+` runs $*" ;;
		esac`), 0o755))
	content, err := exec.Command("tar", "-czf", "-", "-C", dir, "usr").Output()
	must(r.T, err)
	sum, err := exec.Command("sha256sum", dir+"/usr/bin/kvorum").Output()
	must(r.T, err)
	r.packages = []*packageFile{{content: content, isDebian: isDebian, machine: "x86_64", sha256: strings.Fields(string(sum))[0]}}
}

func (r *remote) open() Host {
	h, err := r.connect(&host.Inventory{ID: "shop"}, "a")
	must(r.T, err)
	r.Cleanup(h.Close)
	return h
}

func (r *remote) examined() (Host, State) {
	r.Helper()
	h := r.open()
	s, err := h.Examine()
	must(r.T, err)
	return h, s
}

func (r *remote) awaitLine(part string) {
	r.Helper()
	for line := ""; !strings.Contains(line, part); { // on a busy machine, other lines call the host silent
		select {
		case line = <-r.said:
		case <-time.After(time.Minute):
			r.Fatalf("no line with %q", part)
		}
	}
}

func TestPackagesAreInstalledAndReplaced(t *testing.T) {
	for binary, isDebian := range map[string]bool{debianBinary: true, tarballBinary: false} {
		t.Run(binary, func(t *testing.T) {
			r := newRemote(t)
			empty := r.open()
			_, err := empty.Examine()
			wantError(t, err, errNoBinary.Error())
			empty.Close()

			for _, c := range []struct{ version, want string }{{"1", "kvorum 1"}, {"1", ""}, {"2", "kvorum 2 in place of 1"}} {
				r.offer(c.version, isDebian)
				h, s := r.examined()
				if s.Package != c.want || s.Masters != 2 || len(s.Refusals) > 0 {
					t.Fatalf("want the package %q: %+v", c.want, s)
				}
				if s.Package != "" {
					must(t, h.InstallPackage())
				}
				var out strings.Builder
				must(t, h.Run(&out, "host", "restart"))
				if out.String() != c.version+" runs host restart\n" {
					t.Fatal(out.String())
				}
				h.Close()
			}
			_, err = os.Stat(r.root + binary)
			must(t, err)
			for _, pattern := range []string{"/run/*", stateDir} {
				if left, _ := filepath.Glob(r.root + pattern); len(left) > 0 {
					t.Errorf("the connection has left %s", left)
				}
			}

			r.offer("3", !isDebian)
			_, err = r.open().Examine()
			wantError(t, err, "it needs a --package")
		})
	}
}

func TestAnOldReleaseIsUpgradedOnlyToTheOldestCompatibleOne(t *testing.T) {
	r := newRemote(t)
	must(t, os.WriteFile(r.root+tarballBinary, []byte("#!/bin/sh\necho kvorum 0.4.0+git9.abc"), 0o755))
	refused := func(reason string) {
		_, err := r.open().Examine()
		wantError(t, err, reason)
		wantError(t, err, host.UpgradeAdvice)
	}
	refused("kvorum 0.4.0+git9.abc is too old")
	r.offer("0.6.0", false)
	refused("it has kvorum 0.4.0")

	for _, version := range []string{"0.5.0", "0.6.0", "0.5.0"} {
		r.offer(version, false)
		h, _ := r.examined()
		must(t, h.InstallPackage())
	}
	r.offer("0.4.0", false)
	refused("kvorum 0.4.0 is too old")
}

func TestRecordsOutliveARunAndItsLockDoesNot(t *testing.T) {
	r := newRemote(t)
	r.offer("1", false)
	first, _ := r.examined()
	must(t, first.Lock())
	must(t, first.Record(install, true))
	must(t, first.Record(restart, true))
	must(t, first.Record(install, false))

	second, locked := r.open(), make(chan error)
	go func() { locked <- second.Lock() }()
	r.awaitLine("Waiting for another kvorum apply")
	first.Close()
	must(t, <-locked)
	if s, err := second.Examine(); err != nil || len(s.Pending) != 1 || s.Pending[0] != restart {
		t.Errorf("due are %v, %v", s.Pending, err)
	}
}

func TestInstallationWaitsForTheLockOfDpkg(t *testing.T) {
	r := newRemote(t)
	r.offer("1", true)
	r.script("dpkg", `[ -e "$ROOT/tried" ] && exec tar -xzf "$4" -C "$ROOT"
		touch "$ROOT/tried"; echo 'dpkg: error: dpkg frontend lock was locked by another process with pid 7' >&2; exit 2`)
	h, _ := r.examined()
	must(t, h.InstallPackage())
	r.awaitLine("dpkg's lock on a")

	r.offer("2", true)
	r.script("dpkg", "echo 'a broken archive' >&2; exit 1")
	h, _ = r.examined()
	wantError(t, h.InstallPackage(), "a broken archive")
}

func TestAPackageNeedsDiskSpace(t *testing.T) {
	r := newRemote(t)
	r.offer("1", true)
	r.script("du", "echo 50000 usr")
	for sizes, refused := range map[string]bool{"90000 12499 4096": true, "90000 12500 4096": false, "0 0 4096": false, "unknown": false} {
		r.script("stat", "echo "+sizes)
		_, s := r.examined()
		if (len(s.Refusals) == 1 && s.Refusals[0].Check == host.CheckDiskSpace) != refused {
			t.Errorf("%s: %v", sizes, s.Refusals)
		}
	}
}

func TestMissingProgramsAreNamed(t *testing.T) {
	r := newRemote(t)
	r.offer("1", false)
	h, _ := r.examined()
	for _, name := range []string{"timeout", "head", "rm", "rmdir", "touch", "cp", "install", "mv"} {
		path, err := exec.LookPath(name)
		must(t, err)
		must(t, os.Symlink(path, filepath.Join(r.bin, name)))
	}
	must(t, os.Remove(r.bin+"/runuser"))
	r.script("id", "exit 1")
	must(t, h.(*sshHost).do("PATH="+command(r.bin)))

	s, err := h.Examine()
	if err != nil || len(s.Refusals) != 1 || !strings.Contains(s.Refusals[0].Reason, "missing: flock, runuser, useradd.") {
		t.Errorf("%v, %v", s.Refusals, err)
	}
	wantError(t, h.Lock(), "flock is missing")
}

func TestASilentHostIsNamed(t *testing.T) {
	r := newRemote(t)
	must(t, exec.Command("mkfifo", r.root+"/master").Run())
	r.script("ssh", `[ "$1" = -G ] || { read -r _ <"$ROOT/master"; exit 255; }`) // as behind a ControlMaster whose host has died
	opened := make(chan error)
	go func() {
		_, err := openShell("a", &r.sudo, nameIfSilent("a", time.Millisecond, r))
		opened <- err
	}()
	r.awaitLine("Waiting for a, which has not answered")
	must(t, os.WriteFile(r.root+"/master", []byte("\n"), 0))
	wantError(t, <-opened, "unreachable: the connection has ended")
}

func TestAnUnknownActionRunsNothing(t *testing.T) {
	s := newSite(t)
	r := &run{out: io.Discard}
	wantError(t, r.take("repaint", &target{Host: s.hosts["a"]}), "unknown action")
	s.wantDone("")
}
