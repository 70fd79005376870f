package lint

import (
	"go/ast"
	"regexp"
	"slices"
	"strings"
)

var testName = regexp.MustCompile(`\bTest[A-Z]\w*`)

// CheckTestNames checks that each test name in a makefile begins the name of a test: go test -run passes if nothing matches.
func CheckTestNames(t *Tree, path, makefile string) []Finding {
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
		out = append(out, Finding{path, "target", "there is no test " + name})
	}
	return sorted(out)
}
