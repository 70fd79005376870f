package lint

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"kvorum/internal/need"
)

func TestEveryTestPackageBelongsToATarget(t *testing.T) {
	need.Program(t, "make")
	commands, err := dryRun(root, "test-all", "image-test", "chart-test")
	if err != nil {
		t.Fatal(err)
	}
	report(t, CheckTargets(os.DirFS(root), commands))
}

func TestMakefileNamesTestsThatExist(t *testing.T) {
	makefile, err := os.ReadFile(filepath.Join(root, "Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	report(t, CheckTestNames(load(t), string(makefile)))
}

func TestPackagesWithoutATargetAreFound(t *testing.T) {
	files := fstest.MapFS{}
	for _, name := range []string{"a/b/x_test.go", "a/mod/go.mod", "a/mod/in/x_test.go", "a/mod/out/x_test.go", "new/x_test.go", "new/y_test.go", "part/x_test.go"} {
		files[name] = &fstest.MapFile{}
	}
	const commands = "go test ./a/...\ngo -C a/mod test ./in\ngo test -run One ./part\ngo vet ./...\n"
	want(t, CheckTargets(files, commands), "a/mod/out no target", "new no target", "part no target")
}

func TestRenamedTestIsFound(t *testing.T) {
	tr := parse(t, map[string]string{"a/a_test.go": "package a\nfunc TestNew() {}"})
	want(t, CheckTestNames(tr, "LONG := TestNew TestOld"), "Makefile TestOld")
}
