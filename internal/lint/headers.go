package lint

import (
	"go/ast"
	"go/token"
)

// CheckHeaders reports statements that hide in the header of an if or a switch, where a reader expects only a test. A header may
// declare variables, or assign a result that it tests: if err = g(); err != nil, and if x.f, err = g(); err != nil.
func CheckHeaders(t *Tree) []Finding {
	var out []Finding
	for _, p := range t.Packages {
		for _, f := range p.Files {
			if f.Generated {
				continue
			}
			for n := range ast.Preorder(f.AST) {
				if init, tests := headerOf(n); init != nil && !belongsInHeader(init, tests) {
					out = append(out, Finding{t.pos(init.Pos()), "header",
						"a header may only declare variables, or assign a result that it tests: give this statement its own line"})
				}
			}
		}
	}
	return sorted(out)
}

// headerOf returns the statement in the header of an if or a switch, and the nodes that choose the branch. init is nil if there is none.
func headerOf(n ast.Node) (init ast.Stmt, tests []ast.Node) {
	switch n := n.(type) {
	case *ast.IfStmt:
		return n.Init, []ast.Node{n.Cond}
	case *ast.TypeSwitchStmt:
		return n.Init, []ast.Node{n.Assign}
	case *ast.SwitchStmt:
		if n.Tag != nil {
			return n.Init, []ast.Node{n.Tag}
		}
		for _, clause := range n.Body.List {
			for _, condition := range clause.(*ast.CaseClause).List {
				tests = append(tests, condition)
			}
		}
		return n.Init, tests
	}
	return nil, nil
}

func belongsInHeader(init ast.Stmt, tests []ast.Node) bool {
	assign, ok := init.(*ast.AssignStmt)
	if !ok || assign.Tok != token.ASSIGN {
		return ok && assign.Tok == token.DEFINE
	}
	tested, untested := 0, 0
	for _, target := range assign.Lhs {
		switch variable, ok := target.(*ast.Ident); {
		case ok && variable.Name == "_":
			// A discarded result changes nothing.
		case ok && mentions(tests, variable.Name):
			tested++
		default:
			untested++
		}
	}
	// The results of one call cannot be assigned on separate lines, so one that is tested is enough.
	return untested == 0 || len(assign.Rhs) == 1 && tested > 0
}

// mentions reports whether a variable occurs in some nodes. A field of the same name does not count.
func mentions(nodes []ast.Node, variable string) bool {
	fields := map[*ast.Ident]bool{}
	for _, root := range nodes {
		for n := range ast.Preorder(root) {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				fields[n.Sel] = true
			case *ast.Ident:
				if n.Name == variable && !fields[n] {
					return true
				}
			}
		}
	}
	return false
}
