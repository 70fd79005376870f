package pages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The example of kvorumtest passes in a module of its own, outside the checkout, with the lines for go.mod that the page shows.
func TestExampleOfGoTests(t *testing.T) {
	t.Parallel()
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	checkout, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	// The checksums stand in for `go mod tidy`, which needs the network.
	files := map[string]string{"go.mod": "module example.com/shop\n\ngo 1.26.0\n\n", "go.sum": read("../../go.sum")}
	for _, b := range blocksOf(read("../../docs/ops/go-tests.md")) {
		files[map[string]string{"gomod": "go.mod", "go": "shop_test.go"}[b.language]] += b.text
	}
	dir := t.TempDir()
	module := filepath.Join(dir, "shop")
	if err := os.Symlink(checkout, filepath.Join(dir, "kvorum")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(module, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(module, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	// The second package has no tests. It saves compiling the standard library again: see package pgo.
	cmd := exec.Command("go", "test", "-mod=mod", "-trimpath", "-vet=off", "-count=1", "-v", ".", "kvorum/server/servertest")
	cmd.Dir, cmd.Env = module, append(os.Environ(), "GOPROXY=off", "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: Test") {
		t.Errorf("%v\n%s", err, out)
	}
}
