package pages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/need"
	"kvorum/test/peer"
)

// The process that becomes the first one in a box gets these directories.
const (
	boxEnv    = "KVORUM_BOX"    // with the files of the box, which are in /box there
	sourceEnv = "KVORUM_SOURCE" // with go.mod, which is /box/source there
)

func TestMain(m *testing.M) {
	switch {
	case filepath.Base(os.Args[0]) == "systemctl":
		os.Exit(systemctl(os.Args[1:]))
	case os.Getenv(boxEnv) != "":
		fmt.Fprintln(os.Stderr, enter(os.Getenv(boxEnv))) // returns only after an error
		os.Exit(1)
	}
	peer.Main(m)
}

// built has the Debian package and the tarball, which are built once, by the ends of their names.
var built struct {
	once  sync.Once
	files map[string][]byte
	err   error
}

// packageFile returns the ".deb" or the ".tar.gz" of the binary under test.
func packageFile(t *testing.T, suffix string) []byte {
	t.Helper()
	needBox(t)
	binary := peer.Binary(t)
	built.once.Do(func() { built.files, built.err = buildPackages(binary, "0.1.0+git2.test") })
	if built.err != nil {
		t.Fatal(built.err)
	}
	return built.files[suffix]
}

func buildPackages(binary, version string) (map[string][]byte, error) {
	dir, err := os.MkdirTemp("", "deb")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	cmd := exec.Command("../../tools/package.sh", version)
	cmd.Env = append(os.Environ(), "BINARY="+binary, "DIST="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, out)
	}
	files := map[string][]byte{}
	for _, suffix := range []string{".deb", ".tar.gz"} {
		paths, err := filepath.Glob(dir + "/*" + suffix)
		if err != nil || len(paths) != 1 {
			return nil, fmt.Errorf("%v: %v", paths, err)
		}
		files[suffix], err = os.ReadFile(paths[0])
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}

// needBox ends a test if this system lacks what the package and the scripts in a box need.
func needBox(t *testing.T) {
	t.Helper()
	need.Root(t, "make a copy of the system")
	for _, program := range []string{"dpkg-deb", "make", "ip", "redis-server", "redis-cli", "openssl", "haproxy", "nutcracker"} {
		need.Program(t, program)
	}
}

// boxTime is the longest time for the commands of one box.
const boxTime = 5 * time.Minute

// runBox runs a script for bash in a copy of this system. files are beside it in /box, the package among them. It returns
// what the script prints, and an error if its status is not 0.
func runBox(t *testing.T, script string, files map[string]string) (output string, err error) {
	t.Helper()
	needBox(t)
	dir := t.TempDir()
	write := func(name string, text []byte) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755), os.WriteFile(filepath.Join(dir, name), text, 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	helpers, err := os.ReadFile("testdata/box.sh")
	if err != nil {
		t.Fatal(err)
	}
	write("script.sh", append(helpers, script...))
	write("kvorum.deb", packageFile(t, ".deb"))
	for name, text := range files {
		write(name, []byte(text))
	}
	self, err := os.Open("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	defer self.Close()
	program, err := io.ReadAll(self)
	if err != nil {
		t.Fatal(err)
	}
	write("bin/systemctl", program)
	ctx, cancel := context.WithTimeout(t.Context(), boxTime)
	defer cancel()
	// The copy cannot be started yet: a process that another test is starting may still have the copy open for writing.
	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	cmd.Args[0] = "box"
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	cmd.Env = append(os.Environ(), boxEnv+"="+dir, sourceEnv+"="+source)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC,
		Pdeathsig:  syscall.SIGKILL,
	}
	out, err := cmd.CombinedOutput()
	if errors.Is(err, os.ErrPermission) || strings.Contains(string(out), errNoOverlay.Error()) {
		need.Missing(t, "permission to make namespaces and to mount an overlay: %v %s", err, out)
	}
	return string(out), err
}

const home = "/run/reader" // home directory of the user in a box

var errNoOverlay = errors.New("this system cannot lay one folder over another")

// enter makes the copy of the system and becomes the shell that runs the script there.
func enter(dir string) error {
	// What is mounted from now on belongs to this process, and is gone with it.
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return err
	}
	top := filepath.Join(dir, "root")
	if err := os.Mkdir(top, 0o755); err != nil {
		return err
	}
	if err := syscall.Mount("tmpfs", top, "tmpfs", 0, "mode=755"); err != nil {
		return err
	}
	for _, name := range []string{"changed", "work", "all"} {
		if err := os.Mkdir(filepath.Join(top, name), 0o755); err != nil {
			return err
		}
	}
	root := filepath.Join(top, "all")
	if err := syscall.Mount("overlay", root, "overlay", 0, fmt.Sprintf("lowerdir=/,upperdir=%[1]s/changed,workdir=%[1]s/work", top)); err != nil {
		return fmt.Errorf("%w: %w", errNoOverlay, err)
	}
	if err := errors.Join(os.MkdirAll(root+"/box", 0o755), os.Mkdir(dir+"/source", 0o755)); err != nil {
		return err
	}
	for _, m := range []struct {
		from, to, kind string
		flags          uintptr
	}{
		{"proc", "/proc", "proc", 0}, {"tmpfs", "/run", "tmpfs", 0}, {"tmpfs", "/tmp", "tmpfs", 0},
		{"/dev", "/dev", "", syscall.MS_BIND | syscall.MS_REC}, {dir, "/box", "", syscall.MS_BIND},
		{os.Getenv(sourceEnv), "/box/source", "", syscall.MS_BIND},
	} {
		if err := syscall.Mount(m.from, root+m.to, m.kind, m.flags, ""); err != nil {
			return fmt.Errorf("%s: %w", m.to, err)
		}
	}
	coverage, err := shareCoverage(root)
	if err != nil {
		return err
	}
	if err := errors.Join(syscall.Chroot(root), os.Mkdir(home, 0o700), os.Chdir(home), syscall.Sethostname([]byte("box"))); err != nil {
		return err
	}
	return syscall.Exec("/bin/bash", []string{"bash", "/box/script.sh"}, append(coverage,
		"PATH=/box/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME="+home, "TERM=dumb", "LC_ALL=C.UTF-8",
	))
}

// shareCoverage gives all users of the box the directory in which make cover collects its counts, and returns the variable that names it.
// Without it, the instrumented binary would add a warning to each output.
func shareCoverage(root string) (env []string, err error) {
	const inside = "/run/coverage"
	outside := os.Getenv("GOCOVERDIR")
	if outside == "" {
		return nil, nil
	}
	if err := errors.Join(os.Chmod(outside, os.ModeSticky|0o777), os.Mkdir(root+inside, 0o755)); err != nil {
		return nil, err
	}
	return []string{"GOCOVERDIR=" + inside}, syscall.Mount(outside, root+inside, "", syscall.MS_BIND, "")
}
