package lint

import (
	"os"
	"path/filepath"
	"testing"
)

func TestMakefilesNameTestsThatExist(t *testing.T) {
	for _, path := range []string{"Makefile", "tools/checks.mk", "tools/release.mk"} {
		makefile, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			t.Fatal(err)
		}
		report(t, CheckTestNames(load(t), path, string(makefile)))
	}
}

func TestRenamedTestIsFound(t *testing.T) {
	tr := parse(t, map[string]string{"a/a_test.go": "package a\nfunc TestNew() {}"})
	want(t, CheckTestNames(tr, "Makefile", "-run 'TestNew|TestOld'"), "Makefile TestOld")
}
