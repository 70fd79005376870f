package apply

import (
	"bufio"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"kvorum/programs/host"
)

// The order of the steps, on hosts that only record them. test/lab applies directories to running deployments.

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Fatalf("have %v, want an error with %q", err, part)
	}
}

// site has the hosts a, b and d, and the removed host c. One that is not in the map is unreachable.
type site struct {
	*testing.T
	dir     string
	hosts   map[string]*recorder
	failing string
	done    []string
}

type recorder struct {
	State
	site    *site
	name    string
	refusal error
	options []string // of the last installation or rebalancing
}

func (h *recorder) Lock() error                      { return nil }
func (h *recorder) Examine(...string) (State, error) { return h.State, h.refusal }
func (h *recorder) Source() string                   { return h.name }
func (h *recorder) InstallPackage() error            { return h.Run(nil, "dpkg", "package") }
func (h *recorder) Close()                           {}

func (h *recorder) Record(a Action, pending bool) error {
	h.Pending = slices.DeleteFunc(slices.Clone(h.Pending), func(other Action) bool { return other == a })
	if pending {
		h.Pending = append(h.Pending, a)
	}
	return nil
}

// Run removes the visible reason for a step even if that fails, as the real commands do.
func (h *recorder) Run(_ io.Writer, args ...string) error {
	switch {
	case args[0] == "status":
		return nil
	case args[1] == "package":
		h.Package = ""
	case args[1] == "rebalance":
		h.options = args[3:]
	case args[1] == "install":
		h.options = args[3:]
		h.Report = host.Report{Installed: true, Masters: h.Masters}
	}
	line := h.name + " " + args[1]
	if line == h.site.failing {
		return errors.New("broken")
	}
	h.site.done = append(h.site.done, line)
	return nil
}

func newSite(t *testing.T) *site {
	s := &site{T: t, dir: filepath.Join(t.TempDir(), "shop"), hosts: map[string]*recorder{}}
	for _, args := range []string{"--hosts a,b,c --no-tls", "--hosts a,b,d --remove c"} {
		must(t, host.InitVirtual(append([]string{"cluster", s.dir}, strings.Fields(args)...), "/", io.Discard))
	}
	for _, name := range []string{"a", "b", "c", "d"} {
		s.hosts[name] = &recorder{site: s, name: name, State: State{Report: host.Report{Installed: true}}}
	}
	return s
}

func (s *site) apply(o Options, typed string) error {
	connect := func(_ *host.Inventory, name string) (Host, error) {
		if s.hosts[name] == nil {
			return nil, ErrUnreachable
		}
		return s.hosts[name], nil
	}
	o.Dir = s.dir
	return Run(o, connect, bufio.NewReader(strings.NewReader(typed)), s.Output())
}

func (s *site) wantDone(steps string) {
	s.Helper()
	if have := strings.Join(s.done, ", "); have != steps {
		s.Fatalf("have %q\nwant %q", have, steps)
	}
}

func TestRunContinuesAfterAFailureOfAnyStep(t *testing.T) {
	const steps = "d install, a package, a install, b package, b install, b restart, a restart, a rebalance, a spread"
	for _, failing := range []string{"a install", "b install", "b restart", "a restart", "a rebalance"} {
		s := newSite(t)
		a, b, d := s.hosts["a"], s.hosts["b"], s.hosts["d"]
		a.Package, a.Masters, b.Package, b.AddsShards = "2", 1, "2", true
		d.Report = host.Report{Start: []string{"a unit"}}

		s.failing = failing
		wantError(t, s.apply(Options{}, "yes\n"), "broken")
		before, _, _ := strings.Cut(steps, failing)
		s.wantDone(strings.TrimSuffix(before, ", "))
		s.failing = ""
		must(t, s.apply(Options{Yes: true}, ""))
		must(t, s.apply(Options{}, "")) // it has nothing to ask
		s.wantDone(steps)
	}
}

func TestSlotsWaitForTheReplicasOfANewShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		a := s.hosts["a"]
		a.Pending, a.UnreadyShard = []Action{rebalance}, "the new shard of d has no replica"
		wantError(t, s.apply(Options{Yes: true}, ""), "add --force a")
		s.wantDone("")
		must(t, s.apply(Options{Yes: true, Force: []string{"a"}}, ""))
		s.wantDone("a rebalance, a spread")
		if !slices.Contains(a.options, "--force") {
			t.Errorf("kvorum cluster rebalance has got %q", a.options)
		}
	})
}

func TestNothingChangesBeforeAllAgree(t *testing.T) {
	s := newSite(t)
	s.hosts["a"].Files, s.hosts["a"].Leaving = []string{"host.json"}, []string{"c"}
	must(t, s.apply(Options{DryRun: true, Yes: true}, ""))
	wantError(t, s.apply(Options{}, "no\n"), "Nothing was changed")
	wantError(t, s.apply(Options{}, ""), "--yes")
	wantError(t, s.apply(Options{Yes: true, Skip: []string{"e"}}, ""), "no host")
	wantError(t, s.apply(Options{Yes: true, RestoreAt: "12:00"}, ""), "no restore is due")
	s.hosts["d"].refusal = errors.New("a stale copy")
	wantError(t, s.apply(Options{Yes: true}, ""), "d: a stale copy")
	delete(s.hosts, "d")
	wantError(t, s.apply(Options{Yes: true}, ""), "d is unreachable")
	s.wantDone("")

	must(t, s.apply(Options{Yes: true, Skip: []string{"d"}}, ""))
	s.wantDone("a install, c install")
}

func TestNoEmptyDeploymentBeginsBesideABackup(t *testing.T) {
	for _, c := range []struct {
		name    string
		a       host.Report
		options Options
		refused bool
	}{
		{name: "a forgotten --lost-site", refused: true},
		{name: "forced", options: Options{Force: []string{"d"}}},
		{name: "a replaced host", a: host.Report{Installed: true}},
		{name: "a run that has installed only some hosts", a: host.Report{Installed: true, Unformed: true}, refused: true},
		{name: "a skipped host", options: Options{Skip: []string{"a"}}},
		{name: "purged hosts", a: host.Report{HasData: true}},
		{name: "a lost site", a: host.Report{Restore: true}},
	} {
		s := newSite(t)
		s.hosts["a"].Report, s.hosts["b"].Report, s.hosts["d"].Report = c.a, host.Report{}, host.Report{HasBackup: true}
		err := s.apply(c.options, "yes\n")
		if (err != nil) != c.refused || (len(s.done) == 0) != c.refused || c.refused && !strings.Contains(err.Error(), "--lost-site") {
			t.Errorf("%s: %v, after the steps %q", c.name, err, s.done)
		}
	}
}
