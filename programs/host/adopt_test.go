package host

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/programs/safety"
)

func initOutput(t *testing.T, dir, args string) string {
	t.Helper()
	var out strings.Builder
	if initWith(nil, append(strings.Fields(args), dir), "", &out, &out) != 0 {
		t.Fatal(&out)
	}
	return out.String()
}

// settingsOfHosts returns the directives of all servers, Sentinels and backups in a directory of init, except for the permissions.
func settingsOfHosts(t *testing.T, dir string) (lines string) {
	for _, pattern := range []string{"*.conf", backupFile} {
		paths, err := filepath.Glob(filepath.Join(dir, "*", pattern))
		must(t, err)
		for _, path := range paths {
			content, err := os.ReadFile(path)
			must(t, err)
			for line := range strings.Lines(string(content)) {
				if directiveOf(line) != "" && !strings.HasPrefix(line, "user ") {
					lines += line
				}
			}
		}
	}
	return lines
}

// Besides a new deployment of each kind, the samples have cluster-sites, with --standby-hosts, and cluster-changed, after the
// replacement of a host with --remove and a later --sync. From 0be6aa73 on they have sentinel-witness, with --sync, --data-dir, --backup
// and --decline; 0be6aa73 also has it after --maxmemory 200mb. From 00a9dc12 on, --backup-host has moved the backup of cluster-sites to the
// standby site.
func TestInitKeepsTheSettingsOfEveryRelease(t *testing.T) {
	samples, err := filepath.Glob("../../test/upgrade/testdata/*/init/*")
	if len(samples) == 0 {
		t.Fatalf("there are no samples: %v", err)
	}
	for _, sample := range samples {
		dir := releasedCopy(t, sample)
		kind, _, _ := strings.Cut(filepath.Base(sample), "-")
		initOutput(t, dir, kind)
		if settings := settingsOfHosts(t, dir); settings != settingsOfHosts(t, sample) {
			t.Errorf("init has changed the settings of %s:\n%s", sample, settings)
		}
	}
}

func TestReleasedDeploymentGetsNewerDefaultsOnlyOnRequest(t *testing.T) {
	for _, kind := range []string{"cluster", "sentinel"} {
		dir := releasedCopy(t, "../../test/upgrade/testdata/377293a5/init/"+kind)
		listed := initOutput(t, dir, kind)
		for _, name := range laterDefaults {
			applies := kind == "sentinel" || name != "min-replicas-to-write"
			applies = applies && name != restartWait // the samples lack --sync
			if name == spreadSooner {
				applies = kind == "cluster"
			}
			if strings.Contains(listed, string(name)+":") != applies {
				t.Errorf("%s: the listing is wrong about %s:\n%s", kind, name, listed)
			}
		}

		initOutput(t, dir, kind+" --adopt-defaults")
		shares := map[string]string{"cluster": "servers-per-host 2", "sentinel": "io-threads 1"}[kind]
		for _, want := range []string{shares, "repl-lag-target 10", "repl-backlog-disk-size 2gb", `save ""`, "--metrics 127.0.9.1:9120"} {
			if !strings.Contains(settingsOfHosts(t, dir), want+"\n") || !strings.Contains(listed, want) {
				t.Errorf("%s: %q is not listed, or not adopted", kind, want)
			}
		}
		if again := initOutput(t, dir, kind); strings.Contains(again, "--adopt-defaults") || !strings.Contains(again, "No host's files have changed") {
			t.Error(again)
		}
	}
}

func TestSynchronousDeploymentAdoptsTheRestartWaitWithItsPrice(t *testing.T) {
	dir := releasedCopy(t, "../../test/upgrade/testdata/8f7cb1e0/init/cluster-changed")
	out := initOutput(t, dir, "cluster --adopt-defaults")
	if !strings.Contains(out, safety.RestartWaitPrice) || !strings.Contains(settingsOfHosts(t, dir), "min-sync-restart-wait 30\n") {
		t.Error(out)
	}
}

func TestManualExplainsEachLaterDefault(t *testing.T) {
	page, err := os.ReadFile("../../docs/ops/production.md")
	must(t, err)
	for _, name := range laterDefaults {
		if !strings.Contains(string(page), "\n| `"+string(name)+"` |") {
			t.Errorf("the table of newer defaults lacks %s", name)
		}
	}
}

func TestInitSaysWhatFollowsWithoutMaxMemory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	if out := initOutput(t, dir, "cluster --hosts a,b,c --sync --no-tls"); !strings.Contains(out, "(3 per host): choose at most 25%") {
		t.Error(out)
	}
	if out := initOutput(t, dir, "cluster --maxmemory 1gb"); strings.Contains(out, "Without --maxmemory") {
		t.Error(out)
	}
}

func TestPrometheusTargets(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	initOutput(t, dir, "sentinel --hosts a,b,fd00::1 --no-tls")
	files := contents(t, dir)
	var groups []targetGroup
	must(t, json.Unmarshal([]byte(files[targetsFile]), &groups))
	for i, want := range [][]any{{9121, "server"}, {9122, "sentinel"}, {9123, "proxy"}, {9120, "backup"}} {
		if fmt.Sprint(groups[i]) != fmt.Sprintf("{[a:%d b:%[1]d [fd00::1]:%[1]d] map[kvorum_program:%s]}", want...) {
			t.Error(groups[i])
		}
	}
	if !strings.HasSuffix(files["a/"+backupFile], " --metrics :9120\n") {
		t.Error(files["a/"+backupFile])
	}
}

func TestWaitLastsAsLongAsTheProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := untilStalled(defaultTimeout, func() bool { return time.Since(began) <= time.Hour })
		defer cancel()
		<-ctx.Done()
		if took := time.Since(began); took != time.Hour+defaultTimeout {
			t.Error(took)
		}
	})
}

func TestDeclinedDefaultStaysOutUntilItIsNamed(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	for _, step := range []struct {
		args string
		want bool
	}{
		{"--hosts a,b,c --no-tls --decline monitor-user,aof-only", false},
		{"", false},
		{"--adopt-defaults", false},
		{"--adopt monitor-user", true},
		{"--adopt-defaults --decline monitor-user", false},
	} {
		out, files := initOutput(t, dir, "sentinel "+step.args), contents(t, dir)
		hasUser, hasFile := strings.Contains(files["a/shop-sentinel.conf"], "user monitor on"), files[monitorConnectionFile] != ""
		if hasUser != step.want || hasFile != step.want {
			t.Errorf("%s: user %v, connection file %v", step.args, hasUser, hasFile)
		}
		if strings.Contains(out, "would also get") || strings.Contains(settingsOfHosts(t, dir), `save ""`) {
			t.Errorf("%s: aof-only is offered or adopted:\n%s", step.args, out)
		}
	}
}
