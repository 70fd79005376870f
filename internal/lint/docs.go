package lint

import (
	"fmt"
	"go/ast"
	"go/token"
	"strings"
)

// packageDocMin is the least length of a package doc in bytes: enough for the purpose, the
// callers and an invariant, and more than "Package x does x."
const packageDocMin = 120

// CheckDocs checks that every package has a package doc of some length, and that every exported
// name has a doc comment in packages that others can import.
func CheckDocs(t *Tree) []Finding {
	var out []Finding
	for _, p := range t.Packages {
		name := p.Name()
		if name == "" {
			continue // the directory has only tests
		}
		if msg := packageDoc(p, name); msg != "" {
			out = append(out, Finding{p.Files[0].Path, "doc", msg})
		}
		if r := find(p.Dir); name == "main" || r >= 0 && layout[r].zone == outside {
			continue
		}
		exported := exportedTypes(p)
		for _, f := range p.Files {
			if f.Test || f.Generated {
				continue
			}
			for _, d := range f.AST.Decls {
				out = append(out, declDocs(t, d, exported)...)
			}
		}
	}
	return sorted(out)
}

// packageDoc returns what is wrong with the doc of a package, or "".
func packageDoc(p *Package, name string) string {
	best := ""
	for _, f := range p.Files {
		if !f.Test && f.AST.Doc != nil {
			if text := f.AST.Doc.Text(); len(text) > len(best) {
				best = text
			}
		}
	}
	switch {
	case best == "":
		return fmt.Sprintf("package %s has no doc: purpose, who may call it and under which lock, invariants, what it must not do", name)
	case len(best) < packageDocMin:
		return fmt.Sprintf("the doc of package %s has %d bytes, want %d: purpose, callers and locks, invariants", name, len(best), packageDocMin)
	case name != "main" && !strings.HasPrefix(best, "Package "+name+" "):
		return fmt.Sprintf("the doc of package %s must begin with \"Package %s \"", name, name)
	}
	return ""
}

// exportedTypes returns the names of exported types: other packages can see only their methods.
func exportedTypes(p *Package) map[string]bool {
	out := map[string]bool{}
	for _, f := range p.Files {
		for _, d := range f.AST.Decls {
			g, ok := d.(*ast.GenDecl)
			if !ok || g.Tok != token.TYPE || f.Test {
				continue
			}
			for _, s := range g.Specs {
				if ts, ok := s.(*ast.TypeSpec); ok && ts.Name.IsExported() {
					out[ts.Name.Name] = true
				}
			}
		}
	}
	return out
}

func declDocs(t *Tree, d ast.Decl, exported map[string]bool) []Finding {
	switch d := d.(type) {
	case *ast.FuncDecl:
		recv := recvName(d)
		if d.Name.IsExported() && d.Doc.Text() == "" && (recv == "" || exported[recv]) {
			return []Finding{undocumented(t, d.Pos(), "func "+funcName(d))}
		}
	case *ast.GenDecl:
		if d.Tok != token.IMPORT && d.Doc.Text() == "" {
			return specDocs(t, d)
		}
	}
	return nil
}

// specDocs checks the names of a const, var or type declaration that has no doc comment of its
// own. A comment above a name or at the end of its line is enough.
func specDocs(t *Tree, g *ast.GenDecl) []Finding {
	var out []Finding
	for _, s := range g.Specs {
		switch s := s.(type) {
		case *ast.TypeSpec:
			if s.Name.IsExported() && s.Doc.Text() == "" && s.Comment.Text() == "" {
				out = append(out, undocumented(t, s.Pos(), "type "+s.Name.Name))
			}
		case *ast.ValueSpec:
			if s.Doc.Text() != "" || s.Comment.Text() != "" {
				continue
			}
			for _, n := range s.Names {
				if n.IsExported() {
					out = append(out, undocumented(t, n.Pos(), g.Tok.String()+" "+n.Name))
				}
			}
		}
	}
	return out
}

func undocumented(t *Tree, p token.Pos, what string) Finding {
	return Finding{t.pos(p), "doc", what + " has no doc comment: units, ranges, ownership, errors, cost"}
}

// goroutinesPage is the page that lists all goroutines of a running server.
const goroutinesPage = "docs/design/concurrency.md"

// CheckGoroutines checks that every package that starts goroutines is named, in backticks, in the
// section "Goroutines" of goroutinesPage.
func CheckGoroutines(t *Tree) []Finding {
	_, section, _ := strings.Cut(t.Texts[goroutinesPage], "Goroutines\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var out []Finding
	for _, p := range t.Packages {
		if r := find(p.Dir); r < 0 || layout[r].zone == outside || layout[r].zone == tool {
			continue
		}
		if pos := firstGo(p); pos.IsValid() && !strings.Contains(section, "`"+p.Dir+"`") {
			out = append(out, Finding{t.pos(pos), "doc", fmt.Sprintf(
				"%s starts a goroutine that %s does not list: add a row with `%s`", p.Dir, goroutinesPage, p.Dir)})
		}
	}
	return sorted(out)
}

func firstGo(p *Package) token.Pos {
	var first token.Pos
	for _, f := range p.Files {
		if f.Test {
			continue
		}
		ast.Inspect(f.AST, func(n ast.Node) bool {
			if g, ok := n.(*ast.GoStmt); ok && !first.IsValid() {
				first = g.Pos()
			}
			return !first.IsValid()
		})
	}
	return first
}
