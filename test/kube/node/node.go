// Package node runs a real Kubernetes of one node inside the test's own namespaces.
//
//	Main: user, mount, PID, UTS, IPC and network namespaces ─► the test
//	Start: etcd, API server, controllers, scheduler, containerd, kubelet, kube-proxy, CoreDNS ─► images ─► API
//
// N1: the network namespace has no link to another one, so nothing listens outside of it or reaches another machine.
// N2: the root file system, /sys with the cgroups, and the machine-wide parts of /proc/sys are read-only. All files go to one
// temporary directory. N3: every process and mount ends with the test.
//
// Without cgroups no resource limit is enforced, and the bridge enforces no network policy.
//
// Tests only. They need root, ip, nsenter, openssl, redis-server, and the programs that tools/kube-tools.sh unpacks.
package node

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

const (
	// Name is the name of the node.
	Name = "node"
	// Address is the node's IP address. The test itself, the API server and the DNS server have it.
	Address = "10.1.0.1"

	toolsVariable  = "KVORUM_KUBE_TOOLS"
	insideVariable = "KVORUM_TEST_NODE"
)

// isolate is the first process of the namespaces. It stays the parent of the test, to reap the shims that containerd orphans.
const isolate = `
mount --make-rprivate /
mount -t proc proc /proc
for dir in /proc/sys/*; do
	[ "$dir" = /proc/sys/net ] || mount --bind -o ro "$dir" "$dir"
done
for dir in $(findmnt --raw --noheadings --submounts --output TARGET /sys); do
	mount -o remount,bind,ro "$dir"
done
mount --bind "$TMPDIR" "$TMPDIR"
mkdir "$TMPDIR/lib" "$TMPDIR/log"
mount --bind "$TMPDIR/lib" /var/lib
mount --bind "$TMPDIR/log" /var/log
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /dev/shm
mount -o remount,bind,ro /
mount --make-rshared /

hostname ` + Name + `
ip link set lo up
# A bridge without a MAC address of its own takes that of a port, and changes it when the port goes.
ip link add pods address 02:00:00:00:00:01 type bridge
ip address add ` + Address + `/16 dev pods
ip link set pods up
ip route add default dev pods
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
"$@"
exit
`

// Main is the TestMain of packages that call Start.
func Main(m *testing.M) {
	if os.Getuid() != 0 || os.Getenv("KVORUM_IMAGE") == "" || os.Getenv(toolsVariable) == "" {
		fmt.Println("These tests need root, the images that KVORUM_IMAGE names, and the programs in " + toolsVariable + ": run make chart-test.")
		os.Exit(1)
	}
	if os.Getenv(insideVariable) != "" {
		os.Exit(m.Run())
	}
	if err := runIsolated(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// runIsolated runs this program again, in new namespaces.
func runIsolated() error {
	// An interrupt kills the first process of the namespaces, and with it all others. This one stays to remove their files.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	scratch, err := os.MkdirTemp("", "node")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	libraries, err := filepath.Glob(tool("debian/usr/lib/*-linux-gnu"))
	if err != nil {
		return err
	}
	path := []string{tool("kubernetes/bin"), tool("debian/usr/bin"), tool("debian/usr/sbin"), os.Getenv("PATH"), "/usr/sbin"}

	runtime.LockOSThread() // Pdeathsig kills the child when the thread that has started it ends
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", isolate, "sh"}, os.Args...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// Nothing else is inherited: KUBECONFIG, HELM_* or a proxy of the user's must not reach these programs.
	cmd.Env = []string{
		insideVariable + "=1", "TMPDIR=" + scratch, "HOME=" + scratch, "KUBECONFIG=" + kubeconfig,
		"PATH=" + strings.Join(path, ":"), "LD_LIBRARY_PATH=" + strings.Join(libraries, ":"),
		"GOGC=400", // all these programs are written in Go, and CPU is scarcer than memory
	}
	for _, variable := range os.Environ() {
		if strings.HasPrefix(variable, "KVORUM_") || strings.HasPrefix(variable, "BITNAMI_") {
			cmd.Env = append(cmd.Env, variable)
		}
	}
	ids := []syscall.SysProcIDMap{{Size: 65536}}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC | syscall.CLONE_NEWNET,
		UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true, Pdeathsig: syscall.SIGKILL,
	}
	return cmd.Run()
}

func tool(path string) string { return filepath.Join(os.Getenv(toolsVariable), path) }

// Helm returns the path of the Helm with a major version, 3 or 4.
func Helm(version int) string { return tool(fmt.Sprint("helm", version, "/bin/helm")) }

// Run runs a program and returns its standard output. The error includes its standard error.
func Run(words ...string) (string, error) {
	var complaints strings.Builder
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, &complaints)
	}
	return string(out), err
}
