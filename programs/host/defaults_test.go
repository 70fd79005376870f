package host

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyNewAsynchronousDeploymentsGetALagTarget(t *testing.T) {
	for _, kind := range []string{"cluster", "sentinel"} {
		hasTarget := func(dir, options string) bool {
			runInit(t, dir, kind+" --no-tls --hosts a,b,c"+options, "")
			return strings.Contains(contents(t, dir)["a/shop-6379.conf"], "\nrepl-lag-target 10\n")
		}
		dir := filepath.Join(t.TempDir(), "shop")
		if !hasTarget(dir, " --async") || !hasTarget(dir, ",d") {
			t.Errorf("a new %s has no target, or loses it", kind)
		}
		if hasTarget(filepath.Join(t.TempDir(), "shop"), " --sync") {
			t.Errorf("a synchronous %s has a target", kind)
		}

		var description map[string]any
		must(t, directory{path: dir}.readJSON(projectFile, &description))
		delete(description, "defaults")
		older := filepath.Join(t.TempDir(), "shop")
		_, err := writeDirectory(older, []file{jsonFile(projectFile, description)}, nil, t.Output())
		must(t, err)
		if hasTarget(older, ",d") {
			t.Errorf("an existing %s has got a target", kind)
		}
	}
}
