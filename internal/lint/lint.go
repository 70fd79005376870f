// Package lint checks the rules of this repository that a test can check.
//
// The tree is parsed once, with the standard library only. Build tags are ignored, so that files
// for other systems obey the same rules. A checker is a pure function from a Tree to findings.
// lint_test.go runs all checkers on the repository; checkers_test.go runs each one on small
// sources in memory.
//
//	layout.go    the layers, from the lowest up, as a table; imports between them
//	bans.go      what packages must not use, as a table, with the exceptions
//	sequence.go  cmp.Or in the place of steps that stop at an error
//	headers.go   statements that hide in the header of an if or a switch
//	words.go     retired words in names, as a table, with the exceptions
//	size.go      lines of files and functions; exempt.txt
//	docs.go      package docs, docs of exported names, docs of goroutines
//	comments.go  TODO topics, COMPAT keys, build tags
//	pages.go     links, paths and headings that pages name; pages that the code names
//	inline.go    //kvorum:inline pins, compared with the compiler's report
//	targets.go   the names of tests in the makefiles
//
// I1: a finding names a file and a line, the rule, and what to do. I2: findings are sorted, so no
// checker depends on the order of a map.
//
// Only this package's tests use it; no other package may import it.
package lint

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Module is the module path: the first element of every import path of this repository.
const Module = "kvorum"

// File is one parsed Go file.
type File struct {
	Path      string // relative to the root of the repository, with slashes
	Lines     int    // number of lines; a last line without a line end counts
	AST       *ast.File
	Test      bool // the name ends in _test.go
	Generated bool // has the standard line "Code generated … DO NOT EDIT."
}

// Package is a directory with Go files. An external test package (x_test) counts as part of the
// directory's package.
type Package struct {
	Dir   string // relative to the root of the repository; "." for the root itself
	Files []*File
}

// Name returns the package name in the first file that is not a test, or "" if the directory has
// only tests.
func (p *Package) Name() string {
	for _, f := range p.Files {
		if !f.Test {
			return f.AST.Name.Name
		}
	}
	return ""
}

// Tree is all packages below a root, sorted by directory, and the texts that rules refer to.
type Tree struct {
	Fset     *token.FileSet
	Packages []*Package
	Texts    map[string]string // the *.md files of the root and of docs/, by path
}

// Finding is one violation of a rule.
type Finding struct {
	Pos  string // "path:line", or a path
	Rule string // name of the rule, one word
	Msg  string // what is wrong and what to do
}

// String formats the finding like a compiler error, so that editors can jump to the place.
func (f Finding) String() string {
	return fmt.Sprintf("%s: [%s] %s", f.Pos, f.Rule, f.Msg)
}

// skipDir reports whether a directory has no sources of this module.
func skipDir(name string) bool {
	switch name {
	case "testdata", "vendor", "bin", "tmp":
		return true
	}
	return len(name) > 1 && (name[0] == '.' || name[0] == '_')
}

// Load parses every Go file below root. It leaves out directories whose names begin with a dot or an
// underscore, testdata, bin, tmp, and directories with their own go.mod. A file that cannot be parsed
// is an error, because no rule can be checked on it.
func Load(root fs.FS) (*Tree, error) {
	t := &Tree{Fset: token.NewFileSet(), Texts: map[string]string{}}
	byDir := map[string]*Package{}
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			return t.enterDir(root, name, d)
		}
		if (path.Dir(name) == "." || strings.HasPrefix(name, "docs/")) && strings.HasSuffix(name, ".md") {
			text, err := fs.ReadFile(root, name)
			t.Texts[name] = string(text)
			return err
		}
		if !strings.HasSuffix(name, ".go") {
			return nil
		}
		return t.addFile(root, name, byDir)
	})
	if err != nil {
		return nil, fmt.Errorf("lint: reading the tree: %w", err)
	}
	slices.SortFunc(t.Packages, func(a, b *Package) int { return cmp.Compare(a.Dir, b.Dir) })
	return t, nil
}

func (t *Tree) enterDir(root fs.FS, name string, d fs.DirEntry) error {
	if skipDir(d.Name()) {
		return fs.SkipDir
	}
	if name != "." {
		if _, err := fs.Stat(root, path.Join(name, "go.mod")); err == nil {
			return fs.SkipDir
		}
	}
	return nil
}

func (t *Tree) addFile(root fs.FS, name string, byDir map[string]*Package) error {
	src, err := fs.ReadFile(root, name)
	if err != nil {
		return err
	}
	f, err := parser.ParseFile(t.Fset, name, src, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	dir := path.Dir(name)
	p := byDir[dir]
	if p == nil {
		p = &Package{Dir: dir}
		byDir[dir] = p
		t.Packages = append(t.Packages, p)
	}
	lines := strings.Count(string(src), "\n")
	if len(src) > 0 && src[len(src)-1] != '\n' {
		lines++
	}
	p.Files = append(p.Files, &File{
		Path: name, Lines: lines, AST: f,
		Test:      strings.HasSuffix(name, "_test.go"),
		Generated: ast.IsGenerated(f),
	})
	return nil
}

// pos returns a position as "path:line".
func (t *Tree) pos(p token.Pos) string {
	q := t.Fset.Position(p)
	return fmt.Sprintf("%s:%d", q.Filename, q.Line)
}

// sorted sorts findings by place, then by rule and text.
func sorted(fs []Finding) []Finding {
	slices.SortFunc(fs, func(a, b Finding) int {
		fa, la := splitPos(a.Pos)
		fb, lb := splitPos(b.Pos)
		return cmp.Or(cmp.Compare(fa, fb), cmp.Compare(la, lb),
			cmp.Compare(a.Rule, b.Rule), cmp.Compare(a.Msg, b.Msg))
	})
	return fs
}

func splitPos(pos string) (file string, line int) {
	file, num, _ := strings.Cut(pos, ":")
	line, _ = strconv.Atoi(num) // without a line 0: before every line of the file
	return file, line
}

// importPath returns the unquoted path of an import.
func importPath(s *ast.ImportSpec) string {
	p, err := strconv.Unquote(s.Path.Value)
	if err != nil {
		return s.Path.Value // the parser has accepted the path: show it unchanged
	}
	return p
}

// ours returns the directory of an import path of this module.
func ours(imp string) (dir string, ok bool) {
	if imp == Module {
		return ".", true
	}
	return strings.CutPrefix(imp, Module+"/")
}
