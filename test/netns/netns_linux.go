package netns

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"kvorum/internal/need"
)

const (
	prefix        = "kvnet" // prefix of the names of namespaces
	tunControl    = "/dev/net/tun"
	frameBytesMax = 2000 // bytes; the devices' MTU is 1500
	queueMax      = 4096 // most frames on their way from one host to another; more are lost
	hostsMax      = 250
	device        = "net" // name of the device that each host has
)

// Network is a number of hosts and the hub between them.
type Network struct {
	names []string
	ends  []*os.File // the TAP device of each host
	ways  [][]Way    // ways[i][j] goes from host i to host j
	work  sync.WaitGroup
}

// Way is one direction between two hosts. Its fields may change at any time.
type Way struct {
	Blocked atomic.Bool  // no frame arrives, and no sender is told
	Permil  atomic.Int32 // how many of 1000 frames are lost
	Delay   atomic.Int64 // delay of each frame in nanoseconds
	Passed  atomic.Int64 // number of frames that were delivered
	Lost    atomic.Int64

	random *rand.Rand
	queue  chan frame
}

// frame is an Ethernet frame on its way.
type frame struct {
	bytes     []byte
	deliverAt time.Time
}

// networks counts the networks of this process.
var networks atomic.Int64

// sweep removes the namespaces of runs that were killed.
var sweep sync.Once

// New makes a network; the seed determines which frames are lost. The network is removed at the
// end of the test, after the servers in it. If the machine does not allow it, the test is skipped.
func New(t testing.TB, seed uint64, hosts int) *Network {
	t.Helper()
	// Something is missing on this machine; the test runs on others.
	need.Root(t, "make network namespaces and devices")
	need.Program(t, "ip")
	if _, err := os.Stat(tunControl); err != nil {
		need.Missing(t, "TAP devices, for the hub between namespaces: %v", err)
	}
	if hosts > hostsMax {
		t.Fatalf("%d hosts, %d at most", hosts, hostsMax)
	}
	sweep.Do(func() { removeLeftovers(t) })
	n := &Network{names: make([]string, hosts), ends: make([]*os.File, hosts), ways: make([][]Way, hosts)}
	number := networks.Add(1)
	for i := range n.names {
		n.names[i] = fmt.Sprintf("%s-%d-%d-%d", prefix, os.Getpid(), number, i)
		if out, err := exec.Command("ip", "netns", "add", n.names[i]).CombinedOutput(); err != nil {
			need.Missing(t, "permission to make network namespaces: %v: %s", err, out)
		}
		t.Cleanup(func() { removeNamespace(t, n.names[i]) })
	}
	t.Cleanup(func() {
		for _, end := range n.ends {
			if end != nil {
				end.Close()
			}
		}
		n.work.Wait()
	})
	for i, name := range n.names {
		first := fmt.Sprintf("kv%x.%x.%d", os.Getpid(), number, i)
		n.ends[i] = openTap(t, first)
		IP(t, "link", "set", first, "netns", name)
		IP(t, "-n", name, "link", "set", first, "name", device, "address", hardware(i), "addrgenmode", "none")
		IP(t, "-n", name, "link", "set", "lo", "up")
		IP(t, "-n", name, "address", "add", n.Host(i)+"/24", "dev", device)
		n.Unplug(t, i, false)
	}
	n.connect(seed)
	return n
}

// connect starts the goroutines that carry frames.
func (n *Network) connect(seed uint64) {
	for i := range n.ways {
		n.ways[i] = make([]Way, len(n.ends))
		for j := range n.ways[i] {
			if i == j {
				continue
			}
			w := &n.ways[i][j]
			w.random = rand.New(rand.NewPCG(seed, uint64(i*len(n.ends)+j)))
			w.queue = make(chan frame, queueMax)
			n.work.Go(func() { deliver(w.queue, n.ends[j]) })
		}
	}
	for i := range n.ends {
		n.work.Go(func() { n.take(i) })
	}
}

// hardware returns the hardware address of a host's device; its last byte is the number of the host.
func hardware(i int) string { return fmt.Sprintf("02:6b:76:00:00:%02x", i) }

// Host returns the IP address of a host, at which the others can reach it.
func (n *Network) Host(i int) string { return "10.11.12." + strconv.Itoa(1+i) }

// Name returns the name of a host's namespace.
func (n *Network) Name(i int) string { return n.names[i] }

// Enter returns the words that run a program on a host if they stand before it.
func (n *Network) Enter(i int) []string { return []string{"ip", "netns", "exec", n.names[i]} }

// Way returns the direction from one host to another.
func (n *Network) Way(from, to int) *Way { return &n.ways[from][to] }

// Each calls do for all directions between different hosts.
func (n *Network) Each(do func(w *Way)) {
	for i := range n.ways {
		for j := range n.ways[i] {
			if i != j {
				do(&n.ways[i][j])
			}
		}
	}
}

// Isolate decides whether frames from a host, and frames to it, are blocked on the way from and to all others.
func (n *Network) Isolate(host int, from, to bool) {
	for other := range n.ends {
		if other != host {
			n.Way(host, other).Blocked.Store(from)
			n.Way(other, host).Blocked.Store(to)
		}
	}
}

// Unplug takes the device of a host down, as if its cable were missing, or up again.
func (n *Network) Unplug(t testing.TB, host int, down bool) {
	t.Helper()
	IP(t, "-n", n.names[host], "link", "set", device, map[bool]string{true: "down", false: "up"}[down])
	for other := range n.names {
		if other != host && !down { // a device that goes down forgets its neighbours
			IP(t, "-n", n.names[host], "neighbour", "replace", n.Host(other), "lladdr", hardware(other), "dev", device, "nud", "permanent")
		}
	}
}

// take reads the frames that a host sends, until its device is closed.
func (n *Network) take(from int) {
	defer func() {
		for to := range n.ways[from] {
			if to != from {
				close(n.ways[from][to].queue)
			}
		}
	}()
	buf := make([]byte, frameBytesMax)
	for {
		size, err := n.ends[from].Read(buf)
		if err != nil {
			return // closed
		}
		if size < 6 {
			continue // not an Ethernet frame
		}
		for to := range n.ends {
			if to != from && (buf[0]&1 != 0 || int(buf[5]) == to) { // for everybody, or for this host
				n.ways[from][to].send(buf[:size])
			}
		}
	}
}

func (w *Way) send(b []byte) {
	// Draw a number for every frame, so that the seed determines all of them.
	unlucky := w.random.Int32N(1000) < w.Permil.Load()
	if w.Blocked.Load() || unlucky {
		w.Lost.Add(1)
		return
	}
	f := frame{bytes: append([]byte(nil), b...), deliverAt: time.Now().Add(time.Duration(w.Delay.Load()))}
	select {
	case w.queue <- f:
		w.Passed.Add(1)
	default:
		w.Lost.Add(1)
	}
}

// deliver writes frames to a device when their time has come.
func deliver(queue <-chan frame, to *os.File) {
	for f := range queue {
		time.Sleep(time.Until(f.deliverAt)) // the delay of the simulated network
		_, _ = to.Write(f.bytes)            // a device that is down refuses the frame: it is lost
	}
}

// setns is the number of the system call setns, which package syscall does not have everywhere.
var setns = map[string]uintptr{"amd64": 308, "arm64": 268}

// Dial makes a connection as a program on a host would. Client libraries can use it with the dialer
// that they would use themselves.
func (n *Network) Dial(ctx context.Context, host int, dialer *net.Dialer, network, address string) (net.Conn, error) {
	number, ok := setns[runtime.GOARCH]
	if !ok {
		return nil, errors.New("netns: the number of setns is not known for " + runtime.GOARCH)
	}
	name, err := os.Open(filepath.Join("/run/netns", n.names[host]))
	if err != nil {
		return nil, err
	}
	defer name.Close()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer own.Close()
	type result struct {
		conn net.Conn
		err  error
	}
	done := make(chan result, 1)
	go func() {
		// The thread changes its namespace. Only a thread that has returned may serve other goroutines.
		runtime.LockOSThread()
		if _, _, code := syscall.RawSyscall(number, name.Fd(), syscall.CLONE_NEWNET, 0); code != 0 {
			done <- result{nil, os.NewSyscallError("setns", code)}
			return
		}
		c, err := dialer.DialContext(ctx, network, address)
		if _, _, code := syscall.RawSyscall(number, own.Fd(), syscall.CLONE_NEWNET, 0); code == 0 {
			runtime.UnlockOSThread()
		}
		done <- result{c, err}
	}()
	r := <-done
	return r.conn, r.err
}

// openTap makes a TAP device and returns a file for its frames.
func openTap(t testing.TB, name string) *os.File {
	t.Helper()
	fd, err := syscall.Open(tunControl, syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		need.Missing(t, "permission to make TAP devices: %v", err)
	}
	var request struct { // struct ifreq of Linux
		name  [syscall.IFNAMSIZ]byte
		flags uint16
		_     [22]byte
	}
	copy(request.name[:syscall.IFNAMSIZ-1], name)
	request.flags = syscall.IFF_TAP | syscall.IFF_NO_PI
	if _, _, code := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), syscall.TUNSETIFF, uintptr(unsafe.Pointer(&request))); code != 0 {
		need.Missing(t, "permission to make TAP devices: %v", errors.Join(code, syscall.Close(fd)))
	}
	return os.NewFile(uintptr(fd), name)
}

// IP runs the program ip of iproute2 and returns its output.
func IP(t testing.TB, args ...string) string {
	t.Helper()
	out, err := exec.Command("ip", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("ip %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// removeNamespace removes a namespace; it is an error if a process is still in it.
func removeNamespace(t testing.TB, name string) {
	if pids := strings.Fields(IP(t, "netns", "pids", name)); len(pids) > 0 {
		t.Errorf("namespace %s still has the processes %v", name, pids)
	}
	IP(t, "netns", "delete", name)
	for _, have := range namespaces(t) {
		if have == name {
			t.Errorf("namespace %s is not gone", name)
		}
	}
}

// namespaces returns the names of all namespaces of these tests.
func namespaces(t testing.TB) []string {
	var out []string
	for line := range strings.Lines(IP(t, "netns", "list")) {
		if f := strings.Fields(line); len(f) > 0 && strings.HasPrefix(f[0], prefix+"-") {
			out = append(out, f[0])
		}
	}
	return out
}

// removeLeftovers removes the namespaces of processes that have ended.
func removeLeftovers(t testing.TB) {
	for _, name := range namespaces(t) {
		var pid, number, i int
		if _, err := fmt.Sscanf(name, prefix+"-%d-%d-%d", &pid, &number, &i); err != nil {
			continue
		}
		if errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
			_ = exec.Command("ip", "netns", "delete", name).Run() // another run may remove it at the same time
		}
	}
}
