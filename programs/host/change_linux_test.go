package host

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/certs"
	"kvorum/resp"
)

var allChanges = flag.Bool("changes", false, "take deployments through all changes of their hosts, as make hosts-test does")

// newChangingFleet returns an installed deployment with keys and a shared entry.
func newChangingFleet(t *testing.T, args string, always bool) *fleet {
	if testing.Short() || !always && !*allChanges {
		t.Skip("waits for a whole deployment: see -changes")
	}
	f := newFleet(t)
	f.unedited = true
	must(t, installAtOnce(f.init(args)))
	must(t, f.hosts[0].tool("shared set %s config repl-diskless-sync-delay 0", f.hosts[0].seeds()[0]))
	f.write()
	return f
}

// change repeats init for the fleet's hosts, without one unless that is nil.
func (f *fleet) change(gone *fakeHost, args string) {
	f.hosts = slices.DeleteFunc(f.hosts, func(h *fakeHost) bool { return h == gone })
	for _, h := range f.hosts {
		args += " --hosts " + h.Host
	}
	if gone != nil {
		args += " --remove " + gone.Host
	}
	o, err := parseInit(strings.Fields(fmt.Sprintf("%s %s/shop %s", f.hosts[0].Kind, f.dir, strings.ReplaceAll(args, "NET", f.subnet))))
	must(f.t, err)
	must(f.t, initialize(o, f.rootOf, f.t.Output()))
	for _, name := range o.hosts {
		if f.hosts[0].index(name) < 0 {
			f.addHost(name)
		}
	}
	for _, h := range f.hosts {
		h.manifest, err = readManifest(directory{path: h.source})
		must(f.t, err)
	}
}

func (f *fleet) installInTurn() {
	f.t.Helper()
	for _, h := range f.hosts {
		must(f.t, h.install())
	}
}

// wantChanged checks that the deployment is healthy, has its keys, and is what the manifest says.
func (f *fleet) wantChanged() {
	h := f.hosts[0]
	h.awaitStatus(0, "[OK]")
	f.write()
	s := h.admin()
	must(f.t, eventually(func() error { return h.tool("shared status %s", h.seeds()[0]) }))
	if left := s.leavers(); len(left) > 0 {
		f.t.Fatalf("the deployment still lists %v", left)
	}
	shards := map[string][]string{}
	for _, a := range s.survey(s.all(dataServer)) {
		peers, err := s.at(a.address())("SHARED", "STATUS")
		must(f.t, err)
		for _, gone := range s.Removed {
			if strings.Contains(flatten(peers), gone.Name+":") {
				f.t.Errorf("%s shares entries with %s", a.address(), gone.Name)
			}
		}
		master := a.address()
		if a.IsReplica() {
			master = fmt.Sprint(a.Link.Host, ":", a.Link.Port)
		} else if s.Sync && a.Group.Size != len(a.Replicas)+1 {
			f.t.Errorf("%s leads %v", master, a.Group)
		}
		if a.Group.On != s.Sync || slices.Contains(shards[master], a.host) {
			f.t.Errorf("%s is in %v, beside %v", a.address(), a.Group, shards[master])
		}
		shards[master] = append(shards[master], a.host)
	}
	if len(shards) != max(1, s.Shards) {
		f.t.Fatalf("the shards are %v", shards)
	}
}

func flatten(v resp.Value) string {
	text := string(v.Str)
	for _, elem := range v.Elems {
		text += " " + flatten(elem)
	}
	return text
}

func TestSyncIsTurnedOnAndADeadHostReplaced(t *testing.T) {
	t.Parallel()
	for _, k := range []kind{clustered, monitored} {
		t.Run(string(k), func(t *testing.T) {
			f := newChangingFleet(t, string(k), true)
			a, b, c := f.hosts[0], f.hosts[1], f.hosts[2]
			f.change(nil, "--sync")
			if k == clustered {
				must(t, errors.Join(os.Mkdir(a.path("proc"), 0o700), os.WriteFile(a.path("proc/meminfo"), []byte("MemAvailable:   1 kB\n"), 0o600)))
				a.refuses("of memory", "install", a.source)
				must(t, os.RemoveAll(a.path("proc")))
			}
			must(t, errors.Join(a.install(), b.install()))
			if k == monitored {
				must(t, b.run("restart"))
			}
			installed, err := directory{path: a.etc("")}.read(a.own()[0].file())
			must(t, err)
			if _, begun := a.admin().syncProgress(); begun || linesOf(installed, syncDirective) != "" {
				t.Fatal("a server has the setting before all hosts are installed")
			}
			must(t, c.install())
			f.wantChanged()

			dead := f.masterHost()
			powerOff([]*fakeHost{dead})
			f.change(dead, "--hosts NET.4")
			f.write()
			f.installInTurn()
			f.wantChanged()
		})
	}
}

func TestChangesOfHosts(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"cluster", "cluster --sync", "sentinel", "sentinel --sync"} {
		t.Run(args, func(t *testing.T) {
			f := newChangingFleet(t, args, false)
			old := f.masterHost()
			f.change(old, "--hosts NET.4")
			old.refuses("nothing was stopped", "install", old.source)
			f.installInTurn()
			for range 3 {
				_ = old.run("install", old.source, "--timeout", "0.01") // it gives up at its first wait
			}
			must(t, errors.Join(old.install(), old.install()))
			if len(old.running) > 0 {
				t.Fatal("the removed host runs")
			}
			f.wantChanged()

			for i, alive := range []bool{true, false} {
				f.change(nil, fmt.Sprint("--hosts NET.", 5+i))
				must(t, installAtOnce(f.hosts))
				if h := f.hosts[0]; h.Kind == clustered {
					must(t, h.tool("cluster rebalance %s --use-empty-masters", h.address()))
				}
				old = f.masterHost()
				f.change(old, "")
				if !alive {
					powerOff([]*fakeHost{old})
				}
				must(t, installAtOnce(f.hosts))
				if alive {
					must(t, old.install())
				}
				f.wantChanged()
			}
		})
	}
}

func TestChangesKeepTheLastCopy(t *testing.T) {
	f := newChangingFleet(t, "cluster", false)
	a, b := f.hosts[0], f.hosts[1]
	powerOff([]*fakeHost{a, b})
	f.change(a, "--hosts NET.4")
	f.change(b, "--hosts NET.5")
	must(t, errors.Join(f.hosts[0].install(), f.hosts[1].install()))
	f.hosts[2].refuses("last copy", "install", f.hosts[2].source, "--timeout", "2")
	for _, h := range []*fakeHost{a, b} {
		must(t, machine{exec: h.exec}.start(h.own()))
	}
	must(t, errors.Join(a.install(), b.install()))
	f.wantChanged()
}

// The operator first only adds a host, and then removes the dead one.
func TestChangesAfterAPowerLossNameTheSalvage(t *testing.T) {
	f := newChangingFleet(t, "cluster --sync", false)
	a := f.hosts[0]
	for _, server := range a.admin().all(dataServer) { // members that are intact need no salvage
		must(t, a.admin().tell(server.address(), "CONFIG", "SET", "min-sync-restart-wait", "0"))
		must(t, a.admin().tell(server.address(), "CONFIG", "REWRITE"))
	}
	for _, h := range f.hosts {
		for unit, cmd := range h.running {
			must(t, cmd.Process.Kill())
			_ = cmd.Wait() // it was killed
			delete(h.running, unit)
		}
	}
	for _, h := range f.hosts[1:] {
		must(t, machine{exec: h.exec}.start(h.own()))
	}
	f.change(nil, "--hosts NET.4")
	d := f.hosts[3]
	refusal := fmt.Sprint(d.install())
	_, nodes, _ := strings.Cut(refusal, "SYNCGROUP SALVAGE ACCEPT-LOSS on ")
	nodes, _, _ = strings.Cut(nodes, ". ")
	if len(splitList(nodes)) != 3 {
		t.Fatal(refusal)
	}
	for _, node := range splitList(nodes) {
		must(t, d.admin().tell(node, "SYNCGROUP", "SALVAGE", "ACCEPT-LOSS"))
	}
	must(t, d.install())
	f.change(a, "")
	f.installInTurn()
	f.wantChanged()
}

func TestChangesOfCertificates(t *testing.T) {
	f := newChangingFleet(t, "cluster", false)
	a, top := f.hosts[0], contents(t, filepath.Join(f.dir, "shop"))
	for _, h := range f.hosts {
		cert, key, err := certs.Issue([]byte(top[authorityCert]), []byte(top[authorityKey]), time.Now().Add(10*time.Second), h.Host)
		must(t, err)
		_, err = directory{path: h.etc("")}.write(file{certFile, string(cert)}, file{keyFile, string(key)})
		must(t, err)
	}
	must(t, eventually(func() error {
		if err := a.admin().tell(f.hosts[2].address(), "PING"); !isExpired(err) {
			return fmt.Errorf("the certificate has not expired: %v", err)
		}
		return nil
	}))
	for _, args := range []string{"--renew", "--rotate-ca trust", "--rotate-ca issue", "--rotate-ca finish"} {
		f.change(nil, args)
		f.installInTurn()
		f.wantChanged()
	}

	for _, step := range []string{"trust", "issue", "finish"} {
		f.change(nil, "--rotate-ca "+step)
	}
	a.refuses("missed a step", "install", a.source)
	for _, h := range f.hosts {
		_ = h.run("install", h.source, "--force", "--timeout", "1") // the others are strangers until the last one
	}
	f.wantChanged()
}
