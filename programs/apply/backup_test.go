package apply

import (
	"io"
	"slices"
	"strings"
	"testing"

	"kvorum/programs/host"
)

// newBackedUpSite has its backup on d.
func newBackedUpSite(t *testing.T) *site {
	s := newSite(t)
	must(t, host.InitVirtual([]string{"cluster", s.dir, "--backup", "/srv/backup"}, "/", io.Discard))
	return s
}

func TestWhatAnUnreadableRepositoryPrevents(t *testing.T) {
	running, files := host.Report{Installed: true}, []string{"backup.env"}
	outage, rejection := &host.RepositoryFailure{Outage: true, IsNew: true}, &host.RepositoryFailure{IsNew: true}
	for _, c := range []struct {
		name      string
		others, d host.Report
		refusal   string
	}{
		{"empty hosts", host.Report{}, host.Report{Repository: outage}, "--lost-site"},
		{"a lost site", host.Report{}, host.Report{Restore: true, Repository: outage}, "restore would fail"},
		{"a wrong endpoint", running, host.Report{Installed: true, Files: files, StopsBackup: true, Repository: outage}, "running backup"},
		{"a new host without the CA", running, host.Report{Repository: rejection}, "store nothing"},
		{"a replacement in an outage", running, host.Report{Repository: outage}, ""},
		{"a backup that was broken before", running, host.Report{Installed: true, Files: files, Repository: &host.RepositoryFailure{}}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newBackedUpSite(t)
			s.hosts["a"].Report, s.hosts["b"].Report, s.hosts["d"].Report = c.others, c.others, c.d
			o := Options{Yes: true}
			if c.refusal != "" {
				wantError(t, s.apply(o, ""), c.refusal)
				wantError(t, s.apply(Options{DryRun: true}, ""), "--ignore repository")
				s.wantDone("")
				o.Ignore = []host.Check{host.CheckRepository}
			}
			must(t, s.apply(o, ""))
			if !slices.Contains(s.done, "d install") {
				t.Errorf("the steps were %q", s.done)
			}
		})
	}
}

func TestABackupYieldsOnlyToAHostThatCanRunIt(t *testing.T) {
	for _, c := range []struct {
		name    string
		skip    []string
		failure *host.RepositoryFailure
		want    string
	}{
		{"a move", nil, nil, ""},
		{"a skipped host", []string{"d"}, nil, "--keep-backup"},
		{"an outage", nil, &host.RepositoryFailure{Outage: true, IsNew: true}, "--keep-backup"},
	} {
		s := newBackedUpSite(t)
		a := s.hosts["a"]
		a.Files, a.StopsBackup, s.hosts["d"].Repository = []string{"host.json"}, true, c.failure
		must(t, s.apply(Options{Yes: true, Skip: c.skip}, ""))
		s.wantDone("a install")
		if have := strings.Join(a.options, " "); have != c.want {
			t.Errorf("%s: the options are %q", c.name, have)
		}
	}
}

func TestSkippingTheBackupsHostDoesNotHideAnEmptyStart(t *testing.T) {
	s := newBackedUpSite(t)
	s.hosts["a"].Report, s.hosts["b"].Report = host.Report{Unfinished: host.FormDeployment}, host.Report{Unfinished: host.FormDeployment}
	o := Options{Yes: true, Skip: []string{"d"}}
	wantError(t, s.apply(o, ""), "--lost-site")
	s.wantDone("")
	o.Ignore = []host.Check{host.CheckRepository}
	must(t, s.apply(o, ""))
}
