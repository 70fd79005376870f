package host

// Real servers on three loopback addresses, each host with a temporary root, and a function in the place of systemctl. A denial in
// the ACL LOG of any process fails the test.

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/programs/backup"
	"kvorum/programs/cmdline/link"
	"kvorum/programs/manager"
	proxyprogram "kvorum/programs/proxy"
	"kvorum/programs/shared"
	"kvorum/programs/status"
	"kvorum/server"
)

func TestMain(m *testing.M) {
	if os.Args[0] != "kvorum" {
		os.Exit(m.Run())
	}
	switch args := os.Args[2:]; program(os.Args[1]) {
	case proxy:
		os.Exit(proxyprogram.Main("kvorum proxy", args, server.Version, os.Stdout, os.Stderr))
	case sentinel:
		os.Exit(server.MainSentinel(args))
	case "backup":
		os.Exit(backup.Main(args, os.Stdout, os.Stderr))
	case "cluster":
		os.Exit(manager.Main(args, os.Stdin, os.Stdout, os.Stderr))
	case "shared":
		os.Exit(shared.Main(args, server.Version, os.Stdin, os.Stdout, os.Stderr))
	default:
		os.Exit(server.Main(args))
	}
}

func kvorum(args ...string) *exec.Cmd {
	return &exec.Cmd{
		Path: "/proc/self/exe", Args: append([]string{"kvorum"}, args...), SysProcAttr: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL},
		Env: append(os.Environ(), fmt.Sprint("GOMAXPROCS=", max(4, runtime.GOMAXPROCS(0)))), // several event loops, also in a proxy
	}
}

type fakeHost struct {
	t *testing.T
	root
	manifest
	source   string
	running  map[string]*exec.Cmd
	stopping sync.Map // the units that have got their signal, and have not exited

	provoked string // the user whose denials on this host the test causes on purpose
}

func (h *fakeHost) exec(words ...string) (string, error) {
	if words[0] == "runuser" {
		if out, err := kvorum(words[5:]...).CombinedOutput(); err != nil {
			return "", errors.New(string(out))
		}
	}
	if _, stopping := h.stopping.Load(words[len(words)-1]); stopping && words[1] == "show" {
		return "deactivating", nil
	}
	if strings.HasPrefix(words[1], "is-") && h.running[words[2]] == nil {
		return "", errors.New("inactive")
	}
	if slices.Contains(words, backupUnit) {
		return "", h.controlBackup(words[1])
	}
	for _, s := range h.own() {
		switch {
		case !slices.Contains(words, s.unit()):
		case words[1] == "stop":
			h.end(s, syscall.SIGTERM)
		case words[1] == "start" && h.running[s.unit()] == nil:
			cmd := kvorum(string(s.program), h.etc(s.file()))
			if err := cmd.Start(); err != nil {
				return "", err
			}
			h.running[s.unit()] = cmd
			if err := eventually(func() error { closed, _ := new(machine).probe([]service{s}); return errors.Join(closed...) }); err != nil {
				return "", err
			}
		}
	}
	return "", nil
}

func eventually(check func() error) error {
	const limit = 3 * time.Minute // after a split vote, Sentinels wait for twice their failover-timeout
	return (&session{hostOptions: hostOptions{timeout: limit}, out: io.Discard}).await(limit, check)
}

func (h *fakeHost) end(s service, signal syscall.Signal) { h.endAll([]service{s}, signal) }

// endAll sends services a signal at the same time, and waits until they have exited.
func (h *fakeHost) endAll(services []service, signal syscall.Signal) {
	var ending []*exec.Cmd
	for _, s := range services {
		if cmd := h.running[s.unit()]; cmd != nil {
			_ = cmd.Process.Signal(syscall.SIGCONT) // a test may have paused it
			h.checkDenials(s)
			ending = append(ending, cmd)
			delete(h.running, s.unit())
		}
	}
	for _, cmd := range ending {
		_ = cmd.Process.Signal(signal) // fails if it has exited
	}
	for _, s := range services {
		h.stopping.Store(s.unit(), true)
		defer h.stopping.Delete(s.unit())
	}
	for _, cmd := range ending {
		_ = cmd.Wait() // however it ends
	}
}

func (h *fakeHost) wipe() {
	must(h.t, h.controlBackup("stop"))
	for _, s := range h.own() {
		h.end(s, syscall.SIGKILL)
		if log, err := os.ReadFile(h.log(s.instance + ".log")); err == nil && h.t.Failed() {
			h.t.Logf("%s:\n%s", s.address(), log[max(0, len(log)-2000):])
		}
	}
	must(h.t, errors.Join(os.RemoveAll(string(h.root)), os.MkdirAll(h.path("etc/systemd/system"), 0o700), os.Mkdir(h.path("run"), 0o700)))
}

func (h *fakeHost) run(args ...string) error {
	return Virtual{Root: string(h.root), Exec: h.exec}.Run(append([]string{"--timeout", "180"}, args...), h.t.Output())
}

func (h *fakeHost) install() error { return h.run("install", h.source) }

func (h *fakeHost) address() string { return h.own()[0].address() }

func installAtOnce(hosts []*fakeHost) error {
	return errors.Join(topology.AskAll(hosts, (*fakeHost).install)...)
}

func (h *fakeHost) refuses(reason string, args ...string) {
	h.t.Helper()
	if err := h.run(args...); err == nil || !strings.Contains(err.Error(), reason) {
		h.t.Fatalf("%v: have %v, want %q", args, err, reason)
	}
}

// expect repeats a command of the application until its reply or error has a text.
func (h *fakeHost) expect(offset int, command, want string) {
	h.t.Helper()
	app, err := link.ReadFile(filepath.Join(h.source, "..", appConnectionFile))
	must(h.t, err)
	var s session
	defer s.disconnect()
	s.dialer, _, err = app.Dialers()
	must(h.t, err)
	s.dialer.Timeout = askTimeout
	must(h.t, eventually(func() error {
		v, err := s.at(client.Address(h.Host, h.Port+offset))(strings.Fields(command)...)
		if have := fmt.Sprint(string(v.Str), err); !strings.Contains(have, want) {
			return fmt.Errorf("%s: have %s, want %s", command, have, want)
		}
		return nil
	}))
}

func (h *fakeHost) awaitStatus(exit int, want string) {
	h.t.Helper()
	must(h.t, eventually(func() error {
		var out strings.Builder
		have := status.Main([]string{h.own()[0].address(), "--connection", h.etc(connectionFile)}, "", &out, &out)
		if have != exit || !strings.Contains(out.String(), want) {
			return fmt.Errorf("status: want %d and %q, have %d and:\n%s", exit, want, have, &out)
		}
		return nil
	}))
}

// fleet has hosts at addresses that no other test has.
type fleet struct {
	t           *testing.T
	dir, subnet string
	port        int
	hosts       []*fakeHost
	unedited    bool     // init does not shorten the timers
	keys        []string // those of write
}

func newFleet(t *testing.T) *fleet {
	t.Parallel()
	return &fleet{t: t, dir: t.TempDir(), subnet: fmt.Sprintf("127.%d.%d", 100+rand.IntN(100), rand.IntN(256)), port: 3400 + rand.IntN(1500)}
}

// init runs kvorum init for three hosts. It shortens the timers, and returns all hosts.
func (f *fleet) init(args string) []*fakeHost {
	t := f.t
	args += fmt.Sprintf(" --hosts %[1]s.1,%[1]s.2,%[1]s.3", f.subnet)
	o, err := parseInit(strings.Fields(fmt.Sprintf("%s %s/shop --port %d", args, f.dir, f.port)))
	must(t, err)
	must(t, initialize(o, f.rootOf, io.Discard))
	quicker := strings.NewReplacer(" 5000\n", " 2000\n")
	if f.unedited {
		quicker = strings.NewReplacer()
	}
	for path, content := range contents(t, o.dir) {
		must(t, os.WriteFile(filepath.Join(o.dir, path), []byte(quicker.Replace(content)), 0))
	}
	for _, name := range o.hosts {
		if !slices.ContainsFunc(f.hosts, func(h *fakeHost) bool { return h.Host == name }) {
			f.addHost(name)
		}
	}
	return f.hosts
}

func (f *fleet) rootOf(host string) root { return root(filepath.Join(f.dir, host)) }

// addHost adds an empty host, whose directory init has written.
func (f *fleet) addHost(name string) {
	source := filepath.Join(f.dir, "shop", name)
	m, err := readManifest(directory{path: source})
	must(f.t, err)
	h := &fakeHost{t: f.t, root: f.rootOf(name), manifest: m, source: source, running: map[string]*exec.Cmd{}}
	h.wipe()
	f.t.Cleanup(h.wipe)
	f.hosts = append(f.hosts, h)
}

func TestRefusals(t *testing.T) {
	hosts := newFleet(t).init("cluster")
	a, b := hosts[0], hosts[1]
	a.refuses("has not run", "restart")
	a.refuses("one host", "install", filepath.Dir(a.source))
	l, err := net.Listen("tcp", a.own()[1].address())
	must(t, err)
	a.refuses(fmt.Sprint("port ", a.Port+1), "install", a.source)
	l.Close()
	must(t, os.MkdirAll(a.dataOn(a.root, a.own()[0].instance+"/appendonlydir"), 0o700))
	a.refuses("data of another", "install", a.source)
	a.wipe()
	for range 2 { // a first installation, and an update
		source, name := directory{path: a.source}, a.own()[1].file()
		must(t, os.MkdirAll(a.etc(""), 0o700))
		before := contents(t, a.etc(""))
		must(t, source.copyTo(source, []file{{Name: name}}, "appendonly", "apendonly"))
		a.refuses("apendonly", "install", a.source)
		if !maps.Equal(before, contents(t, a.etc(""))) {
			t.Fatal("a rejected configuration has changed the installed files")
		}
		must(t, source.copyTo(source, []file{{Name: name}}, "apendonly", "appendonly"))
		must(t, a.install())
	}
	a.refuses("already the host", "install", b.source)
	cache := filepath.Join(t.TempDir(), "cache")
	runInit(t, cache, "cluster --port 7000 --hosts 127.0.0.2,127.0.0.3,"+a.Host, "")
	a.refuses("a host keeps one deployment", "install", filepath.Join(cache, a.Host))
	a.awaitStatus(1, "kvorum host install on every host")

	a.provoked = "admin"
	for _, noTLS := range []bool{false, true} {
		o := &initOptions{kind: clustered, dir: filepath.Join(t.TempDir(), "shop"), port: a.Port, hosts: []string{a.Host, b.Host, a.Hosts[2].Name}, noTLS: noTLS}
		must(t, initialize(o, func(string) root { return b.root }, io.Discard))
		b.refuses("Nothing was installed", "install", filepath.Join(o.dir, b.Host))
		if left := contents(t, string(b.root)); len(left) > 0 {
			t.Fatalf("the files of another init have left %v", left)
		}
	}

	other := &session{machine: machine{root: a.root}, manifest: b.manifest}
	must(t, other.authenticate(directory{path: a.source}))
	release, err := other.claim()
	must(t, err)
	defer release()
	a.refuses("one host at a time", "stop")
	must(t, a.run("stop", "--force"))
}
