package reference

import (
	"os"
	"os/exec"
	"regexp"
	"testing"

	"kvorum/internal/need"
	"kvorum/server"
)

// An image with the tag of an earlier release would not replace the one that a Kubernetes node has cached.
func TestPackageImageAndChartsHaveTheReleaseOfTheBinary(t *testing.T) {
	cmd := exec.Command(need.Program(t, "make"), "-s", "-C", "../..", "--eval", "show-release: ; @echo $(RELEASE)", "show-release")
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	if out, err := cmd.Output(); err != nil || string(out) != server.Release+"\n" {
		t.Errorf("the Makefile has the release %q, want %s: %v", out, server.Release, err)
	}

	mention := regexp.MustCompile("(?m)(^version: |^appVersion: |kvorum:|image:|^\\| `)\\d+\\.\\d+\\.\\d+")
	for _, path := range []string{"../../contrib/chart/Chart.yaml", "../../contrib/chart-cluster/Chart.yaml", "../../docs/ops/containers.md"} {
		have, err := os.ReadFile(path)
		if err != nil || !mention.Match(have) {
			t.Fatalf("%s names no release: %v", path, err)
		}
		switch want := mention.ReplaceAll(have, []byte("${1}"+server.Release)); {
		case string(have) == string(want):
		case !*flagUpdate:
			t.Errorf("%s names another release than %s: run make reference", path, server.Release)
		default:
			if err := os.WriteFile(path, want, 0o644); err != nil {
				t.Error(err)
			}
		}
	}
}
