package host

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestInitRefusesAMisplacedWitness(t *testing.T) {
	t.Parallel()
	for args, refusal := range map[string]string{
		"cluster --hosts a,b --witness c":              "Use kvorum init sentinel",
		"sentinel --hosts a --witness c":               "exactly two",
		"sentinel --hosts a,b,d --witness c":           "exactly two",
		"sentinel --hosts a,b --witness b":             "host of its own",
		"sentinel --hosts a,b --witness c,d":           "one host",
		"sentinel --hosts a,b --witness c --zones x,y": "one for --witness",
	} {
		runInit(t, filepath.Join(t.TempDir(), "shop"), args, refusal)
	}
}

func TestInitChangesADeploymentWithAWitness(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	for _, step := range []struct{ args, says, shape string }{
		{"--async --no-tls --hosts a,b --witness c --zones x,y,z", "--sync prevents that", "a:x3 b:y3 c:z1"},
		{"--hosts d,b,c --remove a", "lists the witness c", "a:x3 b:y3 c:z1"},
		{"--hosts d,b --remove a", "a leaves", "b:y3 d:x3 c:z1"},
		{"--sync", "c:6380", "b:y3 d:x3 c:z2"},
		{"--witness e", "add --remove c", "b:y3 d:x3 c:z2"},
		{"--witness d --remove c", "cannot become", "b:y3 d:x3 c:z2"},
		{"--hosts f,g --remove b,d", "one host at a time", "b:y3 d:x3 c:z2"},
		{"--hosts b,d,f", "exactly two", "b:y3 d:x3 c:z2"},
		{"--witness e --remove c", "e joins", "b:y3 d:x3 e:z2"},
		{"--hosts b,d,e", "e becomes a data host", "b:y3 d:x3 e:z3"},
		{"--hosts b,e --witness d", "cannot give it a witness", "b:y3 d:x3 e:z3"},
		{"--hosts b,d --witness e", "e:6380", "b:y3 d:x3 e:z2"},
	} {
		var out strings.Builder
		initWith(nil, append([]string{"sentinel", dir}, strings.Fields(step.args)...), "", &out, &out)
		m, err := readManifest(directory{path: dir + "/b"})
		must(t, err)
		var shape []string
		for _, host := range m.Hosts {
			shape = append(shape, fmt.Sprint(host.Name, ":", host.Zone, len(m.services(host))))
		}
		if strings.Join(shape, " ") != step.shape || !strings.Contains(out.String(), step.says) {
			t.Fatalf("%v: have %s, and:\n%s", step, shape, &out)
		}
	}
}

func TestNoFileNamesAPortThatTheWitnessLacks(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	runInit(t, dir, "sentinel --hosts a,b --witness c --sync --no-tls", "")
	files := contents(t, dir)
	for path, content := range files {
		for _, address := range []string{"c:6379", "c:6629", "c:9120", "c:9121", "c:9123"} {
			if strings.Contains(content, address) {
				t.Errorf("%s names %s", path, address)
			}
		}
	}
	if targets := files[targetsFile]; !strings.Contains(targets, "c:9122") || !strings.Contains(targets, "c:9124") {
		t.Errorf("the witness host is not scraped:\n%s", targets)
	}
}

func TestLostSiteGetsANewWitness(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	runInit(t, dir, "sentinel --hosts a,b --witness c --sync --no-tls --backup s3://bucket/shop", "")
	runInit(t, dir, "sentinel --lost-site --hosts d,e --witness f --remove c,a,b", "")
	m, err := readManifest(directory{path: dir + "/f"})
	must(t, err)
	if m.witnessAddress() != "f:6380" || m.Backup.Host != "d" && m.Backup.Host != "e" {
		t.Errorf("the hosts are %v, and the backup is on %q", m.Hosts, m.Backup.Host)
	}
}
