package up

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvorum/base/usage"
)

// chosen returns the deployment that a command line starts in a directory with a state file; "" stands for a new directory.
func chosen(t *testing.T, state, line string) (*deployment, error) {
	t.Helper()
	dir := t.TempDir()
	if state != "" {
		if err := os.WriteFile(filepath.Join(dir, stateFile), []byte(state), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r, err := parse(strings.Fields(line))
	if err != nil {
		t.Fatal(err)
	}
	return r.choose(dir)
}

func TestOnlyNewDeploymentsGetTheDefaults(t *testing.T) {
	const ( // as 0.5.0 has written them
		small   = `{"kind":"cluster","masters":3,"replicas":1,"port":6379}`
		large   = `{"kind":"cluster","masters":40,"replicas":1,"port":6379}`
		watched = `{"kind":"sentinel","masters":1,"replicas":2,"port":6379}`
		witness = `{"kind":"sentinel","masters":1,"replicas":1,"port":6379,"witness":true}`
	)
	for _, c := range []struct {
		state, line string
		sync        bool
		replicas    int
	}{
		{"", "", true, 2}, {"", "proxy", true, 2}, {"", "replication", true, 2}, {"", "sentinel --replicas 3", true, 3},
		{"", "sentinel --witness", true, 1}, {"", "sentinel --witness --replicas 1", true, 1}, {"", "cluster --sync", true, 2},
		{"", "single", false, 0}, {"", "cluster --replicas 0", false, 0}, {"", "sentinel --replicas 1", false, 1},
		{"", "cluster --async", false, 1}, {"", "cluster --sync=false", false, 1}, {"", "sentinel --async", false, 2},
		{small, "cluster --masters 3 --port 6379", false, 1}, {small, "cluster --replicas 1", false, 1}, {small, "--async", false, 1},
		{large, "cluster --masters 40", false, 1}, {watched, "sentinel --replicas 2", false, 2}, {witness, "sentinel --witness", false, 1},
	} {
		if d, err := chosen(t, c.state, c.line); err != nil || d.Sync != c.sync || d.Replicas != c.replicas {
			t.Errorf("up %s in %q: %+v, %v", c.line, c.state, d, err)
		}
	}
	if _, err := chosen(t, watched, "sentinel --sync"); err == nil {
		t.Error("--sync starts an asynchronous deployment")
	}
}

// Without the setting, a group stays down after one member was stopped and another has crashed.
func TestSynchronousServersLimitTheRestartWait(t *testing.T) {
	d, err := chosen(t, "", "sentinel")
	if err != nil {
		t.Fatal(err)
	}
	if lines := d.serverConfig(&d.nodes()[0]); !slices.Contains(lines, "min-sync-restart-wait 30") {
		t.Error(lines)
	}
}

func TestSpellingsOfOptions(t *testing.T) {
	for usual, others := range map[string][]string{
		"single --port 7000":           {"single -port 7000", "--port=7000 single", "-port=7000 single", "single --port 0x1b58", "single --port 1 --port +7000"},
		"sentinel --tls --detach":      {"-tls sentinel -detach", "sentinel --tls=true -detach=1"},
		"cluster":                      {"cluster --tls=false --detach=0", "cluster --"},
		"cluster --async":              {"cluster --sync=false", "cluster -sync=f -async"},
		"single --dir=-a=b":            {"single -dir -a=b"},
		"down --dir=help":              {"--dir help down"},
		"--forget maxmemory,save":      {"-forget maxmemory --forget=save"},
		"single -- --maxmemory 1gb -x": {"single -- --maxmemory=1gb -x"},
	} {
		for _, line := range others {
			want, errUsual := parse(strings.Fields(usual))
			have, err := parse(strings.Fields(line))
			if err != nil || errUsual != nil {
				t.Fatalf("%s: %v, %v", line, err, errUsual)
			}
			have.given, have.async = want.given, want.async // the deployment shows their effects
			if !reflect.DeepEqual(have, want) {
				t.Errorf("%s is %+v, but %s is %+v", line, have, usual, want)
			}
		}
	}
	for _, line := range []string{"-h", "--h", "-help", "--help", "help", "single --port 1 -h"} {
		if _, err := parse(strings.Fields(line)); err != usage.Shown("--help") {
			t.Errorf("%s: %v", line, err)
		}
	}
	for _, line := range []string{"--port", "--tls=", "--tls=perhaps", "-", "--requirepass=secret"} {
		if _, err := parse(strings.Fields(line)); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", line, err)
		}
	}
}
