package crash

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
	"kvorum/config"
	"kvorum/server"
)

// A server in the test's process cannot be killed, so a crash takes away what others can see of it:
//
//	clients, other servers ─► relay at 127.0.0.1:port ─► incarnation at 127.x.y.z:port ─► errfs ─► vfs.Mem
//
// The crash closes the relayed connections from and to the incarnation, and then copies its disk. In this order nobody
// receives a byte that was sent after the copy. The incarnation then stops in the background, on a disk that nobody reads.

// machine is a member of a group: an address and a disk, which outlive its servers.
type machine struct {
	name   string
	dir    string
	relay  net.Listener
	port   string
	master *machine // master that the configuration names; nil: none

	groupFileFails atomic.Bool // the group file cannot be written

	// The mutex of the group guards the following fields.
	disk    *vfs.Mem
	running *incarnation // nil: the machine is down
}

// incarnation is a server from its start to its crash.
type incarnation struct {
	machine *machine
	server  *server.Server
	ip      string // the server listens there and connects from there, so a relay knows who calls
	crashed atomic.Bool
	refused chan struct{} // closed if the server exits with an error
	refusal error         // that error
}

// lastIP numbers the loopback addresses of incarnations. It begins at random, so that test processes use different ones.
var lastIP = func() *atomic.Uint32 {
	var n atomic.Uint32
	n.Store(rand.Uint32())
	return &n
}()

// nextIP returns a loopback address outside of 127.0.0.0/16.
func nextIP() string {
	n := lastIP.Add(1) % (250 << 16)
	return netip.AddrFrom4([4]byte{127, byte(1 + n>>16), byte(n >> 8), byte(n)}).String()
}

// start starts the servers of the machines that are down. It does not wait for them: they may crash while they load.
func (g *group) start(machines ...*machine) {
	for _, m := range machines {
		if !g.isUp(m) && !g.interrupted() {
			g.startOne(m)
		}
	}
}

func (g *group) startOne(m *machine) {
	in := &incarnation{machine: m, ip: nextIP(), refused: make(chan struct{})}
	lines := append([]string{
		"port " + m.port, "bind " + in.ip, "bind-source-addr " + in.ip, "replica-announce-ip 127.0.0.1",
		`save ""`, "io-threads 1", "databases 2", "enable-debug-command yes", "repl-diskless-sync-delay 0",
		"repl-backlog-size " + strconv.Itoa(backlogBytes), "min-sync-replicas 1", "min-sync-lease 20",
	}, g.directives...)
	if m.master != nil {
		lines = append(lines, "replicaof 127.0.0.1 "+m.master.port)
	}
	cfg := config.New(config.Options{Dir: m.dir})
	g.must(cfg.Load([]byte(strings.Join(lines, "\n")+"\n"), config.Loader{}))
	var err error
	in.server, err = server.New(cfg, "", logx.New(logx.Options{Stdout: serverLog{g, in}}))
	g.must(err)

	g.mu.Lock()
	fsys := errfs.New(m.disk)
	m.running, g.byIP[in.ip] = in, in
	g.mu.Unlock()
	fsys.Fail(func(op errfs.Op) error {
		g.beforeFileOperation(in, op)
		if m.groupFileFails.Load() && strings.Contains(op.Path, "syncgroup") {
			return syscall.ENOSPC
		}
		return nil
	})
	in.server.Files().SetDisk(fsys, 2*time.Millisecond)
	g.logf("%s starts", m.name)
	g.servers.Go(func() {
		if err := in.server.Run(); err != nil {
			in.refusal = err
			close(in.refused)
		} else if err := in.server.Close(); err != nil {
			g.t.Errorf("%s: %v", m.name, err)
		}
	})
}

// serverLog adds the log of an incarnation, up to its crash, to that of the group.
type serverLog struct {
	g  *group
	in *incarnation
}

func (l serverLog) Write(line []byte) (int, error) {
	if !l.in.crashed.Load() {
		fmt.Fprintf(&l.g.log, "%s %s", l.in.machine.name, line)
	}
	return len(line), nil
}

// failure is what a crash does to the writes that were not fsynced.
type failure string

const (
	kill      failure = "kill"       // they stay in the page cache, and a later power loss may take them
	powerLoss failure = "power loss" // they are lost
	tornTail  failure = "torn tail"  // each file and each directory keeps a random prefix of them
)

var failures = []failure{kill, powerLoss, tornTail}

// crash crashes machines at one instant.
func (g *group) crash(how failure, victims ...*machine) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.crashLocked(how, victims)
}

func (g *group) crashLocked(how failure, victims []*machine) {
	for _, m := range victims {
		if in := m.running; in != nil {
			in.crashed.Store(true)
			m.running = nil
			defer in.server.Stop() // after the copy of the disk: a server that stops fsyncs its AOF
		}
	}
	g.closeBrokenLinks()
	for _, m := range victims {
		g.logf("%s crashes: %s", m.name, how)
		switch how {
		case kill:
			m.disk = m.disk.Kill()
		case powerLoss:
			m.disk = m.disk.Crash(nil)
		case tornTail:
			m.disk = m.disk.Crash(func(n int) int { return g.diskRandom.IntN(n + 1) })
		}
	}
}

// loseDisk crashes a machine, gives it an empty disk, and configures it as a replica of master.
func (g *group) loseDisk(m, master *machine) {
	g.crash(powerLoss, m)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.logf("%s gets an empty disk", m.name)
	m.disk, m.dir = disk(g.t)
	m.master = master
}

// incarnationOf returns the running server of a machine, nil if the machine is down.
func (g *group) incarnationOf(m *machine) *incarnation {
	g.mu.Lock()
	defer g.mu.Unlock()
	return m.running
}

func (g *group) isUp(m *machine) bool { return g.incarnationOf(m) != nil }

// awaitStart waits until the server of a machine has loaded its files, and reports whether it has accepted them.
func (g *group) awaitStart(m *machine) bool {
	in := g.incarnationOf(m)
	select {
	case <-in.server.Started():
		return true
	case <-in.refused:
		return false
	}
}

// refusal returns why the server of a machine has exited by itself, nil if it has not.
func (g *group) refusal(m *machine) error {
	in := g.incarnationOf(m)
	if in == nil {
		return nil
	}
	select {
	case <-in.refused:
		return in.refusal
	default:
		return nil
	}
}

// trap is a crash that waits for its file operation.
type trap struct {
	at      int // number of the operation, counted from 1 over all machines, before which the victims crash
	how     failure
	victims []*machine
	count   int
	sprung  bool
}

// arm begins to count file operations.
func (g *group) arm(at int, how failure, victims []*machine) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.logf("file operations are counted from here")
	g.trap = &trap{at: at, how: how, victims: victims}
}

// disarm returns how many file operations were counted. If these were too few for the crash, the victims crash now.
func (g *group) disarm() (operations int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	tr := g.trap
	g.trap = nil
	if !tr.sprung {
		g.crashLocked(tr.how, tr.victims)
	}
	return tr.count
}

// interrupted reports whether the trap has sprung. The remaining steps of a scenario then do nothing.
func (g *group) interrupted() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.trap != nil && g.trap.sprung
}

// beforeFileOperation runs on the goroutine of a server that is about to change its disk.
func (g *group) beforeFileOperation(in *incarnation, op errfs.Op) {
	if strings.HasPrefix(op.Name, "sync") && g.fsyncMax > 0 && !in.crashed.Load() {
		g.mu.Lock()
		latency := time.Duration(g.diskRandom.Int64N(int64(g.fsyncMax)))
		g.mu.Unlock()
		time.Sleep(latency) // other goroutines and servers overtake an fsync, as they do on a real disk
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	tr := g.trap
	if tr == nil || tr.sprung || in.crashed.Load() {
		return
	}
	tr.count++
	g.logf("operation %d: %s %s %s", tr.count, in.machine.name, op.Name, strings.TrimPrefix(op.Path, in.machine.dir+"/"))
	if tr.count == tr.at {
		tr.sprung = true
		g.crashLocked(tr.how, tr.victims)
	}
}
