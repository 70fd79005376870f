package lint

import (
	"fmt"
	"go/ast"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	// goTest matches a call of go test. Its groups are the directory of -C and the arguments.
	goTest = regexp.MustCompile(`\bgo (?:-C (\S+) )?test (.*)`)
	// partialRun matches the flags of a call that does not count as running a package's tests.
	partialRun = regexp.MustCompile(`(^| )-(run|short|tags)\b`)
	testName   = regexp.MustCompile(`\bTest[A-Z]\w*`)
	stepsCall  = regexp.MustCompile(`tools/steps\.sh (.*)`)
)

// CheckTargets checks that every directory with tests, also in a module of its own, is run by one of the commands, which are the
// output of make -n.
func CheckTargets(root fs.FS, commands string) []Finding {
	var patterns []string
	for _, call := range goTest.FindAllStringSubmatch(commands, -1) {
		if partialRun.MatchString(call[2]) {
			continue
		}
		for arg := range strings.FieldsSeq(call[2]) {
			if strings.HasPrefix(arg, "./") {
				patterns = append(patterns, path.Join(call[1], arg))
			}
		}
	}

	var out []Finding
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && skipDir(d.Name()):
			return fs.SkipDir
		case strings.HasSuffix(name, "_test.go") && !isMatched(root, patterns, path.Dir(name)):
			out = append(out, Finding{path.Dir(name), "target", "no target runs these tests: add the package to a list in the Makefile"})
		}
		return nil
	})
	if err != nil {
		out = append(out, Finding{".", "target", err.Error()})
	}
	return slices.Compact(sorted(out))
}

// isMatched reports whether one of the go command's package patterns matches dir. "..." does not reach into another module.
func isMatched(root fs.FS, patterns []string, dir string) bool {
	if slices.Contains(patterns, dir) {
		return true
	}
	for !slices.Contains(patterns, path.Join(dir, "...")) {
		if _, err := fs.Stat(root, path.Join(dir, "go.mod")); err == nil || dir == "." {
			return false
		}
		dir = path.Dir(dir)
	}
	return true
}

// CheckTestNames checks that each test name in the Makefile begins the name of a test: go test -run passes if nothing matches.
func CheckTestNames(t *Tree, makefile string) []Finding {
	missing := testName.FindAllString(makefile, -1)
	for _, p := range t.Packages {
		for _, f := range p.Files {
			for _, decl := range f.AST.Decls {
				if fn, ok := decl.(*ast.FuncDecl); ok && f.Test {
					missing = slices.DeleteFunc(missing, func(name string) bool { return strings.HasPrefix(fn.Name.Name, name) })
				}
			}
		}
	}

	var out []Finding
	for _, name := range missing {
		out = append(out, Finding{"Makefile", "target", "there is no test " + name})
	}
	return sorted(out)
}

// dryRun returns the commands of make targets, including those of the targets that they pass to tools/steps.sh.
func dryRun(root string, targets ...string) (string, error) {
	cmd := exec.Command("make", append([]string{"-n"}, targets...)...)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "GO=go", "TESTFLAGS=") // those of a make that runs this test
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("lint: make -n %v: %w\n%s", targets, err, out)
	}

	commands := string(out)
	for _, call := range stepsCall.FindAllStringSubmatch(commands, -1) {
		more, err := dryRun(root, strings.Fields(strings.ReplaceAll(call[1], "--background=", ""))...)
		if err != nil {
			return "", err
		}
		commands += more
	}
	return commands, nil
}
