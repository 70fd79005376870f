package host

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestInitChangesTheHosts(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	for _, step := range []struct{ args, says, shape string }{
		{"--async --no-tls --hosts=localhost, b, c", "cannot reach localhost", "3: localhost2 b2 c2"},
		{"--hosts a,b,c", "add --remove localhost. If no host is installed yet, delete", "3: localhost2 b2 c2"},
		{"--hosts a,b,c --remove localhost", "localhost leaves", "3: b2 c2 a2"},
		{"--hosts a,b,c --remove localhost", "No host's files have changed", "3: b2 c2 a2"},
		{"--remove a", "at least 3", "3: b2 c2 a2"},
		{"--remove z", "no host z", "3: b2 c2 a2"},
		{"--hosts a,b,c --remove a", "in both", "3: b2 c2 a2"},
		{"--hosts x,y,z --remove a,b,c", "Keep one", "3: b2 c2 a2"},
		{"--hosts a,b,c,d", "d joins", "4: b2 c2 a2 d2"},
		{"--sync", "b runs 3 nodes instead of 2", "4: b3 c3 a3 d3"},
		{"--remove c", "3 of the 4 shards remain", "3: b3 a3 d3"},
		{"--hosts a,b,c,d,e --zones x,x,y,y,z", "c joins", "5: b3 a3 d3 c3 e3"},
		{"--remove a", "e runs 4 nodes", "5: b5 d3 c3 e4"},
	} {
		var out strings.Builder
		initWith(nil, append([]string{"cluster", dir}, strings.Fields(step.args)...), "", &out, &out)
		m, err := readManifest(directory{path: dir + "/b"})
		must(t, err)
		shape := fmt.Sprint(m.Shards, ":")
		for _, host := range m.Hosts {
			shape += fmt.Sprint(" ", host.Name, host.Nodes)
		}
		if shape != step.shape || !strings.Contains(out.String(), step.says) {
			t.Fatalf("%v: have %s, and:\n%s", step, shape, &out)
		}
	}
}

func TestMistypedNewHostIsNoReasonToDeleteTheDirectory(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	var out strings.Builder
	for _, hosts := range []string{"a,b,c", "a,b,c,dd", "a,b,c,d"} {
		out.Reset()
		initWith(nil, []string{"cluster", dir, "--no-tls", "--hosts", hosts}, "", &out, &out)
	}
	if says := out.String(); !strings.Contains(says, "add --remove dd") || strings.Contains(says, "delete") {
		t.Errorf("init says: %s", says)
	}
}

func TestStepsOfARotationKeepTheirOrder(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	runInit(t, dir, "sentinel --hosts a,b,c", "")
	before := contents(t, dir)
	for _, step := range [][2]string{
		{"now", "must be"}, {"issue", "no rotation"}, {"trust", ""}, {"trust", ""}, {"finish", "issue first"},
		{"issue", ""}, {"trust", ""}, {"issue", ""}, {"finish", ""}, {"finish", "no rotation"},
	} {
		runInit(t, dir, "sentinel --rotate-ca "+step[0], step[1])
	}
	runInit(t, dir, "sentinel --renew", "")
	for path, content := range contents(t, dir) {
		if strings.Contains(content, before[authorityCert]) || strings.Contains(content, before[authorityKey]) {
			t.Errorf("%s has the old CA", path)
		}
	}
}
