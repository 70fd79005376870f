package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strings"
)

const (
	modulePrefix = "kvorum/"
	alsoMark     = "//kvorum:also "
)

// symbol is a function, a method or a variable of a package. Names are not resolved: methods of the same name are one symbol, and a local
// variable can be taken for a function. That can add a test to a step, but does not drop one.
type symbol struct{ dir, name string }

// module has the test code of a module, whatever its build constraints.
type module struct {
	packages []*testPackage
	uses     map[symbol][]symbol
}

// testPackage is a directory with test files.
type testPackage struct {
	dir       string
	testBytes int
	tests     []string
	alsoWhole map[string]bool     // by step
	alsoTests map[string][]string // by step
}

// parse reads the test files, and the tests' helpers in test/ and internal/.
func parse(root fs.FS) (*module, error) {
	m := &module{uses: map[symbol][]symbol{}}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if entry.IsDir() {
			if isOutside(root, name) {
				return fs.SkipDir
			}
			return nil
		}

		isHelper := strings.HasPrefix(name, "test/") || strings.HasPrefix(name, "internal/")
		if !strings.HasSuffix(name, "_test.go") && !(isHelper && strings.HasSuffix(name, ".go")) {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		return m.addFile(name, text)
	})
	return m, err
}

// isOutside reports whether a directory has no packages of this module.
func isOutside(root fs.FS, dir string) bool {
	base := path.Base(dir)
	if base == "testdata" || base == "node_modules" || strings.ContainsAny(base[:1], "._") {
		return true
	}
	_, err := fs.Stat(root, path.Join(dir, "go.mod"))
	return err == nil
}

func (m *module) addFile(name string, text []byte) error {
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	dir := path.Dir(name)
	m.addUses(dir, file)
	if !strings.HasSuffix(name, "_test.go") {
		return nil
	}

	p := m.packageOf(dir)
	p.testBytes += len(text)
	documented := map[*ast.CommentGroup]string{}
	for _, decl := range file.Decls {
		if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil && strings.HasPrefix(fn.Name.Name, "Test") && fn.Name.Name != "TestMain" {
			p.tests = append(p.tests, fn.Name.Name)
			documented[fn.Doc] = fn.Name.Name
		}
	}

	for _, group := range file.Comments {
		for _, step := range stepsOf(group) {
			switch test := documented[group]; {
			case !slices.Contains(alsoSteps, step):
				return fmt.Errorf("%s: %s%s: the steps are %v", name, alsoMark, step, alsoSteps)
			case test != "":
				p.alsoTests[step] = append(p.alsoTests[step], test)
			case group.End() < file.Package:
				p.alsoWhole[step] = true
			default:
				return fmt.Errorf("%s: %s%s is neither above the package clause nor above a test", name, alsoMark, step)
			}
		}
	}
	return nil
}

func stepsOf(group *ast.CommentGroup) (steps []string) {
	for _, comment := range group.List {
		if words, ok := strings.CutPrefix(comment.Text, alsoMark); ok {
			steps = append(steps, strings.Fields(words)...)
		}
	}
	return steps
}

func (m *module) packageOf(dir string) *testPackage {
	if at := slices.IndexFunc(m.packages, func(p *testPackage) bool { return p.dir == dir }); at >= 0 {
		return m.packages[at]
	}
	p := &testPackage{dir: dir, alsoWhole: map[string]bool{}, alsoTests: map[string][]string{}}
	m.packages = append(m.packages, p)
	return p
}

// addUses records the names that each function and each variable of a file mentions.
func (m *module) addUses(dir string, file *ast.File) {
	imported := map[string]string{} // directories, by the name in this file
	for _, spec := range file.Imports {
		if other, ok := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), modulePrefix); ok {
			name := path.Base(other)
			if spec.Name != nil {
				name = spec.Name.Name
			}
			imported[name] = other
		}
	}

	record := func(user *ast.Ident, body ast.Node) {
		from := symbol{dir, user.Name}
		ast.Inspect(body, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.Ident:
				m.uses[from] = append(m.uses[from], symbol{dir, n.Name})
			case *ast.SelectorExpr:
				if qualifier, ok := n.X.(*ast.Ident); ok && imported[qualifier.Name] != "" {
					m.uses[from] = append(m.uses[from], symbol{imported[qualifier.Name], n.Sel.Name})
					return false
				}
			}
			return true
		})
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			record(n.Name, n)
			return false
		case *ast.ValueSpec:
			for _, name := range n.Names {
				record(name, n)
			}
			return false
		}
		return true
	})
}

// reaches reports whether a symbol leads to one of these functions of internal/need.
func (m *module) reaches(from symbol, needs ...string) bool {
	seen := map[symbol]bool{from: true}
	for pending := []symbol{from}; len(pending) > 0; pending = pending[1:] {
		if pending[0].dir == needDir && slices.Contains(needs, pending[0].name) {
			return true
		}
		for _, used := range m.uses[pending[0]] {
			if !seen[used] {
				seen[used] = true
				pending = append(pending, used)
			}
		}
	}
	return false
}
