package apply

import (
	"io"
	"testing"

	"kvorum/programs/host"
)

func TestARefusalStopsThePlanUntilItIsOverridden(t *testing.T) {
	for _, override := range []Options{{Ignore: []host.Check{host.CheckRepository}}, {Force: []string{"a", "b"}}} {
		s := newSite(t)
		for _, name := range []string{"a", "b", "d"} { // d has no step
			s.hosts[name].Refusals = []host.Refusal{{Check: host.CheckRepository, Reason: "a wrong key"}}
		}
		s.hosts["a"].Files, s.hosts["b"].Files = []string{"backup.env"}, []string{"backup.env"}
		for _, o := range []Options{{DryRun: true}, {Yes: true}, {Yes: true, Force: []string{"a"}}} {
			wantError(t, s.apply(o, ""), "a, b: a wrong key\nTo go on all the same, add --ignore repository\nNothing was changed")
		}
		s.wantDone("")
		must(t, s.apply(override, "yes\n"))
		s.wantDone("a install, b install")
	}
}

func TestAnUnknownCheckYieldsOnlyToForce(t *testing.T) {
	s := newSite(t)
	s.hosts["a"].Files, s.hosts["a"].Refusals = []string{"host.json"}, []host.Refusal{{Check: "future", Reason: "of a newer version"}}
	wantError(t, s.apply(Options{Yes: true}, ""), "add --force a")
	wantError(t, runOverSSH([]string{s.dir, "--ignore", "repository,future"}, nil, io.Discard), "takes repository")
}

func TestWrongClocksStopOnlyAPlanThatRestarts(t *testing.T) {
	s := newSite(t)
	a, skew := s.hosts["a"], []host.Refusal{{Check: host.CheckClocks, Reason: "a wrong clock", OnlyRestart: true}}
	a.Files, a.Restart, a.Refusals = []string{"host.json"}, []string{"a unit"}, skew
	wantError(t, s.apply(Options{Yes: true}, ""), "a: a wrong clock\nTo go on all the same, add --force a")
	s.wantDone("")
	a.Restart = nil
	must(t, s.apply(Options{Yes: true}, ""))
	s.wantDone("a install")
}
