package host

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvorum/programs/safety"
)

func TestNewDeploymentIsSynchronousUnlessDeclined(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args    string
		servers int // that have min-sync-replicas
		says    string
	}{
		{"sentinel --hosts a,b,c", 3, "with synchronous"},
		{"sentinel --hosts a,b --witness c", 2, "c:6380"},
		{"cluster --hosts a,b,c", 9, "9 servers instead of the 6"},
		{"cluster --hosts a,b,c --standby-hosts x,y,z", 18, "18 servers instead of the 12"},
		{"sentinel --hosts a,b,c --async", 0, safety.AsyncPrice},
		{"sentinel --hosts a,b --witness c --async", 0, safety.AsyncPrice},
		{"cluster --hosts a,b,c --async", 0, safety.AsyncPrice},
	} {
		dir := filepath.Join(t.TempDir(), "shop")
		out := initOutput(t, dir, c.args+" --no-tls")
		settings := settingsOfHosts(t, dir)
		if strings.Count(settings, "min-sync-replicas 1\n") != c.servers || !strings.Contains(out, c.says) {
			t.Errorf("%s:\n%s%s", c.args, out, settings)
		}
		kind, _, _ := strings.Cut(c.args, " ")
		if again := initOutput(t, dir, kind); settingsOfHosts(t, dir) != settings || strings.Contains(again, safety.AsyncPrice) {
			t.Errorf("%s, repeated without options:\n%s", c.args, again)
		}
		if c.servers > 0 {
			runInit(t, dir, kind+" --async", "cannot turn off synchronous")
		}
	}
}

// lostDirectory is a directory of kvorum init, of which only a host's files and the passwords are known.
type lostDirectory struct {
	*testing.T
	path string
	project
	installed map[string]any // the hostFile
}

func lose(t *testing.T, path string) *lostDirectory {
	l := &lostDirectory{T: t, path: path}
	must(t, directory{path: path}.readJSON(projectFile, &l.project))
	must(t, directory{path: filepath.Join(path, l.Hosts[0].Name)}.readJSON(hostFile, &l.installed))
	return l
}

// rebuild runs init, and gives the new description the old passwords. It takes the named keys from the host; without any, all and only those.
func (l *lostDirectory) rebuild(options string, keys ...string) string {
	dir := directory{path: filepath.Join(l.TempDir(), "shop")}
	var hosts []string
	for _, m := range l.Hosts[:hostsMin] {
		hosts = append(hosts, m.Name)
	}
	initOutput(l.T, dir.path, string(l.Kind)+" --no-tls --hosts "+strings.Join(hosts, ",")+options)

	description := maps.Clone(l.installed)
	if len(keys) > 0 {
		must(l.T, dir.readJSON(projectFile, &description))
	}
	for _, key := range keys {
		description[key] = l.installed[key]
	}
	description["passwords"] = l.Passwords
	_, err := dir.write(jsonFile(projectFile, description))
	must(l.T, err)
	return dir.path
}

// offer returns the settings that the first host would get from a directory, or its refusal.
func (l *lostDirectory) offer(dir string) (settings []string, err error) {
	s := &session{machine: machine{root: root(l.TempDir())}}
	must(l.T, os.CopyFS(s.etc(""), os.DirFS(filepath.Join(l.path, l.Hosts[0].Name))))
	_, editable, err := s.readSource(directory{path: filepath.Join(dir, l.Hosts[0].Name)})
	must(l.T, err)
	for _, f := range editable {
		for line := range strings.Lines(f.Text) {
			if directiveOf(line) != "" && !strings.HasPrefix(line, "user ") {
				settings = append(settings, f.Name+": "+line)
			}
		}
	}
	return settings, s.checkOccupant()
}

func (l *lostDirectory) wantSameSettings(dir string) {
	l.Helper()
	want, _ := l.offer(l.path)
	if have, err := l.offer(dir); err != nil || !slices.Equal(have, want) {
		l.Errorf("%s has been rebuilt as %v, with the error %v", l.path, have, err)
	}
}

// The steps are those of "A lost directory" in docs/ops/production.md.
func TestRebuiltDirectoryKeepsTheSettingsOfEveryRelease(t *testing.T) {
	t.Parallel()
	samples, err := filepath.Glob("../../test/upgrade/testdata/*/init/*")
	if len(samples) == 0 {
		t.Fatalf("there are no samples: %v", err)
	}
	for _, sample := range samples {
		l := lose(t, sample)
		dir := l.rebuild("")
		initOutput(t, dir, string(l.Kind))
		l.wantSameSettings(dir)
	}
}

// The first step generates three nodes for each host, with other passwords. A later --sync needs the third one's name again.
func TestRebuiltDirectoryHasNoFilesOfOtherNodes(t *testing.T) {
	t.Parallel()
	original := filepath.Join(t.TempDir(), "shop")
	initOutput(t, original, "cluster --no-tls --hosts a,b,c --async")
	l := lose(t, original)
	dir := l.rebuild("")
	const third = "shop-6381.conf"
	must(t, directory{path: filepath.Join(dir, "b")}.set(third, "timeout", "timeout 77\n"))

	out := initOutput(t, dir, "cluster")
	left, err := filepath.Glob(filepath.Join(dir, "*", third+"*"))
	must(t, err)
	if edited := filepath.Join(dir, "b", third+".unused"); !slices.Equal(left, []string{edited}) || !strings.Contains(out, edited) {
		t.Errorf("%v are left:\n%s", left, out)
	}

	initOutput(t, dir, "cluster --sync")
	added, err := directory{path: filepath.Join(dir, "a")}.read(third)
	if err != nil || !strings.Contains(added, l.Passwords.Replication) {
		t.Errorf("the added node lacks the deployment's password, error %v:\n%s", err, added)
	}
}

func TestDirectoryRebuiltWithoutItsModeConvertsNothing(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"cluster", "sentinel"} {
		for mode, other := range map[string]string{" --async": " --sync", " --sync": " --async"} {
			original := filepath.Join(t.TempDir(), "shop")
			initOutput(t, original, kind+" --no-tls --hosts a,b,c"+mode)
			l := lose(t, original)

			dir := l.rebuild("", "id", "hosts", "shards")
			runInit(t, dir, kind, "otherwise --async")
			initOutput(t, dir, kind+mode)
			initOutput(t, dir, kind)
			l.wantSameSettings(dir)

			dir = l.rebuild(other, "id", "hosts", "shards")
			initOutput(t, dir, kind)
			if _, err := l.offer(dir); err == nil || !strings.Contains(err.Error(), `Set "sync"`) {
				t.Errorf("%s%s, rebuilt with%s: %v", kind, mode, other, err)
			}
		}
	}
}
