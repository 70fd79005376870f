package host

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// evolve takes steps in a directory: options of init, or "OLD => NEW" for an edit of its project and an init without options.
func evolve(t *testing.T, dir, steps string) {
	t.Helper()
	for step := range strings.SplitSeq(steps, ";") {
		d := directory{path: dir}
		if old, edited, isEdit := strings.Cut(step, " => "); isEdit {
			must(t, d.copyTo(d, []file{{Name: projectFile}}, old, edited))
			runInit(t, dir, "sentinel", "")
		} else if step == "forget" {
			must(t, os.Remove(filepath.Join(dir, historyFile)))
		} else if step != "" {
			runInit(t, dir, "sentinel "+step, "")
		}
	}
}

func TestOnlyUnintendedRevertsAreRefused(t *testing.T) {
	t.Parallel()
	const raise, lowered = "--maxmemory 200mb", "maxmemory would go from 200mb back to 20mb"
	for name, c := range map[string]struct{ both, installed, next, refusal string }{
		"renewal":              {"", raise, "--renew", lowered},
		"untouched copy":       {"", raise, "", lowered},
		"overruled command":    {"--maxmemory 30mb", raise, "", "back to 30mb"},
		"another change":       {"", raise, "--sync", lowered},
		"older release":        {"--sync;forget", raise, "--renew", lowered},
		"edited project":       {"", "20mb => 200mb", "--renew", lowered},
		"password":             {"", `"app": " => "app": "secret`, "--renew", "the password of app"},
		"added host":           {"", "--hosts a,b,c,d", raise, "hosts: d would no longer be listed\nNothing"},
		"replaced host":        {"", "--hosts a,b,d --remove c", "--renew", "hosts: c would be listed again"},
		"zones":                {"", "--hosts a,b,c --zones x,y,z", "--hosts a,b,c", "hosts a zone would go from x"},
		"sync":                 {"", "--sync", "--hosts a,b,c --maxmemory 20mb", "sync would go from true"},
		"descendant":           {raise, "", "--maxmemory 20mb;--renew", ""},
		"certificates":         {"", "--renew --cert-names db.test", "", ""},
		"fresh copy, same":     {"", raise, raise, ""},
		"fresh copy, back":     {"", raise, "--maxmemory=20mb", ""},
		"fresh copy, hosts":    {"", "--hosts a,b,d --remove c", "--hosts a,b,c", ""},
		"fresh copy, third":    {"", raise, "--maxmemory 50mb;--renew", ""},
		"changed and restored": {"", raise + ";--maxmemory 20mb", "--renew", ""},
		"unrelated":            {"--sync", raise, "forget;--renew", ""},
	} {
		t.Run(name, func(t *testing.T) {
			current, other := filepath.Join(t.TempDir(), "shop"), filepath.Join(t.TempDir(), "shop")
			evolve(t, current, "--async --hosts a,b,c --maxmemory 20mb;"+c.both)
			must(t, os.CopyFS(other, os.DirFS(current)))
			evolve(t, current, c.installed)
			evolve(t, other, c.next)

			s, source := &session{machine: machine{root: root(t.TempDir())}}, directory{path: other + "/a"}
			must(t, os.CopyFS(s.etc(""), os.DirFS(current+"/a")))
			if strings.Contains(contents(t, current)["a/"+hostFile], "secret") {
				t.Error("the manifest has a password")
			}
			_, _, err := s.readSource(source)
			must(t, err)
			err = s.checkRevision(source)
			if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("have %v, want %q", err, c.refusal)
			}
			s.revert = true
			must(t, s.checkRevision(source))
		})
	}
}

// releasedCopy returns a copy of a directory that a released init has written.
func releasedCopy(t *testing.T, sample string) string {
	dir := filepath.Join(t.TempDir(), "shop")
	must(t, os.CopyFS(dir, os.DirFS(sample)))
	return dir
}

func revisionsIn(t *testing.T, dir string) string {
	text, err := directory{path: dir}.read(historyFile)
	must(t, err)
	return text
}

func TestInitKeepsTheRevisionsOfEveryRelease(t *testing.T) {
	t.Parallel()
	histories, err := filepath.Glob("../../test/upgrade/testdata/*/init/*/" + historyFile)
	if len(histories) == 0 {
		t.Fatalf("there are no samples: %v", err)
	}
	for _, path := range histories {
		sample := filepath.Dir(path)
		dir := releasedCopy(t, sample)
		kind, _, _ := strings.Cut(filepath.Base(sample), "-")
		initOutput(t, dir, kind)
		if have := revisionsIn(t, dir); have != revisionsIn(t, sample) {
			t.Errorf("init has changed the revisions of %s:\n%s", sample, have)
		}
	}
}

// The hosts have the second revision from the release. The operator has a copy of the first one, and this version.
func TestReleasedRevisionsTellAnOutdatedCopy(t *testing.T) {
	t.Parallel()
	const first = "../../test/upgrade/testdata/0be6aa73/init/sentinel-witness"
	const second = first + "-changed"
	check := func(dir, host string) error {
		s, source := &session{machine: machine{root: root(t.TempDir())}}, directory{path: filepath.Join(dir, host)}
		must(t, os.CopyFS(s.etc(""), os.DirFS(filepath.Join(second, host))))
		_, _, err := s.readSource(source)
		must(t, err)
		return s.checkRevision(source)
	}

	untouched, regenerated, repeated := releasedCopy(t, first), releasedCopy(t, first), releasedCopy(t, first)
	initOutput(t, regenerated, "sentinel")
	initOutput(t, repeated, "sentinel --maxmemory 200mb")
	if have := revisionsIn(t, repeated); have != revisionsIn(t, second) {
		t.Errorf("the same command makes other revisions than in the release:\n%s", have)
	}
	for _, host := range []string{"127.0.9.1", "127.0.9.3"} { // a data host and the witness
		for _, outdated := range []string{untouched, regenerated} {
			if err := check(outdated, host); err == nil || !strings.Contains(err.Error(), "maxmemory would go from 200mb back to 100mb") {
				t.Errorf("%s: %v", host, err)
			}
		}
		must(t, check(repeated, host))
	}
}

func TestEachFieldOfAProjectHasItsOptions(t *testing.T) {
	var all invocation
	for _, group := range initGroups() {
		for _, row := range group.Rows {
			all.Options = append(all.Options, row.Names...)
		}
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[project]()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		options, hasRow := namingOptions[name]
		hasNoOption := hasRow && options == nil
		if field.IsExported() && !hasNoOption && !all.names(name) {
			t.Errorf("no option of init states %s: give %q a row in namingOptions", field.Name, name)
		}
	}
}

func TestErrorInTheProjectNamesItsLine(t *testing.T) {
	dir := directory{path: t.TempDir()}
	for content, line := range map[string]string{
		"":                                           "line 1:",
		"{\n\"name\": \"shop\n}":                     "line 2:",
		"{\r\n\"port\": 1,\r\n}\r\n":                 "line 3:",
		"{\n\n\n\"port\": \"6379\"\n\n\n}\n":         "line 4:",
		"{\"hosts\": [{},\n{\"witnes\": true}]}":     `line 2: "witnes" should probably be "witness"`,
		"{\"defaults\": [\"later\",\n\"aof-onyl\"]}": `line 2: "aof-onyl" should probably be "aof-only"`,
		"{\n\"comment\": 1,\n\"synch\": true}":       `line 3: "synch" should probably be "sync"`,
	} {
		_, err := dir.write(file{projectFile, content})
		must(t, err)
		runInit(t, dir.path, "cluster", line)
	}
}

func TestEditOfAFixedSettingGetsAWarning(t *testing.T) {
	dir := directory{path: filepath.Join(t.TempDir(), "shop")}
	runInit(t, dir.path, "sentinel --hosts a,b,c --maxmemory 20mb", "")
	for _, c := range []struct{ old, edited, warning string }{
		{`"port": 6379`, `"port": 7000`, `"port" in deployment.json has changed from 6379 to 7000`},
		{`"tls": true`, `"tls": false`, `"tls" in deployment.json has changed from true to false`},
		{"20mb", "30mb", ""},
	} {
		must(t, dir.copyTo(dir, []file{{Name: projectFile}}, c.old, c.edited))
		var out strings.Builder
		status := initWith(nil, []string{"sentinel", dir.path}, "", &out, &out)
		if status != 0 || !strings.Contains(out.String(), c.warning) || strings.Contains(out.String(), "has changed from") != (c.warning != "") {
			t.Errorf("%s: status %d, want %q in:\n%s", c.edited, status, c.warning, &out)
		}
	}
}

func TestCommandsOnOneMachineExcludeEachOther(t *testing.T) {
	v := Virtual{Root: t.TempDir()}
	wantRefusal := func(reason string) {
		if err := v.Run([]string{"restart", "--force"}, t.Output()); err == nil || !strings.Contains(err.Error(), reason) {
			t.Fatalf("have %v, want %q", err, reason)
		}
	}
	unlock, err := machine{root: root(v.Root)}.lock()
	must(t, err)
	wantRefusal("another kvorum host command")
	unlock()
	wantRefusal("has not run")
	wantRefusal("has not run")
}
