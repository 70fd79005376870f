//go:build portable

package lab

import (
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/client/topology"
	"kvorum/internal/seed"
	"kvorum/programs/host"
	"kvorum/test/lab/network"
)

// Name is that of every deployment, and of the master at its Sentinels.
const Name = "shop"

const (
	askTimeout  = 10 * time.Second
	askEvery    = 250 * time.Millisecond
	waitTimeout = 3 * time.Minute // after a split vote, Sentinels wait for twice their failover-timeout
)

var showTimeline = flag.Bool("timeline", false, "print the timeline also if a test passes")

// Lab is the world of one test.
type Lab struct {
	T     *testing.T
	Rand  *rand.Rand // from the seed and the test's name
	Hosts []*Host    // all that kvorum init has ever named
	App   *Host      // where the applications run

	dir      string
	network  network.Network
	timeline timeline
	tools    tools
}

// Run runs a test in a new lab. Tests cannot be parallel, and have no subtests inside.
func Run(t *testing.T, test func(*Lab)) {
	l := &Lab{dir: tempDir(t), Rand: rand.New(rand.NewPCG(seed.Of(t), uint64(crc32.ChecksumIEEE([]byte(t.Name())))))}
	t.Setenv("KVORUM_CONNECTION", l.Path("admin.connection"))
	t.Setenv("TERM", "dumb") // no colors
	t.Setenv("XDG_CACHE_HOME", filepath.Join(l.dir, "cache"))
	defer func(system *resolve.Resolver) { resolve.Default = system }(resolve.Default)

	inVirtualTime(t, func() { fmt.Print(&l.timeline) }, func(t *testing.T) {
		l.T, l.timeline.began = t, time.Now()
		l.addWorkstation()
		l.App = l.newHost("app.test", "app_proxy")
		defer l.end()
		test(l)
	})
}

func (l *Lab) end() {
	services := slices.Clone(l.App.services)
	for _, h := range l.Hosts {
		services = append(services, h.services...)
	}
	Kill(services...)
	each(services, (*Service).awaitExit)
	if l.T.Failed() || *showTimeline {
		fmt.Fprintf(l.T.Output(), "%s\nTo repeat: make lab RUN='%s'\n", &l.timeline, l.T.Name())
	}
}

// Path returns a file in the directory of kvorum init.
func (l *Lab) Path(name string) string { return filepath.Join(l.dir, Name, name) }

// Init runs kvorum init, and adds an empty machine for each new host.
func (l *Lab) Init(args string) {
	l.T.Helper()
	l.Note("kvorum init %s", args)
	l.Must(host.InitVirtual(append(strings.Fields(args), l.Path("")), l.dir, io.Discard))
	for _, manifest := range l.glob("*/host.json") {
		if name := filepath.Base(filepath.Dir(manifest)); l.Host(name) == nil {
			l.Hosts = append(l.Hosts, l.newHost(name, name))
		}
	}
}

// Deploy runs kvorum init for three hosts, adds directives to the files of the data servers, and installs all hosts at once.
// --witness, without a value, makes the third host the witness.
func (l *Lab) Deploy(args string, directives ...string) {
	l.T.Helper()
	if strings.Contains(args, "--witness") {
		l.Init("--hosts a.test,b.test " + strings.Replace(args, "--witness", "--witness c.test", 1))
	} else {
		l.Init("--hosts a.test,b.test,c.test " + args)
	}
	for _, file := range l.glob("*/" + Name + "-[0-9]*.conf") {
		if isWitnessFile(file) {
			continue
		}
		for _, directive := range directives {
			l.appendLine(file, directive)
		}
	}
	l.Must(Install(l.Hosts...))
}

// Install installs hosts at the same time.
func Install(hosts ...*Host) error { return errors.Join(topology.AskAll(hosts, (*Host).Install)...) }

// StartAppProxy installs the proxy of the application host.
func (l *Lab) StartAppProxy() {
	l.Must(l.App.Run("install", l.Path("app_proxy")))
}

// AppDialer connects from the application host as the user app.
func (l *Lab) AppDialer() client.Dialer { return l.App.Dialer(l.Path("app.connection")) }

// Host returns the host with a name or an IP address, or nil.
func (l *Lab) Host(name string) *Host {
	for _, h := range l.Hosts {
		if h.Name == name || h.IP().String() == name {
			return h
		}
	}
	return nil
}

// Services returns the enabled services of some kinds, or of all.
func (l *Lab) Services(kinds ...Kind) []*Service { return servicesOf(l.Hosts, kinds...) }

// ServiceAt returns the service at HOST:PORT, or nil.
func (l *Lab) ServiceAt(address string) *Service {
	name, port, _ := net.SplitHostPort(address)
	if h := l.Host(name); h != nil {
		for _, s := range h.Services() {
			if strconv.Itoa(s.Port) == port {
				return s
			}
		}
	}
	return nil
}

// Settled is topology.Settled for all that runs.
func (l *Lab) Settled() error {
	running := func(kind Kind) (list []topology.Process) {
		for _, s := range filter(l.Services(kind), (*Service).Running) {
			list = append(list, topology.Process{Name: s.String(), Do: s.Call})
		}
		return list
	}
	return topology.Settled(topology.Deployment{Servers: running(Server), Sentinels: running(Sentinel), Witnesses: running(Witness), MasterName: Name})
}

// Await repeats check until it returns nil, and fails the test if that takes minutes.
func (l *Lab) Await(check func() error) {
	l.T.Helper()
	for began := time.Now(); ; time.Sleep(askEvery) {
		err := check()
		if err == nil {
			return
		}
		if time.Since(began) > waitTimeout {
			l.T.Fatalf("after %v: %v", waitTimeout, err)
		}
	}
}

// Must ends the test if there is an error.
func (l *Lab) Must(err error) {
	l.T.Helper()
	if err != nil {
		l.T.Fatal(err)
	}
}

// Errorf fails the test, and marks the moment in the timeline. Any goroutine.
func (l *Lab) Errorf(format string, args ...any) {
	l.T.Helper()
	l.timeline.note("FAILURE", format, args...)
	l.T.Errorf(format, args...)
}

// Note adds a line to the timeline.
func (l *Lab) Note(format string, args ...any) { l.timeline.note("=====", format, args...) }

func (l *Lab) logOf(source string) *logWriter {
	return &logWriter{timeline: &l.timeline, source: source}
}

func (l *Lab) glob(pattern string) []string {
	names, _ := fs.Glob(os.DirFS(l.Path("")), pattern) // the patterns are valid
	for i, name := range names {
		names[i] = l.Path(name)
	}
	return names
}

func (l *Lab) appendLine(file, line string) {
	text, err := os.ReadFile(file)
	l.Must(err)
	l.Must(os.WriteFile(file, fmt.Appendf(text, "\n%s\n", line), 0))
}

// each calls do for all elements at the same time, and waits.
func each[T any](list []T, do func(T)) {
	var all sync.WaitGroup
	for _, element := range list {
		all.Go(func() { do(element) })
	}
	all.Wait()
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(element T) bool { return !keep(element) })
}
