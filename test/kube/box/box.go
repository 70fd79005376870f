// Package box runs containers of the image without a container engine: umoci unpacks the image, and each container is a
// process with namespaces of its own and the image as its root directory.
//
//	Main ─► Unpack ─► NewNetwork ─► Network.AddHost ─► Start ─► Exec, Signal, Status
//
// B1: the whole test runs in namespaces of its own, so it reaches no other machine, and every process and mount ends with it.
//
// Tests only. They need root, umoci, ip, and unshare and nsenter of util-linux.
package box

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// pollInterval is the pause between two checks of a process in /proc. wait.For cannot do this: it ends the test, and containers are
// also started and ended by other goroutines than the test's.
const pollInterval = 5 * time.Millisecond

// Main is the TestMain of packages with containers.
func Main(m *testing.M) {
	const inside = "KVORUM_TEST_BOX"
	if os.Getuid() != 0 || os.Getenv("KVORUM_IMAGE") == "" {
		fmt.Println("These tests need root, and the images that KVORUM_IMAGE names: run make image-test.")
		os.Exit(1)
	}
	if os.Getenv(inside) != "" {
		if err := run("sh", "-ec", "mount -t proc proc /proc; ip link set lo up"); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		os.Exit(m.Run())
	}
	scratch, err := os.MkdirTemp("", "box")
	if err == nil {
		err = os.Chmod(scratch, 0o755)
	}
	if err == nil {
		runtime.LockOSThread() // Pdeathsig kills the child when the thread that has started it ends
		cmd := exec.Command(os.Args[0], os.Args[1:]...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), inside+"=1", "TMPDIR="+scratch), os.Stdout, os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
		err = cmd.Run()
		_ = os.RemoveAll(scratch) // the result of the tests matters more
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func run(words ...string) error {
	if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, out)
	}
	return nil
}

// Image is an unpacked image.
type Image struct {
	Root string
	Args []string // entry point and command
	Env  []string
	Cwd  string
}

// Unpack unpacks the image with a tag, such as "0.1.0-amd64", into a directory that lasts as long as the test process.
func Unpack(tag string) (*Image, error) {
	dir, err := os.MkdirTemp("", "image")
	if err != nil {
		return nil, err
	}
	if err := run("umoci", "unpack", "--image", os.Getenv("KVORUM_IMAGE")+":"+tag, dir+"/bundle"); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(dir + "/bundle/config.json")
	if err != nil {
		return nil, err
	}
	config := struct{ Process Image }{Image{Root: dir + "/bundle/rootfs"}}
	return &config.Process, json.Unmarshal(text, &config)
}

// Mount is a file or a directory of this machine in a container.
type Mount struct {
	From, To string
	ReadOnly bool
}

// Spec describes a container. Its root directory is read-only.
type Spec struct {
	Image       *Image
	Host        *Host
	Command     []string // command that replaces the image's entry point
	Args        []string
	Env         []string // NAME=VALUE, beside those of the image
	User, Group int
	Mounts      []Mount
	Log         io.Writer
}

// Container is a process in a box, or one that has ended.
type Container struct {
	spec Spec
	cmd  *exec.Cmd
	done chan struct{}
}

func quoted(words ...string) string {
	var all []string
	for _, w := range words {
		all = append(all, "'"+strings.ReplaceAll(w, "'", `'\''`)+"'")
	}
	return strings.Join(all, " ")
}

// script returns the commands that build the root directory under scratch and become the container's process.
func (s *Spec) script(scratch string) string {
	root := scratch + "/root"
	lines := []string{
		"mount -t tmpfs tmpfs " + quoted(scratch), "cd " + quoted(scratch), "mkdir upper work root",
		"mount -t overlay overlay -o " + quoted("lowerdir="+s.Image.Root+",upperdir=upper,workdir=work") + " root",
		"mkdir -p root/proc", "mount -t proc proc root/proc", "echo " + quoted(s.Host.Name) + " >/proc/sys/kernel/hostname",
	}
	mounts := slices.Concat([]Mount{
		{From: "/dev/null", To: "/dev/null"}, {From: s.Host.dir + "/shm", To: "/dev/shm"},
		{From: s.Host.dir + "/resolv.conf", To: "/etc/resolv.conf"}, {From: s.Host.dir + "/hosts", To: "/etc/hosts"},
	}, s.Mounts)
	for _, m := range mounts {
		if info, err := os.Stat(m.From); err == nil && info.IsDir() {
			lines = append(lines, "mkdir -p "+quoted(root+m.To))
		} else {
			lines = append(lines, "mkdir -p "+quoted(filepath.Dir(root+m.To)), ": >"+quoted(root+m.To))
		}
		lines = append(lines, "mount --bind -o "+map[bool]string{true: "ro ", false: "rw "}[m.ReadOnly]+quoted(m.From, root+m.To))
	}
	command := s.Command
	if command == nil {
		command = s.Image.Args
	}
	unshare, _ := exec.LookPath("unshare") // if unshare is missing, the script fails
	return strings.Join(append(lines, "mount -o remount,bind,ro root", "exec env -i "+quoted(slices.Concat(s.Image.Env, s.Env, []string{
		unshare, "--root", root, "--wd", s.Image.Cwd, "--setgid", strconv.Itoa(s.Group), "--setuid", strconv.Itoa(s.User), "--",
	}, command, s.Args)...)), "\n")
}

// Start starts a container, and returns when its process has the image as its root directory, or has ended.
func Start(s Spec) (*Container, error) {
	scratch, err := os.MkdirTemp("", "container")
	if err != nil {
		return nil, err
	}
	c := &Container{spec: s, done: make(chan struct{})}
	c.cmd = exec.Command("nsenter", "--target", strconv.Itoa(s.Host.holder.Process.Pid), "--net", "sh", "-ec", s.script(scratch))
	c.cmd.Stdout, c.cmd.Stderr = s.Log, s.Log
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS}
	if err := c.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = c.cmd.Wait() // Status has the result
		close(c.done)
	}()
	outside, err := os.Stat("/")
	for err == nil && c.Alive() {
		if inside, err := os.Stat(fmt.Sprintf("/proc/%d/root", c.cmd.Process.Pid)); err == nil && !os.SameFile(inside, outside) {
			break
		}
		time.Sleep(pollInterval) // the kernel has no event for a change of the root directory
	}
	return c, err
}

// Exec runs a command in the container, as its user and with its variables, and returns the output without the last line end.
func (c *Container) Exec(ctx context.Context, words ...string) (string, error) {
	if !c.Alive() {
		return "", os.ErrProcessDone
	}
	cmd := exec.Command("nsenter", append([]string{
		"--target", strconv.Itoa(c.cmd.Process.Pid), "--mount", "--net", "--pid", "--uts", "--root", "--wd",
		"--setgid", strconv.Itoa(c.spec.Group), "--setuid", strconv.Itoa(c.spec.User), "--",
	}, words...)...)
	cmd.Env = slices.Concat(c.spec.Image.Env, c.spec.Env)
	var out []byte
	ended := make(chan error, 1)
	go func() {
		var err error
		out, err = cmd.CombinedOutput()
		ended <- err
	}()
	select {
	case err := <-ended:
		return strings.TrimSuffix(string(out), "\n"), err
	case <-ctx.Done(): // nsenter is not killed: nobody would wait for its child, and the container could never end
		return "", ctx.Err()
	}
}

// Signal sends a signal to the container's process, unless the process has ended.
func (c *Container) Signal(s os.Signal) { _ = c.cmd.Process.Signal(s) }

// Kill ends the container without warning, and waits for the end.
func (c *Container) Kill() {
	c.Signal(os.Kill)
	<-c.done
}

// Alive reports whether the container runs.
func (c *Container) Alive() bool {
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}

// Status waits for the end of the container, and returns its exit status.
func (c *Container) Status() int {
	<-c.done
	return c.cmd.ProcessState.ExitCode()
}

// User returns the user as whom the container's process runs now.
func (c *Container) User() (int, error) {
	info, err := os.Stat(fmt.Sprintf("/proc/%d", c.cmd.Process.Pid))
	if err != nil {
		return 0, err
	}
	return int(info.Sys().(*syscall.Stat_t).Uid), nil
}
